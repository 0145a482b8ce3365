// Writes values as Java prints them.

import { javaStringHash, timeText } from '../../../common/index.ts';
import { print, safeText } from '../../../server/terminal/index.ts';

/** Prints a line whose layout has places such as `%s`, `%8s` and `%-8s`. */
export function printLine(layout: string, ...values: ReadonlyArray<string | number | boolean>): void {
  let at = 0;
  const line = layout.replace(/%(-?)(\d*)s/g, (_, left: string, width: string) => {
    const text = safeText(String(values[at++]));
    return left ? text.padEnd(Number(width)) : text.padStart(Number(width));
  });
  print(line);
}

/** Returns the items in the order in which a HashMap or HashSet yields their keys. */
export function inHashOrder<T>(items: Iterable<T>, keyOf: (item: T) => string = String): T[] {
  const all = [...items];
  let buckets = 16;
  while (all.length > buckets * 0.75) buckets *= 2;
  const bucketOf = (item: T): number => {
    const hash = javaStringHash(keyOf(item));
    return (hash ^ (hash >>> 16)) & (buckets - 1);
  };
  return all.sort((a, b) => bucketOf(a) - bucketOf(b));
}

/** Returns `{a=1, b=2}`, with the entries in the given order. */
export function entriesText(entries: ReadonlyArray<readonly [string, unknown]>): string {
  return `{${entries.map(([key, value]) => `${key}=${value ?? null}`).join(', ')}}`;
}

export function hashMapText(entries: Iterable<readonly [string, unknown]>): string {
  return entriesText(inHashOrder(entries, ([key]) => key));
}

/** Returns a time in this machine's zone, as `2026-01-31 08:15:00`. */
export function localTime(ms: number): string {
  return timeText(ms - new Date(ms).getTimezoneOffset() * 60_000)
    .slice(0, 19)
    .replace('T', ' ');
}

/** In these parts of RocketMQ's MQVersion, each release follows its snapshot and each digit counts from 0 to 9. */
const REGULAR_VERSIONS = [
  { first: 46, last: 65, digits: 310 },
  { first: 212, last: 611, digits: 400 },
];

/** Returns the name of a client's version, such as V5_5_0. Most versions before 4.0 are only called V3. */
export function versionName(version: number): string {
  const range = REGULAR_VERSIONS.find(({ first, last }) => version >= first && version <= last);
  if (range === undefined) return version > REGULAR_VERSIONS.at(-1)!.last ? 'HIGHER_VERSION' : 'V3';
  const steps = version - range.first;
  const digits = [...String(range.digits + Math.floor(steps / 2))];
  return `V${digits.join('_')}${steps % 2 === 0 ? '_SNAPSHOT' : ''}`;
}
