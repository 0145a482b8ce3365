import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { CollectingLogger, promised } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { cachedReader } from './cached-read.ts';
import { MAX_JOBS } from './copy-lane-ring.ts';
import { NodeCopyLane } from './node-copy-lane.ts';
import { nodeFileSystem } from './node-file-system.ts';

const BYTES = randomBytes(256 * 1024);
const options = { skip: cachedReader() === undefined && 'it needs Linux and koffi' };

async function open(t: TestContext, script?: URL) {
  const folder = mkdtempSync(join(tmpdir(), 'gantry-copy-'));
  const file = nodeFileSystem.open(`${folder}/log`, 'create');
  const logger = new CollectingLogger();
  const core = { isWorthUsing: () => true };
  const lane = new NodeCopyLane(logger, core, script);
  t.after(async () => {
    await lane.close();
    file.close();
    rmSync(folder, { recursive: true });
  });
  const takes = (): boolean => lane.takesWrite(BYTES.length);
  // The lane takes work only if several jobs come in one turn.
  await until(() => takes() || takes());
  file.writeSync(BYTES, 0, BYTES.length, 0);
  const write = (at: number, length: number, position: number): Promise<number> =>
    promised((done) => lane.write(file, BYTES, at, length, position, done));
  return { core, file, write, lane, logger, takes };
}

test('each job writes its own bytes, in a full ring and when the ring wraps around', options, async (t) => {
  const { file, write, takes } = await open(t);
  const stored = Buffer.alloc(1000 * MAX_JOBS);
  for (let round = 1; round <= 20; round++) {
    const jobs = Array.from({ length: MAX_JOBS }, (_, job) => write(1000 * job + round, 1000, 1000 * job));
    assert.equal(takes(), false);
    assert.deepEqual(await Promise.all(jobs), Array(MAX_JOBS).fill(1000));
    file.readSync(stored, 0, stored.length, 0);
    assert.deepEqual(stored, BYTES.subarray(round, round + stored.length));
  }
  await assert.rejects(write(1, BYTES.length, 0), /runs over its target/);
});

test('short jobs, a lone producer and a machine without a spare core stay on the loop', options, async (t) => {
  const { core, lane, takes } = await open(t);
  assert.equal(lane.takesWrite(40_000), false);
  for (let turn = 0; turn < 10; turn++) {
    takes();
    await nextTurn();
  }
  assert.deepEqual([takes(), takes()], [false, true]);
  core.isWorthUsing = () => false;
  assert.equal(takes(), false);
});

test('closing waits for the jobs under way', options, async (t) => {
  const { write, lane, logger, takes } = await open(t);
  let done = 0;
  for (let job = 0; job < 5; job++) void write(0, 5000, 0).then(() => done++);
  await lane.close();
  await nextTurn();
  assert.deepEqual([done, takes(), logger.lines], [5, false, []]);
});

test('a thread that dies fails its jobs, is logged, and leaves the work to the loop', options, async (t) => {
  const source = `import { parentPort, workerData } from 'node:worker_threads';
    parentPort.postMessage(null); Atomics.wait(workerData.words, 0, 0); throw new Error('no memory');`;
  const { write, logger, takes } = await open(t, new URL(`data:text/javascript,${encodeURIComponent(source)}`));
  await assert.rejects(write(0, 5000, 0), { code: 'IO', message: /cannot write .*log: .*no memory/ });
  assert.match(JSON.stringify(logger.lines), /error.*no memory/);
  assert.deepEqual([takes(), takes()], [false, false]);
});

test('the writes behind a failed one are skipped', options, async (t) => {
  const { file, lane } = await open(t);
  const source = Buffer.from('.abcd');
  const write = (at: number, position: number) =>
    promised<number>((done) => lane.write(file, source, at, 1, position, done));
  const writes = [write(1, 0), write(2, -5), write(3, 1)];
  assert.deepEqual(await Promise.all(writes), [1, 0, 0]);
  assert.equal(await write(4, 2), 1);
  const stored = Buffer.alloc(3);
  file.readSync(stored, 0, 3, 0);
  assert.deepEqual([...stored], [source[1], BYTES[1], source[4]]);
});
