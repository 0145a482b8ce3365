// The dashboard in front of several brokers, and beside one of them.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Group } from '../../broker/cluster/replication/role/group.test.support.ts';
import type { Broker } from '../../broker/index.ts';
import { readBrokerSettings } from '../../common/config/index.ts';
import { FakeClock, GantryError, silentLogger, systemClock } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { RemotingClient, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { startCluster } from '../../testing/index.ts';
import { brokerOf } from '../../testing/whole.test.support.ts';
import type { Joined, MessageList, Sample } from './api.ts';
import { PASSWORD, position, serve, serveInFront } from './dashboard.test.support.ts';
import { serveParts } from './index.ts';
import { impatient } from './server/impatient.ts';
import { sumSamples } from './server/overview.ts';

const topic = 'orders';
const group = 'billing';
const LONG_MS = 60_000;
const bodies = ({ rows }: MessageList): unknown[] => rows.map((row) => row.preview);
const absent = ({ missing }: Joined): string[] => missing?.map(({ broker }) => broker) ?? [];

function withParts(t: TestContext, brokers: readonly Broker[]): void {
  for (const broker of brokers) t.after(serveParts(broker, new FakeClock()));
}

/** broker-a and broker-b have two queues of "orders" each. */
async function twoBrokers(t: TestContext) {
  const cluster = await startCluster({ brokers: 2, topics: { orders: { readQueueNums: 2, writeQueueNums: 2 } } });
  const [a, b] = cluster.members.map(({ broker }) => broker) as [Broker, Broker];
  const api = await serveInFront(t, cluster.namesrvAddress);
  t.after(() => cluster.stop());
  await api.logIn();
  return { cluster, a, b, api };
}

test('topics, groups and waiting messages are summed, and changes reach the broker that they name', async (t) => {
  const { cluster, a, b, api } = await twoBrokers(t);
  withParts(t, [a, b]);
  for (const broker of ['broker-a', 'broker-b', 'broker-b']) {
    await api.post('send', { broker, topic, body: broker, queue: 0 });
    await api.post('send', { broker, topic, body: 'later', delay: 3600 });
  }
  for (const broker of [a, b]) position(broker, group, topic, 0);
  const overview = await api.get('overview', { member: b.address });
  assert.deepEqual([overview.lag, overview.drawn.name, absent(overview)], [3, 'broker-b', []]);
  assert.equal(overview.marks.wrote, b.internals.store.watermarks.wrote);
  for (const rows of [overview.topics, (await api.get('topics')).rows]) {
    assert.deepEqual(
      rows.map(({ name, queues, messages }) => [name, queues, messages]),
      [[topic, 4, 3]],
    );
  }
  const detail = await api.get('topic', { name: topic });
  assert.deepEqual(
    detail.rows.map(({ broker, max }) => `${broker} ${max}`),
    ['broker-a 1', 'broker-a 0', 'broker-b 2', 'broker-b 0'],
  );
  const { timed } = await api.get('waiting');
  assert.deepEqual(
    [timed.count, timed.rows.map(({ place }) => place.broker).sort()],
    [3, ['broker-a', 'broker-b', 'broker-b']],
  );

  await assert.rejects(api.post('reset', { group, topic, queue: 0, offset: 1 }), /400 broker is missing/);
  await api.post('reset', { group, topic, broker: 'broker-b', queue: 0, offset: 1, apply: true });
  assert.equal(cluster.lag(group, topic), 2);
  await assert.rejects(api.post('send', { broker: 'broker-c', topic, body: 'x' }), /404 There is no such broker/);
});

test('a search asks all brokers, and its pages neither skip nor repeat', async (t) => {
  const { cluster, a, b, api } = await twoBrokers(t);
  withParts(t, [a, b]);
  const all = Array.from({ length: 30 }, (_, i) => `body ${i}`);
  const sent = [];
  for (const [i, body] of all.entries()) {
    await cluster.advance(2);
    const broker = i % 3 === 0 ? 'broker-a' : 'broker-b';
    sent.push(await api.post('send', { broker, topic, body, keys: `key${i % 20}`, queue: i % 2 }));
  }
  position(b, group, topic, 1);
  const beside = await serve(t, { broker: a });
  for (const [one, isLikeJava] of [
    [api, false],
    [beside, false],
    [api, true],
  ] as const) {
    if (isLikeJava) {
      b.server.register(RequestCode.GANTRY_DASHBOARD_PART, (request) =>
        request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED),
      );
    }
    const find = async (query: object): Promise<unknown[]> => {
      const page = await one.get('messages', { topic, ...query });
      return [...bodies(page), ...(page.next === undefined ? [] : await find({ ...query, cursor: page.next }))];
    };
    assert.deepEqual(await find({}), all.toReversed());
    assert.deepEqual(await find({ by: 'time', time: 0 }), all);
    assert.deepEqual(await find({ by: 'key', key: 'key1' }), ['body 21', 'body 1']);
    assert.deepEqual(await find({ by: 'id', id: sent[5]!.id }), ['body 5']);
    assert.deepEqual(await find({ by: 'id', topic: '', id: sent[7]!.offsetId }), ['body 7']);
    assert.deepEqual(await find({ by: 'offset', broker: 'broker-a', queue: 0, offset: 3 }), ['body 18', 'body 24']);
    // Beside a broker, a queue number alone means a queue of that broker.
    assert.equal((await find({ queue: 0 })).length, one === api ? 15 : 5);
    const newest = await one.get('messages', isLikeJava ? { topic } : {});
    assert.deepEqual(bodies(newest), all.toReversed().slice(0, 25));
    const { body, groups } = await one.get('message', newest.rows[0]!.place);
    assert.deepEqual([body.text, groups], ['body 29', [{ name: group, passed: false }]]);
    assert.equal((await one.get('topic', { name: topic })).topic.messages, 30);
  }
});

