// Runs the built tests.
//
//   npm test                        all files but those that test/long-tests.txt lists
//   npm run test:long               the listed ones
//   npm test -- WORD…               all files whose path holds a word, long or not
//   npm test -- --all-seeds         the files that otherwise run a part of their seeds, with all; words choose among them
//   npm run test:watch [-- WORD…]   after each change: the files of the words, or the tests beside what changed
//
// --jobs N runs so many files at a time. --record saves how long they took, so that later runs begin with the longest.
// GANTRY_RECORD_DURATIONS=FILE does the same into that file, which may belong to another checkout.
//
// The runner in `scripts/runner` loads the product once for many files. A file that fails or leaves a timer behind ends
// its process, and one that changes globals gets its own. `node --test` runs a built file too. The longest files start
// first, by `test/durations.json`, which `--record` updates. One more file runs than there are cores, and a further one
// whenever those mostly wait. A test that hangs is stopped and named, with its open servers, connections and child
// processes.
//
// `npm test` builds the bundle only if a chosen test needs it, by the rule in `scripts/runner/needs-bundle.ts`.
// Otherwise it deletes a bundle that is out of date, and the next script that needs one builds it.

import { spawnSync } from 'node:child_process';
import { existsSync, watch } from 'node:fs';
import { posix } from 'node:path';
import { parseArgs } from 'node:util';
import { needsBundle } from './runner/needs-bundle.ts';
import { runTests } from './runner/run-tests.ts';
import {
  builtOf,
  DURATIONS,
  FOLDERS,
  filesWithWords,
  hasMoreSeeds,
  LONG_TESTS,
  pathIn,
  recordDurations,
  secondsOf,
  testFiles,
} from './runner/test-files.ts';

/** An editor saves in several steps, and a formatter may follow. */
const SETTLE_MS = 200;

const { values, positionals: words } = parseArgs({
  allowPositionals: true,
  options: {
    long: { type: 'boolean' },
    watch: { type: 'boolean' },
    record: { type: 'boolean' },
    'all-seeds': { type: 'boolean' },
    jobs: { type: 'string' },
  },
});
const jobs = values.jobs === undefined ? undefined : Number(values.jobs);
const recordPath = process.env['GANTRY_RECORD_DURATIONS'] || (values.record ? DURATIONS : undefined);
if (values['all-seeds']) process.env['GANTRY_ALL_SEEDS'] = '1';

function build(...options: string[]): boolean {
  return spawnSync(process.execPath, ['scripts/build-if-stale.js', ...options], { stdio: 'inherit' }).status === 0;
}

async function run(files: string[]): Promise<number> {
  if (files.length === 0) {
    console.error(`no test file matches ${words.join(' ') || 'the change'}`);
    return 2;
  }
  // A bundle that is out of date has been deleted by now. The file named here is the last that a build writes.
  if (!existsSync('dist/lib/testing.d.ts') && files.some(needsBundle) && !build()) return 1;
  const durations = new Map<string, number>();
  const longestFirst = files.toSorted((a, b) => secondsOf(b) - secondsOf(a));
  const exitCode = await runTests(longestFirst.map(builtOf), { isVerbose: words.length > 0, jobs, durations });
  if (recordPath !== undefined) recordDurations(recordPath, durations);
  return exitCode;
}

function runAfterChanges(): void {
  const changed = new Set<string>();
  let timer: NodeJS.Timeout | undefined;
  const isNear = (path: string): boolean =>
    [...changed].some((other) =>
      other.endsWith('.test.ts')
        ? other === path
        : posix.dirname(other) === posix.dirname(path) && !LONG_TESTS.includes(path),
    );
  const runAndSay = async (files: string[] | undefined): Promise<void> => {
    if (files !== undefined) await run(files);
    console.log('Waiting for a change. Ctrl-C ends.');
  };
  let running = runAndSay(words.length > 0 ? filesWithWords(words) : undefined);
  const buildAndRun = (): void => {
    running = running.then(async () => {
      if (changed.size === 0) return;
      const isBuilt = build('--no-bundle');
      const files = words.length > 0 ? filesWithWords(words) : testFiles().filter(isNear);
      changed.clear();
      await runAndSay(isBuilt ? files : undefined);
    });
  };
  for (const folder of FOLDERS) {
    watch(folder, { recursive: true }, (_, name) => {
      if (name === null || !/\.tsx?$/.test(name)) return;
      changed.add(pathIn(folder, name));
      clearTimeout(timer);
      timer = setTimeout(buildAndRun, SETTLE_MS);
    });
  }
}

const gone = LONG_TESTS.filter((path) => !existsSync(path));
if (gone.length > 0) {
  console.error(`test/long-tests.txt lists files that don't exist: ${gone.join(', ')}`);
  process.exitCode = 2;
} else if (jobs !== undefined && !(jobs >= 1)) {
  console.error('--jobs takes a number from 1');
  process.exitCode = 2;
} else if (values.watch) runAfterChanges();
else if (values['all-seeds']) {
  process.exitCode = await run((words.length > 0 ? filesWithWords(words) : testFiles()).filter(hasMoreSeeds));
} else {
  const isChosen = (path: string): boolean => LONG_TESTS.includes(path) === (values.long ?? false);
  process.exitCode = await run(words.length > 0 ? filesWithWords(words) : testFiles().filter(isChosen));
}
