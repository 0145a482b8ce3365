// The runner of `npm test` must notice every way in which a file can fail.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { runTests } from '../../scripts/runner/run-tests.ts';
import { filesWithWords, hasMoreSeeds, recordDurations } from '../../scripts/runner/test-files.ts';
import { TestProcess } from '../../scripts/runner/test-process.ts';

// Under `node --test`, this would make the children report in a binary format.
delete process.env['NODE_TEST_CONTEXT'];

const FILES: ReadonlyArray<[what: string, code: string, exitCode: number]> = [
  ['passes', "test('a', () => import('../../../src/common/random.js'));", 0],
  ['has a test that throws', "test('a', () => { throw new Error('no'); });", 1],
  ['has a test that never ends', "test('a', () => new Promise(() => {}));", 1],
  ['throws after its first test', "await test('a', () => {}); throw new Error('no');", 1],
  ['imports a name that does not exist', "import { no } from '../../../src/common/random.js'; test('a', () => {});", 1],
  ['exits before its tests', "process.exit(0); test('a', () => {});", 1],
  ['exits in its second test', "test('a', () => {}); test('b', () => process.exit(0));", 1],
  ['has no test', '', 1],
  ['has a hook that throws', "test('a', () => {}); after(() => { throw new Error('no'); });", 1],
  ['throws after its tests have ended', "test('a', () => { setTimeout(() => { throw new Error('no'); }, 50); });", 1],
];

function sample(t: TestContext, code: string): string {
  const folder = mkdtempSync(join(import.meta.dirname, 'sample-'));
  t.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'a.js'), `import { after, test } from 'node:test'; ${code}`);
  return join(folder, 'a.js');
}

for (const [what, code, exitCode] of FILES) {
  test(`the run ends with ${exitCode} if a file ${what}`, async (t) => {
    t.mock.method(console, 'log', () => {});
    assert.equal(await runTests([sample(t, "test('a', () => {});"), sample(t, code)], { jobs: 1 }), exitCode);
  });
}

test('files share a process until one leaves a timer behind', async (t) => {
  const child = new TestProcess();
  t.after(() => child.close());
  const pidOf = async (body: string): Promise<string> => {
    const code = `import timers from 'node:timers'; test(String(process.pid), () => { ${body} });`;
    return /✔ (\d+)/.exec((await child.run({ file: sample(t, code) })).output)![1]!;
  };
  const first = await pidOf('');
  assert.equal(await pidOf('timers.setInterval(() => {}, 1000).unref();'), first);
  assert.notEqual(await pidOf(''), first);
});

test('a test that hangs is named, with what is pending', async (t) => {
  const code =
    "import net from 'node:net'; test('stuck', () => new Promise(() => net.createServer().listen(0, '127.0.0.1')));";
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const { failed, output } = await new TestProcess().run(
    { file: sample(t, code) },
    { maxTestMs: 100_000, listen: ({ kind }) => kind === 'begun' && setImmediate(() => t.mock.timers.tick(100_000)) },
  );
  assert.equal(failed, 1);
  assert.match(output, /the test "stuck" has not ended within 100 s\n {2}pending: a server at .*127\.0\.0\.1/);
});

test('the durations of several runs add up, however short, and deleted files drop out', (t) => {
  const file = `${sample(t, '')}.json`;
  writeFileSync(file, '{ "test/deleted.test.ts": 9, "test/repository/ci.test.ts": 9 }');
  recordDurations(file, new Map([['dist/test/repository/ci.test.js', 0]]));
  recordDurations(file, new Map([['dist/test/repository/tidy.test.js', 2.5]]));
  assert.deepEqual(JSON.parse(readFileSync(file, 'utf8')), {
    'test/repository/ci.test.ts': 1,
    'test/repository/tidy.test.ts': 3,
  });
});

test('a word may leave out folders, but only if no path has it whole', () => {
  assert.deepEqual(filesWithWords(['test/tidy.test', 'no/such(file']), ['test/repository/tidy.test.ts']);
  assert.deepEqual(filesWithWords(['src/broker/pop/golden']), ['src/broker/consume/pop/golden-pop.test.ts']);
  assert.ok(!filesWithWords(['src/broker/golden']).includes('src/broker/consume/pop/golden-pop.test.ts'));
});

test('--all-seeds finds the files that run a part of their seeds', () => {
  assert.deepEqual(['test/repository/ci.test.ts', 'test/sim/pop.test.ts'].filter(hasMoreSeeds), [
    'test/sim/pop.test.ts',
  ]);
});

/** Returns the place of the first line of a source file that has a text. */
function placeOf(path: string, text: string): string {
  const lines = readFileSync(path, 'utf8').split('\n');
  return `${path}:${lines.findIndex((line) => line.includes(text)) + 1}:`;
}

test('the stack trace of a failure names the lines of the sources', async (t) => {
  const log = t.mock.method(console, 'log', () => {});
  const code =
    "import { readI64 } from '../../../src/common/bytes.js'; test('a', () => readI64(new DataView(new Uint8Array(8).fill(127).buffer), 0));";
  await runTests([sample(t, code)], { jobs: 1 });
  const output = log.mock.calls.map((call) => call.arguments[0]).join('\n');
  assert.ok(output.includes(`(${placeOf('src/common/bytes.ts', "new GantryError('NUMBER_RANGE'")}`), output);
  assert.doesNotMatch(output, /dist\/src/);
  // The sample has no source map.
  assert.match(output, /sample-\w+\/a\.js:1:/);
});

test('the stack trace of a simulation names the lines of the sources', () => {
  const program = join(import.meta.dirname, '../sim/nightly.js');
  const { status, stderr } = spawnSync(process.execPath, [program, '--flush', 'never'], { encoding: 'utf8' });
  assert.equal(status, 1);
  assert.ok(stderr.includes(placeOf('test/sim/nightly.ts', 'new Error(`--flush')), stderr);
});
