// Runs `gantry backup status` and `gantry backup verify`.

import type { UploadStatus } from '../bucket/backup/index.ts';
import {
  type Bucket,
  epochOf,
  type Manifest,
  newestManifest,
  noBackupText,
  verifyBucket,
  wholeFrom,
} from '../bucket/index.ts';
import { bytesText, countOf, durationText, errorText, sumBy, timeText } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import { PROMPT_MS, promptReport } from '../monitoring/survey/index.ts';
import { CommandFailure, facts, Progress, print, printJson, safeText } from '../server/terminal/index.ts';
import { warn } from './client-side.ts';
import { Cluster, type ClusterOptions } from './cluster.ts';
import { numberColumn, printRows } from './commands/cluster-command.ts';
import { furtherBackupsText } from './further-backups.ts';
import { bucketOf, sourceOptions } from './store/restore.ts';

/** Even with a very small gantryBucketMaxLagMillis, a request may take this long. A busy disk needs seconds at times. */
const MIN_SILENCE_MS = 5000;

export interface BucketOptions {
  from?: string;
  configFile?: string;
  quick?: boolean;
  json?: boolean;
}

interface StatusRow extends Partial<Omit<UploadStatus, 'state'>> {
  readonly broker: string;
  readonly address: string;
  /** `off` is a broker without gantryBucket, and `unknown` one that has not reported its state. */
  readonly state: UploadStatus['state'] | 'off' | 'unknown';
}

export function backupStatus(options: BucketOptions & ClusterOptions): Promise<void> {
  if (options.from === undefined && options.configFile === undefined) return Cluster.use(options, statusOfBrokers);
  return withBucket(options, async (bucket) => {
    const manifest = await newestManifest(bucket, ({ message }) => warn(message));
    if (manifest === undefined) throw noBackup(bucket);
    if (options.json) printJson(summaryOf(bucket, manifest));
    else print(factsOf(bucket, manifest));
    await nameFurtherBackups(bucket, 'status', options);
  });
}

export function verifyBackup(options: BucketOptions): Promise<void> {
  return withBucket(options, async (bucket) => {
    const bar = new Progress('checking', bytesText);
    const progress = (done: number, total: number): void => bar.update(done, total);
    const report = await verifyBucket(bucket, { quick: options.quick, progress }).finally(() => bar.end());
    if (report === undefined) throw noBackup(bucket);
    const { manifest, ...found } = report;
    const { keptFiles, manifests, pieces, problemCount, problems, sectionBytes, sections } = found;
    if (options.json) printJson({ ...summaryOf(bucket, manifest), ...found, requests: bucket.counts });
    else {
      print(factsOf(bucket, manifest));
      for (const { text, range } of problems) {
        print(safeText(`corrupt: ${text}${range === undefined ? '' : ` (the log from ${range[0]} to ${range[1]})`}`));
      }
      const kept = keptFiles === 0 ? '' : `, ${countOf(keptFiles, 'kept file')}`;
      const checked = `${countOf(pieces, 'piece')}${kept} and ${countOf(manifests, 'manifest')}`;
      const cold =
        sections === 0 ? '' : `, and ${countOf(sections, 'section')} of the cold tier (${bytesText(sectionBytes)})`;
      if (problemCount === 0) print(`All is ${options.quick ? 'there' : 'intact'}: ${checked}${cold}.`);
    }
    await nameFurtherBackups(bucket, 'verify', options);
    if (problemCount === 0) return;
    const advice =
      'a running master stores again what its disk has, and rebuilds the index, when its scrub gets there. Put the ' +
      "other objects back from a copy or from the bucket's versions";
    throw new CommandFailure(`the backup has ${countOf(problemCount, 'fault')}; ${advice}`);
  });
}

async function nameFurtherBackups(bucket: Bucket, command: string, options: BucketOptions): Promise<void> {
  const commandFor = (folder: string): string => `gantry backup ${command} ${sourceOptions(bucket, folder, options)}`;
  const text = await furtherBackupsText(bucket, commandFor);
  if (text !== undefined) process.stderr.write(`warning: ${safeText(text)}\n`);
}

