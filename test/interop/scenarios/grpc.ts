// RocketMQ's gRPC clients, each with messages of all kinds, through the proxy that `gantry start` serves beside its broker.

import assert from 'node:assert/strict';
import { AdminClient } from '../../../src/client/index.ts';
import { portOf } from '../../../src/common/free-ports.test.support.ts';
import { RawClient } from '../../../src/proxy/grpc-client.test.support.ts';
import { ClientType, Code, FilterType } from '../../../src/proxy/protocol/codes.ts';
import type { ReceiveMessageResponse } from '../../../src/proxy/protocol/responses.test.support.ts';
import type { StatusResponse } from '../../../src/proxy/protocol/types.ts';
import type { Child, Row } from '../child.ts';
import type { Options } from '../clients.ts';
import { range, received, sent } from '../rows.ts';
import type { Env, Scenario, Suite } from '../runner.ts';
import type { RunningBroker, SystemKind } from '../system.ts';
import { until } from '../wait.ts';

type Language = 'node' | 'java' | 'go' | 'python';

/** What both systems need for these scenarios: SQL filters, recalls, and transactions that are soon asked about. */
const SETTINGS = {
  enablePropertyFilter: true,
  transactionCheckInterval: 1000,
  transactionOpBatchInterval: 100,
  transactionTimeOut: 2000,
  recallMessageEnable: true,
};

const indexes = (rows: readonly Row[]): number[] => received(rows).map((row) => Number(row['index']));
const different = (rows: readonly Row[]): number[] => [...new Set(indexes(rows))].sort((a, b) => a - b);
const withoutRepeats = (rows: readonly Row[]): Row[] => [
  ...new Map(received(rows).map((row) => [row['msgId'], row])).values(),
];

async function withAdmin<T>(broker: RunningBroker, use: (admin: AdminClient) => Promise<T>): Promise<T> {
  const admin = new AdminClient({ namesrvAddr: broker.namesrvAddr });
  await admin.start();
  return await use(admin).finally(() => admin.close());
}

/** One client's programs on topics of its own. */
class Party {
  readonly #env: Env;
  readonly #language: Language;
  readonly broker: RunningBroker;

  constructor(env: Env, language: Language, broker: RunningBroker = env.broker) {
    this.#env = env;
    this.#language = language;
    this.broker = broker;
  }

  async topic(kind: string, name: string): Promise<string> {
    const topic = `${this.#language}-${name}`;
    const attributes = { 'message.type': kind };
    await withAdmin(this.broker, (admin) =>
      admin.createTopic(topic, { readQueueNums: 4, writeQueueNums: 4, attributes }),
    );
    return topic;
  }

  /** RocketMQ's proxy takes no consumers of a group that does not exist. */
  async group(name: string, config: { consumeMessageOrderly?: boolean; retryMaxTimes?: number } = {}): Promise<string> {
    const group = `${this.#language}-${name}`;
    await withAdmin(this.broker, (admin) => admin.createSubscriptionGroup(group, config));
    return group;
  }

  start(command: string, options: Options): Child {
    return this.#env.grpc(this.#language).start(command, { endpoints: this.broker.grpcAddr!, ...options });
  }

  async produce(options: Options): Promise<Row[]> {
    return await this.start('produce', options).finish();
  }

  /** Consumes until there were so many deliveries, and then stops. */
  async consume(command: 'simple' | 'push', count: number, options: Options): Promise<Row[]> {
    const child = this.start(command, options);
    await child.until(`${count} deliveries`, (rows) => received(rows).length >= count);
    return await child.close();
  }
}

