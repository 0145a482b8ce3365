// Chooses delay levels, for brokers without a timer (useDelayLevel). RocketMQ calls this ProxyConfig#computeDelayLevel.

import { parseDuration } from '../../common/index.ts';

/** Returns the first level that is longer than `delayMs`, else the longest; `levels` is a text such as `1s 5s 2h`. */
export function delayLevelOf(levels: string, delayMs: number): number {
  const times = levels.split(' ').map((text, i) => ({ level: i + 1, ms: parseDuration(text) ?? Number.NaN }));
  times.sort((a, b) => a.ms - b.ms);
  return (times.find(({ ms }) => ms > delayMs) ?? times.at(-1)!).level;
}
