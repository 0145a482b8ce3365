// What commands and clients say about the limits of static topics.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { Broker } from '../../src/broker/index.ts';
import { AdminClient, SimpleConsumer } from '../../src/client/index.ts';
import { silentLogger } from '../../src/common/index.ts';
import { ConfiguredCluster, createTopic, ok, sendFields } from '../security/configured-cluster.ts';
import { Gantry } from './gantry.ts';

/** The static topic `s` has one queue on the broker a, with the message "old". */
async function staticTopic(t: TestContext) {
  const world = new ConfiguredCluster(t);
  const a = await world.broker({});
  const b = await world.broker({ brokerName: 'b' }, '/store-b');
  const gantry = new Gantry(world.namesrvAddr);
  const send = (broker: Broker, body: string, topic = 's', e = 0) =>
    ok(world.asker(broker.address)('SEND_MESSAGE_V2', { ...sendFields(topic), e }, body));
  const place = async (words: string): Promise<void> => {
    await gantry.run(`topics static s ${words}`);
    for (const broker of [a, b]) await broker.registration.registerAll();
  };
  await place('--queues 1 --on a');
  await send(a, 'old');
  return { world, a, b, gantry, send, place };
}

test('a move warns that waiting messages stay behind', async (t) => {
  const { gantry, place } = await staticTopic(t);
  assert.equal(gantry.stderr, '');
  await place('--on b');
  assert.match(gantry.stderr, /that wait on a do not move.*--from-start/);
  await place('--queues 2');
  assert.equal(gantry.stderr, '');
});

test('a reset by time covers a static topic on two brokers', async (t) => {
  const { b, gantry, send, place } = await staticTopic(t);
  await place('--queues 2 --on a,b');
  await send(b, 'new', 's', 1);
  await gantry.run('consume s --group g --from-start --count 2');
  await gantry.run('reset g s --to start --yes');
  assert.equal(gantry.stderr, '');
  assert.equal((await gantry.json('lag --topic s'))[0].lag, 2);
  assert.equal(gantry.stderr, '');
});

test('reset and lag say what they do not cover after a move', async (t) => {
  const { world, b, gantry, send, place } = await staticTopic(t);
  await place('--on b');
  const moved = new Date().toISOString();
  await send(b, 'new');
  assert.match(await gantry.run('consume s --group g --from-start --count 2'), /old\n.*new\n/);
  await gantry.run('lag');
  assert.match(gantry.stderr, /static topic s has moved, so its lag may be too high/);
  assert.match(await gantry.run('reset g s --to start --yes', 1), /has moved from a.*new group/);
  for (const words of ['--to start -b b', '--queue 0 --offset 1 -b b', `--to ${moved}`]) {
    await gantry.run(`reset g s ${words} --yes`);
    assert.match(gantry.stderr, /each broker's own.*nothing more from the former one/);
  }
  assert.match(await gantry.run('consume s --group g --count 1'), /new\n/);

  const warn = t.mock.fn((_text: string) => {});
  const admin = new AdminClient({ namesrvAddr: world.namesrvAddr, logger: { ...silentLogger, warn } });
  t.after(() => admin.close());
  await admin.start();
  await admin.resetOffset('g', 's', 0);
  assert.match(warn.mock.calls[0]!.arguments[0], /a reset skips what is on its former broker/);
});

test('a SimpleConsumer refuses a static topic, and still reads its other topics', async (t) => {
  const { world, a, send } = await staticTopic(t);
  const warnings: string[] = [];
  const consumer = new SimpleConsumer({
    namesrvAddr: world.namesrvAddr,
    group: 'g',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    logger: { ...silentLogger, warn: (text: string) => void warnings.push(text) },
  });
  t.after(() => consumer.close());
  await consumer.start();
  await consumer.subscribe('s');
  const refusal = { code: 'CONFIG_VALUE', message: /s is a static topic/ };
  await assert.rejects(consumer.receive(), refusal);
  await assert.rejects(consumer.messages().next(), refusal);
  await createTopic(world.asker(a.address), 'orders');
  await send(a, 'order', 'orders');
  await consumer.subscribe('orders');
  assert.equal((await consumer.receive())[0]?.text(), 'order');
  assert.match(warnings.join(), refusal.message);
});
