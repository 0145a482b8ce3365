// Measures whether the tests notice a fault that nobody has chosen.
//
//   npm run mutations -- PATH…    draws one-line changes in the sources whose paths begin like this
//     --seed N, --count N         the draw; the defaults are 1 and 25
//     --tests WORD,WORD           only the test files whose path has a word; the default is all, the nearest first
//     --only N,N                  only these mutants of the draw
//   npm run mutations             the listed faults of test/sim/mutations.ts, which has options of its own
//
// The exit code is 1 if less than 90 % are noticed. Child processes, threads and the bundles run without the changes.

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { SeededRandom } from '../../src/common/index.ts';
import { builtOf, pathIn, secondsOf, testFiles } from '../runner/test-files.ts';
import { draw, type Mutant, mutantsOf, withSwitches } from './mutants.ts';
import { Trials } from './trials.ts';

const MIN_SCORE = 0.9;
const FILES_BETWEEN_LINES = 25;

const read = (path: string): string => readFileSync(path, 'utf8');

function describe({ path, start, original, changed }: Mutant): string {
  const lines = read(path).slice(0, start).split('\n');
  const entry = new SourceMap(JSON.parse(read(`${path}.map`))).findEntry(lines.length - 1, lines.at(-1)!.length);
  const line = 'originalLine' in entry ? entry.originalLine + 1 : '?';
  return `${relative('dist', path).replace(/js$/, 'ts')}:${line}  ${original}  →  ${changed}`;
}

/** Tests beside the sources come first, and among equals the quickest. */
function testsFor(sources: readonly string[], words: readonly string[]): string[] {
  const isFar = (path: string): boolean => !sources.some((source) => source.startsWith(`${dirname(path)}/`));
  return testFiles()
    .filter((path) => words.some((word) => path.includes(word)))
    .sort((a, b) => Number(isFar(a)) - Number(isFar(b)) || secondsOf(a) - secondsOf(b));
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      seed: { type: 'string', default: '1' },
      count: { type: 'string', default: '25' },
      tests: { type: 'string', default: '' },
      only: { type: 'string' },
    },
  });
  const sources = readdirSync('src', { recursive: true, encoding: 'utf8' })
    .map((name) => pathIn('src', name))
    .filter((path) => path.endsWith('.ts') && !/\.test\.|\/web\//.test(path))
    .filter((path) => positionals.some((start) => path.startsWith(start)))
    .sort();
  const all = sources.map((path) => resolve(builtOf(path))).flatMap((path) => mutantsOf(path, read(path)));
  const mutants = draw(all, Number(values.count), new SeededRandom(Number(values.seed)));
  const chosen = [...mutants.keys()].filter((number) => values.only?.split(',').includes(String(number)) ?? true);
  if (chosen.length === 0) {
    console.error(`nothing was drawn from ${positionals.join(' ')}`);
    return 2;
  }
  for (const number of chosen) console.log(`drawn ${number}: ${describe(mutants[number]!)}`);

  // A test that is killed leaves its folders behind.
  const scratch = mkdtempSync(join(tmpdir(), 'mutants-'));
  process.env['TMPDIR'] = scratch;
  process.on('exit', () => rmSync(scratch, { recursive: true, force: true, maxRetries: 3 }));
  const trials = new Trials(withSwitches(mutants, read), chosen, (number, by) =>
    console.log(`noticed ${number}: ${by}`),
  );
  const { reached, survivors } = trials;
  const files = testsFor(sources, values.tests.split(','));
  for (const [done, file] of files.entries()) {
    if (survivors.size === 0) break;
    if (done % FILES_BETWEEN_LINES === 0) console.log(`${done} of ${files.length} files; left: ${[...survivors]}`);
    if (!(await trials.runFile(builtOf(file), 1000 * secondsOf(file)))) console.log(`${file} fails without a mutant`);
  }
  trials.close();

  for (const number of survivors) {
    console.log(`${reached.has(number) ? 'SURVIVED' : 'NOT REACHED'} ${number}: ${describe(mutants[number]!)}`);
  }
  const noticed = chosen.length - survivors.size;
  console.log(`${noticed} of ${chosen.length} noticed, drawn from ${all.length} with the seed ${values.seed}`);
  return noticed >= MIN_SCORE * chosen.length ? 0 : 1;
}

if (process.argv.slice(2).some((word) => /^src(\/|$)/.test(word))) process.exitCode = await main();
else await import('../../test/sim/mutations.ts');