async function statusOfBrokers(cluster: Cluster): Promise<void> {
  const rows = await Promise.all(
    (await cluster.addresses('master', PROMPT_MS)).map((address) => rowOf(cluster, address)),
  );
  const ifKnown = (row: StatusRow, value: number | undefined) => (row.state === 'standby' ? undefined : value);
  printRows(cluster, rows, 'There is no master.', [
    { title: 'BROKER', text: (row) => row.broker },
    { title: 'BUCKET', text: (row) => row.url ?? '' },
    { title: 'STATE', text: (row) => row.state, style: (row) => (troubleOf(row) === undefined ? undefined : 'yellow') },
    numberColumn('BEHIND', (row) => ifKnown(row, row.behindMs), durationText),
    numberColumn('WAITING', (row) => ifKnown(row, row.behindBytes), bytesText),
    numberColumn('LOG', (row) => ifKnown(row, row.bytes), bytesText),
    numberColumn('COLD', (row) => row.coldBytes, bytesText),
    numberColumn('KEPT', (row) => row.keptBytes, bytesText),
    numberColumn('PUTS', (row) => row.counts?.puts),
  ]);
  for (const { broker, gapBytes } of rows) {
    if (gapBytes) warn(`${broker}: the backup lacks ${bytesText(gapBytes)}; a restore begins after that gap`);
  }
  const troubles = rows.flatMap((row) => (troubleOf(row) === undefined ? [] : `${row.broker}: ${troubleOf(row)}`));
  if (troubles.length > 0) throw new CommandFailure(troubles.join('; '));
}

async function rowOf(cluster: Cluster, address: string): Promise<StatusRow> {
  const unknown = (problem: string): StatusRow => ({ broker: address, address, state: 'unknown', problem });
  return promptReport(cluster, address).then(
    ({ report }) =>
      report === undefined
        ? unknown('it is no Gantry broker')
        : { broker: report.broker.name, address, state: 'off', ...report.broker.bucket },
    (error: unknown) => unknown(errorText(error)),
  );
}

/** Returns why the command fails for this broker, or undefined if its backup is in order. */
export function troubleOf(row: StatusRow): string | undefined {
  const { state, problem, behindMs = 0, unansweredMs = 0, maxLagMs = 0, damagedObjects = 0 } = row;
  if (state === 'off') return 'gantryBucket is not set';
  if (state === 'refused') return `it does not write to the bucket, because ${problem}`;
  if (problem !== undefined) return problem;
  if (damagedObjects > 0) {
    return `the backup has ${countOf(damagedObjects, 'lost or corrupt object')}; see "gantry doctor"`;
  }
  if (unansweredMs > Math.max(maxLagMs, MIN_SILENCE_MS)) {
    return `a request to the bucket has had no answer for ${durationText(unansweredMs)}`;
  }
  return behindMs > maxLagMs ? `the backup is ${durationText(behindMs)} behind` : undefined;
}

export async function withBucket(options: BucketOptions, act: (bucket: Bucket) => Promise<void>): Promise<void> {
  const bucket = bucketOf(options);
  // The clock's timers don't keep a process alive, so without this it would end in a pause between two attempts.
  const stayAlive = setInterval(() => {}, 60_000);
  try {
    await act(bucket);
  } finally {
    clearInterval(stayAlive);
    bucket.close();
  }
}

function noBackup(bucket: Bucket): CommandFailure {
  return new CommandFailure(noBackupText(bucket, nodeFileSystem));
}

function summaryOf({ url }: Bucket, manifest: Manifest): object {
  const { storeId, cluster, brokerName, term, timeMs, completeMs, start, end, gaps, forks, kept } = manifest;
  const epoch = epochOf(manifest.writer);
  return { url, storeId, cluster, brokerName, epoch, term, timeMs, completeMs, start, end, gaps, forks, kept };
}

function keptText({ kept }: Manifest): string | undefined {
  const { copies = [], lacking = [] } = kept ?? {};
  const groups = [
    [copies.filter(({ retiredMs }) => retiredMs === undefined), 'in use'],
    [copies.filter(({ retiredMs }) => retiredMs !== undefined), 'only for a restore to an earlier time'],
    [lacking, 'not uploaded yet'],
  ] as const;
  const texts = groups.flatMap(([files, state]) =>
    files.length === 0 ? [] : `${files.length} ${state} (${bytesText(sumBy(files, ({ size }) => size))})`,
  );
  return texts.join(', ') || undefined;
}

function factsOf({ url }: Bucket, manifest: Manifest): string {
  const { brokerName, cluster, completeMs, start, end, gaps, forks, timeMs, writer } = manifest;
  const gapText = gaps.map(([from, to]) => `${from} to ${to}`).join(', ');
  return facts([
    ['bucket', url],
    ['backup of', `${brokerName} in ${cluster}, epoch ${epochOf(writer)}`],
    ['last change', timeText(timeMs)],
    ['complete up to', completeMs === 0 ? 'the first upload has not caught up yet' : timeText(completeMs)],
    ['log', `${bytesText(end - start)}, from ${start} to ${end}`],
    ['kept files', keptText(manifest)],
    ['gaps', gaps.length === 0 ? undefined : `${gapText}; a restore begins at ${wholeFrom(manifest)}`],
    [
      'truncated',
      forks.length === 0 ? undefined : forks.map(({ at, epoch }) => `at ${at} in epoch ${epoch}`).join(', '),
    ],
  ]);
}
