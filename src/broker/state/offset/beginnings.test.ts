import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { systemClock } from '../../../common/index.ts';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import type { Broker } from '../../broker.ts';
import { Group } from '../../cluster/replication/role/group.test.support.ts';
import { NO_YOUNG_QUEUES, Readers } from '../subscription/cluster-readers.test.support.ts';

const HEARTBEAT = JSON.stringify({
  clientID: 'client',
  consumerDataSet: [
    {
      groupName: 'Pulls',
      consumeType: 'CONSUME_PASSIVELY',
      messageModel: 'CLUSTERING',
      consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
      subscriptionDataSet: [{ topic: 'T', subString: '*', subVersion: 1 }],
    },
  ],
});

/**
 * The topic T has old messages in two queues. The groups `Pops` and `Pulls` want new ones only, and have seen queue 0.
 */
async function begun(t: TestContext) {
  const cluster = new Group(t);
  const readers = new Readers(cluster);
  const broker = await cluster.start(NO_YOUNG_QUEUES);
  await readers.makeTopic(broker, 'T', 2);
  for (const queueId of [0, 1]) await readers.send(broker, 'T', ['old', 'last'], queueId);
  assert.deepEqual(await readers.popBodies(broker, 'Pops', 'T', { queueId: 0 }), ['last']);
  assert.deepEqual(await readers.beginPulling(broker, 'Pulls', 'T'), []);
  const bothGet = async (at: Broker, queueId: number, bodies: string[]): Promise<void> => {
    assert.deepEqual(await readers.popBodies(at, 'Pops', 'T', { queueId }), bodies);
    assert.deepEqual(await readers.beginPulling(at, 'Pulls', 'T', queueId), bodies);
  };
  return { cluster, readers, broker, bothGet };
}

test('after a restart a group gets what came since it began, in a queue that it has not seen and in a new one', async (t) => {
  const { cluster, readers, broker, bothGet } = await begun(t);
  await readers.makeTopic(broker, 'T', 3);
  for (const queueId of [1, 2]) await readers.send(broker, 'T', ['a', 'b'], queueId);
  await broker.stop();
  const again = await cluster.start(NO_YOUNG_QUEUES, {}, broker);
  for (const queueId of [1, 2]) await bothGet(again, queueId, ['a', 'b']);
  assert.deepEqual(await readers.beginPulling(again, 'New', 'T', 2), []);
  assert.deepEqual(await readers.popBodies(again, 'NewPops', 'T', { queueId: 2 }), ['b']);
});

test('a group with offsets of an earlier version gets all of a new queue', async (t) => {
  const { readers, broker } = await begun(t);
  broker.internals.offsets.commit('test', 'Earlier', 'T', 0, 2);
  await readers.makeTopic(broker, 'T', 3);
  await readers.send(broker, 'T', ['a', 'b'], 2);
  assert.deepEqual(await readers.beginPulling(broker, 'Earlier', 'T', 2), ['a', 'b']);
});

test('a second broker learns from the first when a group began', async (t) => {
  const { cluster, readers, broker, bothGet } = await begun(t);
  const second = await cluster.start({ ...NO_YOUNG_QUEUES, brokerName: 'second' });
  await readers.makeTopic(second, 'T');
  await broker.registration.registerAll();
  cluster.aheadMs += 60_000;
  await readers.send(second, 'T', ['a', 'b']);
  await bothGet(second, 0, ['a', 'b']);

  // A group that begins on both brokers is new on both.
  cluster.aheadMs += 60_000;
  assert.deepEqual(await readers.popBodies(broker, 'New', 'T'), ['last', 'last']);
  assert.deepEqual(await readers.popBodies(second, 'New', 'T'), ['b']);
});

test('a group gets all of a topic that was deleted and created again, also if its client outlives the broker', async (t) => {
  const { cluster, readers, broker, bothGet } = await begun(t);
  await readers.ok(broker, RequestCode.HEART_BEAT, {}, HEARTBEAT);
  await readers.ok(broker, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' });
  await broker.stop();
  const again = await cluster.start(NO_YOUNG_QUEUES, {}, broker);
  await readers.makeTopic(again, 'T', 2);
  for (const queueId of [0, 1]) await readers.send(again, 'T', ['a', 'b', 'c'], queueId);
  const stale = await readers.pullAnswer(again, 'Pulls', 'T', 2);
  assert.deepEqual([stale.code, stale.ext['nextBeginOffset']], [ResponseCode.PULL_OFFSET_MOVED, '0']);
  for (const queueId of [0, 1]) await bothGet(again, queueId, ['a', 'b', 'c']);
});

for (const hasBegun of [true, false]) {
  const what = hasBegun ? 'leaves a client alone that has begun' : 'resets a client that has missed the reset of';
  test(`a new master ${what} a recreated topic, and never commits`, async (t) => {
    const { cluster, readers, broker } = await begun(t);
    const slave = await cluster.startSlave(NO_YOUNG_QUEUES);
    await readers.ok(broker, RequestCode.HEART_BEAT, {}, HEARTBEAT.replace('CLUSTERING', 'BROADCASTING'));
    await readers.ok(broker, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' });
    await readers.makeTopic(broker, 'T');
    await readers.send(broker, 'T', ['a', 'b', 'c']);
    const next = async (at: Broker, offset: number) =>
      (await readers.pullAnswer(at, 'Pulls', 'T', offset)).ext['nextBeginOffset'];
    assert.equal(await next(broker, 2), '0');
    if (hasBegun) assert.equal(await next(broker, 0), '3');
    await cluster.copied(broker, slave);
    const since = systemClock.monotonic();
    await cluster.until(() => slave.internals.role.hasCopiedSince(since));
    await broker.stop();
    await slave.internals.role.become({ brokerRole: 'ASYNC_MASTER', brokerId: 0 }, async () =>
      slave.ha!.setMaster(undefined),
    );
    assert.equal(await next(slave, 2), hasBegun ? '3' : '0');
  });
}

test('a new master knows when the groups began', async (t) => {
  const { cluster, readers, broker, bothGet } = await begun(t);
  const slave = await cluster.startSlave(NO_YOUNG_QUEUES);
  await readers.send(broker, 'T', ['a', 'b'], 1);
  await cluster.copied(broker, slave);
  await cluster.until(() => slave.internals.offsets.starts.groupsOf('T').length === 2);
  await broker.stop();
  await slave.internals.role.become({ brokerRole: 'ASYNC_MASTER', brokerId: 0 }, async () =>
    slave.ha!.setMaster(undefined),
  );
  await bothGet(slave, 1, ['a', 'b']);
});

test('the question of a tool does not make a group begin', async (t) => {
  const { cluster, readers, broker } = await begun(t);
  await cluster.ask(broker, RequestCode.QUERY_CONSUMER_OFFSET, { consumerGroup: 'Later', topic: 'T', queueId: 0 });
  await readers.send(broker, 'T', ['a', 'b']);
  assert.deepEqual(await readers.beginPulling(broker, 'Later', 'T'), []);
});
