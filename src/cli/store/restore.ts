// Runs `gantry restore`.

import { existsSync, readdirSync, rmdirSync } from 'node:fs';
import { resolve, sep } from 'node:path';
import {
  accessOf,
  type Bucket,
  openBucket,
  type Restored,
  readStoreNote,
  restoreStore,
  SecretsKey,
} from '../../bucket/index.ts';
import {
  bytesText,
  countOf,
  durationText,
  errorText,
  GantryError,
  type Logger,
  silentLogger,
  systemClock,
  systemRandom,
  timeText,
} from '../../common/index.ts';
import { lockStore, nodeFileSystem } from '../../io/index.ts';
import { brokerSettings } from '../../server/server-settings.ts';
import { CommandFailure, facts, Progress, print, printJson, safeText, usage } from '../../server/terminal/index.ts';
import { makeStoreDirectory, RESTORE_STATE } from '../../store/index.ts';
import { furtherBackupsText } from '../further-backups.ts';
import { givenSettings } from './open.ts';
import { printSettings } from './output.ts';
import { repackedTopicsText } from './repacked-topics.ts';

interface RestoreCommandOptions {
  from?: string;
  until?: number;
  recent?: boolean;
  rehearse?: boolean;
  takeOver?: boolean;
  configFile?: string;
  logStart?: number;
  logEnd?: number;
  secretsKey?: string;
  withoutUsers?: boolean;
  json?: boolean;
}

export async function restore(directory: string, options: RestoreCommandOptions): Promise<void> {
  if (options.rehearse === options.takeOver) {
    usage('give either --take-over, to replace a broker that is gone, or --rehearse, to try the backup out');
  }
  const root = resolve(directory).replaceAll(sep, '/');
  const { configFile, until: untilMs, recent, logStart, logEnd, withoutUsers } = options;
  const secretsKey = withoutUsers ? undefined : secretsKeyOf(options);
  const bucket = bucketOf(options);
  const settings = configFile === undefined ? undefined : await givenSettings(root, { configFile });
  const isNew = !existsSync(root);
  makeStoreDirectory(nodeFileSystem, { ...settings, storePathRootDir: root });
  const lock = lockStore(root);
  const bar = new Progress('fetching', bytesText);
  const warnings: string[] = [];
  const logger = loggerOf(bar, warnings);
  // The clock's timers don't keep a process alive, so without this it would end in a pause between two attempts.
  const stayAlive = setInterval(() => {}, 60_000);
  try {
    const restored = await restoreStore(
      bucket,
      root,
      { untilMs, recent, isRehearsal: options.rehearse, logStart, logEnd, settings, secretsKey, withoutUsers },
      {
        fs: nodeFileSystem,
        clock: systemClock,
        logger,
        progress: (done, total) => bar.update(done, total),
      },
    );
    bar.end();
    if (!options.json) printRestored(root, bucket, restored, options.rehearse);
    const repacked = await repackedTopicsText(bucket, readStoreNote(nodeFileSystem, root)?.storeId);
    if (repacked !== undefined) logger.warn(repacked);
    const further = await furtherBackupsText(
      bucket,
      (folder) =>
        `gantry restore ${sourceOptions(bucket, folder, options)}${pointOptions(options)} "${root}/${folder}"`,
    );
    if (further !== undefined) logger.warn(further);
    if (options.json) printJson({ directory: root, ...restored, requests: bucket.counts, warnings });
  } catch (error) {
    bar.end();
    if (!(error instanceof GantryError) || !existsSync(`${root}/${RESTORE_STATE}`)) throw error;
    throw new CommandFailure(`${errorText(error)}. What is fetched stays, and the next attempt continues from there`);
  } finally {
    clearInterval(stayAlive);
    bucket.close();
    lock.release(true);
    if (isNew && readdirSync(root).length === 0) rmdirSync(root);
  }
}