test('a broker that gives no answer is named on every page', async (t) => {
  const { cluster, a, b, api } = await twoBrokers(t);
  withParts(t, [a]);
  await api.post('send', { topic, body: 'x', queue: 0 });
  position(a, group, topic, 0);
  // Like a Java broker, broker-b does not know the dashboard's request.
  assert.match((await api.get('topics')).missing![0]!.reason, /RocketMQ/);
  withParts(t, [b]);
  assert.deepEqual(absent(await api.get('topics')), []);

  await cluster.kill('broker-b');
  for (const name of ['overview', 'cluster', 'topics', 'topic', 'groups', 'group', 'messages', 'waiting'] as const) {
    assert.deepEqual(absent(await api.get(name, { name: name === 'group' ? group : topic })), ['broker-b'], name);
  }
  await assert.rejects(api.get('topic', { name: 'other' }), /404 .* no answer from broker-b/);
  await assert.rejects(api.post('reset', { group, topic }), /409 There is no answer from broker-b/);
  await cluster.kill('broker-a');
  await assert.rejects(api.get('topics'), /503 .*broker-a.*broker-b/);
  assert.deepEqual(absent(await api.get('cluster')), ['broker-a', 'broker-b']);
});

test('the roles move in a failover, and a copy that is cut off falls behind', async (t) => {
  const config = { controllerHeartBeatTimeoutMills: LONG_MS };
  const cluster = await startCluster({
    replicas: 3,
    topics: [topic],
    config,
    storeConfig: { haMaxTimeSlaveNotCatchup: LONG_MS },
  });
  withParts(t, cluster.members.map(brokerOf));
  const api = await serveInFront(t, cluster.namesrvAddress);
  t.after(() => cluster.stop());
  const copies = async () => (await api.get('cluster')).groups[0]!.copies;
  await cluster.publish(topic, 'kept');
  assert.deepEqual(
    (await copies()).map(({ id, role, inSync, behindBytes }) => [id, role, inSync, behindBytes]),
    [
      [1, 'master', true, undefined],
      [2, 'slave', true, 0],
      [3, 'slave', true, 0],
    ],
  );

  await cluster.kill('broker-a');
  await cluster.waitUntilReady();
  const page = await api.get('cluster');
  assert.deepEqual(page.controllers, [{ address: cluster.controllerAddress, leader: true }]);
  assert.deepEqual([page.groups[0]!.epoch, page.groups[0]!.copies[0]!.role], [2, 'unknown']);
  assert.equal(page.groups[0]!.copies.find(({ role }) => role === 'master')?.address, cluster.master().address);
  assert.ok(page.problems.some(({ place }) => place?.includes(cluster.members[0]!.address)));
  const list = await api.get('messages');
  assert.deepEqual([bodies(list), absent(list)], [['kept'], []]);

  const slave = cluster.members.find(({ role }) => role === 'slave')!;
  cluster.partition(slave);
  // The message is stored at once, but its answer waits for the slave, and may never come.
  cluster.publish(topic, 'x'.repeat(1000)).catch(() => {});
  await until(async () => (await copies()).find(({ address }) => address === slave.address)!.behindBytes! > 1000);
});

