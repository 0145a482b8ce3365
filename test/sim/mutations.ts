// Shows that the simulation can fail. `npm run mutations` puts each fault of mutation-list.ts into a copy of the
// compiled engine, runs up to `--seeds` histories (default 300) on it, and prints which seed noticed first and what it
// said. The exit code is 1 if a fault is not noticed, or if its place in the code is gone. `--only WORD` chooses the
// mutations whose name holds a word, and `--markdown` prints the results as a table. A fault that no known
// seed reaches names a test file, which runs instead of the histories.

import { spawn, spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { type Change, MUTATIONS, type Mutation } from './mutation-list.ts';

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '300' },
    from: { type: 'string' },
    only: { type: 'string', default: '' },
    markdown: { type: 'boolean', default: false },
  },
});
/** This is far longer than any run of the intact engine, so an engine that never ends is noticed too. */
const LIMIT_MS = 120_000;
/** A history of real brokers takes seconds, so their limit grows with the seeds. */
const BROKERS_SEED_MS = 30_000;

const compiled = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** What became of a mutated engine. */
interface Outcome {
  /** The first seed that noticed; undefined if none did, -1 if a test noticed or the process ended without a verdict. */
  seed: number | undefined;
  said: string;
}

/** Replaces the one place that a change names. @throws Error if it is not there exactly once */
function apply(root: string, { file, find, replace }: Change): void {
  const path = join(root, 'src', file);
  const text = readFileSync(path, 'utf8');
  const places = text.split(find).length - 1;
  if (places !== 1) {
    throw new Error(
      `src/${file} holds ${places} times instead of once:\n${find}\nupdate the mutation in test/sim/mutation-list.ts`,
    );
  }
  writeFileSync(
    path,
    text.replace(find, () => replace),
  );
}

async function run(mutation: Mutation, seeds: string, first?: string): Promise<Outcome> {
  const project = mkdtempSync(join(tmpdir(), 'gantry-mutation-'));
  const root = join(project, 'dist');
  try {
    for (const part of ['src', 'test', 'scripts']) cpSync(join(compiled, part), join(root, part), { recursive: true });
    writeFileSync(join(project, 'package.json'), '{"type":"module"}');
    const original = compiled.replace(/\/(dist|\.build\/[^/]+)$/, '');
    for (const part of ['node_modules', 'test']) symlinkSync(join(original, part), join(project, part));
    for (const change of mutation.changes) apply(root, change);
    if (mutation.test !== undefined) return runTest(root, mutation.test);
    return await simulate(root, seeds, mutation, first);
  } finally {
    rmSync(project, { recursive: true, force: true });
  }
}

function runTest(root: string, file: string): Outcome {
  const { status } = spawnSync(process.execPath, ['--test', join(root, 'src', file)], { timeout: LIMIT_MS });
  return status === 0 ? { seed: undefined, said: 'NOT NOTICED' } : { seed: -1, said: `${file} fails` };
}

function simulate(
  root: string,
  seeds: string,
  { draws = [], histories, from = 0 }: Mutation,
  first = values.from ?? String(from),
): Promise<Outcome> {
  const limitMs = LIMIT_MS + (/^--(brokers|calm|cluster)/.test(histories ?? '') ? Number(seeds) * BROKERS_SEED_MS : 0);
  const args = [join(root, 'test/sim/nightly.js'), '--seeds', seeds, '--from', first, '--first-failure'];
  // The seeds that the lists name were found without self-repair, whose reads and writes change a history.
  args.push('--no-self-repair');
  if (histories !== undefined) args.push(...histories.split(' '));
  for (const words of draws) args.push('--draws', words);
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'], timeout: limitMs });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text: Buffer) => (output += text.toString()));
    child.on('error', reject);
    child.on('exit', (code, signal) => {
      const failed = /^seed (\d+) fails: (.*)$/m.exec(output);
      if (failed !== null) resolve({ seed: Number(failed[1]), said: failed[2]! });
      else if (code === 0) resolve({ seed: undefined, said: 'NOT NOTICED' });
      else resolve({ seed: -1, said: firstError(output, signal, limitMs) });
    });
  });
}

/** Tells what killed a run that did not end with a verdict. */
function firstError(output: string, signal: string | null, limitMs: number): string {
  return signal === null
    ? (/^\w*Error.*$/m.exec(output)?.[0] ?? output.slice(-200))
    : `no end within ${limitMs / 1000} s`;
}

/** A failure says something about a mutation only if the same seed passes in a copy without it. */
async function runAndCompare(mutation: Mutation): Promise<Outcome> {
  const outcome = await run(mutation, values.seeds);
  if (outcome.seed === undefined) return outcome;
  const first = outcome.seed < 0 ? undefined : String(outcome.seed);
  const { seed, said } = await run({ ...mutation, changes: [] }, '1', first);
  return seed === undefined ? outcome : { seed: undefined, said: `SEED ${seed} FAILS WITHOUT THE MUTATION: ${said}` };
}

const chosen = MUTATIONS.filter(({ name }) => name.includes(values.only));
const survivors: string[] = [];
const separator = values.markdown ? ' | ' : '  ';
if (values.markdown) console.log('| mutation | seed | what was said |\n|---|---:|---|');
for (const mutation of chosen) {
  const { seed, said } = await runAndCompare(mutation);
  if (seed === undefined) survivors.push(mutation.name);
  const words = said.length > 150 ? `${said.slice(0, 147)}...` : said;
  const line = [mutation.name.padEnd(72), String(seed ?? '-').padStart(4), words].join(separator);
  console.log(values.markdown ? `| ${line} |` : line);
}
console.log(
  `${chosen.length - survivors.length} noticed, ${survivors.length} not noticed within ${values.seeds} seeds`,
);
process.exitCode = survivors.length === 0 && chosen.length > 0 ? 0 : 1;
