// Reads the hours of the day at which expired files are removed.

import { GantryError } from '../../common/index.ts';

/**
 * Parses `deleteWhen`: one hour such as "04", several separated by semicolons, or none. Unlike RocketMQ, which fails
 * every ten seconds if the value is no number, it refuses that at once.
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
