// Which messages keep their files, and which settings and commands give them up.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { FakeClock, HOUR_MS, silentLogger } from '../../../common/index.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import { dlqTopic, lightQueueOf, retryTopic } from '../../../protocol/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import { MessageStore, PutMessageStatus } from '../../../store/index.ts';
import { putInternal } from '../../base/internal-put.ts';
import { messageWith } from '../../broker-fixture.test.support.ts';
import { FILE_BYTES, FULL, HoldingBroker, SHORT } from './holding.test.support.ts';

const GIB = 1024 ** 3;

const TOO_LARGE_TO_MOVE = 'x'.repeat(10_000);

test('unread messages outlast their retention time, and go when they are consumed', async (t) => {
  const b = await HoldingBroker.open(t);
  b.subscribe('billing', 'orders');
  await b.traffic(2);
  await b.put('orders', TOO_LARGE_TO_MOVE);
  await b.traffic(3);
  await b.age(100);
  await b.clean();
  assert.deepEqual([b.removedFiles, await b.bodies('orders')], [2, [TOO_LARGE_TO_MOVE]]);
  const [finding, ...more] = await b.findings('log-held');
  assert.match(
    `${finding?.text} ${finding?.advice}`,
    /1 message of orders that the group billing.*stored 4 d.*groups delete billing/,
  );
  assert.deepEqual([more, await b.findings('files-not-deleted')], [[], []]);
  b.context.offsets.commit('test', 'billing', 'orders', 0, 1);
  await b.clean();
  assert.deepEqual([b.removedFiles, await b.findings(), b.context.unread.total], [5, [], 0]);
});

test('a young backlog is no finding, and neither is an old one in the newest file', async (t) => {
  const b = await HoldingBroker.open(t);
  await b.traffic(2);
  await b.put('nobody', 'hello');
  await b.age(100);
  assert.deepEqual(await b.findings(), []);
  await b.put('other', 'hello');
  await b.traffic(2);
  await b.age(1);
  assert.deepEqual(
    (await b.findings()).map(({ figures }) => figures['topic']),
    ['nobody'],
  );
});

for (const [name, settings, disk] of [
  ['fileReservedTime, even with its default,', { fileReservedTime: 72 }, 0],
  ['cleanFileForciblyEnable=true', { cleanFileForciblyEnable: true }, SHORT],
  ['gantryLocalReservedBytes', { gantryLocalReservedBytes: 20_000 }, 0],
] as const) {
  test(`a written ${name} deletes unread messages and dead letters, and the loss is recorded`, async (t) => {
    const b = await HoldingBroker.open(t, settings);
    b.subscribe('billing', 'orders');
    await b.put('orders', 'paid');
    await b.put(dlqTopic('billing'), 'failed');
    await b.traffic(20);
    b.disk = disk;
    await b.age('fileReservedTime' in settings ? 73 : 0);
    await b.clean();
    assert.deepEqual([await b.bodies('orders'), await b.letters('billing')], [[], []]);
    assert.deepEqual([...b.context.unread.byGroup], [['billing', 2]]);
  });
}

test('a short disk deletes consumed messages early, unless cleanFileForciblyEnable=false is written', async (t) => {
  for (const isEarly of [true, false]) {
    const b = await HoldingBroker.open(t, isEarly ? {} : { cleanFileForciblyEnable: false });
    await b.traffic(3);
    b.disk = SHORT;
    await b.pass(30_000);
    assert.equal(b.removedFiles, isEarly ? 2 : 0);
  }
});

test('a large disk gives up consumed files above 85 %, and takes sends above 90 % unless its percentage is written', async (t) => {
  const fate = async (used: number, settings = {}) => {
    const b = await HoldingBroker.open(t, settings);
    await b.traffic(3);
    b.broker.fs.reportedBytes = 500 * GIB;
    b.disk = used;
    await b.pass(30_000);
    return [b.removedFiles, (await b.put('clicks', 'next')).status === PutMessageStatus.PUT_OK];
  };
  assert.deepEqual(await fate(0.84), [0, true]);
  assert.deepEqual(await fate(0.92), [2, true]);
  assert.deepEqual(await fate(0.994), [2, true]);
  assert.deepEqual(await fate(0.997), [2, false]);
  assert.deepEqual(await fate(0.92, { diskSpaceWarningLevelRatio: 90 }), [2, false]);
});

