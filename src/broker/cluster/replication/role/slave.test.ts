import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TIMER_TOPIC, TRANS_HALF_TOPIC } from '../../../../protocol/index.ts';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import type { Broker } from '../../../broker.ts';
import { SendWindow } from '../../../produce/send/send-window.ts';
import { decodeProgress } from '../../../produce/timer/peer-progress.ts';
import { GROUP, Group, HOUR_MS, offsetOf, stored, TOPIC } from './group.test.support.ts';

const RETRY = `%RETRY%${GROUP}_${TOPIC}`;
const ACTING = { enableSlaveActingMaster: true, enableRemoteEscape: true, totalReplicas: 2 };

function promote(slave: Broker): Promise<boolean> {
  return slave.internals.role.become({ brokerRole: 'ASYNC_MASTER', brokerId: 0 }, async () =>
    slave.ha!.setMaster(undefined),
  );
}

/**
 * Sends a delayed and a timed message to another topic and lets them become due. Whatever was due earlier is out then.
 */
async function deliverAll(group: Group, master: Broker): Promise<void> {
  for (const wait of [{ DELAY: '1' }, { TIMER_DELAY_SEC: '3600' }]) await group.send(master, wait, 'Later');
  group.aheadMs += 2 * HOUR_MS;
  await group.until(() => stored(master, 'Later') === 2);
}

test('a synchronous master says when its slave is missing, and stores a delayed message once all the same', async (t) => {
  const group = new Group(t);
  const master = await group.start({}, { brokerRole: 'SYNC_MASTER', inSyncReplicas: 2 });
  assert.equal(await group.send(master, { DELAY: '1' }), ResponseCode.SLAVE_NOT_AVAILABLE);
  await deliverAll(group, master);
  await group.until(() => master.internals.schedule.offsets.of(1) === 2);
  assert.equal(stored(master), 1);
  assert.equal((await group.pop(master)).code, ResponseCode.SUCCESS);
  const slave = await group.startSlave();
  await group.copied(master, slave);
  assert.equal(await group.send(master), ResponseCode.SUCCESS);
  assert.equal(slave.internals.store.watermarks.wrote, master.internals.store.watermarks.wrote);
});

test('a slave serves pulls, moves no consumer, and refuses what would write', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  await group.send(master);
  const slave = await group.startSlave();
  await group.copied(master, slave);
  // Topics are copied apart from the log.
  await group.until(() => slave.internals.topics.has(TOPIC));
  assert.deepEqual((await group.pull(slave, 0)).body, (await group.pull(master, 0)).body);
  const { code, ext } = await group.pull(slave, 7);
  assert.deepEqual(
    [code, ext['nextBeginOffset'], ext['suggestWhichBrokerId']],
    [ResponseCode.PULL_RETRY_IMMEDIATELY, '7', '0'],
  );
  assert.equal(await group.send(slave, {}, 'New'), ResponseCode.SYSTEM_BUSY);
  assert.equal(slave.internals.topics.has('New'), false);
  assert.equal((await group.pop(slave)).code, ResponseCode.SERVICE_NOT_AVAILABLE);
  assert.equal((await group.ask(slave, RequestCode.END_TRANSACTION, {})).code, ResponseCode.SLAVE_NOT_AVAILABLE);
  const query = { consumerGroup: 'Unknown', topic: TOPIC, queueId: 0 };
  assert.equal((await group.ask(slave, RequestCode.QUERY_CONSUMER_OFFSET, query)).ext['offset'], '0');

  await master.stop();
  await group.until(async () => (await group.pull(slave, 7)).code === ResponseCode.PULL_NOT_FOUND);
  slave.internals.config.offsetCheckInSlave = true;
  assert.equal((await group.pull(slave, 7)).code, ResponseCode.PULL_OFFSET_MOVED);
  slave.internals.config.slaveReadEnable = false;
  assert.match((await group.pull(slave, 0)).remark!, /slaveReadEnable is false/);
});

