// Reads the hours of the day at which expired files are removed.

import { GantryError } from '../../common/index.ts';

/**
 * Parses `deleteWhen`: one hour such as "04", several separated by semicolons, or none. A value that is not a number is
 * refused immediately. RocketMQ instead fails on it every ten seconds.
 * @throws GantryError CONFIG_VALUE.
 */
export function parseHours(deleteWhen: string): number[] {
  const parts = deleteWhen.split(';').filter((part) => part.trim() !== '');
  return parts.map((part) => {
    const hour = Number(part);
    if (!/^\s*\d{1,2}\s*$/.test(part) || hour > 23) {
      throw new GantryError(
        'CONFIG_VALUE',
        `deleteWhen=${deleteWhen}: use hours from 00 to 23, several with a semicolon`,
      );
    }
    return hour;
  });
}

/** Tells whether the local hour at `nowMs` is one of `deleteWhen`. An invalid value has no hours. */
export function isTimeToDelete(deleteWhen: string, nowMs: number): boolean {
  const hour = new Date(nowMs).getHours();
  return deleteWhen.split(';').some((part) => part.trim() !== '' && Number(part) === hour);
}
