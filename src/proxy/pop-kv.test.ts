import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type MessageView, Producer, SimpleConsumer } from 'rocketmq-client-nodejs';
import { readRows, withLibrary } from '../io/rocksdb/rows.test.support.ts';
import { openProxiedBroker } from './proxied-broker.test.support.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const topic = 'orders';

test('a gRPC consumer receives, changes and acknowledges rows of kvStore', withLibrary(), async (t) => {
  const world = await openProxiedBroker(t, {}, { popConsumerKVServiceInit: true, popConsumerKVServiceEnable: true });
  const { fs, store } = world.broker.internals;
  const rowCount = async () => (await readRows(fs, `${store.config.storePathRootDir}/kvStore`))['popState']!.length;
  await world.createTopic(topic, 'NORMAL', 1);
  const options = { endpoints: world.endpoints, namespace: '', requestTimeout: 30_000, logger };
  const producer = new Producer({ ...options, topic });
  const consumer = new SimpleConsumer({ ...options, consumerGroup: 'readers', subscriptions: new Map([[topic, '*']]) });
  world.clients.push(producer, consumer);
  await Promise.all([producer.startup(), consumer.startup()]);
  for (const body of ['a', 'b', 'c']) await producer.send({ topic, body: Buffer.from(body) });
  const got: MessageView[] = [];
  while (got.length < 3) got.push(...(await consumer.receive(3, 600_000)));
  await consumer.changeInvisibleDuration(got[1]!, 900_000);
  assert.equal(await rowCount(), 3);
  await Promise.all([consumer.ack(got[0]!), consumer.ack(got[1]!)]);
  assert.equal(await rowCount(), 1);
  await consumer.changeInvisibleDuration(got[2]!, 1000);
  while (got.length < 4) got.push(...(await consumer.receive(3, 600_000)));
  assert.deepEqual([`${got[3]!.body}`, got[3]!.deliveryAttempt], ['c', 2]);
});

test('kvStore cannot be turned on while a broker runs that has not opened it', async (t) => {
  const { config, settings } = (await openProxiedBroker(t)).broker.internals;
  assert.throws(
    () => settings.update(Buffer.from('popConsumerKVServiceEnable=true'), 'a test', 0),
    /popConsumerKVServiceInit/,
  );
  assert.equal(config.popConsumerKVServiceEnable, false);
});
