// Row of user asks: "replay of 1,000 dead letters keeps ids and keys". Over sockets, against a broker in this process.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../common/index.ts';
import { createOffsetMessageId, hostField } from '../../message/index.ts';
import { RequestCode, ResponseCode } from '../../remoting/index.ts';
import { startBroker } from '../../testing/index.ts';
import { FakeCluster } from '../fake-cluster.test.support.ts';
import { type MessageQueue, PullConsumer, PushConsumer, type ReceivedMessage, replayDeadLetters } from '../index.ts';
import { Producer } from '../producer/producer.ts';

const GROUP = 'GID_dead';
const COUNT = 1000;

/** Reads `count` messages of a topic. */
async function read(namesrvAddr: string, group: string, topic: string, count: number): Promise<ReceivedMessage[]> {
  const consumer = new PullConsumer({
    namesrvAddr,
    group,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    logger: silentLogger,
  });
  await consumer.start();
  const messages: ReceivedMessage[] = [];
  let queues: readonly MessageQueue[] = [];
  // The topic comes with the first dead letter.
  while (queues.length === 0) queues = await consumer.fetchMessageQueues(topic).catch(() => []);
  await consumer.assign(queues);
  while (messages.length < count) messages.push(...(await consumer.poll()));
  await consumer.close();
  return messages;
}

test('the replay of 1,000 dead letters keeps ids and keys, and a second one sends none of them', async () => {
  const server = await startBroker();
  const namesrvAddr = server.namesrvAddress;
  const client = { namesrvAddr, group: GROUP, logger: silentLogger };
  const producer = new Producer({ ...client, group: 'PID' });
  await producer.start();
  const sent = new Map<string, string>();
  for (let i = 0; i < COUNT; i++) {
    const body = i % 100 === 0 ? 'x'.repeat(10_000) : `body ${i}`;
    const properties = { index: String(i) };
    const { msgId } = await producer.send({
      topic: 'Orders',
      body,
      tags: 'paid',
      keys: [`order-${i}`, 'all'],
      properties,
    });
    sent.set(msgId, `order-${i}`);
  }
  await producer.close();
  const consumer = new PushConsumer({
    ...client,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    listener: async (_messages, context) => {
      context.delayLevelWhenNextConsume = -1;
      return 'RECONSUME_LATER';
    },
  });
  consumer.subscribe('Orders');
  await consumer.start();
  const dead = await read(namesrvAddr, 'GID_look', `%DLQ%${GROUP}`, COUNT);
  await consumer.close();
  assert.equal(await replayDeadLetters({ ...client, count: 10 }), 10);
  assert.equal(await replayDeadLetters(client), COUNT - 10);
  assert.equal(await replayDeadLetters(client), 0);
  const again = await read(namesrvAddr, 'GID_again', `%RETRY%${GROUP}`, COUNT);
  assert.deepEqual(new Map(again.map((message) => [message.msgId, message.keys[0]])), sent);
  const byId = new Map(dead.map((message) => [message.msgId, message]));
  for (const message of again) {
    const before = byId.get(message.msgId)!;
    assert.deepEqual(message.keys, [sent.get(message.msgId), 'all']);
    assert.deepEqual([message.tags, message.reconsumeTimes, message.flag], ['paid', 0, before.flag]);
    assert.deepEqual(message.body, before.body);
    for (const name of ['index', 'ORIGIN_MESSAGE_ID', 'RETRY_TOPIC']) {
      assert.equal(message.properties.get(name), before.properties.get(name), name);
    }
    assert.equal(message.properties.get('DELAY'), undefined);
  }
  assert.equal(await replayDeadLetters({ ...client, group: 'GID_dead', topic: 'Orders' }), 0);
  assert.equal(await replayDeadLetters({ ...client, group: 'GID_without' }), 0);
  await server.stop();
});

test('after a replay has failed, the next one repeats nothing and leaves nothing out', async (t) => {
  const server = await startBroker({ topics: [`%DLQ%${GROUP}`, 'Again'] });
  t.after(() => server.stop());
  const bodies = ['a', 'b', 'c', 'd', 'e'];
  for (const body of bodies) await server.publish(`%DLQ%${GROUP}`, body);
  const options = { namesrvAddr: server.namesrvAddress, group: GROUP, topic: 'Again', logger: silentLogger };
  assert.equal(await replayDeadLetters({ ...options, count: 2 }), 2);
  server.faults.busy = true;
  await assert.rejects(replayDeadLetters(options), { code: 'RESPONSE' });
  server.faults.busy = false;
  await assert.rejects(replayDeadLetters({ ...options, count: 1, onSent: () => assert.fail('broken') }), /broken/);
  assert.equal(await replayDeadLetters(options), 2);
  assert.deepEqual((await server.messages('Again')).map((message) => message.text()).sort(), bodies);
});

for (const status of ['FLUSH_SLAVE_TIMEOUT', 'FLUSH_DISK_TIMEOUT'] as const) {
  test(`a dead letter whose copy gets ${status} is left for the next replay`, async (t) => {
    const cluster = await FakeCluster.open({ '%DLQ%G': 1, '%RETRY%G': 1 });
    t.after(() => cluster.close());
    cluster.broker.append('%DLQ%G', 0, 'dead');
    let isDurable = false;
    cluster.broker.answer = ({ code }) => {
      if (code === RequestCode.GET_MIN_OFFSET) return { code: 0, ext: { offset: 0 } };
      if (code !== RequestCode.SEND_MESSAGE_V2) return undefined;
      const msgId = createOffsetMessageId(hostField('127.0.0.1', Number(cluster.broker.address.split(':')[1])), 0);
      return { code: isDurable ? 0 : ResponseCode[status], ext: { msgId, queueId: 0, queueOffset: 0 } };
    };
    const options = { namesrvAddr: cluster.options().namesrvAddr!, group: 'G', logger: silentLogger };
    await assert.rejects(replayDeadLetters(options), new RegExp(status));
    isDurable = true;
    assert.equal(await replayDeadLetters(options), 1);
  });
}

test('a dead letter whose copy is dropped as a duplicate is left for the next replay', async (t) => {
  const server = await startBroker({ topics: ['Orders'], config: { gantrySendDeduplicationEnable: true } });
  t.after(() => server.stop());
  await server.publish('Orders', 'a');
  const client = { namesrvAddr: server.namesrvAddress, group: GROUP, logger: silentLogger };
  const consumer = new PushConsumer({
    ...client,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    maxReconsumeTimes: 0,
    listener: async () => 'RECONSUME_LATER',
  });
  consumer.subscribe('Orders');
  await consumer.start();
  await read(client.namesrvAddr, 'GID_look', `%DLQ%${GROUP}`, 1);
  await consumer.close();
  await assert.rejects(replayDeadLetters({ ...client, topic: 'Orders' }), /de-duplication/);
  assert.equal((await server.messages('Orders')).length, 1);
  assert.equal(await replayDeadLetters(client), 1);
});