test('a slave leaves a filtered pull to its master while it may not know all members of the group', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  for (const TAGS of ['red', 'blue']) await group.send(master, { TAGS });
  const slave = await group.startSlave();
  await group.copied(master, slave);
  const queue = { consumerGroup: GROUP, topic: TOPIC, queueId: 0, queueOffset: 0, maxMsgNums: 32, sysFlag: 4 };
  const next = async (subscription: string) =>
    (await group.ask(slave, RequestCode.PULL_MESSAGE, { ...queue, subscription })).ext['nextBeginOffset'];
  await group.until(async () => (await next('blue')) === '2');
  const members = ['red', 'blue'].map((subString) => ({ clientId: subString, subscription: { subString } }));
  const { peerClock, savedClients } = master.internals;
  const difference = { group: GROUP, topic: TOPIC, sinceMs: peerClock.now(), members };
  savedClients.differences.set(`${TOPIC}@${GROUP}`, difference);
  await group.until(() => slave.internals.savedClients.differences.size === 1);
  assert.deepEqual([await next('blue'), await next('*')], ['0', '2']);
  savedClients.differences.set(`${TOPIC}@${GROUP}`, { ...difference, isOver: true });
  await group.until(async () => (await next('blue')) === '2');
});

test('a consumer offset reaches the slave only after the log that it describes', async (t) => {
  const group = new Group(t);
  const master = await group.start({ splitMetadataSize: 3 });
  await group.send(master);
  const slave = await group.startSlave();
  await group.copied(master, slave);
  const { role } = slave.internals;
  t.mock.method(role, 'isFollowing', () => true);
  slave.ha!.setMaster(undefined);
  const stalled = t.mock.method(slave.ha!, 'setMaster', () => {});
  await group.send(master);
  master.internals.offsets.commit('test', GROUP, TOPIC, 0, 2);
  master.internals.groups.findOrCreate(GROUP);
  for (let round = 0; round < 3; round++) await role.synchronized();
  assert.ok(slave.internals.groups.has(GROUP));
  assert.equal(offsetOf(slave), -1);
  stalled.mock.restore();
  await slave.registration.registerAll();
  await group.until(() => offsetOf(slave) === 2);
  assert.equal(stored(slave), 2);
  master.internals.offsets.removeGroup(GROUP);
  await group.until(() => offsetOf(slave) === -1);
});

test('a topic that is deleted and created again begins at offset 0 on the slave too', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  const slave = await group.startSlave();
  for (let i = 0; i < 2; i++) await group.send(master);
  await group.copied(master, slave);
  await group.ask(master, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: TOPIC });
  await group.until(() => stored(slave) === 0 && !slave.internals.topics.has(TOPIC));
  await group.send(master);
  await group.until(() => stored(slave) === 1);
});

test('a new master delivers what its predecessor has not, and nothing twice', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  const slave = await group.startSlave();
  for (const hours of [1, 2]) {
    await group.send(master, { DELAY: String(hours) });
    await group.send(master, { TIMER_DELAY_SEC: String(3600 * hours) });
  }
  group.aheadMs += 1.5 * HOUR_MS;
  await group.until(() => stored(master) === 2);
  await group.pop(master);
  const { schedule, timer } = slave.internals;
  await group.until(() => offsetOf(slave) === 1 && schedule.offsets.of(1) === 1 && timer.position!.queueOffset === 3);
  await group.until(() => slave.internals.groups.find(GROUP) !== undefined);
  await master.stop();
  await promote(slave);
  await deliverAll(group, slave);
  await group.until(() => stored(slave, RETRY) === 1 && schedule.offsets.of(2) === 1);
  assert.equal(stored(slave), 4);
});

test('a new master has a topic whose messages were copied before its settings', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  const slave = await group.startSlave();
  await slave.internals.role.synchronized();
  await group.holdState(master, slave);
  await group.send(master);
  await group.copied(master, slave);
  await master.stop();
  assert.equal(slave.internals.topics.has(TOPIC), false);
  await promote(slave);
  assert.equal((await group.pull(slave, 0)).code, ResponseCode.SUCCESS);
});

