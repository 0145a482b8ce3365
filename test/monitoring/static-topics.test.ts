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

const LATER = {
  'timed message': { i: 'TIMER_DELAY_SEC\u00013600\u0002UNIQ_KEY\u0001later\u0002' },
  'delayed message': { i: 'DELAY\u000118\u0002UNIQ_KEY\u0001later\u0002' },
  'open transaction': { f: 4, i: 'TRAN_MSG\u0001true\u0002PGROUP\u0001shop\u0002UNIQ_KEY\u0001later\u0002' },
};

for (const [kind, fields] of Object.entries(LATER)) {
  test(`a queue with one ${kind} moves only with --discard, and other queues move`, async (t) => {
    const { world, a, b, gantry, place } = await staticTopic(t);
    await place('--queues 2');
    await ok(world.asker(a.address)('SEND_MESSAGE_V2', { ...sendFields('s'), e: 0, ...fields }, 'later'));
    await a.internals.store.whenDispatched(a.internals.store.watermarks.wrote);
    assert.match(await gantry.run('topics static s --on b', 1), new RegExp(`waits on a: 1 ${kind}\\..*--discard`));

    // This is the first request of mqadmin's remappingStaticTopic.
    const part = { queueId: 0, startOffset: 0, endOffset: -1 };
    const parts = [
      { ...part, gen: 0, bname: 'a', logicOffset: 0 },
      { ...part, gen: 1, bname: 'b', logicOffset: -1 },
    ];
    const mapping = { topic: 's', bname: 'b', epoch: Date.now() + 60_000, totalQueues: 2, scope: '__global__' };
    const shape = { topic: 's', readQueueNums: 1, writeQueueNums: 1, perm: 6, topicFilterType: 'SINGLE_TAG' };
    const body = JSON.stringify({ ...mapping, hostedQueues: { 0: parts } });
    const { remark } = await world.asker(b.address)('UPDATE_AND_CREATE_STATIC_TOPIC', shape, body);
    assert.match(remark ?? '', new RegExp(`waits on a: 1 ${kind}\\.`));
    assert.equal(b.internals.mappings.find('s')?.hostedQueues.size, 0);

    await place('--on a,b');
    assert.deepEqual([gantry.stderr, [...b.internals.mappings.find('s')!.hostedQueues.keys()]], ['', [1]]);
    await place('--on b --discard');
    assert.match(gantry.stderr, new RegExp(`waits on a: 1 ${kind}\\..*--from-start`));
  });
}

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
  const { b, gantry, send, place } = await staticTopic(t);
  await place('--on b');
  const moved = new Date().toISOString();
  await send(b, 'new');
  assert.match(await gantry.run('consume s --group g --from-start --count 2'), /old\n.*new\n/);
  await send(b, 'unread');
  await gantry.run('lag');
  assert.match(gantry.stderr, /static topic s has moved, so its lag may be too high/);
  assert.match(await gantry.run('reset g s --to start --yes', 1), /has moved from a.*new group/);
  for (const words of ['--to start -b b', '--queue 0 --offset 1 -b b', `--to ${moved}`]) {
    await gantry.run(`reset g s ${words} --yes`);
    assert.match(gantry.stderr, /each broker's own.*nothing more from the former one/);
  }
  assert.match(await gantry.run('consume s --group g --count 1'), /new\n/);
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

test('the admin client refuses a reset to a time before a move, and so does its preview', async (t) => {
  const { world, b, gantry, send, place } = await staticTopic(t);
  await place('--on b');
  const movedMs = Date.now();
  await send(b, 'new');
  await gantry.run('consume s --group g --from-start --count 2');
  const admin = new AdminClient({ namesrvAddr: world.namesrvAddr, logger: silentLogger });
  t.after(() => admin.close());
  await admin.start();
  for (const dryRun of [true, false]) {
    await assert.rejects(admin.resetOffset('g', 's', 0, true, dryRun), /has moved from a.*new group/);
  }
  await admin.resetOffset('g', 's', movedMs);
  assert.match(await gantry.run('consume s --group g --count 1'), /new\n/);
});
