import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadRows, readRows } from '../../../../io/rocksdb/rows.test.support.ts';
import { interceptReads } from '../../../../store/read/cursor.test.support.ts';
import type { BrokerConfig } from '../../../base/broker-config.ts';
import { numbered } from '../../../broker-rig.test.support.ts';
import { PopBroker, type Popped } from '../../pop/pop-broker.test.support.ts';
import { checkPointOf, decodeRow, dueOf, keysOf, type PopRow, rowOf } from './pop-row.ts';

const PATH = '/store/kvStore';
const RETRY = '%RETRY%G_T';
const ALWAYS = Number.POSITIVE_INFINITY;

async function opened(messages: number, broker: Partial<BrokerConfig> = {}): Promise<PopBroker> {
  const w = await PopBroker.open({
    broker: { popConsumerKVServiceInit: true, popConsumerKVServiceEnable: true, ...broker },
  });
  w.context.revive.start();
  w.context.groups.findOrCreate('G');
  w.context.groups.persistIfChanged();
  await w.send(numbered(messages));
  return w;
}

async function pop(w: PopBroker, maxMsgNums = 32): Promise<Popped[]> {
  return (await w.pop({ invisibleTime: 5000, maxMsgNums })).popped;
}

async function rows(w: PopBroker): Promise<PopRow[]> {
  return (await readRows(w.fs, PATH))['popState']!.map(([, value]) => decodeRow(Buffer.from(value!, 'hex'))!);
}

async function revivedAfter(w: PopBroker, ms: number): Promise<string[]> {
  await w.pass(ms, 100);
  return (await w.bodies(RETRY)).sort();
}

test('a row that RocketMQ 5.5.0 wrote is made again byte for byte', () => {
  const key =
    '000001a2299ff0754749445f706f7040255245545259254749445f706f705f476f6c64656e506f704000000000400000000000000001';
  const value =
    '{"popTime":1795994647365,"groupId":"GID_pop","topicId":"%RETRY%GID_pop_GoldenPop","queueId":0,"retryFlag":0,"invisibleTime":30000,"offset":1,"attemptTimes":0,"suspend":false}';
  const row = rowOf(checkPointOf(decodeRow(Buffer.from(value))!, 'golden-a'), 0, undefined);
  assert.equal(JSON.stringify(row), value);
  assert.equal(keysOf(dueOf(row), row.groupId, row.topicId, row.queueId)(row.offset).toString('hex'), key);
});

test('pops and acknowledgements leave the log alone, and the rest comes back', async () => {
  const w = await opened(5, { popReviveMaxReturnSizePerRead: 1 });
  await w.pass(10);
  const popped = await pop(w);
  await w.ack(popped[0]!);
  await w.ackTogether(popped.slice(1, 3));
  assert.deepEqual(await revivedAfter(w, 4900), []);
  assert.deepEqual(await revivedAfter(w, 2000), ['m3', 'm4']);
  await w.pop({ attemptId: 'a' });
  assert.deepEqual(
    (await rows(w)).map((row) => `${row.topicId} ${row.retryFlag} ${row.attemptId}`),
    [`${RETRY} 1 a`, `${RETRY} 1 a`],
  );
  assert.deepEqual(await w.waiting(), []);
});

test('a change to the same deadline, or to one long past, loses no message', async () => {
  const w = await opened(3);
  const [same, past, far] = await pop(w);
  await w.pass(2000);
  for (const [one, ms] of [
    [same, 3000],
    [past, -9e15],
    [far, Number.MAX_SAFE_INTEGER],
  ] as const) {
    assert.equal((await w.change(one!, ms)).code, 0);
  }
  assert.deepEqual(await revivedAfter(w, 5000), ['m0', 'm1']);
  await assert.rejects(w.context.revive.kv!.export(), /some pops stay in kvStore/);
  assert.equal((await rows(w)).length, 1);
});

test('receipt handles stay valid over both switches and an export', async () => {
  const w = await opened(7, { popConsumerKVServiceEnable: false, popReviveMaxReturnSizePerRead: 2 });
  const inLog = await pop(w, 2);
  w.context.config.popConsumerKVServiceEnable = true;
  const inRows = await pop(w);
  await w.ack(inLog[0]!);
  w.context.config.popConsumerKVServiceEnable = false;
  await w.ack(inRows[0]!);
  await Promise.all([w.context.revive.kv!.export(), w.ack(inRows[1]!)]);
  assert.deepEqual(await rows(w), []);
  await w.ack(inRows[2]!);
  assert.deepEqual(await revivedAfter(w, 15_000), ['m1', 'm5', 'm6']);
});