test('a new master recognises a send that its predecessor has stored', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  const slave = await group.startSlave({ gantrySendDeduplicationEnable: true });
  const keep = t.mock.method(SendWindow.prototype, 'keep');
  await group.send(master, { UNIQ_KEY: 'AB01' });
  await group.copied(master, slave);
  await group.until(() => keep.mock.callCount() === 1);
  await promote(slave);
  assert.equal(await group.send(slave, { UNIQ_KEY: 'AB01' }), ResponseCode.SUCCESS);
  assert.equal(slave.internals.store.watermarks.wrote, master.internals.store.watermarks.wrote);
});

for (const delay of [{ DELAY: '1' }, { TIMER_DELAY_SEC: '3600' }]) {
  test(`a new master stores a send again that was cancelled on its predecessor, with ${Object.keys(delay)}`, async (t) => {
    const group = new Group(t);
    const master = await group.start();
    const slave = await group.startSlave({ gantrySendDeduplicationEnable: true });
    for (const UNIQ_KEY of ['AB01', 'AB02']) await group.send(master, { ...delay, UNIQ_KEY });
    const cancel = { topic: TOPIC, msgId: 'AB01', apply: true };
    assert.equal((await group.ask(master, RequestCode.GANTRY_CANCEL_MESSAGE, cancel)).code, ResponseCode.SUCCESS);
    await group.copied(master, slave);
    await group.until(() => slave.internals.schedule.cancelled.size === master.internals.schedule.cancelled.size);
    await promote(slave);
    // A cancellation also takes a later message with its id for the same second.
    group.aheadMs += 2000;
    const dropped: number[] = [];
    for (const UNIQ_KEY of ['AB01', 'AB02', 'AB01']) {
      assert.equal(await group.send(slave, { ...delay, UNIQ_KEY }), ResponseCode.SUCCESS);
      dropped.push(slave.internals.stats.putDuplicates);
    }
    assert.deepEqual(dropped, [0, 1, 2]);
  });
}

test('an idle timer tells slaves the present, and not the time of its last save', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  const { clock, timer } = master.internals;
  const lagMs = (): number => clock.now() - decodeProgress(timer.checkpoint!).readMs;
  await group.until(() => lagMs() < HOUR_MS);
  await deliverAll(group, master);
  await group.until(() => lagMs() < HOUR_MS / 2);
  group.aheadMs += 500 * HOUR_MS;
  await group.until(() => lagMs() < HOUR_MS);
});

test('a cut of the log takes back timed messages and offsets', async (t) => {
  const group = new Group(t);
  const broker = await group.start();
  const { offsets, role, store, timer } = broker.internals;
  await group.send(broker, { TIMER_DELAY_SEC: '3600' });
  const { wrote } = store.watermarks;
  await group.send(broker, { TIMER_DELAY_SEC: '3600' });
  await group.send(broker);
  offsets.commit('test', GROUP, TOPIC, 0, 1);
  await group.until(() => timer.position!.queueOffset === 2);
  await role.become({ brokerRole: 'SLAVE', brokerId: 1 });
  assert.ok(await store.truncateTo(wrote));
  assert.equal(offsetOf(broker), 0);
  await promote(broker);
  await deliverAll(group, broker);
  assert.deepEqual([stored(broker), timer.statistics.setAside], [1, 0]);
});

