// Decides what a restore fetches: a range of the log, and the tables of one manifest. It changes nothing.
//
// A restore to a point in time takes the log from the newest manifest, and the progress from the last one before that
// time. If the PUT of a manifest takes effect over a day late, the manifests with its tables may be gone. A restore
// then warns, and uses an earlier one.

import { countOf, GantryError, type Logger, timeText } from '../../common/index.ts';
import type { DiskDependencies, FileSystem } from '../../io/index.ts';
import { ROCKSDB_TRANS_HALF_TOPIC, TRANS_GROUP } from '../../protocol/index.ts';
import { indexedLog } from '../cold/index.ts';
import {
  type BucketDamage,
  BucketLog,
  copiesInUse,
  earlierManifests,
  type KeptCopy,
  type LogObject,
  type Manifest,
  openSealed,
  SEALED,
  USERS,
  unlessDamaged,
  wholeFrom,
} from '../format/index.ts';
import { type Bucket, noBackupText, type SecretsKey } from '../target/index.ts';
import { jsonOf, readTables } from './read-tables.ts';

export interface RestoreSpec {
  /** Leaves out what was stored after this time, and takes the tables as they were then. */
  readonly untilMs?: number | undefined;
  /** Does not fetch the older part of the log, which a broker can read directly from the bucket. */
  readonly recent?: boolean | undefined;
  /** Marks the store so that its broker reads from the bucket, but never writes to it. */
  readonly isRehearsal?: boolean | undefined;
  /** These physical offsets leave out a damaged part of the bucket. With `logStart`, kept files may be lost too. */
  readonly logStart?: number | undefined;
  readonly logEnd?: number | undefined;
  /** Opens the sealed tables. */
  readonly secretsKey?: SecretsKey | undefined;
  readonly withoutUsers?: boolean | undefined;
}

export interface RestorePlan {
  readonly log: BucketLog;
  /** The newest manifest when the plan was made. */
  readonly newest: Manifest;
  /** The log is restored from `from`, where a file begins, to `end`. */
  readonly from: number;
  readonly end: number;
  /** Whether the broker is to read the messages before `from` from the bucket. */
  readonly leavesOlder: boolean;
  readonly isRehearsal?: boolean | undefined;
  /** The manifest whose tables are restored. Its progress lies within `end`, unless the bucket has no such manifest. */
  readonly tablesOf: Manifest;
  readonly tables: ReadonlyMap<string, Uint8Array>;
  /** The kept files that are restored, the oldest first. */
  readonly kept: readonly KeptCopy[];
  /** Whether the restore goes on without kept messages that the bucket lacks. */
  readonly takesLosses: boolean;
}

type LogPlan = Omit<RestorePlan, 'kept' | 'takesLosses'>;

/** Damage that the plan can work around is logged. @throws BucketError, BucketDamage, GantryError CONFIG_VALUE */
export async function planRestore(bucket: Bucket, spec: RestoreSpec, deps: DiskDependencies): Promise<RestorePlan> {
  const plan = { ...(await planLog(bucket, spec, deps)), takesLosses: spec.logStart !== undefined };
  return { ...plan, kept: chooseKept(plan, deps.logger) };
}

async function planLog(bucket: Bucket, spec: RestoreSpec, { fs, clock, logger }: DiskDependencies): Promise<LogPlan> {
  const whole = await planWhole(bucket, spec, fs, logger);
  const isWanted = (name: string): boolean => !spec.withoutUsers || !name.replace(SEALED, '').startsWith(USERS);
  const wanted = [...whole.tables].filter(([name]) => isWanted(name));
  const plan = { ...whole, isRehearsal: spec.isRehearsal, tables: openSealed(wanted, spec.secretsKey) };
  if (spec.withoutUsers) logger.warn('the users are left out, so they must be created again; their permissions stay');
  // Refuse a time in the future: with a wrong time zone, the restore would include the very messages that were to be
  // left out. The manifest's time is allowed too, because the broker's clock may have been ahead.
  if (spec.untilMs !== undefined && spec.untilMs > Math.max(clock.now(), plan.newest.timeMs)) {
    const future = `--until ${timeText(spec.untilMs)} lies in the future: it is ${timeText(clock.now())} now`;
    throw new GantryError('CONFIG_VALUE', `${future}. A time without a zone is UTC; without --until, all is restored`);
  }
  if (!spec.recent) return { ...plan, leavesOlder: false };
  const { newest, end, tablesOf } = plan;
  const { readableTo, openFrom } = await indexedLog(plan.log, firstOpenHalf(plan));
  // The last record is always fetched, because replicas and the uploader recognize the log by it. So is everything
  // newer than the tables, because the tables are the only source for the next offset of a queue that has no message on
  // the disk.
  // A broker builds its compaction logs only from the bucket's copy of them and from the log on its disk. And it
  // finds the transactions that are open in RocksDB only in that log.
  const compactedTo = hasCompactedTopic(plan) ? (newest.compacted?.covers ?? 0) : Infinity;
  const limit = Math.min(readableTo, end - 1, tablesOf.progressAt, compactedTo, openFrom);
  const from = Math.max(plan.from, limit - (limit % newest.fileSize));
  if (compactedTo + newest.fileSize < readableTo) {
    logger.warn(`the keys of compacted topics need the log from ${from} on, so all of that is fetched`);
  } else if (openFrom + newest.fileSize < readableTo) {
    logger.warn(`open transactions need the log from ${from} on, so all of that is fetched`);
  } else if (from === plan.from && end - from > 2 * newest.fileSize) {
    logger.warn('a broker could not yet read the older messages from the bucket, so the whole log is fetched');
  }
  return { ...plan, from, leavesOlder: from > plan.from };
}