const scenarios: [name: string, run: (party: Party, env: Env, language: Language) => Promise<void>][] = [
  [
    'normal messages, to push and simple consumers, with filters by tag and SQL',
    async (party, _, language) => {
      const topic = await party.topic('NORMAL', 'normal');
      // Only the Java and Go clients trust a certificate that the proxy has made for itself.
      const tls = language === 'java' || language === 'go';
      const sends = sent(await party.produce({ topic, count: 8, tags: 'a,b', tls }));
      const [all, byTag, bySql, pushed] = await Promise.all([
        party.consume('push', 8, { topic, group: await party.group('all') }),
        party.consume('simple', 4, { topic, group: await party.group('by-tag'), filter: 'a' }),
        party.consume('simple', 2, { topic, group: await party.group('by-sql'), sql: "index > 3 AND TAGS = 'b'" }),
        party.consume('push', 4, { topic, group: await party.group('push-by-tag'), filter: 'b || c' }),
      ]);
      assert.deepEqual(different(all), range(0, 8));
      for (const row of received(all)) {
        const { index, body, tag, keys, msgId } = row;
        assert.deepEqual([body, keys, tag], [`NORMAL-${index}`, `key-${index}`, Number(index) % 2 === 0 ? 'a' : 'b']);
        assert.equal(msgId, sends.find((send) => send['sent'] === Number(index))?.['msgId']);
      }
      assert.deepEqual(different(byTag), [0, 2, 4, 6]);
      assert.deepEqual(different(bySql), [5, 7]);
      assert.deepEqual(different(pushed), [1, 3, 5, 7]);
    },
  ],
  [
    'messages in order, within their groups',
    async (party, _, language) => {
      const topic = await party.topic('FIFO', 'fifo');
      const group = await party.group('orderly', { consumeMessageOrderly: true });
      await party.produce({ topic, kind: 'FIFO', count: 12, groups: 2 });
      // The Go client goes on with a batch while it retries one message of it, so it is given no failures.
      const fail = language === 'go' ? 0 : 1;
      const rows = received(await party.consume('push', 12 * (fail + 1), { topic, group, fail }));
      for (const turn of [0, 1]) {
        const ofGroup = rows.filter((row) => row['messageGroup'] === `group-${turn}`);
        // None comes before the one ahead of it has been accepted.
        const expected = range(0, 6).flatMap((i) => Array(fail + 1).fill(2 * i + turn));
        assert.deepEqual(indexes(ofGroup), expected);
      }
    },
  ],
  [
    'delayed messages, one of them recalled',
    async (party) => {
      const topic = await party.topic('DELAY', 'delay');
      const consumer = party.start('simple', { topic, group: await party.group('delayed') });
      const began = Date.now();
      await party.produce({ topic, kind: 'DELAY', delay: 5000, count: 3, recall: 1 });
      await consumer.until('the messages', (rows) => received(rows).length >= 2);
      assert.ok(Date.now() - began >= 4000, 'delivered too early');
      assert.deepEqual(different(await consumer.close()), [1, 2]);
    },
  ],
  [
    'transactions, orphans among them',
    async (party) => {
      const topic = await party.topic('TRANSACTION', 'transaction');
      const options = { topic, kind: 'TRANSACTION' };
      const ended = await Promise.all([
        party.produce({ ...options, end: 'rollback', count: 2 }),
        party.produce({ ...options, end: 'commit', count: 3 }),
        party.produce({ ...options, end: 'none', count: 5 }),
      ]);
      // The producer of the orphans is gone: any other one of the topic is asked.
      const producer = party.start('produce', { ...options, count: 0, wait: true });
      const consumer = party.start('simple', { topic, group: await party.group('transactions') });
      await consumer.until('8 messages', (rows) => withoutRepeats(rows).length >= 8);
      const all = await consumer.close();
      // A Java broker that has asked twice commits twice.
      const rows = party.broker.kind === 'java' ? withoutRepeats(all) : all;
      assert.deepEqual(indexes(rows).sort(), [0, 0, 1, 1, 2, 2, 3, 4]);
      const checked = [...ended.flat(), ...(await producer.close())].flatMap((row) => row['checked'] ?? []);
      assert.deepEqual(
        [...new Set(checked)].sort(),
        range(0, 5).map((i) => `TRANSACTION-${i}`),
      );
    },
  ],
  [
    'messages whose invisible time was changed come again; those that always fail become dead letters',
    async (party) => {
      const topic = await party.topic('NORMAL', 'failing');
      const group = await party.group('frail', { retryMaxTimes: 1 });
      await party.produce({ topic, count: 2 });
      const simple = party.start('simple', { topic, group: await party.group('later'), fail: 1 });
      const push = party.start('push', { topic, group, fail: 99 });
      await simple.until('both are accepted', (rows) => rows.filter((row) => row['acked'] !== undefined).length >= 2);
      for (const row of received(await simple.close())) assert.ok(Number(row['attempt']) <= 2);
      await withAdmin(party.broker, (admin) =>
        until('the dead letters', async () => {
          const queues = await admin.topicStats(`%DLQ%${group}`).catch(() => []);
          return queues.reduce((total, { maxOffset }) => total + maxOffset, 0) >= 2;
        }),
      );
      const attempts = received(await push.close()).map((row) => `${row['index']}:${row['attempt']}`);
      assert.deepEqual(attempts.sort(), ['0:1', '0:2', '1:1', '1:2']);
    },
  ],
  [
    'a restart of the broker under a producer and consumers',
    async (_, env, language) => {
      const options = { storeDir: `${env.dir}/store`, grpcPort: 0 };
      const broker = await env.startBroker(env.sutKind, options);
      const party = new Party(env, language, broker);
      const topic = await party.topic('NORMAL', 'restart');
      const producer = party.start('produce', { topic, count: 3, pause: true });
      await producer.until('the first send', (rows) => sent(rows).length === 1);
      const consumers = [
        party.start('push', { topic, group: await party.group('push') }),
        party.start('simple', { topic, group: await party.group('simple') }),
      ];
      for (const child of consumers) await child.until('the first message', (rows) => received(rows).length === 1);
      await broker.stop();
      await env.startBroker(env.sutKind, {
        ...options,
        port: portOf(broker.brokerAddr),
        grpcPort: portOf(broker.grpcAddr!),
      });
      producer.write('go on');
      await producer.until('the sends after the restart', (rows) => sent(rows).length === 3);
      for (const child of consumers) {
        await child.until('what came after the restart', (rows) => different(rows).length === 3);
      }
      // A Java client that closes while it reconnects can hang until its session expires.
      for (const child of [producer, ...consumers]) await child.kill();
    },
  ],
];