test('a large backlog is named by the refusals of a full disk, and its command ends them', async (t) => {
  const b = await HoldingBroker.open(t);
  await b.put(dlqTopic('mailer'), 'a small backlog in front');
  await b.traffic(1);
  b.subscribe('test-123', 'clicks');
  await b.traffic(20);
  await b.age(100);
  b.broker.fs.reportedBytes = 100 * 16_384;
  b.disk = 0.5;
  assert.match((await b.findings())[0]!.text, /the disk is full in about \d+ d/);
  b.disk = FULL;
  await b.pass(30_000);
  assert.match(
    (await b.put('clicks', 'next')).reason,
    /the disk is full.*63 messages of clicks that the group test-123.*groups delete test-123/,
  );
  assert.deepEqual([b.removedFiles, await b.letters('test-123')], [0, []]);
  await b.broker.ask(RequestCode.DELETE_SUBSCRIPTIONGROUP, { groupName: 'test-123', cleanOffset: true });
  await b.pass(60_000);
  assert.ok(b.removedFiles >= 20);
  assert.deepEqual([await b.letters('mailer'), await b.findings()], [['a small backlog in front'], []]);
});

test('a full disk blames and refuses the backlog with the most bytes, and not that with the most messages', async (t) => {
  const b = await HoldingBroker.open(t);
  b.subscribe('billing', 'orders');
  await b.put('orders', 'hello');
  for (let n = 0; n < 60; n++) await b.put('invoices', 'paid');
  for (let n = 0; n < 50; n++) await b.put('orders', 'x'.repeat(5000));
  b.disk = FULL;
  await b.pass(30_000);
  assert.match((await b.put('orders', 'next')).reason, /only sends to orders are.*51 messages of orders/);
  assert.equal((await b.put('invoices', 'next')).status, PutMessageStatus.PUT_OK);
});

test('a master counts what it writes against the room that its slaves have last reported', async (t) => {
  const b = await HoldingBroker.open(t);
  const { store } = b.context;
  const { wrote } = store.watermarks;
  store.replication.slavesDiskEnds = [wrote + 4000, wrote + 8000, wrote + 12_000];
  assert.equal((await b.put('orders', 'x'.repeat(5000))).status, PutMessageStatus.PUT_OK);
  assert.match((await b.put('orders', 'next')).reason, /the disk is full on a replica/);
});

for (const [how, code, fields] of [
  ['deleted', RequestCode.DELETE_SUBSCRIPTIONGROUP, { groupName: 'billing', cleanOffset: true }],
  ['deleted without its offsets', RequestCode.DELETE_SUBSCRIPTIONGROUP, { groupName: 'billing' }],
  ['unsubscribed', RequestCode.GANTRY_UNSUBSCRIBE, { group: 'billing', topic: 'orders' }],
] as const) {
  test(`a topic holds only what came after its last group was ${how}`, async (t) => {
    let b = await HoldingBroker.open(t);
    b.subscribe('billing', 'orders');
    await b.put('orders', 'given up');
    await b.traffic(3);
    assert.equal((await b.broker.ask(code, fields)).code, 0);
    await b.put('orders', 'kept');
    await b.traffic(3);
    b = await b.afterPowerCut();
    await b.age(100);
    await b.clean();
    assert.deepEqual(await b.bodies('orders'), ['kept']);
    assert.deepEqual(
      b.context.offsets.groupsOf('orders').filter((group) => group !== 'billing'),
      [],
    );
  });
}

test('system topics, the groups of tools, broadcasting groups and other tags hold nothing', async (t) => {
  const b = await HoldingBroker.open(t);
  const { offsets, subscriptions } = b.context;
  b.subscribe('TOOLS_CONSUMER', 'clicks');
  b.subscribe('screens', 'news');
  subscriptions.change('screens', 'news', { mode: 'broadcast' });
  b.subscribe('refunds', 'orders');
  offsets.history.subscribed(
    'orders@refunds',
    [{ expressionType: 'TAG', subString: 'refund' }],
    false,
    () => undefined,
  );
  for (const topic of ['RMQ_SYS_TRACE_TOPIC', 'news', 'orders']) await b.put(topic, 'hello', 0, { TAGS: 'sale' });
  await b.traffic(3);
  await b.age(100);
  await b.clean();
  assert.ok(b.removedFiles >= 2);
});

for (const topic of [retryTopic('billing'), `${retryTopic('billing')}_orders`, `${retryTopic('billing')}+orders`]) {
  test(`a retry in ${topic} holds its file before its group has an offset there`, async (t) => {
    const b = await HoldingBroker.open(t);
    b.subscribe('billing', 'orders');
    await b.put(topic, TOO_LARGE_TO_MOVE);
    await b.traffic(3);
    await b.age(100);
    await b.clean();
    assert.deepEqual(
      [await b.bodies(topic), (await b.findings())[0]?.figures['group']],
      [[TOO_LARGE_TO_MOVE], 'billing'],
    );
  });
}