/**
 * Returns the files that the restored progress needs, the oldest first. They come from the newest manifest, since the
 * log that an earlier one names may have expired into kept files since.
 * @throws GantryError BUCKET if the bucket lacks some, unless the plan takes losses.
 */
function chooseKept(plan: Omit<RestorePlan, 'kept'>, logger: Logger): KeptCopy[] {
  const { end, from, log, newest, tablesOf } = plan;
  const { goneMs = 0, lacking = [] } = newest.kept ?? {};
  const lacks = (text: string, otherwise: string): void => {
    if (!plan.takesLosses) throw lackOfKept(plan, text, otherwise);
    logger.warn(text);
  };
  if (lacking.length > 0) {
    const files = countOf(lacking.length, 'kept file');
    lacks(
      `${log.bucket.url} lacks old waiting messages: the broker had ${files} left to upload`,
      'let the broker finish',
    );
  }
  if (tablesOf !== newest && tablesOf.completeMs < goneMs) {
    const gone = `some old messages that were waiting at that point have since been consumed or removed`;
    lacks(`${gone}, and have left ${log.bucket.url}`, `choose a point after ${timeText(goneMs)}`);
  }
  const needed = copiesInUse(newest.kept, tablesOf.completeMs).filter((copy) => copy.start < from && copy.end <= end);
  const chosen: KeptCopy[] = [];
  // A rewrite only leaves records out, so the longest file of a range has all of them.
  for (const copy of needed.sort((a, b) => a.start - b.start || b.size - a.size)) {
    if (copy.start >= (chosen.at(-1)?.end ?? 0)) chosen.push(copy);
  }
  return chosen;
}

export function lackOfKept({ newest }: Pick<RestorePlan, 'newest'>, text: string, otherwise: string): GantryError {
  return new GantryError(
    'BUCKET',
    `${text}; ${otherwise}, or add --log-start ${wholeFrom(newest)} to do without those messages`,
  );
}

function firstOpenHalf({ tables }: Pick<RestorePlan, 'tables'>): number {
  const offsets = Object(jsonOf(tables.get('config/consumerOffset.json'))['offsetTable']);
  return Number(offsets[`${ROCKSDB_TRANS_HALF_TOPIC}@${TRANS_GROUP}`]?.[0] ?? 0);
}

function hasCompactedTopic({ tables }: Pick<RestorePlan, 'tables'>): boolean {
  const topics = Object.values(jsonOf(tables.get('config/topics.json'))['topicConfigTable'] ?? {});
  return topics.some((topic) => Object(topic).attributes?.['cleanup.policy'] === 'COMPACTION');
}

async function planWhole(
  bucket: Bucket,
  spec: RestoreSpec,
  fs: FileSystem,
  logger: Logger,
): Promise<Omit<LogPlan, 'leavesOlder'>> {
  const passOver = (damage: BucketDamage): void => logger.warn(`${damage.message}; an earlier manifest is used`);
  const log = await BucketLog.open(bucket, passOver);
  if (log === undefined) throw new GantryError('BUCKET', noBackupText(bucket, fs));
  const { untilMs = Number.POSITIVE_INFINITY } = spec;
  const endAtTime = spec.untilMs === undefined ? undefined : await log.endAt(untilMs);
  const newest = log.manifest;
  const from = startOf(newest, spec, logger);
  const last = await lastLogObjectOf(log, spec);
  const end = Math.min(endAtTime ?? newest.end, last?.end ?? newest.end);
  if (end < from || (end === from && end < newest.end)) {
    throw new GantryError('CONFIG_VALUE', `the log in ${bucket.url} has no message from before that point`);
  }
  const tablesUntilMs = Math.min(untilMs, last?.newestMs ?? untilMs);
  for await (const tablesOf of earlierManifests(bucket, newest, tablesUntilMs, passOver)) {
    if (tablesOf.progressAt > end) continue;
    const tables = await unlessDamaged(readTables(bucket, tablesOf, newest, end), passOver);
    if (tables !== undefined) return { log, newest, from, end, tablesOf, tables };
  }
  const tables = await readTables(bucket, newest, newest, end);
  const used = `those of ${timeText(newest.timeMs)} are used, so groups and timers don't repeat what they did until then`;
  logger.warn(`the backup has no topics and offsets from before that point; ${used}`);
  return { log, newest, from, end, tablesOf: newest, tables };
}

function startOf(newest: Manifest, { logStart }: RestoreSpec, logger: Logger): number {
  const whole = wholeFrom(newest);
  if (logStart !== undefined && logStart % newest.fileSize !== 0) {
    throw new GantryError(
      'CONFIG_VALUE',
      `no file of the log begins at ${logStart}: each has ${newest.fileSize} bytes`,
    );
  }
  if (whole > newest.start) logger.warn(`the backup has a gap that ends at ${whole}, so the log begins there`);
  return Math.max(whole, logStart ?? 0);
}

/** Returns the log object that ends at `logEnd`, or undefined if the log is wanted to its end. */
async function lastLogObjectOf(log: BucketLog, { logEnd }: RestoreSpec): Promise<LogObject | undefined> {
  if (logEnd === undefined || logEnd >= log.manifest.end) return undefined;
  for await (const logObject of log.logObjects(logEnd - 1, logEnd)) if (logObject.end === logEnd) return logObject;
  throw new GantryError('CONFIG_VALUE', `no piece of the log in ${log.bucket.url} ends at ${logEnd}`);
}
