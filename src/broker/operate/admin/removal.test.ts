import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { systemClock } from '../../../common/index.ts';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { Group, HOUR_MS, stored } from '../../cluster/replication/role/group.test.support.ts';
import { INVISIBLE_MS, Readers } from '../../state/subscription/cluster-readers.test.support.ts';

/** The group `Gone` has an offset, a retry of a pop, a pop in flight, and a delayed retry of a pull. */
async function busyGroup(t: TestContext) {
  const cluster = new Group(t);
  const readers = new Readers(cluster);
  const broker = await cluster.start();
  await readers.send(broker, 'T', ['m']);
  const [first] = await readers.pop(broker, 'Gone', 'T');
  await readers.expire(broker, '%RETRY%Gone_T', 1);
  await readers.send(broker, 'T', ['n']);
  assert.equal((await readers.pop(broker, 'Gone', 'T')).length, 2);
  const sendBack = (delayLevel: number) =>
    readers.ok(broker, RequestCode.CONSUMER_SEND_MSG_BACK, {
      group: 'Gone',
      offset: first!.message.physicalOffset,
      delayLevel,
    });
  await sendBack(1);
  const remove = (cleanOffset: boolean) => {
    cluster.aheadMs += 2;
    return readers.ok(broker, RequestCode.DELETE_SUBSCRIPTIONGROUP, { groupName: 'Gone', cleanOffset });
  };
  return { cluster, readers, broker, sendBack, remove };
}

test('a deleted group leaves nothing behind, and nothing of it reaches the next group of its name', async (t) => {
  const { cluster, readers, broker, remove } = await busyGroup(t);
  const { groups, locks, offsets, orders, pop, requestModes, revive, schedule, topics } = broker.internals;
  await readers.send(broker, 'Ordered', ['o']);
  assert.equal((await readers.pop(broker, 'Gone', 'Ordered', { order: true })).length, 1);
  requestModes.set({ topic: 'T', consumerGroup: 'Gone', mode: 'POP', popShareQueueNum: 0 });
  locks.tryLockBatch('Gone', [{ topic: 'T', brokerName: 'broker-a', queueId: 0 }], 'client');
  const nameServer = { address: broker.registration.knownAt()[0]! };
  const route = () => cluster.ask(nameServer, RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: '%RETRY%Gone_T' });
  await cluster.until(async () => (await route()).code === ResponseCode.SUCCESS);

  assert.ok(!(await remove(true)).remark);
  for (const table of [topics, groups, offsets, orders, requestModes]) assert.doesNotMatch(table.text(), /Gone/);
  assert.deepEqual([pop.queues.find('T', 'Gone', 0), locks.hasLiveLock('Gone')], [undefined, false]);
  assert.equal((await route()).code, ResponseCode.TOPIC_NOT_EXIST);

  groups.findOrCreate('Gone');
  cluster.aheadMs += HOUR_MS + INVISIBLE_MS;
  await readers.hurry(() => revive.counts.dropped === 2 && schedule.offsets.of(1) === 1);
  assert.deepEqual([stored(broker, '%RETRY%Gone_T'), stored(broker, '%RETRY%Gone')], [0, 0]);
});

test('the dead letters of a deleted group are kept, and so are its offsets if that is asked for; the answer says so', async (t) => {
  const { broker, sendBack, remove } = await busyGroup(t);
  const { offsets, topics } = broker.internals;
  await sendBack(-1);
  assert.match((await remove(false)).remark!, /offsets are kept.*1 dead letters are kept until %DLQ%Gone is deleted/);
  assert.deepEqual(
    [offsets.topicsOf('Gone'), topics.has('%RETRY%Gone_T'), topics.has('%DLQ%Gone')],
    [['T'], false, true],
  );
});

test('a pop that waits while its group is deleted does not create the group again', async (t) => {
  const cluster = new Group(t);
  const readers = new Readers(cluster);
  const broker = await cluster.start();
  await readers.makeTopic(broker, 'T');
  const waiting = readers.popAnswer(broker, 'Gone', 'T', { pollTime: 60_000, bornTime: systemClock.now() });
  await cluster.until(() => broker.internals.offsets.query('Gone', 'T', 0) === 0);
  await readers.ok(broker, RequestCode.DELETE_SUBSCRIPTIONGROUP, { groupName: 'Gone', cleanOffset: true });
  await readers.send(broker, 'T', ['m']);
  assert.equal((await waiting).code, ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST);
  assert.equal(broker.internals.groups.has('Gone'), false);
});
