// The scripts in .ci: they count what fails, and together they run every check that the project has.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

const options = { skip: process.platform !== 'linux' && 'the scripts are for Linux' };
const read = (path: string): string => readFileSync(path, 'utf8');

/** The scripts of package.json that build, measure or combine others. `npm test` is not started by `npm run`. */
const NO_CHECKS = /^(build.*|prepare|prestart|start|format|parser|conf|release|bench.*|soak|ok|test|test:watch)$/;

/** Runs these lines as a CI script, and returns its summary without the times. */
function summaryOf(...lines: string[]): { status: number | null; summary: string[] } {
  const script = ['source .ci/common', ...lines, 'finish'].join('\n');
  const { status, stdout } = spawnSync('bash', ['-c', script], { encoding: 'utf8' });
  const summary = stdout.trimEnd().split('\n\n').at(-1)!.split('\n');
  return { status, summary: summary.filter((line) => !line.startsWith('all:')).map((l) => l.replace(/, \d+ s$/, '')) };
}

test('the figures of all suites are added up', options, () => {
  const result = summaryOf(
    String.raw`suite node 1m printf '# pass 5\n# fail 0\n'`,
    "background seeds 1m echo '20 passed, 0 failed, 3 s'",
    'in_spare_time silent 1m true',
  );
  const summary = ['node: 5 passed, 0 failed', 'seeds: 20 passed, 0 failed', 'silent: 1 passed, 0 failed'];
  assert.deepEqual(result, { status: 0, summary: [...summary, '26 passed, 0 failed'] });
});

test('a suite fails by its count, its exit code or its time limit, also in the background', options, () => {
  const result = summaryOf(
    "suite count 1m echo '1 passed, 2 failed'",
    `background code 1m bash -c 'echo "3 passed, 0 failed"; exit 1'`,
    'suite limit 0.1s tail -f /dev/null',
  );
  const summary = ['count: 1 passed, 2 failed', 'code: 3 passed, 1 failed', 'limit: 0 passed, 1 failed'];
  assert.deepEqual(result, { status: 1, summary: [...summary, '4 passed, 4 failed'] });
});

test('the nightly run refuses a word that chooses nothing', options, () => {
  const { status, stderr } = spawnSync('bash', ['.ci/nightly', 'sim', 'no-such-part'], { encoding: 'utf8' });
  assert.equal(status, 2);
  assert.match(stderr, /no part has 'no-such-part' in its name. The parts are: promises /);
});

test('every script of package.json that checks something is in .ci/run or .ci/nightly', () => {
  const called = [...(read('.ci/run') + read('.ci/nightly')).matchAll(/npm run (?:--silent )?(\S+)/g)].map(
    ([, n]) => n,
  );
  const { scripts } = JSON.parse(read('package.json')) as { scripts: Record<string, string> };
  assert.deepEqual(
    Object.keys(scripts).filter((name) => !NO_CHECKS.test(name) && !called.includes(name)),
    [],
  );
});

test('each suite of .ci/run is in a shard, and the workflow runs them all', options, () => {
  const shards = spawnSync('bash', ['.ci/run', '--list'], { encoding: 'utf8' }).stdout.trim().split('\n');
  const suites = [...read('.ci/run').matchAll(/^ *(?:shard (\S+) )?(?:suite|background|in_spare_time) /gm)];
  assert.deepEqual(new Set(suites.map(([, shard]) => shard)), new Set(shards));
  assert.ok(read('.github/workflows/ci.yml').includes(`shard: [${shards.join(', ')}]`));
  assert.equal(spawnSync('bash', ['.ci/run', 'no-such-shard']).status, 2);
});

/** Returns the command of each suite that a script would start. */
function planOf(script: string, ...words: string[]): string[] {
  const dry = [
    'source .ci/common',
    ...['install', 'finish'].map((name) => `${name}() { :; }`),
    ...['suite', 'background', 'in_spare_time'].map((name) => `${name}() { shift 2; echo "$*"; }`),
    read(script).replace(/^source .*/m, ''),
  ];
  const { stdout } = spawnSync('bash', ['-c', dry.join('\n'), script, ...words], { encoding: 'utf8' });
  return stdout.replaceAll(' --silent', '').trim().split('\n');
}

test('a release runs what .ci/run leaves out', options, () => {
  const ofCommit = planOf('.ci/run');
  const ofRelease = planOf('.ci/release');
  const moved = ['npm run promises', 'npm test -- --all-seeds', 'npm run sim -- --seeds 6 --brokers'];
  for (const command of [...moved, ...planOf('.ci/run', 'chaos')]) {
    assert.ok(ofRelease.includes(command) && !ofCommit.includes(command), command);
  }
  const simulations = (plan: string[]): string[] =>
    plan.filter((command) => command.startsWith('npm run sim')).map((command) => command.replace(/\d+/, 'N'));
  assert.deepEqual(simulations(ofCommit), simulations(ofRelease));
});
