import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { Worker } from '../client/index.ts';
import { until } from '../common/until.test.support.ts';
import { type FileHandle, nodeFileSystem, withFile } from '../io/index.ts';
import { NodeSyncLane } from '../io/node-sync-lane.ts';
import { startBroker } from './index.ts';
import { TestClock } from './test-clock.ts';
import { withClients } from './with-clients.test.support.ts';

test('idle days take few steps, and no message is leapt over', async (t) => {
  const clock = new TestClock();
  const broker = await startBroker({ clock, topics: ['T'] });
  t.after(() => broker.stop());
  const startMs = broker.now();
  await broker.publish('T', { body: 'two hours', delayLevel: 18 });
  await broker.publish('T', { body: 'a day', delaySeconds: 86_400 });
  const { mock } = t.mock.method(clock, 'advance');
  await broker.advance('3d');
  assert.ok(mock.callCount() < 500, `${mock.callCount()} steps`);
  const minutes = (await broker.messages('T')).map(({ storeTimestamp }) => (storeTimestamp - startMs) / 60_000);
  assert.deepEqual(
    minutes.map((late) => late - (late % 2)),
    [120, 1440],
  );
});

test('an advance waits for a due message that a slow disk has yet to read', async (t) => {
  const dir = mkdtempSync(`${tmpdir()}/gantry-travel-`);
  const broker = await startBroker({ dir, topics: ['T'] });
  t.after(() => broker.stop().finally(() => rmSync(dir, { recursive: true })));
  await broker.publish('T', { body: 'due', delaySeconds: 600 });
  await broker.restart();
  await broker.advance('9m');
  const handles: FileHandle = withFile(nodeFileSystem, `${dir}/probe`, 'create', Object.getPrototypeOf);
  const { read } = handles;
  t.mock.method(handles, 'read', function (this: FileHandle, ...values: Parameters<FileHandle['read']>) {
    setTimeout(() => read.apply(this, values), 300);
  });
  await broker.advance('1m');
  assert.equal((await broker.messages('T')).length, 1);
});

test('an advance, and a list of messages, wait for the syncs of a slow disk', async (t) => {
  const dir = mkdtempSync(`${tmpdir()}/gantry-travel-`);
  const broker = await startBroker({ dir, topics: { T: { readQueueNums: 1, writeQueueNums: 1 } } });
  t.after(() => broker.stop().finally(() => rmSync(dir, { recursive: true })));
  await broker.publish('T', { body: 'due', delaySeconds: 600 });
  const lanes = NodeSyncLane.prototype;
  const { sync } = lanes;
  t.mock.method(lanes, 'sync', function (this: NodeSyncLane, ...values: Parameters<NodeSyncLane['sync']>) {
    setTimeout(() => sync.apply(this, values), 300);
  });
  await broker.advance('11m');
  const { store } = broker.broker.internals;
  assert.equal(store.maxOffsetInQueue('T', 0), 1);
  const { wrote } = store.watermarks;
  const sent = broker.publish('T', 'unsynced');
  await until(() => store.watermarks.wrote > wrote);
  assert.deepEqual((await broker.messages('T')).map((one) => one.text()).sort(), ['due', 'unsynced']);
  await sent;
});

test('the clock does not leap while a pulling consumer has a message, which may yet fail', async (t) => {
  const clock = new TestClock();
  const { broker, consumer, started } = await withClients(t, { clock });
  let finish: (() => void) | undefined;
  const handler = (): Promise<void> =>
    new Promise((resolve) => {
      finish = resolve;
    });
  await started(consumer({ handler }));
  await broker.publish('T', 'slow');
  await until(() => finish !== undefined);
  const { mock } = t.mock.method(clock, 'advance');
  await broker.advance('2h');
  finish!();
  assert.deepEqual(
    mock.calls.map((call) => call.arguments[0]).filter((ms) => ms > 60_000),
    [],
  );
});

test('the clock does not leap before a Worker has found its first retry', async (t) => {
  const clock = new TestClock();
  const { broker, options, started } = await withClients(t, { clock });
  let attempts = 0;
  const worker = new Worker({
    ...options,
    handler() {
      if (++attempts === 1) throw new Error('once');
    },
  });
  worker.subscribe('T');
  await started(worker);
  await broker.publish('T', 'fails');
  await until(() => attempts === 1);
  const earlyLeaps: number[] = [];
  const advance = clock.advance.bind(clock);
  t.mock.method(clock, 'advance', (ms: number) => {
    if (ms > 60_000 && attempts === 1) earlyLeaps.push(ms);
    advance(ms);
  });
  await broker.advance('2h');
  assert.deepEqual(earlyLeaps, []);
});