async function setTopic({ broker }: HoldingBroker, topic: string, attributes: string): Promise<void> {
  const queues = { readQueueNums: 1, writeQueueNums: 1 };
  const fields = { topic, defaultTopic: 'TBW102', ...queues, perm: 6, topicFilterType: 'SINGLE_TAG', order: false };
  assert.equal((await broker.ask(RequestCode.UPDATE_AND_CREATE_TOPIC, { ...fields, attributes })).code, 0);
}

test('the unread messages of a lite topic are kept aside, until they are consumed or its parent keeps them no longer', async (t) => {
  for (const end of ['consumed', 'keep']) {
    const b = await HoldingBroker.open(t, { enableLmq: true, enableMultiDispatch: true });
    const queue = lightQueueOf('chats', 'a');
    await setTopic(b, 'chats', '+message.type=LITE');
    const bound = new Map([['+lite.bind.topic', 'chats']]);
    b.context.groups.update([{ ...b.context.groups.findOrCreate('bot')!, attributes: bound }]);
    // A pop of lite topics names their parent, in whose own queues the group never gets an offset.
    b.context.subscriptions.noteRead('bot', 'chats', 'ordered-pop', 60_000);
    b.context.offsets.commit('test', 'bot', queue, 0, 0);
    await b.put('chats', 'hello', 0, { INNER_MULTI_DISPATCH: queue });
    await b.traffic(20);
    await b.age(100);
    b.disk = SHORT;
    await b.pass(60_000);
    assert.deepEqual([b.removedFiles, await b.bodies(queue), await b.letters('bot')], [19, ['hello'], []]);
    assert.match((await b.findings('messages-kept'))[0]!.text, /1 message of chats that the group bot/);
    if (end === 'consumed') b.context.offsets.commit('test', 'bot', queue, 0, 1);
    else await setTopic(b, 'chats', '+gantry.keep=1h');
    await b.pass(60_000);
    assert.deepEqual(b.context.store.kept.all, [], end);
  }
});

test("a topic's longer time keeps its consumed messages, and is a finding only on a short disk", async (t) => {
  const b = await HoldingBroker.open(t);
  await setTopic(b, 'clicks', '+gantry.keep=30d');
  await b.traffic(5);
  await b.age(100);
  await b.clean();
  assert.deepEqual([b.removedFiles, await b.findings(), await b.findings('files-not-deleted')], [0, [], []]);
  b.disk = SHORT;
  await b.pass(30_000);
  assert.match((await b.findings())[0]!.text, /15 messages of the topic clicks, whose own retention time/);
  b.disk = 0.5;
  await b.pass(70_000);
  assert.deepEqual([b.removedFiles, await b.findings()], [0, []]);
  await b.age(30 * 24);
  await b.clean();
  assert.equal(b.removedFiles, 4);
});

test("messages that their topic's retention time has taken are not counted again when their file goes", async (t) => {
  const b = await HoldingBroker.open(t);
  b.subscribe('billing', 'orders');
  await b.put('orders', 'paid');
  await b.traffic(3);
  await b.age(100);
  await setTopic(b, 'orders', '+gantry.keep=24h');
  await b.pass(120_000);
  await b.clean();
  assert.ok(b.removedFiles > 0);
  assert.equal(b.context.unread.byGroup.get('billing'), 1);
});

test('a store without a broker deletes nothing unless a limit is passed', async () => {
  for (const limit of [{}, { fileReservedTime: 72 }]) {
    const clock = new FakeClock();
    const fs = new MemoryFileSystem({ clock, directories: ['/store'] });
    const config = {
      storePathRootDir: '/store',
      mappedFileSizeCommitLog: FILE_BYTES,
      maxHashSlotNum: 100,
      maxIndexNum: 400,
      ...limit,
    };
    const store = await MessageStore.open(config, { fs, clock, logger: silentLogger });
    const message = messageWith({ body: Buffer.alloc(5000) });
    for (let n = 0; n < 6; n++) await new Promise((resolve) => putInternal(store, message, message.bornHost, resolve));
    clock.jump(100 * HOUR_MS);
    fs.reportedUsedFraction = SHORT;
    store.retention.request();
    for (let turn = 0; turn < 300; turn++) await setImmediate();
    assert.equal(store.minOffsetInQueue('T', 0), 'fileReservedTime' in limit ? 3 : 0);
    await store.close();
  }
});

test('files that were written under a clock of next year keep no expired file on the disk', async (t) => {
  const b = await HoldingBroker.open(t);
  const yearMs = 365 * 24 * HOUR_MS;
  b.subscribe('billing', 'orders');
  await b.put('orders', 'x'.repeat(3000));
  b.broker.clock.jump(yearMs);
  await b.traffic(12);
  b.broker.clock.jump(-yearMs);
  await b.traffic(8);
  await b.age(100);
  await b.clean();
  assert.deepEqual([b.removedFiles, (await b.bodies('orders')).length], [20, 1]);
});
