// Reads times as people write them in tests: 500, '90s', '2h', '1h30m'.

import { parseDuration, shown } from '../common/index.ts';

/** Returns the ms of a number, or of a text such as '2h', '90s', '250ms' or '1h30m'. @throws TypeError */
export function toMs(duration: number | string): number {
  const ms = typeof duration === 'string' ? parseDuration(duration) : duration;
  if (typeof ms === 'number' && ms >= 0 && Number.isFinite(ms)) return ms;
  throw new TypeError(`${shown(duration)} is no time: use milliseconds, or a text such as '2h' or '1m30s'`);
}
