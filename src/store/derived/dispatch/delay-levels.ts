// Reads the delay levels. In the queues of the schedule topic, units hold a delivery time in place of a tag's hash.

import { GantryError, parseDuration } from '../../../common/index.ts';

/**
 * Parses `messageDelayLevel` ("1s 5s 10s ..."). Returns milliseconds; level 1 has index 0.
 * @throws GantryError CONFIG_VALUE unless every part is a number with s, m, h or d.
 */
export function parseDelayLevels(text: string): number[] {
  return text
    .trim()
    .split(/\s+/)
    .map((part) => {
      // RocketMQ must be able to read the same file.
      const ms = /^\d+[smhd]$/.test(part) ? parseDuration(part) : undefined;
      if (ms === undefined) {
        throw new GantryError('CONFIG_VALUE', `messageDelayLevel: "${part}" is no time such as 5s, 10m, 2h or 1d`);
      }
      return ms;
    });
}

/** Returns the number in the property DELAY, at `bytes[start, end)`. */
export function delayLevel(bytes: Uint8Array, start: number, end: number): number {
  let level = 0;
  for (let i = start; i < end; i++) level = level * 10 + (bytes[i]! - 0x30);
  return level;
}

/**
 * Returns when a record of the schedule topic is due, or undefined if it has no level. RocketMQ computes this in
 * CommitLog#checkMessageAndReturnSize.
 */
export function deliveryTime(levels: readonly number[], level: number, storeTimestamp: number): number | undefined {
  if (!(level > 0)) return undefined;
  return storeTimestamp + (levels[Math.min(level, levels.length) - 1] ?? 1000);
}