/** A proxy alone, which speaks to brokers over the network. */
const cluster = (name: string, proxyKind: SystemKind, brokerKind: SystemKind): Scenario => ({
  name,
  async run(env) {
    const broker = await env.startBroker(brokerKind, { conf: SETTINGS });
    const proxied = await env.startProxy(proxyKind, broker);
    const party = new Party(env, 'node', proxied);
    const topic = await party.topic('NORMAL', 'normal');
    await party.produce({ topic, count: 4, tags: 'a,b' });
    const [simple, push] = await Promise.all([
      // Brokers make these groups when a proxy asks about them.
      party.consume('simple', 2, { topic, group: 'by-tag', filter: 'b' }),
      party.consume('push', 4, { topic, group: 'all' }),
    ]);
    assert.deepEqual(different(simple), [1, 3]);
    assert.deepEqual(different(push), range(0, 4));
    const half = await party.topic('TRANSACTION', 'transaction');
    await party.produce({ topic: half, kind: 'TRANSACTION', end: 'commit' });
    const producer = party.start('produce', { topic: half, kind: 'TRANSACTION', wait: true });
    await producer.until('the check', (rows) => rows.some((row) => row['checked'] !== undefined));
    await party.consume('simple', 2, { topic: half, group: 'transactions' });
    await producer.close();
    const ofAllKinds = scenarios.filter(([title]) => !title.includes('restart'));
    await Promise.all(ofAllKinds.map(([, run]) => run(new Party(env, 'go', proxied), env, 'go')));
    if (proxyKind === 'java') await exchangeHandles(party, await env.startProxy('gantry', broker));
  },
});

