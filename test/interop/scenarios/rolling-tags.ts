// A rolling deployment that adds a tag, under load and on two brokers. The Java, Go, Python and gRPC clients and ours
// each have a group, whose members are replaced one by one. GANTRY_ROLLING_MESSAGES replaces the number of messages.

import assert from 'node:assert/strict';
import { AdminClient, Producer, PushConsumer } from '../../../src/client/index.ts';
import { silentLogger } from '../../../src/common/index.ts';
import type { Child } from '../child.ts';
import { membersOf } from '../probe.ts';
import { propertiesOf, range, received } from '../rows.ts';
import type { Env, Suite } from '../runner.ts';
import { until } from '../wait.ts';

const topic = 'Orders';
const GROUPS = ['go', 'grpc', 'java', 'ours', 'python'] as const;
const OLD = 'paid';
const NEW = 'paid || refund';
const MESSAGES = Number(process.env['GANTRY_ROLLING_MESSAGES'] ?? 100_000);
const BATCH = 100;
const LIMIT_MS = 600_000;

type Stop = () => Promise<unknown>;

/** Starts and stops the members, and collects the keys that each group has got. */
class Deployment {
  readonly #env: Env;
  readonly #addresses: { namesrv: string; endpoints: string };
  readonly #got = new Map(GROUPS.map((group) => [group, new Set<string>()]));
  readonly #children: Array<[(typeof GROUPS)[number], Child]> = [];
  readonly #own: PushConsumer[] = [];

  constructor(env: Env, addresses: { namesrv: string; endpoints: string }) {
    this.#env = env;
    this.#addresses = addresses;
  }

  /** Adds one member to each group. */
  async add(expression: string): Promise<Stop> {
    const env = this.#env;
    const { endpoints, namesrv } = this.#addresses;
    const instance = `member-${this.#own.length}`;
    const own = new PushConsumer({
      namesrvAddr: namesrv,
      group: 'ours',
      instanceName: instance,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      logger: silentLogger,
      handler: ({ keys }) => void this.#got.get('ours')!.add(keys[0]!),
    });
    own.subscribe(topic, expression);
    this.#own.push(own);
    const go = env.go.start('consume', { namesrv, topic, group: 'go', instance, expression });
    const java = env.java.start('consume', { namesrv, topic, group: 'java', instance, expression });
    const python = env.python.start('consume', { namesrv, topic, group: 'python', instance, expression });
    const grpc = env.grpc('node').start('push', { endpoints, topic, group: 'grpc', filter: expression });
    this.#children.push(['go', go], ['java', java], ['python', python], ['grpc', grpc]);
    await own.start();
    return () => Promise.all([own.close(), go.close(), java.close(), python.close(), grpc.close()]);
  }

  /** Returns the number of different messages of each group. The clients' rows are dropped, to save memory. */
  counts(): number[] {
    for (const [group, { rows }] of this.#children) {
      for (const row of received(rows.splice(0))) {
        this.#got.get(group)!.add(String(row['keys'] ?? propertiesOf(row)['KEYS']).trim());
      }
    }
    return GROUPS.map((group) => this.#got.get(group)!.size);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#own.map((consumer) => consumer.close()));
  }
}

async function rollTags(env: Env): Promise<void> {
  const { namesrvAddr, grpcAddr } = await env.startBroker('gantry', { brokers: 2, grpcPort: 0 });
  await using admin = new AdminClient({ namesrvAddr, requestTimeoutMs: 60_000 });
  await using producer = new Producer({ namesrvAddr, group: 'shop', sendTimeoutMs: 60_000 });
  await using deployment = new Deployment(env, { namesrv: namesrvAddr, endpoints: grpcAddr! });
  await Promise.all([admin.start(), producer.start()]);
  const masters = await until('both brokers have registered', async () => {
    const brokers = Object.values((await admin.clusterInfo()).brokers);
    return brokers.length === 2 && brokers.map(({ brokerAddrs }) => brokerAddrs[0]!);
  });
  await admin.createTopic(topic, { readQueueNums: 4, writeQueueNums: 4, attributes: { 'message.type': 'NORMAL' } });
  await until('the route has all queues', async () => (await admin.topicRoute(topic))?.queueDatas.length === 2);

  const untilMembers = async (count: number): Promise<void> => {
    for (const [address, consumerGroup] of masters.flatMap((one) => GROUPS.map((group) => [one, group] as const))) {
      await until(
        `${address} knows ${count} members of ${consumerGroup}`,
        async () => (await membersOf(address, consumerGroup)).length === count,
        LIMIT_MS,
      );
    }
  };
  let sent = 0;
  const sendUpTo = async (share: number, tags: readonly string[]): Promise<void> => {
    for (; sent < share * MESSAGES; sent += BATCH) {
      const batch = range(sent, sent + BATCH).map((n) => ({
        topic,
        body: 'x',
        keys: [`m${n}`],
        tags: tags[(n >> 3) % tags.length]!,
      }));
      assert.equal((await producer.sendBatch(batch)).status, 'SEND_OK');
    }
  };
  const both = ['paid', 'refund'];

  const old = [await deployment.add(OLD), await deployment.add(OLD)];
  await untilMembers(2);
  await sendUpTo(0.1, ['paid']);
  const stops = [await deployment.add(NEW)];
  await untilMembers(3);
  await sendUpTo(0.4, both);
  await Promise.all([sendUpTo(0.7, both), old[0]!().then(async () => stops.push(await deployment.add(NEW)))]);
  await producer.send({ topic, body: 'x', keys: ['unwanted'], tags: 'other' });
  await Promise.all([sendUpTo(1, both), old[1]!()]);
  await until(
    'every group has got every message',
    () => deployment.counts().every((count) => count === sent),
    LIMIT_MS,
  ).catch(() => assert.fail(`of ${sent} messages, the groups ${GROUPS} have got ${deployment.counts()}`));

  // None of the clients has tracing on.
  const refund = `m${16 * Math.floor(MESSAGES / 64) + 8}`;
  for (const [key, state] of [
    [refund, 'passed'],
    ['unwanted', 'filtered'],
  ] as const) {
    await until(
      `the trace of ${key} is ${state} for all groups`,
      async () => {
        const { groups } = (await admin.traceMessage(key, topic)).messages[0]!;
        return groups.filter((one) => one.state === state).length === GROUPS.length;
      },
      LIMIT_MS,
    );
  }
  await Promise.all(stops.map((stop) => stop()));
}

export const rollingTags: Suite = {
  name: 'rolling-tags',
  needs: ['go', 'java', 'python'],
  shared: 'none',
  long: true,
  scenarios: [{ name: 'a rolling change of tags under load loses no message', run: rollTags }],
};
