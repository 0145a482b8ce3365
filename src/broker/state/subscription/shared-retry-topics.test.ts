import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { loggedFinding } from '../../../common/findings.test.support.ts';
import { decodeMessages } from '../../../message/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import { Group, HOUR_MS, stored } from '../../cluster/replication/role/group.test.support.ts';
import { Readers } from './cluster-readers.test.support.ts';

const SHARED = '%RETRY%pay_order_events';

/** The groups `pay` and `pay_order` each have one retry in the topic that they share. */
async function twoRetries(t: TestContext) {
  const cluster = new Group(t);
  const readers = new Readers(cluster);
  const broker = await cluster.start();
  for (const [group, topic] of [
    ['pay', 'order_events'],
    ['pay_order', 'events'],
  ] as const) {
    await readers.send(broker, topic, [`of ${topic}`]);
    assert.equal((await readers.pop(broker, group, topic)).length, 1);
  }
  await readers.expire(broker, SHARED, 2);
  return { cluster, readers, broker };
}

test('two popping groups and a pulling one that share a retry topic each get their own retries', async (t) => {
  const { cluster, readers, broker } = await twoRetries(t);
  await readers.send(broker, 'other', ['of other']);
  const [pulled] = decodeMessages((await readers.pullAnswer(broker, 'pay_order_events', 'other', 0)).body);
  const back = { group: 'pay_order_events', offset: pulled!.physicalOffset, delayLevel: 1 };
  await readers.ok(broker, RequestCode.CONSUMER_SEND_MSG_BACK, back);
  cluster.aheadMs += HOUR_MS;
  await cluster.until(() => stored(broker, SHARED) === 3);

  const peek = { consumerGroup: 'pay', topic: 'order_events', queueId: -1, maxMsgNums: 32 };
  assert.equal(decodeMessages((await readers.ok(broker, RequestCode.PEEK_MESSAGE, peek)).body).length, 1);
  assert.deepEqual(await readers.popBodies(broker, 'pay_order', 'events'), ['of events']);
  assert.deepEqual(await readers.popBodies(broker, 'pay', 'order_events'), ['of order_events']);
  assert.deepEqual(await readers.beginPulling(broker, 'pay_order_events', SHARED), ['of other']);
  const seenByTool = decodeMessages((await readers.pullAnswer(broker, 'TOOLS_CONSUMER', SHARED, 0)).body);
  assert.equal(seenByTool.length, 3);
  assert.match(loggedFinding(cluster.logger, 'retry-topic-shared'), /groups pay and pay_order share the retry topic/);
});

test('a deleted group takes no retries of another with it, and its successor gets none of its own', async (t) => {
  const { cluster, readers, broker } = await twoRetries(t);
  cluster.aheadMs += 2;
  await readers.ok(broker, RequestCode.DELETE_SUBSCRIPTIONGROUP, { groupName: 'pay', cleanOffset: true });
  assert.deepEqual(await readers.popBodies(broker, 'pay_order', 'events'), ['of events']);
  const again = await readers.pop(broker, 'pay', 'order_events');
  assert.deepEqual(
    again.map(({ message }) => message.reconsumeTimes),
    [0],
  );
});

test('a deleted topic takes no retries of another with it, and its own do not come back', async (t) => {
  const { readers, broker } = await twoRetries(t);
  await readers.ok(broker, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'events' });
  assert.deepEqual(await readers.popBodies(broker, 'pay', 'order_events'), ['of order_events']);
  await readers.makeTopic(broker, 'events');
  assert.deepEqual(await readers.popBodies(broker, 'pay_order', 'events'), []);
});

test('mqadmin, which deletes a group and then its retry topic, takes no retries of other groups', async (t) => {
  const { readers, broker } = await twoRetries(t);
  await readers.ok(broker, RequestCode.DELETE_SUBSCRIPTIONGROUP, { groupName: 'pay_order_events' });
  assert.match((await readers.ok(broker, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: SHARED })).remark!, /is kept/);
  assert.deepEqual(await readers.popBodies(broker, 'pay', 'order_events'), ['of order_events']);
});
