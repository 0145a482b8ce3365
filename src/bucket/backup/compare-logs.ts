// Finds how far the log in the bucket matches the local log, by the last records of its log objects.

import { crc32, viewOf } from '../../common/index.ts';
import { BLANK_BYTES, frameSizeAt, MIN_RECORD_BYTES } from '../../message/index.ts';
import { type Comparison, commonEnd, findSharedEnd, hasBytes, withEnds } from '../../store/log/history/index.ts';
import type { BucketLog, LogObject, Manifest } from '../format/index.ts';
import { readLocal, type UploadDependencies } from './source.ts';

type Store = UploadDependencies['store'];

/**
 * Compares the bucket's log with the local log. The bucket's log objects up to `sharedEnd` are equal to the local log,
 * or older than all of it.
 * @throws BucketError, BucketDamage, GantryError IO, REMOVED
 */
export async function compareLogs(log: BucketLog, store: Store): Promise<Comparison> {
  const { start, end } = log.manifest;
  const first = Math.min(Math.max(start, store.watermarks.minimum), end);
  const { sharedEnd, isProven } = await findSharedEnd(first, end, async (at, limit) => {
    const logObject = await logObjectAt(log, at, limit);
    if (logObject === undefined) return { isShared: false, start: at, end: limit };
    return { isShared: await isShared(log, store, logObject), start: logObject.start, end: logObject.end };
  });
  return { sharedEnd, isProven: isProven || (await beginAlike(log, store, await logObjectAt(log, first, end))) };
}

/**
 * Returns the physical offset at which the elections of the two logs diverge, or undefined if they have none in common.
 * Unlike `compareLogs`, this also finds a place in files that the disk does not have.
 */
export function divergenceOf(
  manifest: Manifest,
  { elections }: Pick<UploadDependencies, 'elections'>,
): number | undefined {
  const theirs = withEnds(manifest.elections ?? [], Infinity);
  // Unlike a Java broker, the writer has listed its own election. So its log has no bytes from a later election.
  const ours = withEnds(elections?.() ?? [], Infinity).filter(({ epoch }) => epoch <= (theirs.at(-1)?.epoch ?? 0));
  return commonEnd(ours, theirs);
}

/** Returns the first log object that overlaps [from, to). */
async function logObjectAt(log: BucketLog, from: number, to: number): Promise<LogObject | undefined> {
  for await (const logObject of log.logObjects(from, to)) return logObject;
  return undefined;
}

async function isShared(log: BucketLog, store: Store, logObject: LogObject): Promise<boolean> {
  const { minimum, committed } = store.watermarks;
  if (logObject.last < minimum || logObject.end > committed) return false;
  const bytes = Buffer.allocUnsafe(logObject.start + logObject.stored - logObject.last);
  await readLocal(store, logObject.last, bytes);
  if (crc32(bytes) !== logObject.lastCrc) return false;
  if (logObject.stored > BLANK_BYTES) return true;
  // A filler alone proves nothing, since every log with records of the same lengths has it.
  const before = await logObjectAt(log, logObject.start - 1, logObject.start);
  return before !== undefined && (await isShared(log, store, before));
}

/** Returns whether the local log has the first record of a log object. */
async function beginAlike(log: BucketLog, store: Store, logObject: LogObject | undefined): Promise<boolean> {
  const { minimum, committed } = store.watermarks;
  if (logObject === undefined || logObject.stored < MIN_RECORD_BYTES || logObject.start < minimum) return false;
  const size = frameSizeAt(viewOf(await log.read(logObject.start, logObject.start + BLANK_BYTES)), 0);
  if (size < MIN_RECORD_BYTES || size > logObject.stored || logObject.start + size > committed) return false;
  return await hasBytes(store, logObject.start, await log.read(logObject.start, logObject.start + size), {
    isPaced: false,
  });
}
