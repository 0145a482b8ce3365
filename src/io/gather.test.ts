import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { CollectingLogger, promised } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { gather, gatherCached } from './gather.ts';
import { nodeFileSystem } from './node-file-system.ts';
import { NodeReadThread } from './node-read-thread.ts';

const BYTES = randomBytes(512 * 1024);
const STARTS = Array.from({ length: 150 }, (_, i) => 3001 * i);
const RANGES = STARTS.flatMap((start) => [start, 100]);
const WANTED = Buffer.concat(STARTS.map((start) => BYTES.subarray(start, start + 100)));
/** The eleventh range lies beyond the end of the file. */
const WITH_A_HOLE = RANGES.with(20, BYTES.length);

function open(t: TestContext, script?: URL) {
  const folder = mkdtempSync(join(tmpdir(), 'gantry-gather-'));
  const file = nodeFileSystem.open(`${folder}/log`, 'create');
  const logger = new CollectingLogger();
  const thread = new NodeReadThread(logger, script);
  t.after(async () => {
    await thread.close();
    file.close();
    rmSync(folder, { recursive: true });
  });
  file.writeSync(BYTES, 0, BYTES.length, 0);
  const inThread = (ranges: number[]): Promise<Buffer> =>
    new Promise((resolve) => void until(() => thread.offer(file, ranges, (bytes) => resolve(Buffer.from(bytes)))));
  return { file, inThread, logger, thread };
}

test('ranges from the page cache follow each other in the target, up to the first that is missing', (t) => {
  const { file } = open(t);
  if (file.readCached(Buffer.alloc(1), 0, 1, 0) === 0) return t.skip('this system has no RWF_NOWAIT');
  const target = Buffer.alloc(WANTED.length + 14);
  assert.equal(gatherCached(file, RANGES, target, 7), WANTED.length);
  assert.deepEqual(target, Buffer.concat([Buffer.alloc(7), WANTED, Buffer.alloc(7)]));
  assert.equal(gatherCached(file, WITH_A_HOLE, target, 0), 1000);
  assert.throws(() => gatherCached(file, RANGES, target, 15), /runs over its target/);
});

test('the pool and the thread read the same, also with more jobs than the thread has slots', async (t) => {
  const { file, inThread } = open(t);
  const target = Buffer.alloc(WANTED.length);
  assert.equal(await promised<number>((done) => gather(file, WITH_A_HOLE, target, done)), 1000);
  assert.equal(await promised<number>((done) => gather(file, RANGES, target, done)), WANTED.length);
  assert.deepEqual(target, WANTED);
  assert.deepEqual(await inThread(WITH_A_HOLE), WANTED.subarray(0, 1000));
  const parts = await Promise.all(Array.from({ length: 30 }, (_, i) => inThread(RANGES.slice(10 * i, 10 * i + 10))));
  assert.deepEqual(Buffer.concat(parts), WANTED);
});

test('a thread that dies ends its jobs without bytes, is logged, and takes no more', async (t) => {
  const source = `import { parentPort } from 'node:worker_threads';
    parentPort.on('message', () => { throw new Error('no memory'); }); parentPort.postMessage(null);`;
  const { file, inThread, logger, thread } = open(t, new URL(`data:text/javascript,${encodeURIComponent(source)}`));
  assert.equal((await inThread(RANGES)).length, 0);
  assert.match(JSON.stringify(logger.lines), /no memory/);
  assert.equal(
    thread.offer(file, RANGES, () => {}),
    false,
  );
});
