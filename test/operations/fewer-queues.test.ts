// A topic loses no read queue in which messages wait, whoever asks.

import assert from 'node:assert/strict';
import { createReadStream, writeFileSync } from 'node:fs';
import { type TestContext, test } from 'node:test';
import { base } from '../../src/cli/run.test.support.ts';
import { applyFile, loadDefinitions } from '../../src/client/definitions/index.ts';
import { AdminClient, AdminRequests } from '../../src/client/index.ts';
import { silentLogger, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { nodeFileSystem } from '../../src/io/index.ts';
import { RemotingClient, ResponseCode } from '../../src/remoting/index.ts';
import { Gantry } from '../monitoring/gantry.ts';
import { ConfiguredCluster, ok, sendFields } from '../security/configured-cluster.ts';

const topic = 'orders';
const consumerGroup = 'billing';

/** The topic has four queues, and the last has two messages. */
async function backlog(t: TestContext) {
  const cluster = new ConfiguredCluster(t);
  const broker = await cluster.broker({});
  const ask = cluster.asker(broker.address);
  const gantry = new Gantry(cluster.namesrvAddr);
  const admin = new AdminClient({ namesrvAddr: cluster.namesrvAddr, logger: silentLogger });
  cluster.atEnd.push(() => admin.close());
  await admin.start();
  await gantry.run(`topics create ${topic} --queues 4`);
  await gantry.run(`groups create ${consumerGroup}`);
  for (const body of ['a', 'b']) await ok(ask('SEND_MESSAGE_V2', { ...sendFields(topic), e: 3 }, body));
  const { claims, store, topics } = broker.internals;
  await until(() => store.maxOffsetInQueue(topic, 3) === 2);
  const commit = (commitOffset: number) =>
    ok(ask('UPDATE_CONSUMER_OFFSET', { consumerGroup, topic, queueId: 3, commitOffset }));
  return { admin, ask, broker, commit, gantry, claims, queues: () => topics.select(topic)!.readQueueNums };
}

test('every way to lower the read queues is refused while a group has messages there', async (t) => {
  const { admin, ask, commit, gantry, queues } = await backlog(t);
  await commit(1);
  const refusal = /from 2 on: 1 for billing\. .*--write-queues 2.*--queues 2 --discard/;
  writeFileSync(`${base}/two.yaml`, 'topics: { orders: { queues: 2 } }');
  for (const words of ['topics set orders --queues 2', `definitions apply ${base}/two.yaml --yes`]) {
    await gantry.run(words, 1);
    assert.match(gantry.stderr, refusal);
  }
  await assert.rejects(admin.createTopic(topic, { readQueueNums: 2 }), refusal);
  const shape = { readQueueNums: 2, writeQueueNums: 2, perm: 6, topicFilterType: 'SINGLE_TAG' };
  const list = JSON.stringify({ topicConfigList: [{ ...shape, topicName: topic }] });
  for (const { code, remark } of [
    await ask('UPDATE_AND_CREATE_TOPIC', { ...shape, topic }),
    await ask('UPDATE_AND_CREATE_TOPIC_LIST', {}, list),
  ]) {
    assert.equal(code, ResponseCode.ILLEGAL_OPERATION);
    assert.match(remark ?? '', refusal);
  }
  assert.equal(queues(), 4);
});

test('queues may be raised, kept, closed for writes, and removed if they are empty or consumed', async (t) => {
  const { commit, gantry, queues } = await backlog(t);
  await commit(1);
  for (const words of ['--queues 4', '--queues 8', '--queues 4', '--write-queues 2']) {
    await gantry.run(`topics set orders ${words}`);
  }
  await commit(2);
  await gantry.run('topics set orders --queues 2');
  assert.deepEqual([queues(), gantry.stderr], [2, '']);
});

test('a job that is popped and not finished keeps its queue', async (t) => {
  const { ask, broker, gantry } = await backlog(t);
  const pop = { consumerGroup, topic, queueId: 3, maxMsgNums: 2, invisibleTime: 600_000, pollTime: 0, initMode: 0 };
  await ok(ask('POP_MESSAGE', { ...pop, bornTime: Date.now() }));
  await until(() => broker.internals.offsets.query(consumerGroup, topic, 3) === 2);
  assert.match(await gantry.run('topics set orders --queues 2', 1), /from 2 on: 2 for billing\./);
});

for (const hasGroup of [true, false]) {
  test(`discarded messages hold no log, ${hasGroup ? 'with' : 'without'} a group`, async (t) => {
    const { admin, commit, gantry, claims, queues } = await backlog(t);
    if (hasGroup) await commit(0);
    assert.match(await gantry.run('topics set orders --queues 2', 1), hasGroup ? /2 for billing/ : /2 that no group/);
    assert.equal(claims.hasUnread([{ topic, queueId: 3, from: 0, to: 2 }]), true);
    if (hasGroup) await gantry.run('topics set orders --queues 2 --discard');
    else await admin.createTopic(topic, { readQueueNums: 2, writeQueueNums: 2, discard: true });
    assert.deepEqual([queues(), claims.hasUnread([{ topic, queueId: 3, from: 0, to: 2 }])], [2, false]);
  });
}

test('a start with a file of definitions goes on if a topic must keep its queues', async (t) => {
  const { broker, queues } = await backlog(t);
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => client.close());
  writeFileSync(`${base}/start.yaml`, 'topics: { orders: { queues: 2 }, other: {} }');
  const entries = await loadDefinitions(`${base}/start.yaml`, {
    fs: nodeFileSystem,
    environment: {},
    stream: createReadStream,
  });
  const { brokerName, brokerClusterName: cluster } = broker.internals.config;
  const requests = new AdminRequests((...request) => client.invoke(...request));
  const masters = [{ address: broker.address, brokerName, cluster }];
  const { changes, risks } = await applyFile({ requests, masters, nowMs: Date.now() }, entries);
  assert.deepEqual([changes.map(({ name }) => name), queues()], [['other'], 4]);
  assert.match(risks.join(), /orders keeps its 4 read queues/);
});

test('createTopic changes only the settings that it names', async (t) => {
  const { admin, broker, gantry } = await backlog(t);
  const shapeOf = (name: string) => {
    const { readQueueNums, writeQueueNums, perm, order } = broker.internals.topics.select(name)!;
    return [readQueueNums, writeQueueNums, perm, order];
  };
  await gantry.run('topics set orders --queues 16 --perm 4 --order true');
  for (const name of [topic, 'fresh']) await admin.createTopic(name);
  assert.deepEqual(shapeOf(topic), [16, 16, 4, true]);
  assert.deepEqual(shapeOf('fresh'), [8, 8, 6, false]);
  await admin.createTopic(topic, { perm: 6 });
  assert.deepEqual(shapeOf(topic), [16, 16, 6, true]);
});
