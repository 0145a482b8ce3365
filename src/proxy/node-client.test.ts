// The client that people use, rocketmq-client-nodejs, against a broker with its proxy.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type MessageView, Producer, SimpleConsumer } from 'rocketmq-client-nodejs';
import { openProxiedBroker, type ProxiedBroker } from './proxied-broker.test.support.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

async function producerOf({ clients, endpoints }: ProxiedBroker, topic: string): Promise<Producer> {
  const producer = new Producer({ endpoints, namespace: '', topic, logger });
  await producer.startup();
  clients.push(producer);
  return producer;
}

async function consumerOf(
  { clients, endpoints }: ProxiedBroker,
  topic: string,
  expression = '*',
): Promise<SimpleConsumer> {
  const subscriptions = new Map([[topic, expression]]);
  const options = { endpoints, namespace: '', consumerGroup: 'readers', subscriptions, awaitDuration: 5000, logger };
  const consumer = new SimpleConsumer(options);
  await consumer.startup();
  clients.push(consumer);
  return consumer;
}

async function receiveAll(consumer: SimpleConsumer, count: number): Promise<MessageView[]> {
  const messages: MessageView[] = [];
  while (messages.length < count) messages.push(...(await consumer.receive(32, 30_000)));
  return messages;
}

test('a message comes as it was sent, and not again once it is acknowledged', async (t) => {
  const world = await openProxiedBroker(t);
  await world.createTopic('greetings');
  const producer = await producerOf(world, 'greetings');
  const properties = new Map([['colour', 'green']]);
  const sent = await producer.send({
    topic: 'greetings',
    tag: 'new',
    keys: ['k1', 'k2'],
    properties,
    body: Buffer.from('hello'),
  });
  const consumer = await consumerOf(world, 'greetings');
  const [message] = await receiveAll(consumer, 1);
  assert.equal(message!.body.toString(), 'hello');
  assert.equal(message!.messageId, sent.messageId);
  assert.equal(message!.tag, 'new');
  assert.deepEqual(message!.keys, ['k1', 'k2']);
  assert.deepEqual(message!.properties, properties);
  assert.equal(message!.deliveryAttempt, 1);
  await consumer.ack(message!);
  await producer.send({ topic: 'greetings', body: Buffer.from('second') });
  const [next] = await receiveAll(consumer, 1);
  assert.equal(next!.body.toString(), 'second');
});

test('a consumer gets the tags that it asks for', async (t) => {
  const world = await openProxiedBroker(t);
  await world.createTopic('tagged');
  const producer = await producerOf(world, 'tagged');
  for (const tag of ['a', 'b', 'c', 'a']) await producer.send({ topic: 'tagged', tag, body: Buffer.from(tag) });
  const consumer = await consumerOf(world, 'tagged', 'a || c');
  const messages = await receiveAll(consumer, 3);
  assert.deepEqual(messages.map(({ tag }) => tag).sort(), ['a', 'a', 'c']);
});

test('with gantryCreateTopics a producer needs no topic, and may send messages of every type to it', async (t) => {
  const world = await openProxiedBroker(t, {}, {}, true);
  const producer = await producerOf(world, 'fresh');
  await producer.send({ topic: 'fresh', body: Buffer.from('plain') });
  await producer.send({ topic: 'fresh', messageGroup: 'customer-17', body: Buffer.from('in order') });
  const messages = await receiveAll(await consumerOf(world, 'fresh'), 2);
  assert.deepEqual(messages.map(({ body }) => body.toString()).sort(), ['in order', 'plain']);
});

test('a consumer of many topics starts, although its settings are answered before its last route', async (t) => {
  const world = await openProxiedBroker(t);
  const topics = Array.from({ length: 20 }, (_, n) => `topic-${n}`);
  for (const topic of topics) await world.createTopic(topic);
  const subscriptions = new Map(topics.map((topic) => [topic, '*']));
  const consumer = new SimpleConsumer({
    endpoints: world.endpoints,
    namespace: '',
    consumerGroup: 'all',
    subscriptions,
    logger,
  });
  await consumer.startup();
  world.clients.push(consumer);
  assert.equal(consumer.isRunning(), true);
});
