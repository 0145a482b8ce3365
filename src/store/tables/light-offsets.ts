// Decides which file has the consumer offsets when enableLmq is off and lmqConsumerOffset.json exists. Normally the
// setting has just been turned off, and consumerOffset.json dates from the day on which it was turned on. But RocketMQ
// and earlier releases of Gantry leave lmqConsumerOffset.json behind when the setting goes, so it may be the older
// file.

import type { FileSystem } from '../../io/index.ts';
import { isLightQueue } from '../index.ts';
import { objectOf, offsetsOf, type TableCopy } from './layouts.ts';

/** Files that were written within this time may have been copied together, so their times tell nothing. */
const SAME_TIME_MS = 1000;

/**
 * Returns the copy to use. A broker has gone on with `plain` only if that file is not the older one, and is ahead of
 * `light` in some queue. The times alone would be wrong after the clock has stepped back.
 */
export function currentOffsets(fs: FileSystem, plain: TableCopy | undefined, light: TableCopy): TableCopy {
  if (plain === undefined) return light;
  if (light.isExport === true) return plain;
  const isOlder = savedMs(fs, plain) < savedMs(fs, light) - SAME_TIME_MS;
  if (plain.isExport === true || isOlder || !isAhead(plain, light)) return light;
  // Light queues get no messages while the setting is off, so their offsets are still right.
  const ofLightQueues = Object.entries(objectOf(light.json['offsetTable'])).filter(([key]) => isLightQueue(key));
  const offsetTable = { ...Object.fromEntries(ofLightQueues), ...objectOf(plain.json['offsetTable']) };
  return { ...plain, json: { ...plain.json, offsetTable } };
}

function savedMs(fs: FileSystem, { path }: TableCopy): number {
  return (fs.stat(path) ?? fs.stat(`${path}.bak`))?.modifiedMs ?? 0;
}

function isAhead(one: TableCopy, other: TableCopy): boolean {
  const others = objectOf(other.json['offsetTable']);
  return Object.entries(objectOf(one.json['offsetTable'])).some(([key, entry]) => {
    const theirs = offsetsOf(others[key]);
    return [...offsetsOf(entry)].some(([queueId, offset]) => offset > (theirs.get(queueId) ?? -1));
  });
}
