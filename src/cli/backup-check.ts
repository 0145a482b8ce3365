// Runs `gantry backup check`.

import {
  type Bucket,
  type BucketCheck,
  checkBucket,
  directoryOfBucket,
  newestManifest,
  openSealed,
  readStoreNote,
  readTable,
  SEALED,
} from '../bucket/index.ts';
import { countOf, errorText, systemRandom } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import { CommandFailure, facts, print, printJson, safeText } from '../server/terminal/index.ts';
import { type BucketOptions, withBucket } from './backup.ts';
import { warn } from './client-side.ts';
import { secretsKeyOf, settingsOf } from './store/restore.ts';

interface CheckOptions extends BucketOptions {
  create?: boolean;
}

export function checkBackup(options: CheckOptions): Promise<void> {
  return withBucket(options, (bucket) => printChecks(bucket, options));
}

async function printChecks(bucket: Bucket, options: CheckOptions): Promise<void> {
  const checks: BucketCheck[] = [];
  const note = (check: BucketCheck): void => {
    checks.push(check);
    if (!options.json) print(safeText(`${check.result.padEnd(9)}${check.name.padEnd(13)}${check.text}`));
  };
  const missing = checkDirectory(bucket, options);
  if (missing !== undefined) note(missing);
  else for await (const check of checkBucket(bucket, systemRandom)) note(check);
  const canRead = checks.some(({ name, result }) => name === 'list' && result === 'passed');
  const ofKey = canRead ? await checkSecretsKey(bucket, options) : undefined;
  if (ofKey !== undefined) note(ofKey);
  const found = { bucket: bucket.url, ...bucket.describe?.() };
  if (options.json) printJson({ ...found, checks, requests: bucket.counts });
  else print(`\n${facts(Object.entries(found))}`);
  const failed = checks.filter(({ result }) => result === 'failed').map(({ name }) => name);
  if (failed.length > 0) throw new CommandFailure(`${countOf(failed.length, 'check')} failed: ${failed.join(', ')}`);
}

/**
 * The probes create a missing directory. If its disk is only not mounted, a broker would then take its objects for lost.
 * Returns the failed check if the probes must not run.
 */
function checkDirectory(bucket: Bucket, options: CheckOptions): BucketCheck | undefined {
  const directory = directoryOfBucket(bucket);
  if (directory === undefined || nodeFileSystem.stat(directory) !== undefined) return undefined;
  const root = settingsOf(options)('storePathRootDir');
  const isInUse = root !== undefined && readStoreNote(nodeFileSystem, root)?.url === bucket.url;
  if (isInUse || options.create === false) {
    const use = isInUse ? `, though ${root} has its backup there` : '';
    return { name: 'directory', result: 'failed', text: `${directory} is missing${use}; mount its disk` };
  }
  warn(`${directory} is missing, and is created now; if a backup was there, remove it again and mount its disk`);
  return undefined;
}

/** Returns undefined if there is neither a key nor anything sealed. */
async function checkSecretsKey(bucket: Bucket, options: BucketOptions): Promise<BucketCheck | undefined> {
  const name = 'secrets key';
  try {
    const key = secretsKeyOf(options);
    const sealed =
      (await newestManifest(bucket, () => {}))?.tables.filter((table) => table.name.startsWith(SEALED)) ?? [];
    if (sealed.length === 0) {
      return key && { name, result: 'passed', text: 'it is usable; the backup has nothing sealed yet' };
    }
    for (const table of sealed) openSealed([[table.name, await readTable(bucket, table)]], key);
    return { name, result: 'passed', text: 'it opens the users in the backup' };
  } catch (error) {
    return { name, result: 'failed', text: errorText(error) };
  }
}