test('an acting slave hands delayed, timed, popped and half messages to another broker', async (t) => {
  const group = new Group(t);
  const other = await group.start({ ...ACTING, brokerName: 'other', totalReplicas: 1 });
  const master = await group.start(ACTING);
  for (const broker of [other, master, master]) await group.send(broker, { KEYS: broker.internals.config.brokerName });
  const slave = await group.startSlave({ ...ACTING, compatibleWithOldNameSrv: false });
  await group.send(master, { DELAY: '1' });
  await group.send(master, { TIMER_DELAY_SEC: '3600' });
  await group.send(master, { TRAN_MSG: 'true', PGROUP: 'P' });
  await group.pop(master);
  await group.until(() => offsetOf(slave) === 1);
  await master.stop();
  await group.until(() => slave.internals.role.isActing);
  assert.equal(await group.send(slave), ResponseCode.SERVICE_NOT_AVAILABLE);
  assert.equal((await group.pop(slave)).code, ResponseCode.SUCCESS);
  assert.equal(other.internals.store.maxOffsetInQueue(TIMER_TOPIC, 0, false), 1);
  group.aheadMs += 1.5 * HOUR_MS;
  await group.until(() => stored(other) === 3 && stored(other, RETRY) === 2 && stored(other, TRANS_HALF_TOPIC) === 1);
  const copies = await other.internals.store.queryMessage(RETRY, 'other', 8, 0, Number.MAX_SAFE_INTEGER, 'K');
  assert.equal(copies.records.length, 0, "the other broker's own message has the same offset, and was never popped");

  const again = await group.start(ACTING, {}, master);
  await group.until(() => again.internals.role.isOnline && slave.internals.role.hasMaster);
  assert.equal(slave.internals.role.isActing, false);
  await deliverAll(group, again);
  assert.deepEqual([stored(again), offsetOf(again), [...again.internals.transactions.progress()][0]!.open], [2, 2, 0]);
});

test('what no other broker takes from an acting slave waits for the master', async (t) => {
  const group = new Group(t);
  const master = await group.start(ACTING);
  for (const wait of [{}, { DELAY: '1' }, { TIMER_DELAY_SEC: '3600' }]) await group.send(master, wait);
  const slave = await group.startSlave(ACTING);
  await group.copied(master, slave);
  await master.stop();
  await group.until(() => slave.internals.role.isActing);
  group.aheadMs += 1.5 * HOUR_MS;
  await group.until(() => JSON.stringify(group.logger.lines).split('no other master has the topic').length > 2);
  const again = await group.start(ACTING, {}, master);
  await group.until(() => stored(again) === 3);
});

test('with lockInStrictMode a queue that is locked on the slave is not granted by the master', async (t) => {
  const group = new Group(t);
  const master = await group.start({ lockInStrictMode: true, totalReplicas: 2 });
  const slave = await group.startSlave();
  await group.until(() => master.internals.role.members.size === 1);
  const mqSet = [0, 1].map((queueId) => ({ brokerName: 'broker-a', queueId, topic: TOPIC }));
  slave.internals.locks.tryLockBatch(GROUP, mqSet.slice(0, 1), 'first');
  const wish = JSON.stringify({ consumerGroup: GROUP, clientId: 'second', mqSet });
  let granted: unknown[] = [];
  await group.until(async () => {
    granted = JSON.parse(
      Buffer.from((await group.ask(master, RequestCode.LOCK_BATCH_MQ, {}, wish)).body).toString(),
    ).lockOKMQSet;
    return granted.length > 0;
  });
  assert.deepEqual(granted, mqSet.slice(1));
});

test('a slave that is deposed during its promotion never takes a send', async (t) => {
  const group = new Group(t);
  await group.start();
  const slave = await group.startSlave();
  const { config, role } = slave.internals;
  let deposed: Promise<boolean> | undefined;
  const promoted = role.become({ brokerRole: 'ASYNC_MASTER', brokerId: 0, epoch: 1 }, async () => {
    deposed = role.become({ brokerRole: 'SLAVE', brokerId: 2, epoch: 2 });
  });
  assert.deepEqual([await promoted, await deposed], [false, true]);
  assert.equal(await role.become({ brokerRole: 'ASYNC_MASTER', brokerId: 0, epoch: 1 }), false);
  assert.deepEqual([role.isSlave, role.epoch, config.brokerId], [true, 2, 2]);
  assert.doesNotMatch(group.logger.texts().join(), /is now the master/);
});

test('a deposed master forgets subscriptions to lite topics, which may end while another member leads', async (t) => {
  const { lite, role } = (await new Group(t).start()).internals;
  lite.subscriptions.add('client', GROUP, TOPIC, new Set());
  assert.deepEqual(lite.subscriptions.clientsOf(GROUP), ['client']);
  await role.become({ brokerRole: 'SLAVE', brokerId: 1 });
  assert.deepEqual(lite.subscriptions.clientsOf(GROUP), []);
});
