// The page of a group lists and changes its jobs, and the other pages count them as `gantry lag` does.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { PushConsumer, SimpleConsumer } from '../../client/index.ts';
import { FakeClock, HOUR_MS, silentLogger, systemClock } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { RetryLaterError, Worker } from '../../entry/client.ts';
import { RemotingClient, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { startCluster } from '../../testing/index.ts';
import { brokerOf } from '../../testing/whole.test.support.ts';
import { type ApiClient, guardedDashboard, PASSWORD, serveInFront, world } from './dashboard.test.support.ts';
import { serveParts } from './index.ts';
import { Input } from './server/input.ts';

const topic = 'orders';
const group = 'billing';
const name = group;
const POLL = { everyMs: 10 };

type Client = { start(): Promise<void>; close(): Promise<unknown> };

/** Call this before the broker starts, so that the clients are closed before it stops. */
function clientsOf(t: TestContext): (client: Client) => Promise<void> {
  const clients: Client[] = [];
  t.after(() => Promise.all(clients.map((client) => client.close())));
  return (client) => {
    clients.push(client);
    return client.start();
  };
}

/** Each job fails once, with its body as the error. The bodies of the retries are added to `retried`. */
function failingWorker(namesrvAddr: string, retried: string[] = []): Worker {
  const worker = new Worker({
    namesrvAddr,
    group,
    logger: silentLogger,
    handler(message) {
      if (message.reconsumeTimes === 0) throw new RetryLaterError(HOUR_MS / 2, message.text());
      retried.push(message.text());
    },
  });
  worker.subscribe(topic);
  return worker;
}

function untilWaiting(api: ApiClient, count: number): Promise<unknown> {
  return until(async () => (await api.get('jobs', { name }).catch(() => undefined))?.list?.waiting === count, POLL);
}

/** The job "k0" fails with "no address", and the others with "timeout". */
async function outage(t: TestContext, count: number) {
  const start = clientsOf(t);
  const { api, mq } = await world(t);
  const retried: string[] = [];
  await start(failingWorker(mq.namesrvAddress, retried));
  for (let i = 0; i < count; i++) await mq.publish(topic, { body: i === 0 ? 'no address' : 'timeout', keys: `k${i}` });
  await untilWaiting(api, count);
  return { api, mq, retried };
}

test('jobs are counted by error, filtered, and listed in pages', async (t) => {
  const { api } = await outage(t, 30);
  const first = (await api.get('jobs', { name })).list!;
  const second = (await api.get('jobs', { name, after: first.next })).list!;
  assert.deepEqual(first.errors, [
    { error: 'RetryLaterError: timeout', count: 29 },
    { error: 'RetryLaterError: no address', count: 1 },
  ]);
  assert.equal(new Set([...first.jobs, ...second.jobs].map(({ key }) => key)).size, 30);
  assert.equal(second.next, undefined);
  const keysOf = async (filter: object) =>
    (await api.get('jobs', { name, ...filter })).list!.jobs.map(({ key }) => key);
  assert.deepEqual(await keysOf({ error: 'ADDRESS', topic }), ['k0']);
  assert.deepEqual(await keysOf({ kind: 'RetryLaterError: no address' }), ['k0']);
  assert.deepEqual(await keysOf({ kind: 'RetryLaterError: no' }), []);
  assert.deepEqual(await keysOf({ key: 'k7' }), ['k7']);
  assert.deepEqual(await keysOf({ shardingKey: 'nobody' }), []);
  assert.deepEqual(await keysOf({ msgId: second.jobs[0]!.msgId }), [second.jobs[0]!.key]);
  assert.deepEqual(await keysOf({ state: 'running' }), []);
  await assert.rejects(keysOf({ state: 'asleep' }), /400 state must be/);
  await assert.rejects(keysOf({ after: 'x' }), /400 .*is not a position that a previous page/);
});

for (const [kind, retryDelayMs] of [
  ['check point', HOUR_MS / 2],
  ['delayed retry', 2 * HOUR_MS],
] as const) {
  test(`a job that waits as a ${kind} names its record, which selects it among jobs with the same id`, async (t) => {
    const start = clientsOf(t);
    const { api, mq } = await world(t);
    const handler = () => Promise.reject(new Error('down'));
    const worker = new Worker({ namesrvAddr: mq.namesrvAddress, group, logger: silentLogger, retryDelayMs, handler });
    worker.subscribe(topic);
    await start(worker);
    const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
    for (const body of ['first', 'second']) {
      const fields = {
        a: 'shop',
        b: topic,
        c: 'TBW102',
        d: 1,
        e: 0,
        f: 0,
        g: 1,
        h: 0,
        i: `UNIQ_KEY\x01reused\x02KEYS\x01${body}`,
      };
      await client.invoke(mq.broker.address, RequestCode.SEND_MESSAGE_V2, fields, Buffer.from(body), HOUR_MS);
    }
    await client.close();
    await untilWaiting(api, 2);
    const { brokerName: broker, record } = (await api.get('jobs', { name, key: 'second' })).list!.jobs[0]!;
    const place = { broker, topic: record!.topic, queue: record!.queueId, offset: record!.queueOffset };
    const { body, id, trace } = await api.get('message', place);
    assert.deepEqual([body.text, id, trace.messages[0]?.state], ['second', 'reused', 'visible']);
    await api.logIn();
    await api.post('changeJobs', { group, action: 'drop', msgId: record!.exactId, apply: true });
    const { jobs } = await mq.listJobs(group);
    assert.deepEqual(
      jobs.map((job) => [job.key, job.msgId, 'record' in job]),
      [['first', 'reused', false]],
    );
  });
}

test('an action needs a login, changes nothing without "apply", and reports its progress', async (t) => {
  const { api, mq, retried } = await outage(t, 4);
  await assert.rejects(api.post('changeJobs', { group, action: 'drop', apply: true }), /401 /);
  await api.logIn();
  await assert.rejects(api.post('changeJobs', { group, apply: true }), /400 action is missing/);
  await assert.rejects(api.post('changeJobs', { group, action: 'drop', key: '', apply: true }), /400 the key .* empty/);
  const { changed, written } = await api.post('changeJobs', { group, action: 'drop' });
  assert.deepEqual({ changed, written, lag: mq.lag(group, topic) }, { changed: 4, written: false, lag: 4 });

  await api.post('changeJobs', { group, action: 'dead-letter', error: 'address', apply: true });
  await api.post('changeJobs', { group, action: 'drop', key: 'k1', apply: true });
  const { answer, progress } = await api.follow('changeJobs', { group, action: 'retry', apply: true });
  assert.deepEqual({ changed: answer.changed, last: progress.at(-1) }, { changed: 2, last: { changed: 2 } });
  await mq.waitUntilConsumed(group, { timeoutMs: 60_000 });
  assert.deepEqual(retried, ['timeout', 'timeout']);
  assert.equal((await api.get('deadLetters', { name })).rows[0]!.preview, 'no address');
  const failed = await api.follow('changeJobs', { group: 'nobody', action: 'retry', apply: true });
  assert.equal(failed.answer.error, 'there is no group nobody.');
});

test('a parameter that bypasses caches is accepted, and so is null beside a field that names the jobs', async (t) => {
  const { api } = await outage(t, 3);
  await api.logIn();
  assert.equal((await api.get('jobs', { name, _: '17', t: '123' })).list!.waiting, 3);
  await assert.rejects(api.get('jobs', { name, id: '17' }), /400 id is unknown/);
  const drop = (fields: object) => api.post('changeJobs', { group, action: 'drop', apply: true, ...fields });
  await assert.rejects(drop({ topic, key: null }), /400 /);
  assert.equal((await drop({ key: 'k1', topic: null, state: null, msgId: null, error: null })).changed, 1);
});

test('an unknown, repeated or empty field is refused, and an action takes several keys and a limit', async (t) => {
  const { api, mq } = await outage(t, 5);
  await api.logIn();
  const drop = (fields: object) => api.post('changeJobs', { group, action: 'drop', apply: true, ...fields });
  await assert.rejects(drop({ id: 'A' }), /400 There is no field "id"/);
  for (const fields of [{ key: null }, { keys: [] }, { keys: 'k1' }, { limit: 0 }, { limit: '' }, { limit: null }]) {
    await assert.rejects(drop(fields), /400 /, JSON.stringify(fields));
  }
  assert.throws(
    () => new Input(new URLSearchParams('error=a&error=b')).expectOnly(['error']),
    /error is given more than once/,
  );
  assert.equal(mq.lag(group, topic), 5);
  assert.equal((await drop({ keys: ['k1', 'k2'] })).changed, 2);
  assert.equal((await drop({ limit: 2 })).changed, 2);
  assert.equal(mq.lag(group, topic), 1);
});

test('the jobs of a simple consumer change only with "withHeld"', async (t) => {
  const start = clientsOf(t);
  const { api, mq } = await world(t);
  const consumer = new SimpleConsumer({
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    namesrvAddr: mq.namesrvAddress,
    group,
    logger: silentLogger,
  });
  await start(consumer);
  await consumer.subscribe(topic);
  await mq.publish(topic, 'held');
  await until(async () => (await consumer.receive(1, HOUR_MS)).length === 1);
  await api.logIn();
  const { changed, held } = await api.post('changeJobs', { group, action: 'drop', apply: true });
  assert.deepEqual({ changed, held }, { changed: 0, held: 1 });
  assert.equal((await api.post('changeJobs', { group, action: 'drop', withHeld: true, apply: true })).changed, 1);
});

test('retries that wait as check points count under Waiting, and for the age of the oldest message', async (t) => {
  const { api, mq } = await outage(t, 3);
  await mq.advance('10m');
  const { count, groups } = (await api.get('waiting')).retries;
  assert.deepEqual({ count, groups: groups.map((row) => row.name) }, { count: 3, groups: [group] });
  const { ageMs } = (await api.get('overview')).groups[0]!;
  assert.ok(ageMs! >= 600_000, `the test clock has made the jobs ten minutes older, but the age is ${ageMs}`);
});

test('a reset names the retries that stay and run twice, and drops them on request', async (t) => {
  const { api, mq } = await outage(t, 3);
  await api.logIn();
  const { count, isDroppable, twice } = (await api.post('reset', { group, topic, time: 0 })).retries!;
  assert.deepEqual({ count, isDroppable, twice }, { count: 3, isDroppable: true, twice: 3 });
  const oneQueue = { group, topic, queue: 0 };
  assert.equal((await api.post('reset', oneQueue)).retries!.isDroppable, false);
  await assert.rejects(api.post('reset', { ...oneQueue, dropRetries: true, apply: true }), /409 .*reset all queues/);
  assert.equal((await api.post('reset', { group, topic, dropRetries: true })).dropped!.count, 3);
  assert.equal((await api.post('reset', { group, topic, apply: true })).retries!.count, 3);
  assert.equal(mq.lag(group, topic), 3);
  const { dropped, retries } = await api.post('reset', { group, topic, dropRetries: true, apply: true });
  assert.deepEqual({ dropped, retries }, { dropped: { count: 3, remarks: [] }, retries: undefined });
  assert.equal(mq.lag(group, topic), 0);
});

test('the answer says why there is no list: the group pulls, or the broker still counts', async (t) => {
  const start = clientsOf(t);
  const { api, mq } = await world(t);
  const consumer = new PushConsumer({ namesrvAddr: mq.namesrvAddress, group, logger: silentLogger, handler() {} });
  consumer.subscribe(topic);
  await start(consumer);
  await mq.publish(topic, 'pulled');
  await mq.waitUntilConsumed(group, { timeoutMs: 60_000 });
  assert.equal((await api.get('jobs', { name })).unlisted, 'pulls');
  t.mock.getter(mq.broker.internals.pop.pending.queries, 'isKnown', () => false);
  assert.equal((await api.get('jobs', { name })).unlisted, 'uncounted');
  t.mock.restoreAll();
});

test('the answer says why there is no list: the broker does not know the request', async (t) => {
  const { api, mq } = await outage(t, 1);
  const connect = brokerOf(mq).connectLoopback.bind(brokerOf(mq));
  t.mock.method(brokerOf(mq), 'connectLoopback', (...peer: Parameters<typeof connect>) => {
    const channel = connect(...peer);
    const ask = channel.ask.bind(channel);
    channel.ask = async (code, ...rest) => {
      const response = await ask(code, ...rest);
      const isNew = code === RequestCode.GANTRY_LIST_JOBS;
      return isNew ? { ...response, code: ResponseCode.REQUEST_CODE_NOT_SUPPORTED } : response;
    };
    return channel;
  });
  assert.equal((await api.get('jobs', { name })).unlisted, 'unsupported');
  assert.equal((await api.get('group', { name })).rows.flatMap((row) => row.jobs ?? []).length, 1);
});

test('under ACL a user needs the rights on group and topics, and the event names the user', async (t) => {
  const { admin, api, broker } = await guardedDashboard(t);
  await api.post('reset', { group, topic, apply: true });
  const events = broker.internals.history.all().filter((event) => event.group === group);
  assert.deepEqual([...new Set(events.map(({ by }) => by))], ['root@127.0.0.1']);
  await api.logIn(PASSWORD, 'reader');
  const { list, unlisted } = await api.get('jobs', { name });
  assert.deepEqual([list?.waiting, unlisted], [0, 'hidden-topics']);
  assert.equal((await api.get('jobs', { name, topic })).list?.waiting, 0);
  await assert.rejects(api.get('jobs', { name, topic: 'secret' }), /403 .* Topic:secret/);
  await assert.rejects(api.get('jobs', { name: 'secret-group', topic }), /403 .* Get on Group/);
  await assert.rejects(api.post('changeJobs', { group, topic, action: 'drop' }), /403 .* Update on Group/);
  const entries = [{ resource: `Group:${group}`, actions: ['Get', 'Update'], decision: 'Allow' }];
  await admin(RequestCode.AUTH_UPDATE_ACL, { policies: [{ entries }] });
  await assert.rejects(api.post('changeJobs', { group, action: 'drop', apply: true }), /403 .* Choose one/);
  assert.equal((await api.post('changeJobs', { group, topic, action: 'drop', apply: true })).written, true);
});

test('in front of a cluster, the jobs of all masters are listed and changed, and a silent one prevents a change', async (t) => {
  const start = clientsOf(t);
  const cluster = await startCluster({ brokers: 2, topics: { orders: { readQueueNums: 1, writeQueueNums: 1 } } });
  const api = await serveInFront(t, cluster.namesrvAddress);
  t.after(() => cluster.stop());
  for (const broker of cluster.members.map(brokerOf)) t.after(serveParts(broker, new FakeClock()));
  const worker = failingWorker(cluster.namesrvAddress);
  await start(worker);
  await api.logIn();
  for (const broker of ['broker-a', 'broker-b']) {
    for (const body of ['timeout', 'no address']) await api.post('send', { broker, topic, body });
  }
  await untilWaiting(api, 4);
  await worker.close();
  assert.equal((await api.get('waiting')).retries.count, 4);
  assert.equal((await api.post('changeJobs', { group, action: 'drop', error: 'address', apply: true })).changed, 2);

  await cluster.kill('broker-b');
  await until(async () => (await api.get('jobs', { name }).catch(() => undefined))?.missing !== undefined, POLL);
  const { list, missing } = await api.get('jobs', { name });
  assert.deepEqual({ waiting: list!.waiting, missing: missing![0]!.broker }, { waiting: 1, missing: 'broker-b' });
  await assert.rejects(api.post('changeJobs', { group, action: 'drop', apply: true }), /409 The jobs of broker-b/);
});
