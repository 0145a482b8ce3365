// The commands that take the place of mqadmin for static topics, name servers, replicas and controllers.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { Broker } from '../../src/broker/index.ts';
import { Producer } from '../../src/client/index.ts';
import { LoopbackControllers } from '../../src/cluster/controller/controller.test.support.ts';
import { parseJson } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { ConfiguredCluster, createTopic, ok, sendFields } from '../security/configured-cluster.ts';
import { Gantry } from './gantry.ts';

async function twoMasters(t: TestContext) {
  const world = new ConfiguredCluster(t);
  const a = await world.broker({ traceTopicEnable: true });
  const b = await world.broker({ brokerName: 'b' }, '/store-b');
  return { world, a, b, gantry: new Gantry(world.namesrvAddr) };
}

test('a static topic is created, moved and enlarged, and an interrupted move is finished', async (t) => {
  const { world, a, b, gantry } = await twoMasters(t);
  const places = async (words: string): Promise<string[]> =>
    (await gantry.json(`topics static ledger${words}`)).map(
      (row: Record<string, unknown>) => `${row['brokerName']}@${row['firstOffset']}`,
    );
  const send = (broker: Broker, queueId: number) =>
    world.asker(broker.address)('SEND_MESSAGE_V2', { ...sendFields('ledger'), e: queueId }, 'x');
  assert.deepEqual(await places(' --queues 2 --on a'), ['a@0', 'a@0']);
  await ok(send(a, 1));
  assert.deepEqual(await places(' --on a,b --queues 3'), ['a@0', 'a@0', 'b@0']);
  assert.deepEqual(await places(' --on b'), ['b@10000', 'b@10000', 'b@0']);
  assert.notEqual((await send(a, 1)).code, 0);
  assert.equal((await ok(send(b, 1))).ext['queueOffset'], '10000');
  const pull = { consumerGroup: 'g', topic: 'ledger', queueId: 1, queueOffset: 0, maxMsgNums: 1, sysFlag: 4 };
  const rest = { commitOffset: 0, suspendTimeoutMillis: 0, subVersion: 0, subscription: '*', expressionType: 'TAG' };
  await until(async () => (await world.asker(b.address)('PULL_MESSAGE', { ...pull, ...rest })).code === 0);

  // This is the first request of a move of queue 2 to a.
  const { epoch, hostedQueues } = b.internals.mappings.find('ledger')!;
  const parts = hostedQueues.get(2)!;
  const next = { ...parts[0], gen: 1, bname: 'a', queueId: 2, logicOffset: -1 };
  const fields = { topic: 'ledger', readQueueNums: 3, writeQueueNums: 3, perm: 6, topicFilterType: 'SINGLE_TAG' };
  const detail = {
    topic: 'ledger',
    bname: 'a',
    totalQueues: 3,
    epoch: epoch + 1,
    hostedQueues: { 2: [...parts, next] },
  };
  await ok(world.asker(a.address)('UPDATE_AND_CREATE_STATIC_TOPIC', fields, detail));
  assert.deepEqual(await places(''), ['b@10000', 'b@10000', 'a@10000']);
  assert.notEqual((await send(b, 2)).code, 0);
  assert.match(await gantry.run('topics static ledger --queues 2', 1), /cannot lose/);
  await b.stop();
  assert.match(await gantry.run('topics static ledger --on a', 1), /no master named b/);
});

test('values, settings and write permissions of name servers are changed', async (t) => {
  const { world, a, gantry } = await twoMasters(t);
  await createTopic(world.asker(a.address), 'orders');
  const perm = async (): Promise<number | undefined> => {
    const { body, code } = await world.asker(world.namesrvAddr)('GET_ROUTEINFO_BY_TOPIC', { topic: 'orders' });
    return code === 0 ? (parseJson(body) as { queueDatas: [{ perm: number }] }).queueDatas[0].perm : undefined;
  };
  await until(perm);
  await gantry.run('writes stop -b a');
  assert.equal(await perm(), 4);
  await gantry.run('writes resume -b a');
  assert.equal(await perm(), 6);
  await gantry.run(`writes stop -b ${a.address}`);
  assert.equal(await perm(), 4);
  assert.match(await gantry.run('writes stop', 2), /--broker/);
  assert.match(await gantry.run('writes stop -b c', 1), /no route to a broker named c/);
  await gantry.run('kv set space key a:4;b:4');
  assert.match(await gantry.run('kv get space'), /^key +a:4;b:4 +all$/m);
  await gantry.run('kv delete space key');
  assert.deepEqual(await gantry.json('kv get space'), []);
  await gantry.run('config set orderMessageEnable true --namesrv');
  assert.match(await gantry.run('config get orderMessageEnable --namesrv'), /^orderMessageEnable +true +all$/m);
});

test('modes and attributes of groups, figures, traces and maintenance reach the brokers', async (t) => {
  const { world, a, b, gantry } = await twoMasters(t);
  await createTopic(world.asker(a.address), 'orders');
  await gantry.run('groups mode billing orders pop --share 2');
  const modes = await ok(world.asker(a.address)('GET_ALL_MESSAGE_REQUEST_MODE'));
  assert.match(Buffer.from(modes.body).toString(), /"mode":\s*"POP",\s*"popShareQueueNum":\s*2/);
  await gantry.run('groups set chat --attributes +lite.bind.topic=orders');
  assert.equal(b.internals.groups.find('chat')!.attributes.get('lite.bind.topic'), 'orders');
  assert.match(await gantry.run('stats commitlogmaxoffset -b a'), / commitLogMaxOffset +\d+\n$/);
  assert.match(await gantry.run('maintain timer-engine rocksdb -b a', 1), /one engine for timed messages/);
  assert.deepEqual((await gantry.json('maintain export-tables')).changed, [a.address, b.address]);

  const producer = new Producer({ namesrvAddr: world.namesrvAddr, group: 'shop', enableMsgTrace: true });
  t.after(() => producer.close());
  await producer.start();
  const { msgId } = await producer.send({ topic: 'orders', body: 'x' });
  await producer.close();
  assert.match(await gantry.run(`trace ${msgId}`), / sent +shop +ok +\d+\n$/);
});

test('replicas are listed, elected and forgotten through the controller', async (t) => {
  const world = new LoopbackControllers(t);
  const controller = await world.start();
  const [, , third] = await world.brokers(controller, [1, 2]);
  // The controller answers in the place of a name server too, with a refusal.
  const gantry = new Gantry(controller.address);
  const at = `-a ${controller.address}`;
  assert.match(
    await gantry.run(`replicas show -b b ${at}`),
    /^b +1 +\S+ +master +yes +yes +1\n.*\nb +3 +\S+ +slave +no /m,
  );
  assert.match(await gantry.run(`replicas elect -b b 3 ${at}`, 1), /not both alive and in sync/);
  assert.equal((await gantry.json(`replicas elect -b b 2 ${at}`)).masterEpoch, 2);
  assert.equal(await world.master(controller), '2@2');
  assert.match(await gantry.run(`replicas delete -b b 3 ${at}`, 1), /still alive/);
  await third.exit();
  assert.match(await gantry.run(`replicas delete b 3 ${at}`, 2), /^gantry: required option '-b, [^\n]*\n$/);
  await gantry.run(`replicas delete -b b 3 ${at}`);
  assert.match(await gantry.run(`replicas delete -b b 3 ${at}`, 1), /has no replica 3, only 1, 2/);
  assert.match(await gantry.run(`controllers ${at}`), /^\S+ +n0 +\S+ +leader$/m);
  assert.match(await gantry.run(`controllers delete n0 ${at}`, 1), /the only controller/);
});
