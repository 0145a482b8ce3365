// Decides what a restore fetches: a range of the log, and the tables of one manifest. It changes nothing.

import { GantryError, type Logger, timeText } from '../../common/index.ts';
import { BucketDamage, BucketLog, earlierManifests, type Manifest, readTable, wholeFrom } from '../format/index.ts';
import type { Bucket } from '../target/index.ts';

export interface RestoreWishes {
  /** Leaves out what was stored after this time, and takes the tables as they were then. */
  readonly untilMs?: number | undefined;
  /** These physical offsets leave out a damaged part of the bucket. */
  readonly logStart?: number | undefined;
  readonly logEnd?: number | undefined;
}

export interface RestorePlan {
  readonly log: BucketLog;
  /** The newest manifest when the plan was made. */
  readonly newest: Manifest;
  /** The log is restored from `from`, where a file begins, to `end`. */
  readonly from: number;
  readonly end: number;
  /** The tables are those of this manifest, so no progress in them lies beyond `end`. */
  readonly tablesOf: Manifest;
  readonly tables: ReadonlyMap<string, Uint8Array>;
}

/** Knows only this table of a manifest to be valid for every shorter log, since it is cut to the log when it is read. */
const EPOCH_FILE = 'epochFileCheckpoint';

/** Damage that the plan can go around is logged. @throws BucketError, BucketDamage, GantryError CONFIG_VALUE */
export async function planRestore(bucket: Bucket, wishes: RestoreWishes, logger: Logger): Promise<RestorePlan> {
  const passOver = (damage: BucketDamage): void => logger.warn(`${damage.message}; an earlier manifest is used`);
  const log = await BucketLog.open(bucket, passOver);
  if (log === undefined) throw new GantryError('BUCKET', `${bucket.url} holds no backup: it has no manifest`);
  const { untilMs = Number.POSITIVE_INFINITY } = wishes;
  const endAtTime = wishes.untilMs === undefined ? undefined : await log.endAt(untilMs);
  const newest = log.manifest;
  const from = startOf(newest, wishes, logger);
  const end = Math.min(endAtTime ?? newest.end, await endOf(log, wishes));
  if (end < from || (end === from && end < newest.end)) {
    throw new GantryError('CONFIG_VALUE', `the log in ${bucket.url} has no message from before that point`);
  }
  for await (const tablesOf of earlierManifests(bucket, newest, untilMs, passOver)) {
    if (tablesOf.progressAt > end) continue;
    try {
      return { log, newest, from, end, tablesOf, tables: await readTables(bucket, tablesOf, newest) };
    } catch (error) {
      if (!(error instanceof BucketDamage)) throw error;
      passOver(error);
    }
  }
  const when = wishes.untilMs === undefined ? `the physical offset ${end}` : timeText(untilMs);
  throw new GantryError('BUCKET', `${bucket.url} has no sound topics and offsets from before ${when}`);
}

function startOf(newest: Manifest, { logStart }: RestoreWishes, logger: Logger): number {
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

async function endOf(log: BucketLog, { logEnd }: RestoreWishes): Promise<number> {
  if (logEnd === undefined || logEnd >= log.manifest.end) return log.manifest.end;
  for await (const piece of log.pieces(logEnd - 1, logEnd)) if (piece.end === logEnd) return logEnd;
  throw new GantryError('CONFIG_VALUE', `no piece of the log in ${log.bucket.url} ends at ${logEnd}`);
}

/** The epochs are the newest ones, since an election may lie between the tables and the end of the log. */
async function readTables(bucket: Bucket, of: Manifest, newest: Manifest): Promise<Map<string, Uint8Array>> {
  const tables = new Map<string, Uint8Array>();
  for (const table of of.tables) tables.set(table.name, await readTable(bucket, table));
  const epochs = newest.tables.find(({ name }) => name === EPOCH_FILE);
  if (epochs === undefined || of === newest) return tables;
  try {
    tables.set(EPOCH_FILE, await readTable(bucket, epochs));
  } catch (error) {
    // Older epochs make a replica fetch a little of its log again, and no more.
    if (!(error instanceof BucketDamage)) throw error;
  }
  return tables;
}