/** One message goes back and forth between two proxies: each must take the receipt handle that the other has made. */
async function exchangeHandles(party: Party, other: RunningBroker): Promise<void> {
  const topic = { name: await party.topic('NORMAL', 'handles') };
  const group = { name: await party.group('handles') };
  await party.produce({ topic: topic.name });
  const clients = [party.broker, other].map(({ grpcAddr }) => new RawClient(grpcAddr!));
  const filterExpression = { type: FilterType.TAG, expression: '*' };
  const subscription = { group, subscriptions: [{ topic, expression: filterExpression }] };
  for (const client of clients) await client.tell({ clientType: ClientType.SIMPLE_CONSUMER, subscription });
  const request = {
    group,
    messageQueue: { topic, id: -1 },
    filterExpression,
    batchSize: 1,
    invisibleDuration: { seconds: 3600 },
    longPollingTimeout: { seconds: 5 },
  };
  for (const turn of [0, 1, 2]) {
    const { messageId, receiptHandle } = await until(`delivery ${turn + 1}`, async () => {
      const client = clients[turn % 2]!;
      const answer = await client.call<ReceiveMessageResponse>('ReceiveMessage', request, { 'grpc-timeout': '30S' });
      return answer.messages.find(({ message }) => message)?.message?.systemProperties ?? undefined;
    });
    const change = { group, topic, messageId, receiptHandle, invisibleDuration: { seconds: 1 } };
    const { messages } = await clients[(turn + 1) % 2]!.call<StatusResponse>('ChangeInvisibleDuration', change);
    assert.equal(messages[0]?.status.code, Code.OK);
  }
  for (const client of clients) await client.shutdown();
}

/** The first message of one key always fails, and every other message fails once. All keys share four queues. */
const orderByKey = (language: Language): Scenario => ({
  name: 'order by key through a separate proxy: a failing key stops no other',
  async run(env) {
    const keys = 100;
    const steps = 2;
    const party = new Party(env, language, await env.startProxy('gantry', await env.startBroker('gantry', {})));
    const topic = await party.topic('FIFO', 'keys');
    const group = `${language}-by-key`;
    await withAdmin(party.broker, (admin) => admin.createSubscriptionGroup(group, { order: 'key' }));
    await party.produce({ topic, kind: 'FIFO', count: keys * steps, groups: keys });
    const consumer = party.start('push', { topic, group, fail: 1, poison: 0 });
    const retried = (rows: readonly Row[]): number[] => different(rows.filter((row) => Number(row['attempt']) > 1));
    await consumer.until('the other keys', (rows) => retried(rows).length > (keys - 1) * steps);
    const rows = received(await consumer.close());
    for (const key of range(0, keys)) {
      const ofKey = rows.filter((row) => row['messageGroup'] === `group-${key}`);
      const calls = ofKey.map((row) => `${row['index']}:${row['attempt']}`);
      const expected =
        key === 0
          ? range(0, Math.max(2, calls.length)).map((i) => `0:${i + 1}`)
          : range(0, steps).flatMap((step) => [`${step * keys + key}:1`, `${step * keys + key}:2`]);
      assert.deepEqual(calls, expected);
    }
  },
});

function suiteOf(language: Language, ...more: Scenario[]): Suite {
  return {
    name: `grpc-${language}`,
    needs: language === 'node' ? [] : [`grpc-${language}`],
    shared: 'small files',
    broker: { grpcPort: 0, conf: SETTINGS },
    scenarios: scenarios
      .map(([name, run]): Scenario => {
        return { name, run: (env) => run(new Party(env, language), env, language) };
      })
      .concat(more),
  };
}

export const grpcNode: Suite = suiteOf('node');
export const grpcCluster: Suite = {
  name: 'grpc-cluster',
  needs: ['java', 'grpc-go'],
  shared: 'none',
  hasJavaProxy: true,
  scenarios: [
    cluster('gantry proxy in front of a Java broker', 'gantry', 'java'),
    cluster("RocketMQ's proxy in front of a Gantry broker", 'java', 'gantry'),
  ],
};
export const grpcJava: Suite = suiteOf('java', orderByKey('java'));
export const grpcGo: Suite = suiteOf('go', orderByKey('go'));
export const grpcPython: Suite = suiteOf('python');