test('a change ends a pop in the log only when its new row is durable', async () => {
  const w = await opened(1, { popConsumerKVServiceEnable: false });
  const [first] = await pop(w);
  await w.pass(1000);
  w.context.config.popConsumerKVServiceEnable = true;
  const fault = w.fs.fail({ operation: 'write', path: PATH, times: ALWAYS, code: 'DISK_FULL' });
  assert.notEqual((await w.change(first!, 6000)).code, 0);
  w.die((fs) => fs.kill(w.random));
  fault.clear();
  await w.start();
  w.context.revive.start();
  assert.deepEqual(await revivedAfter(w, 15_000), ['m0']);
});

test('a change deletes a row only when its new check point in the log is synced', async () => {
  const w = await opened(1);
  const [first] = await pop(w);
  await w.pass(1000);
  w.context.config.popConsumerKVServiceEnable = false;
  const syncs = w.fs.hold('sync', 'commitlog');
  const changed = w.change(first!, 6000);
  await w.pass(100);
  assert.equal((await rows(w)).length, 1);
  syncs.end();
  assert.equal((await changed).code, 0);
  assert.deepEqual(await rows(w), []);
  assert.deepEqual(await revivedAfter(w, 15_000), ['m0']);
});

test('a late acknowledgement ends a pop that is still in the merge buffer', async () => {
  const w = await opened(2, { enablePopBufferMerge: true });
  const [first] = await pop(w);
  await w.pass(1500);
  await w.ack(first!);
  assert.deepEqual(await revivedAfter(w, 6000), ['m1']);
});

test('on a full disk a pop is refused, and its messages come back later', async () => {
  const w = await opened(2);
  const fault = w.fs.fail({ operation: 'write', path: PATH, times: ALWAYS, code: 'DISK_FULL' });
  assert.match((await w.pop({ invisibleTime: 5000 })).remark!, /cannot be stored.*kvStore/);
  await w.pass(7000, 100);
  assert.equal(w.savedOffset(), 0);
  fault.clear();
  assert.deepEqual(await revivedAfter(w, 3000), ['m0', 'm1']);
});

test('a failed sync is not answered with success, and moves no offset', async () => {
  const w = await opened(2);
  const [first] = await pop(w, 1);
  w.fs.fail({ operation: 'sync', path: PATH });
  assert.notEqual((await w.pop()).code, 0);
  await w.pass(3000, 100);
  assert.notEqual((await w.ack(first!)).code, 0);
  assert.equal(w.context.offsets.query('G', 'T', 0), 1);
});

test('a message that cannot be read is tried again after 10 s and 30 s, and then dropped', async () => {
  const w = await opened(2, { popReviveMaxAttemptTimes: 2 });
  await pop(w);
  const { store } = w.context;
  interceptReads(store, {
    select: (request, select) =>
      request.topic === 'T' && request.offset === 0 ? assert.fail('unreadable') : select(request),
  });
  for (const [ms, tries] of [
    [14_000, [1]],
    [30_000, [2]],
    [5000, []],
  ] as const) {
    assert.deepEqual(await revivedAfter(w, ms), ['m1']);
    assert.deepEqual(
      (await rows(w)).map((row) => row.attemptTimes),
      tries,
    );
  }
});

test('damaged rows are set aside, and hold up no other', async () => {
  const w = await opened(1);
  await pop(w);
  const damaged = [
    ['0000000000000001', '7b'],
    ['000001', '7b7d'],
  ];
  await loadRows(w.fs, PATH, { popState: [...damaged, ...(await readRows(w.fs, PATH))['popState']!] });
  await w.kill();
  w.context.revive.start();
  assert.deepEqual(await revivedAfter(w, 7000), ['m0']);
  assert.equal(w.context.revive.counts.setAside, 2);
  assert.deepEqual(await rows(w), []);
});

test('a row waits while its message is in the log but not readable', async (t) => {
  const w = await opened(1);
  await pop(w);
  const behind = t.mock.method(
    w.context.store,
    'maxOffsetInQueue',
    (topic: string, _queueId: number, readable = true) => (topic === 'T' && !readable ? 1 : 0),
  );
  await w.pass(7000, 100);
  assert.equal((await rows(w)).length, 1);
  behind.mock.restore();
  assert.deepEqual(await revivedAfter(w, 1000), ['m0']);
});

test('a group that has offsets but was never saved counts as deleted, except with configManagerVersion=v2', async () => {
  for (const [configManagerVersion, back] of [
    ['v1', []],
    ['v2', ['m0']],
  ] as const) {
    const w = await opened(1, { configManagerVersion });
    await pop(w);
    await w.pass(1000);
    w.context.offsets.persist();
    w.context.groups.delete('G');
    await w.context.groups.saved();
    await w.kill();
    w.context.revive.start();
    assert.deepEqual(await revivedAfter(w, 6000), back);
  }
});
