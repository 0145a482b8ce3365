// The dashboard's routes in a cluster of one Java broker and one Gantry broker.

import assert from 'node:assert/strict';
import { AdminClient, Producer, PushConsumer } from '../../../src/client/index.ts';
import { silentLogger } from '../../../src/common/index.ts';
import type { Joined } from '../../../src/monitoring/dashboard/api.ts';
import { type ApiClient, serveInFront } from '../../../src/monitoring/dashboard/dashboard.test.support.ts';
import type { Env, Scenario } from '../runner.ts';
import { until } from '../wait.ts';

const topic = 'orders';
const group = 'billing';
const name = group;
const absent = ({ missing = [] }: Joined): string[] => missing.map(({ broker }) => broker);

async function withJavaMember(env: Env): Promise<void> {
  const { addr: namesrvAddr } = await env.startNamesrv('java');
  const options = { namesrvAddr, logger: silentLogger };
  const admin = new AdminClient(options);
  const producer = new Producer({ ...options, group: 'checkout' });
  const consumer = new PushConsumer({
    ...options,
    group,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    maxReconsumeTimes: 0,
    handler: (message) => assert.notEqual(message.text(), 'poison'),
  });
  const ends: Array<() => unknown> = [() => consumer.close(), () => admin.close(), () => producer.close()];
  try {
    await Promise.all([admin.start(), producer.start()]);
    for (const kind of ['java', 'gantry'] as const) {
      const { brokerAddr } = await env.startBroker(kind, { namesrvAddr, brokerName: kind, smallFiles: true });
      await admin.createTopic(topic, { brokerAddr, readQueueNums: 2, writeQueueNums: 2 });
    }
    await until('the route names both brokers', async () => (await admin.topicRoute(topic))?.brokerDatas.length === 2);
    const send = (brokerName: string, queueId: number, body: string) =>
      producer.send({ topic, body, keys: 'all' }, { queue: { topic, brokerName, queueId } });
    const first = await send('java', 0, 'a');
    for (const body of ['b', 'c', 'poison']) await send('java', 0, body);
    for (const body of ['d', 'poison']) await send('gantry', 0, body);
    const api = await serveInFront({ after: (end) => ends.push(end) }, namesrvAddr);
    await api.logIn();
    await findsMessages(api, first);

    consumer.subscribe(topic);
    await consumer.start();
    await showsGroup(api);
    await consumer.close();
    await changesGantryAlone(api);

    const standAt = (queueId: number, offset: number) =>
      admin.updateConsumerOffset(group, { topic, brokerName: 'java', queueId }, offset);
    const offsets = async () =>
      (await api.get('group', { name })).rows.flatMap((row) =>
        row.broker === 'java' && row.topic === topic ? row.offset : [],
      );
    await standAt(0, 1);
    const skip = { group, topic, broker: 'java', queue: 0, offset: 2 };
    const { expected: ofSkip } = await api.post('reset', skip);
    await standAt(0, 3);
    await assert.rejects(api.post('reset', { ...skip, expected: ofSkip, apply: true }), /412 The group has moved/);
    // One queue is stuck, and the other keeps up.
    const { expected, skipped, time } = await api.post('reset', { group, topic });
    await until('the time of the preview has passed', () => Date.now() > time);
    await send('java', 1, 'later');
    await standAt(1, 1);
    await api.post('reset', { group, topic, time, expected, apply: true });
    assert.deepEqual([skipped, await offsets()], [1, [4, 1]]);
  } finally {
    for (const end of ends) await end();
  }
}

async function findsMessages(
  api: ApiClient,
  { msgId, offsetMsgId }: { msgId: string; offsetMsgId: string },
): Promise<void> {
  const found = async (query: object) => (await api.get('messages', { topic, ...query })).rows;
  await until('both brokers have indexed', async () => (await found({ by: 'key', key: 'all' })).length === 6);
  for (const query of [{}, { by: 'time', time: 0 }]) assert.equal((await found(query)).length, 6);
  assert.equal((await found({ by: 'offset', broker: 'java', queue: 0, offset: 2 })).length, 2);
  assert.deepEqual(await found({ by: 'key', key: msgId }), []);
  for (const query of [{ id: msgId }, { id: offsetMsgId, topic: '' }]) {
    const [row] = await found({ by: 'id', ...query });
    assert.deepEqual([row?.place.broker, (await api.get('message', row!.place)).id], ['java', msgId]);
    assert.equal((await api.get('body', row!.place)).base64, btoa('a'));
  }
  assert.equal((await api.get('topic', { name: topic })).topic.messages, 6);
  const roles = (await api.get('cluster')).groups.map(({ name, copies: [one] }) => [name, one!.role, one!.logEnd! > 0]);
  assert.deepEqual(roles, [
    ['gantry', 'master', true],
    ['java', 'master', true],
  ]);
  for (const route of ['overview', 'topics', 'messages', 'waiting', 'quotas', 'events'] as const) {
    assert.ok(absent(await api.get(route)).includes('java'), `${route} does not say that it lacks the Java broker`);
  }
}

async function showsGroup(api: ApiClient): Promise<void> {
  const letters = async () => (await api.get('messages', { topic: `%DLQ%${group}` }).catch(() => undefined))?.rows;
  await until('both brokers have a dead letter', async () => (await letters())?.length === 2);
  await until('the group has committed', async () => (await api.get('group', { name })).group.lag === 0);
  const detail = await api.get('group', { name });
  assert.deepEqual([detail.clients.length, detail.group.deadLetters], [1, 2]);
  assert.equal((await api.get('jobs', { name })).unlisted, 'unsupported');
  await assert.rejects(api.get('group', { name: 'nobody' }), /404 There is no such group/);
  await until('the list has the group', async () => (await api.get('groups')).rows[0]?.deadLetters === 2);
}

/** What a Java broker can't do is refused, and does not keep the operator from the other broker. */
async function changesGantryAlone(api: ApiClient): Promise<void> {
  const list = await api.get('deadLetters', { name });
  assert.deepEqual([list.total, list.brokers, absent(list)], [1, ['gantry'], ['java']]);
  const drop = { group, state: 'dead', action: 'drop', apply: true };
  await assert.rejects(api.post('changeJobs', drop), /409 .*runs RocketMQ/);
  assert.equal((await api.post('changeJobs', { ...drop, brokers: list.brokers })).changed, 1);
  const place = { broker: 'java', group, topic, queue: 0, offset: 0, body: 'x' };
  for (const route of ['send', 'resend', 'move', 'cancel'] as const) {
    await assert.rejects(api.post(route, place), /501 java runs RocketMQ/);
  }
  const quota = { resource: 'Topic:orders', sendMessages: 500 };
  await assert.rejects(
    api.post('setQuota', quota),
    /503 The quota is changed on gantry, but not on java \(it runs RocketMQ/,
  );
  await assert.rejects(api.post('setOrder', { group, order: 'none' }), /503 The order is not changed on java/);
}

export const javaScenario: Scenario = {
  name: 'each route serves a Java member, or says that it cannot',
  run: withJavaMember,
};