test('under ACL each broker decides what the visitor gets of it', async (t) => {
  const conf = {
    authenticationEnabled: 'true',
    authorizationEnabled: 'true',
    initAuthenticationUser: JSON.stringify({ username: 'root', password: PASSWORD }),
    innerClientAuthenticationCredentials: JSON.stringify({ accessKey: 'root', secretKey: PASSWORD }),
  };
  const settings = readBrokerSettings({
    overrides: Object.entries(conf).map(([key, value]) => ({ key, value, from: 'test' })),
  });
  const servers = new Group(t, settings);
  const a = await servers.start({ brokerName: 'broker-a' });
  const b = await servers.start({ brokerName: 'broker-b' });
  withParts(t, [a, b]);
  const addReader = async (broker: Broker, sourceIps: string[] = []): Promise<void> => {
    const header = { username: 'reader', subject: 'User:reader' };
    const entries = ['Topic:orders', 'Cluster:*'].map((resource) => ({
      resource,
      actions: ['Get'],
      sourceIps,
      decision: 'Allow',
    }));
    await servers.ask(broker, RequestCode.AUTH_CREATE_USER, header, JSON.stringify({ password: PASSWORD }));
    await servers.ask(broker, RequestCode.AUTH_CREATE_ACL, header, JSON.stringify({ policies: [{ entries }] }));
  };
  await addReader(a);
  const api = await serveInFront(t, a.internals.reach.nameServers()[0]!, settings);
  await assert.rejects(api.get('cluster'), /401/);
  await assert.rejects(api.logIn('wrong', 'root'), /401/);
  await api.logIn(PASSWORD, 'root');
  for (const broker of ['broker-a', 'broker-b']) {
    for (const name of [topic, 'secret']) await api.post('send', { broker, topic: name, body: name, queue: 0 });
  }

  await api.logIn(PASSWORD, 'reader');
  const half = await api.get('messages');
  assert.deepEqual(
    [bodies(half), half.missing],
    [[topic], [{ broker: 'broker-b', reason: 'User:reader is not found.' }]],
  );
  await addReader(b, ['127.0.0.1']);
  assert.deepEqual(bodies(await api.get('messages')), [topic, topic]);
  for (const name of ['overview', 'cluster', 'topics'] as const) {
    assert.doesNotMatch(JSON.stringify(await api.get(name)), /secret/);
  }
  await assert.rejects(api.get('body', { broker: 'broker-b', topic: 'secret', queue: 0, offset: 0 }), /403/);
  await assert.rejects(api.post('send', { topic, body: 'x' }), /403.*Pub on Topic:orders/);

  // The broker's own request needs a signature, and applies rules about addresses to the user's, too.
  const ask = async (secretKey: string, visitorIp: string, body = JSON.stringify({ name: topic })) => {
    const client = new RemotingClient({
      clock: systemClock,
      logger: silentLogger,
      credentials: { accessKey: 'reader', secretKey },
    });
    const asked = client.invoke(
      b.address,
      RequestCode.GANTRY_DASHBOARD_PART,
      { part: 'topic', visitorIp },
      Buffer.from(body),
      LONG_MS,
    );
    const { code, ext } = await asked.finally(() => client.close());
    return ext['status'] ?? code;
  };
  assert.equal(await ask(PASSWORD, '127.0.0.1'), ResponseCode.SUCCESS);
  assert.equal(await ask('wrong', '127.0.0.1'), ResponseCode.NO_PERMISSION);
  assert.equal(await ask(PASSWORD, '127.0.0.2'), '403');
  assert.equal(await ask(PASSWORD, 'here'), '400');
  for (const body of ['', '{', 'null', '[]', '{"name":{}}']) {
    assert.equal(await ask(PASSWORD, '127.0.0.1', body), '400');
  }
});

test('rates are summed although each broker samples at moments of its own', () => {
  const at = (...times: number[]): Sample[] => times.map((time) => [time, 1.1, 2, 3]);
  assert.deepEqual(sumSamples([at(1500), at(2000, 4000, 8000)], 2000), [
    [4000, 2.2, 4, 6],
    [8000, 1.1, 2, 3],
  ]);
});

test('a server that has timed out is not waited for until it answers again', async () => {
  const answer = { code: 0, remark: undefined, ext: {}, body: new Uint8Array(), version: 0 };
  const calls: Array<{ resolve(value: typeof answer): void; reject(error: Error): void }> = [];
  const invoke = impatient(() => new Promise((resolve, reject) => calls.push({ resolve, reject })));
  const ask = () => invoke('server:1', 0, {}, null, 1000);
  const first = ask();
  calls[0]!.reject(new GantryError('REMOTING_TIMEOUT', 'too late'));
  for (const failed of [() => first, ask, ask]) await assert.rejects(failed(), /too late/);
  assert.equal(calls.length, 2);
  calls[1]!.resolve(answer);
  await Promise.resolve();
  const again = ask();
  calls[2]!.resolve(answer);
  assert.equal(await again, answer);
});

test('a send whose answer is lost between dashboard and broker is unknown, and not a failure', async (t) => {
  const { a, api } = await twoBrokers(t);
  a.server.register(RequestCode.GANTRY_DASHBOARD_PART, (request) => request.channel.close('the network has failed'));
  await assert.rejects(api.post('send', { broker: 'broker-a', topic, body: 'x' }), /^Error: 504 /);
});
