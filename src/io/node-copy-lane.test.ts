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
  const takes = (): boolean => lane.takesRead(BYTES.length, 32);
  // The lane takes work only if several jobs come in one turn.
  await until(() => takes() || takes());
  file.writeSync(BYTES, 0, BYTES.length, 0);
  const gather = async (ranges: number[]): Promise<Buffer> => {
    const target = Buffer.alloc(10_000);
    const got = await promised<number>((done) => lane.gather(file, ranges, target, 7, done));
    assert.ok(target.every((byte, at) => byte === 0 || (at >= 7 && at < 7 + got)));
    return target.subarray(7, 7 + got);
  };
  return { core, file, gather, lane, logger, takes, hasCachedReads: file.readCached!(Buffer.alloc(1), 0, 1, 0) === 1 };
}

test('each job gets its own ranges, in a full ring and when the ring wraps around', options, async (t) => {
  const { gather, hasCachedReads, takes } = await open(t);
  if (!hasCachedReads) return t.skip('this file system has no RWF_NOWAIT');
  for (let round = 0; round < 20; round++) {
    const starts = Array.from({ length: MAX_JOBS }, (_, job) => 1000 * job + round);
    const jobs = starts.map((at) => gather([at, 3000, at + 50_000, 5000]));
    assert.equal(takes(), false);
    const expected = starts.map((at) =>
      Buffer.concat([BYTES.subarray(at, at + 3000), BYTES.subarray(at + 50_000, at + 55_000)]),
    );
    assert.deepEqual(await Promise.all(jobs), expected);
  }
  assert.deepEqual(await gather([BYTES.length - 10, 20, 0, 100]), BYTES.subarray(-10), 'a short read ends the job');
  await assert.rejects(gather([0, 5000, 9000, 5000]), /runs over its target/);
});

test('short jobs, a lone consumer and a machine without a spare core stay on the loop', options, async (t) => {
  const { core, lane, takes } = await open(t);
  assert.deepEqual([lane.takesRead(40_000, 1), lane.takesRead(100_000, 256)], [false, false]);
  assert.equal(lane.takesRead(256 * 1024, 4), false);
  for (let turn = 0; turn < 10; turn++) {
    takes();
    await nextTurn();
  }
  assert.deepEqual([takes(), takes()], [false, true]);
  core.isWorthUsing = () => false;
  assert.equal(takes(), false);
});

test('closing waits for the jobs under way', options, async (t) => {
  const { gather, lane, logger, takes } = await open(t);
  let done = 0;
  for (let job = 0; job < 5; job++) void gather([0, 5000]).then(() => done++);
  await lane.close();
  await nextTurn();
  assert.deepEqual([done, takes(), logger.lines], [5, false, []]);
});

test('a thread that dies fails its jobs, is logged, and leaves the work to the loop', options, async (t) => {
  const source = `import { parentPort, workerData } from 'node:worker_threads';
    parentPort.postMessage(null); Atomics.wait(workerData.words, 0, 0); throw new Error('no memory');`;
  const { gather, logger, takes } = await open(t, new URL(`data:text/javascript,${encodeURIComponent(source)}`));
  await assert.rejects(gather([0, 5000]), { code: 'IO', message: /cannot read .*log: .*no memory/ });
  assert.match(JSON.stringify(logger.lines), /error.*no memory/);
  assert.deepEqual([takes(), takes()], [false, false]);
});

test('the writes behind a failed one are skipped, and no read waits behind a write', options, async (t) => {
  const { file, lane, takes } = await open(t);
  const source = Buffer.from('.abcd');
  const write = (at: number, position: number) =>
    promised<number>((done) => lane.write(file, source, at, 1, position, done));
  const writes = [write(1, 0), write(2, -5), write(3, 1)];
  assert.equal(takes(), false);
  assert.deepEqual(await Promise.all(writes), [1, 0, 0]);
  assert.equal(await write(4, 2), 1);
  const stored = Buffer.alloc(3);
  file.readSync(stored, 0, 3, 0);
  assert.deepEqual([...stored], [source[1], BYTES[1], source[4]]);
});
