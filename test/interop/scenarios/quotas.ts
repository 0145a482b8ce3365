// Floods of real clients against a quota. Each is measured over ten seconds.

import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { AdminClient, Producer, PullConsumer, PushConsumer } from '../../../src/client/index.ts';
import { errorText, silentLogger } from '../../../src/common/index.ts';
import type { Child, Row } from '../child.ts';
import { received } from '../rows.ts';
import type { Env, Scenario, Suite } from '../runner.ts';
import { until } from '../wait.ts';

/** It is low, so that a client exceeds it even on a busy machine. */
const RATE = 20;
const SECONDS = 10;
/** This is more than the quota lets wait, so some sends are refused. */
const SENDERS = 24;
const WARM_UP_MS = 3000;
const BODY = 'x'.repeat(100);

/** A client that runs until it is closed, and then returns its rows. */
type Client = Pick<Child, 'close'>;
interface Consumer extends Client {
  readonly rows: readonly Row[];
}

const optionsOf = ({ broker }: Env) => ({ namesrvAddr: broker.namesrvAddr, logger: silentLogger });

async function withTopic(env: Env, topic: string, use: (admin: AdminClient) => Promise<void>): Promise<void> {
  const admin = new AdminClient(optionsOf(env));
  await admin.start();
  try {
    await admin.createTopic(topic, { readQueueNums: 4, writeQueueNums: 4, attributes: { 'message.type': 'NORMAL' } });
    await until('the route', async () => (await admin.topicRoute(topic)) !== undefined);
    await use(admin);
  } finally {
    await admin.close();
  }
}

function expectRate(what: string, count: number): void {
  const percent = (100 * count) / (RATE * SECONDS);
  console.log(`     ${what}: ${count} messages in ${SECONDS} s, ${percent.toFixed(1)} % of the quota`);
  // A client that has paused may use a second of credit.
  assert.ok(percent >= 95 && count <= RATE * (SECONDS + 1) + 1, `${percent} % of the quota`);
}

async function isLimited(admin: AdminClient, name: string): Promise<boolean> {
  return (await admin.listQuotas()).some(({ limited }) => limited.includes(name));
}

async function storedIn(admin: AdminClient, topic: string): Promise<number> {
  const ends = await Promise.all((await admin.topicQueues(topic)).map((queue) => admin.maxOffset(queue)));
  return ends.reduce((sum, end) => sum + end, 0);
}

async function storeTimes(env: Env, topic: string, count: number): Promise<number[]> {
  const reader = new PullConsumer({
    ...optionsOf(env),
    group: `${topic}-reader`,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
  });
  reader.subscribe(topic);
  await reader.start();
  const times: number[] = [];
  try {
    while (times.length < count) times.push(...(await reader.poll()).map(({ storeTimestamp }) => storeTimestamp));
  } finally {
    await reader.close();
  }
  return times;
}

function sending(name: string, topic: string, start: (env: Env) => Client | Promise<Client>): Scenario {
  const run = (env: Env) =>
    withTopic(env, topic, async (admin) => {
      await admin.setQuota(`Topic:${topic}`, { sendMessages: RATE });
      const client = await start(env);
      await until('the flood', async () => (await storedIn(admin, topic)) > RATE);
      await until('the limit', () => isLimited(admin, `Topic:${topic}`));
      const began = Date.now() + WARM_UP_MS;
      await delay(WARM_UP_MS + 1000 * SECONDS);
      const rows = await client.close();
      const stored = await storedIn(admin, topic);
      assert.equal(stored, rows.at(-1)!['acknowledged'], 'no refused message is stored');
      for (const { failed } of rows.slice(0, -1)) assert.match(String(failed), /over the quota of Topic:/);
      const times = await storeTimes(env, topic, stored);
      expectRate(name, times.filter((time) => time >= began && time < began + 1000 * SECONDS).length);
    });
  return { name: `${name} sends within its quota`, run };
}