export function bucketOf(options: RestoreCommandOptions): Bucket {
  const url = options.from ?? settingsOf(options)('gantryBucket');
  if (url === undefined) {
    throw new CommandFailure('name the bucket with --from, or a file that has gantryBucket with -c');
  }
  const deps = { fs: nodeFileSystem, clock: systemClock, random: systemRandom, env: process.env };
  return openBucket(url, accessOf(settingsOf(options)), deps);
}

export function secretsKeyOf(options: RestoreCommandOptions): SecretsKey | undefined {
  const path = options.secretsKey ?? settingsOf(options)('gantryBucketSecretsKeyFile');
  return path ? new SecretsKey(nodeFileSystem, path) : undefined;
}

export function settingsOf({ configFile }: RestoreCommandOptions): (key: string) => string | undefined {
  const settings = brokerSettings({ ...(configFile === undefined ? {} : { configFile }), logLevel: 'warn' }, {});
  return (key) => settings.text(key);
}

/** Returns the options by which a command reaches the backup in `folder` of the bucket. */
export function sourceOptions({ url }: Bucket, folder: string, { configFile }: RestoreCommandOptions): string {
  return `${configFile === undefined ? '' : `-c "${configFile}" `}--from "${url}/${folder}"`;
}

function pointOptions({ until, recent, rehearse }: RestoreCommandOptions): string {
  return `${until === undefined ? '' : ` --until ${timeText(until)}`}${recent ? ' --recent' : ''}${rehearse ? ' --rehearse' : ' --take-over'}`;
}

/** While the store is being built, its info messages are dropped, except for those about progress. */
function loggerOf(bar: Progress, warnings: string[]): Logger {
  const say = (text: string): void => {
    bar.end();
    process.stderr.write(`${safeText(text)}\n`);
  };
  const warn = (label: string) => (text: string) => {
    warnings.push(text);
    say(`${label}: ${text}`);
  };
  const info = (text: string): void =>
    text.startsWith('recovering:') ? say(text.replace('recovering', 'building')) : undefined;
  return { ...silentLogger, info, warn: warn('warning'), error: warn('corrupt') };
}

function printRestored(root: string, { url }: Bucket, restored: Restored, isRehearsal = false): void {
  const { brokerName, messages, topics, groups, logStart, logEnd, olderBytes, resumedBytes, takeOver } = restored;
  const resumed = resumedBytes > 0 ? `, of which an earlier attempt had ${bytesText(resumedBytes)}` : '';
  print(safeText(`Restored ${brokerName} from ${url} into ${root}.`));
  print(
    facts([
      ['holds', `${countOf(messages, 'message')}, ${countOf(topics, 'topic')} and ${countOf(groups, 'group')}`],
      ['log', `${bytesText(logEnd - logStart)}${resumed}`],
      ['kept files', restored.keptBytes > 0 ? bytesText(restored.keptBytes) : undefined],
      ['older', olderBytes > 0 ? `${bytesText(olderBytes)} stay in the bucket; keep gantryBucket=${url}` : undefined],
      ['newest record', restored.newestMs === undefined ? undefined : timeText(restored.newestMs)],
      ['offsets as of', timeText(restored.tablesMs)],
      ['took', `${durationText(restored.fetchMs)} to fetch, ${durationText(restored.buildMs)} to build`],
    ]),
  );
  if (Object.keys(restored.settings).length > 0) printSettings('The broker needs these settings:', restored.settings);
  if (isRehearsal) return print('This is a rehearsal: a broker on this store never writes to the backup.');
  print(`Give the broker this gantryBucket only if the old broker is gone for good, since it takes the backup over unless
the old one is running. If gantryBucketReservedHours was set, set it again: by default, consumed messages go after 7 days.`);
  if (takeOver === undefined) return;
  print(`The bucket has newer messages, so this store is not backed up there. Give the broker a new prefix, or set
gantryBucketTakeOver=${takeOver} to give those messages up.`);
}
