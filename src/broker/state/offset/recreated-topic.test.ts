// Clients that keep the offset of a deleted topic, although no heartbeat has told the broker that they read it.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { writeWhole } from '../../../io/index.ts';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import type { Broker } from '../../broker.ts';
import { GROUP, Group, TOPIC } from '../../cluster/replication/role/group.test.support.ts';

const QUEUE = { consumerGroup: GROUP, topic: TOPIC, queueId: 0 };

/** The group has pulled two messages. */
async function start(t: TestContext) {
  const group = new Group(t);
  const broker = await group.start({});
  for (let i = 0; i < 2; i++) await group.send(broker);
  await group.pull(broker, 0);
  const commit = () => group.ask(broker, RequestCode.UPDATE_CONSUMER_OFFSET, { ...QUEUE, commitOffset: 2 });
  const recreate = async (): Promise<void> => {
    await group.ask(broker, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: TOPIC });
    for (let i = 0; i < 5; i++) assert.equal(await group.send(broker), ResponseCode.SUCCESS);
  };
  const nextAfter = async (offset: number, at: Broker = broker): Promise<number> =>
    Number((await group.pull(at, offset)).ext['nextBeginOffset']);
  return { group, broker, commit, recreate, nextAfter };
}

test('a client without a heartbeat is moved to the start of a recreated topic, until it pulls from there', async (t) => {
  const { group, broker, commit, recreate, nextAfter } = await start(t);
  await commit();
  await recreate();
  await recreate();
  await commit();
  assert.equal(await nextAfter(2), 0);
  await broker.stop();
  const again = await group.start({}, {}, broker);
  assert.equal(await nextAfter(2, again), 0);
  assert.equal(await nextAfter(0, again), 5);
  assert.equal(await nextAfter(2, again), 5);
});

test('a client whose heartbeat names no subscription is moved, also before its first commit', async (t) => {
  const { group, broker, recreate, nextAfter } = await start(t);
  const member = { groupName: GROUP, consumeType: 'CONSUME_ACTIVELY', messageModel: 'CLUSTERING' };
  await group.ask(broker, RequestCode.HEART_BEAT, {}, JSON.stringify({ clientID: 'a', consumerDataSet: [member] }));
  await recreate();
  assert.equal(await nextAfter(2), 0);
});

test('a query does not exempt a client that has kept its offset, and neither does its commit', async (t) => {
  const { group, broker, commit, recreate, nextAfter } = await start(t);
  await commit();
  await recreate();
  await commit();
  assert.equal((await group.ask(broker, RequestCode.QUERY_CONSUMER_OFFSET, QUEUE)).ext['offset'], '0');
  assert.equal(await nextAfter(2), 0);
});

test('a client that has neither sent a heartbeat nor committed is moved', async (t) => {
  const { recreate, nextAfter } = await start(t);
  await recreate();
  assert.equal(await nextAfter(2), 0);
});

for (const field of ['staleQueues', 'uncheckedQueues']) {
  test(`the ${field} that an earlier version has saved still move a client`, async (t) => {
    const { group, broker, nextAfter } = await start(t);
    await broker.stop();
    const topics = { [TOPIC]: { sinceMs: 0, topicDeletedMs: Date.now(), [field]: [0] } };
    const text = JSON.stringify({ groupTable: { [GROUP]: { topics } } });
    writeWhole(broker.internals.fs, '/store/config/gantryGroupStarts.json', text);
    const again = await group.start({}, {}, broker);
    assert.deepEqual([await nextAfter(1, again), await nextAfter(0, again), await nextAfter(1, again)], [0, 2, 2]);
    assert.doesNotMatch(again.internals.offsets.starts.text(), /Queues/);
  });
}

test('a reset in the recreated topic stands', async (t) => {
  const { group, broker, commit, recreate, nextAfter } = await start(t);
  await commit();
  await recreate();
  const reset = { ...QUEUE, group: GROUP, offset: 3, timestamp: 0, isForce: true };
  await group.ask(broker, RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, reset);
  assert.equal(await nextAfter(2), 3);
  assert.equal(await nextAfter(3), 5);
});

test('progress that a master takes from its slave stands', async (t) => {
  const { broker, commit, recreate, nextAfter } = await start(t);
  await commit();
  await recreate();
  const { offsets, store } = broker.internals;
  offsets.adopt({ offsetTable: { [`${TOPIC}@${GROUP}`]: { 0: 3 } } }, store, 'further');
  assert.equal(await nextAfter(3), 5);
});

test('a pull from the oldest message counts as one from the start', async (t) => {
  const { broker, commit, recreate, nextAfter } = await start(t);
  await commit();
  await recreate();
  t.mock.method(broker.internals.store, 'minOffsetInQueue', () => 1);
  assert.equal(await nextAfter(1), 5);
  assert.equal(await nextAfter(3), 5);
});

for (const gantryDryRun of [false, true]) {
  test(`a broadcasting group's ${gantryDryRun ? 'dry run validates no offset' : 'reset stands'} in the recreated topic`, async (t) => {
    const { group, broker, commit, recreate, nextAfter } = await start(t);
    await commit();
    await recreate();
    const member = { groupName: GROUP, consumeType: 'CONSUME_PASSIVELY', messageModel: 'BROADCASTING' };
    await group.ask(broker, RequestCode.HEART_BEAT, {}, JSON.stringify({ clientID: 'a', consumerDataSet: [member] }));
    const reset = { ...QUEUE, group: GROUP, offset: 3, timestamp: 0, gantryDryRun };
    assert.equal(
      (await group.ask(broker, RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, reset)).code,
      ResponseCode.SUCCESS,
    );
    assert.equal(await nextAfter(3), gantryDryRun ? 0 : 5);
  });
}

test('a topic that is recreated as a static one is read from where its logic queue begins', async (t) => {
  const { group, broker, commit, recreate } = await start(t);
  await commit();
  await recreate();
  const bname = broker.internals.config.brokerName;
  const hostedQueues = { 0: [{ gen: 0, bname, queueId: 0, logicOffset: 0, startOffset: 2 }] };
  const detail = JSON.stringify({ topic: TOPIC, bname, epoch: 1, totalQueues: 1, scope: '__global__', hostedQueues });
  const header = {
    topic: TOPIC,
    defaultTopic: 'TBW102',
    readQueueNums: 1,
    writeQueueNums: 1,
    perm: 6,
    topicFilterType: 'SINGLE_TAG',
    order: false,
    force: true,
  };
  assert.equal(
    (await group.ask(broker, RequestCode.UPDATE_AND_CREATE_STATIC_TOPIC, header, detail)).code,
    ResponseCode.SUCCESS,
  );
  assert.ok(broker.internals.offsets.starts.limitsOf(GROUP, TOPIC));
  const { code, ext } = await group.pull(broker, 0);
  assert.deepEqual([code, ext['nextBeginOffset']], [ResponseCode.SUCCESS, '3']);
});