function consuming(name: string, topic: string, start: (env: Env) => Consumer | Promise<Consumer>): Scenario {
  const run = (env: Env) =>
    withTopic(env, topic, async (admin) => {
      await admin.createSubscriptionGroup(topic);
      await admin.setQuota(`Group:${topic}`, { deliverMessages: RATE });
      const producer = new Producer({ ...optionsOf(env), group: 'filler', sendTimeoutMs: 15_000 });
      await producer.start();
      const batch = Array.from({ length: RATE * SECONDS }, () => ({ topic, body: BODY }));
      for (let i = 0; i < 4; i++) await producer.sendBatch(batch);
      await producer.close();
      const consumer = await start(env);
      await until('the deliveries', () => received(consumer.rows).length > (WARM_UP_MS / 1000 + 1) * RATE);
      const before = received(consumer.rows).length;
      const began = performance.now();
      await delay(1000 * SECONDS);
      const count = ((received(consumer.rows).length - before) * 1000 * SECONDS) / (performance.now() - began);
      assert.ok(await isLimited(admin, `Group:${topic}`));
      const rows = await consumer.close();
      assert.deepEqual(
        rows.filter(({ failed }) => failed !== undefined),
        [],
      );
      assert.equal(
        new Set(received(rows).map(({ msgId, uniqKey }) => msgId ?? uniqKey)).size,
        received(rows).length,
        'nothing is retried',
      );
      expectRate(name, Math.round(count));
    });
  return { name: `${name} is slowed to its quota`, run };
}

async function ourFlood(env: Env, topic: string): Promise<Client> {
  const producer = new Producer({ ...optionsOf(env), group: 'flood', sendTimeoutMs: 15_000 });
  await producer.start();
  const rows: Row[] = [];
  let acknowledged = 0;
  let isOver = false;
  const senders = Array.from({ length: SENDERS }, async () => {
    while (!isOver) {
      await producer.send({ topic, body: BODY }).then(
        () => acknowledged++,
        (error: unknown) => rows.push({ failed: errorText(error) }),
      );
    }
  });
  const close = async (): Promise<Row[]> => {
    isOver = true;
    await Promise.all(senders).finally(() => producer.close());
    return [...rows, { acknowledged }];
  };
  return { close };
}

async function ourConsumer(env: Env, topic: string): Promise<Consumer> {
  const rows: Row[] = [];
  const consumer = new PushConsumer({
    ...optionsOf(env),
    group: topic,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    handler: ({ msgId }) => void rows.push({ received: true, msgId }),
  });
  consumer.subscribe(topic);
  await consumer.start();
  return { rows, close: () => consumer.close().then(() => rows) };
}

const java = (env: Env, command: string, topic: string, more: object): Child =>
  env.java.start(command, { namesrv: env.broker.namesrvAddr, topic, ...more });
const grpc = (env: Env, command: string, topic: string, more: object): Child =>
  env.grpc('node').start(command, { endpoints: env.broker.grpcAddr!, topic, ...more });

export const quotas: Suite = {
  name: 'quotas',
  needs: ['java'],
  shared: 'default files',
  broker: { kind: 'gantry', grpcPort: 0 },
  scenarios: [
    sending("Gantry's producer", 'our-sends', (env) => ourFlood(env, 'our-sends')),
    sending("Java's producer", 'java-sends', (env) => java(env, 'flood', 'java-sends', { senders: SENDERS })),
    sending('the gRPC producer for Node', 'grpc-sends', (env) =>
      grpc(env, 'flood', 'grpc-sends', { count: 2 * SENDERS }),
    ),
    consuming("Gantry's push consumer", 'our-pulls', (env) => ourConsumer(env, 'our-pulls')),
    consuming("Java's push consumer", 'java-pulls', (env) =>
      java(env, 'consume', 'java-pulls', { group: 'java-pulls' }),
    ),
    consuming('the gRPC simple consumer for Node', 'grpc-pops', (env) =>
      grpc(env, 'simple', 'grpc-pops', { group: 'grpc-pops', count: 8 }),
    ),
  ],
};
