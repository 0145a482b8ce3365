// Lists the part of the bucket's log that a new writer keeps.

import { addChecksums, atOnce, objectBytes } from '../../store/index.ts';
import { type BucketLog, type Entry, LogIndex, logObjectKey, unlessDamaged } from '../format/index.ts';
import { logObjectOf } from './delimit-log-object.ts';

/**
 * Returns the entries for the log below `end`, where a record begins. If that is inside a log object, the writer's disk
 * may lack the records before it, so they are copied into a new log object. If the copy fails because of corruption,
 * `keptEnd` in the result is lower than `end`.
 * @throws BucketError, BucketDamage
 */
export async function logObjectsBelow(
  log: BucketLog,
  end: number,
  writer: string,
): Promise<{ log: Entry[]; keptEnd: number }> {
  const { bucket, manifest } = log;
  if (end <= manifest.start) return { log: [], keptEnd: end };
  const whole = await new LogIndex(bucket).below(manifest.log, end);
  for await (const { start } of log.logObjects(end, end)) {
    const buffer = Buffer.allocUnsafe(objectBytes(end - start));
    const bytes = await unlessDamaged(log.read(start, end, buffer));
    const logObject = bytes && logObjectOf(bytes, start, end, writer, manifest.fileSize);
    if (logObject === undefined) return { log: whole, keptEnd: start };
    const key = logObjectKey(logObject, manifest.fileSize);
    await bucket.put(key, atOnce(addChecksums(key, buffer, logObject.stored)));
    whole.push(logObject);
  }
  return { log: whole, keptEnd: end };
}
