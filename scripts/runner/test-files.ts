// Finds the test files, and knows how long they take.

import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { posix, sep } from 'node:path';

export const FOLDERS: readonly string[] = ['src', 'test', 'bench', 'examples'];
export const LONG_TESTS: readonly string[] = readFileSync('test/long-tests.txt', 'utf8')
  .split(/\r?\n/)
  .filter((line) => line !== '' && !line.startsWith('#'));

/** Seconds by file. They decide only the order, so they may be out of date. */
const DURATIONS = 'test/durations.json';
const durations: Record<string, number> = JSON.parse(readFileSync(DURATIONS, 'utf8'));
/** The order of shorter files does not matter. */
const MIN_RECORDED_SECONDS = 4;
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

export function secondsOf(path: string): number {
  return durations[path] ?? (LONG_TESTS.includes(path) ? UNKNOWN_LONG_SECONDS : 0);
}

/** `measured` has the seconds by built file. Other files keep theirs. */
export function recordDurations(measured: ReadonlyMap<string, number>): void {
  const entries = testFiles()
    .map((path) => [path, Math.ceil(measured.get(builtOf(path)) ?? durations[path] ?? 0)] as const)
    .filter(([path, seconds]) => seconds >= (LONG_TESTS.includes(path) ? 1 : MIN_RECORDED_SECONDS));
  writeFileSync(DURATIONS, `${JSON.stringify(Object.fromEntries(entries), undefined, 2)}\n`);
}
