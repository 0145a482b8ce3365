// Finds the test files, and knows how long they take.

import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { posix, sep } from 'node:path';

export const FOLDERS: readonly string[] = ['src', 'test', 'bench', 'examples'];
export const LONG_TESTS: readonly string[] = readFileSync('test/long-tests.txt', 'utf8')
  .split(/\r?\n/)
  .filter((line) => line !== '' && !line.startsWith('#'));

/** Seconds by file. They decide only the order, so they may be out of date. */
export const DURATIONS = 'test/durations.json';
const durations = readDurations(DURATIONS);
/** A long file that was never measured could be the longest. */
const UNKNOWN_LONG_SECONDS = 30;

export function pathIn(folder: string, name: string): string {
  return posix.join(folder, ...name.split(sep));
}

export function builtOf(path: string): string {
  return `dist/${path.replace(/\.ts$/, '.js')}`;
}

export function testFiles(): string[] {
  return FOLDERS.flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => pathIn(folder, name)),
  )
    .filter((path) => path.endsWith('.test.ts') && existsSync(builtOf(path)))
    .sort();
}

/** A word that is in no path may leave out folders: `test/tidy` then finds `test/repository/tidy.test.ts`. */
export function filesWithWords(words: readonly string[]): string[] {
  const files = testFiles();
  const chosen = words.flatMap((word) => {
    const exact = files.filter((path) => path.includes(word));
    if (exact.length > 0) return exact;
    const loose = new RegExp(word.replaceAll(/[^\w/]/g, '\\$&').replaceAll('/', '/(.*/)?'));
    return files.filter((path) => loose.test(path));
  });
  return files.filter((path) => chosen.includes(path));
}

export function secondsOf(path: string): number {
  return durations[path] ?? (LONG_TESTS.includes(path) ? UNKNOWN_LONG_SECONDS : 0);
}

export function hasMoreSeeds(path: string): boolean {
  return /^import .*\/seeds\.test\.support\.ts';/m.test(readFileSync(path, 'utf8'));
}

function readDurations(file: string): Record<string, number> {
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {};
}

/** `measured` has the seconds by built file. Other tests keep what `file` says, so several runs add up. */
export function recordDurations(file: string, measured: ReadonlyMap<string, number>): void {
  const known = readDurations(file);
  const entries = testFiles().flatMap((path) => {
    const seconds = measured.get(builtOf(path)) ?? known[path];
    return seconds === undefined ? [] : [[path, Math.max(1, Math.ceil(seconds))]];
  });
  writeFileSync(file, `${JSON.stringify(Object.fromEntries(entries), undefined, 2)}\n`);
}
