// Runs the built tests. (Node 20 takes no patterns, so the files are found here.)
//
//   npm test                        all files but those that test/long-tests.txt lists
//   npm run test:long               the listed ones
//   npm test -- WORD…               all files whose path holds a word, long or not
//   npm run test:watch [-- WORD…]   after each change: the files of the words, or the tests beside what changed

import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, watch } from 'node:fs';
import { availableParallelism } from 'node:os';
import { posix, sep } from 'node:path';
import { parseArgs } from 'node:util';

const FOLDERS = ['src', 'test', 'bench', 'examples'];
/** An editor saves in several steps, and a formatter may follow. */
const SETTLE_MS = 200;

const { values, positionals: words } = parseArgs({
  allowPositionals: true,
  options: { long: { type: 'boolean' }, watch: { type: 'boolean' } },
});
const long = readFileSync('test/long-tests.txt', 'utf8')
  .split(/\r?\n/)
  .filter((line) => line !== '' && !line.startsWith('#'));

const pathIn = (folder: string, name: string): string => posix.join(folder, ...name.split(sep));

function testFiles(): string[] {
  return FOLDERS.flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => pathIn(folder, name)),
  )
    .filter((path) => path.endsWith('.test.ts') && existsSync(builtOf(path)))
    .sort();
}

function builtOf(path: string): string {
  return `dist/${path.replace(/\.ts$/, '.js')}`;
}

function hasWord(path: string): boolean {
  return words.some((word) => path.includes(word));
}

function run(files: string[]): number {
  if (files.length === 0) {
    console.error(`no test file matches ${words.join(' ') || 'the change'}`);
    return 2;
  }
  const options = [
    '--test-timeout=600000',
    // Node's default leaves one core idle, which doubles the time on two.
    `--test-concurrency=${availableParallelism()}`,
    `--test-reporter=${process.stdout.isTTY ? 'spec' : 'tap'}`,
  ];
  return spawnSync(process.execPath, ['--test', ...options, ...files.map(builtOf)], { stdio: 'inherit' }).status ?? 1;
}

function runAfterChanges(): void {
  const changed = new Set<string>();
  let timer: NodeJS.Timeout | undefined;
  const isNear = (path: string): boolean =>
    [...changed].some((other) =>
      other.endsWith('.test.ts')
        ? other === path
        : posix.dirname(other) === posix.dirname(path) && !long.includes(path),
    );
  const buildAndRun = (): void => {
    const isBuilt = spawnSync('npm run --silent build', { shell: true, stdio: 'inherit' }).status === 0;
    if (isBuilt) run(testFiles().filter(words.length > 0 ? hasWord : isNear));
    changed.clear();
    console.log('Waiting for a change. Ctrl-C ends.');
  };
  for (const folder of FOLDERS) {
    watch(folder, { recursive: true }, (_, name) => {
      if (name === null || !/\.tsx?$/.test(name)) return;
      changed.add(pathIn(folder, name));
      clearTimeout(timer);
      timer = setTimeout(buildAndRun, SETTLE_MS);
    });
  }
  if (words.length > 0) run(testFiles().filter(hasWord));
  console.log('Waiting for a change. Ctrl-C ends.');
}

const gone = long.filter((path) => !existsSync(path));
if (gone.length > 0) {
  console.error(`test/long-tests.txt lists files that don't exist: ${gone.join(', ')}`);
  process.exitCode = 2;
} else if (values.watch) runAfterChanges();
else {
  const isChosen = (path: string): boolean => long.includes(path) === (values.long ?? false);
  process.exitCode = run(testFiles().filter(words.length > 0 ? hasWord : isChosen));
}
