// Reads times as people write them in tests: 500, '90s', '2h', '1h30m'.

import { shown, sumBy } from '../common/index.ts';

const UNITS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Returns the ms of a number, or of a text such as '2h', '90s', '250ms' or '1h30m'. @throws TypeError */
export function toMs(duration: number | string): number {
  if (typeof duration === 'number') {
    if (duration >= 0 && Number.isFinite(duration)) return duration;
  } else if (typeof duration === 'string' && /^(\d+(\.\d+)?(ms|s|m|h|d))+$/.test(duration)) {
    return sumBy(duration.matchAll(/(\d+(\.\d+)?)(ms|s|m|h|d)/g), ([, value, , unit]) => Number(value) * UNITS[unit!]!);
  }
  throw new TypeError(`${shown(duration)} is no time: use milliseconds, or a text such as '2h' or '1m30s'`);
}
