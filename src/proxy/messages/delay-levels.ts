// Chooses delay levels, for brokers without a timer (useDelayLevel). RocketMQ calls this ProxyConfig#computeDelayLevel.

const UNITS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Returns the first level that is longer than `delayMs`, else the longest; `levels` is a text such as `1s 5s 2h`. */
export function delayLevelOf(levels: string, delayMs: number): number {
  const times = levels
    .split(' ')
    .map((text, i) => ({ level: i + 1, ms: Number(text.slice(0, -1)) * UNITS[text.at(-1)!]! }));
  times.sort((a, b) => a.ms - b.ms);
  return (times.find(({ ms }) => ms > delayMs) ?? times.at(-1)!).level;
}
