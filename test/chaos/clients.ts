// Real clients of both protocols: `gantry/client` talks to the brokers, and RocketMQ's gRPC client for Node to the proxy.

import { SimpleConsumer as GrpcConsumer, Producer as GrpcProducer } from 'rocketmq-client-nodejs';
import {
  AdminClient,
  PushConsumer,
  type SendResult,
  SimpleConsumer,
  TransactionProducer,
} from '../../src/client/index.ts';
import { silentLogger } from '../../src/common/index.ts';
import { within } from '../interop/wait.ts';
import { bodyOf, GROUPS, READS, type Sent, type Topic } from './history.ts';
import { PROXY_TOPIC } from './isolated-proxy.ts';
import type { Load, Sender } from './load.ts';
import type { Servers } from './servers.ts';
import { WITNESS_TOPIC } from './witness.ts';

const TYPES: Record<Topic | typeof WITNESS_TOPIC | typeof PROXY_TOPIC, string> = {
  plain: 'NORMAL',
  single: 'NORMAL',
  timed: 'DELAY',
  tx: 'TRANSACTION',
  fifo: 'FIFO',
  [WITNESS_TOPIC]: 'NORMAL',
  [PROXY_TOPIC]: 'NORMAL',
};
/** These lie on the first broker group alone. A key keeps its order only while its queues stay the same. */
const OF_FIRST_GROUP: readonly string[] = ['single', 'fifo', WITNESS_TOPIC, PROXY_TOPIC];
const FROM_FIRST = { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;
const INVISIBLE_MS = 10_000;
const AWAIT_MS = 5000;
const START_MS = 30_000;
const STATES = { commit: 'COMMIT_MESSAGE', rollback: 'ROLLBACK_MESSAGE', open: 'UNKNOW' } as const;
/** The protocol's TransactionResolution. */
const RESOLUTIONS = { open: 0, commit: 1, rollback: 2 };

/** Returns the address of the first group's master. */
export async function createTopicsAndGroups({ namesrvAddr }: Servers): Promise<string> {
  const admin = new AdminClient({ namesrvAddr, logger: silentLogger });
  await admin.start();
  const firstMaster = (await admin.clusterInfo()).brokers['broker-a']!.brokerAddrs[0]!;
  for (const [topic, type] of Object.entries(TYPES)) {
    const target = OF_FIRST_GROUP.includes(topic) ? { brokerAddr: firstMaster } : {};
    await admin.createTopic(topic, {
      readQueueNums: 2,
      writeQueueNums: 2,
      attributes: { 'message.type': type },
      ...target,
    });
  }
  for (const group of GROUPS) {
    await admin.createSubscriptionGroup(group, {
      consumeMessageOrderly: READS[group][0] === 'fifo',
      retryMaxTimes: 1000,
    });
  }
  await admin.close();
  return firstMaster;
}

export async function startRemotingClients({ namesrvAddr }: Servers, load: Load): Promise<Sender> {
  const base = { namesrvAddr, logger: load.logger };
  const push = new PushConsumer({
    ...base,
    ...FROM_FIRST,
    group: 'push',
    listener: async (messages) => {
      for (const { body } of messages) load.received('push', body);
      return 'CONSUME_SUCCESS';
    },
  });
  const orderly = new PushConsumer({
    ...base,
    ...FROM_FIRST,
    group: 'orderly',
    orderlyListener: async (messages) => {
      for (const { body } of messages) load.received('orderly', body);
      return 'SUCCESS';
    },
  });
  for (const topic of READS.push) push.subscribe(topic, '*');
  orderly.subscribe('fifo', '*');
  await Promise.all([push.start(), orderly.start()]);
  for (const group of ['pop', 'pop-fifo'] as const) {
    for (const topic of READS[group]) {
      const consumer = new SimpleConsumer({
        ...base,
        ...FROM_FIRST,
        group,
        fifo: topic === 'fifo',
        awaitDurationMs: AWAIT_MS,
      });
      await consumer.start();
      await consumer.subscribe(topic, '*');
      void load.pop(
        group,
        (most) => consumer.receive(most, INVISIBLE_MS),
        (message) => consumer.ack(message),
      );
    }
  }
  const producer = new TransactionProducer({
    ...base,
    group: 'producers',
    topics: Object.keys(TYPES),
    check: async ({ body }) => STATES[load.checked(body)],
  });
  await producer.start();
  return async (entry) => {
    const { topic, key, level, dueMs } = entry;
    const delay = level !== undefined ? { delayLevel: level } : dueMs !== undefined ? { deliverAt: dueMs } : {};
    const message = { topic, body: bodyOf(entry), ...delay, ...(key !== undefined && { shardingKey: key }) };
    const { status }: SendResult = await (topic === 'tx'
      ? producer.sendInTransaction(message, async () => STATES[load.decide(entry)])
      : producer.send(message));
    if (status !== 'SEND_OK') throw new Error(status);
  };
}

export async function startGrpcClients({ credentials, grpcAddr }: Servers, load: Load): Promise<Sender> {
  const login = credentials && {
    sessionCredentials: { accessKey: credentials.accessKey, accessSecret: credentials.secretKey },
  };
  const base = { endpoints: grpcAddr, namespace: '', logger: load.logger, ...login };
  for (const group of ['grpc', 'grpc-fifo'] as const) {
    for (const topic of READS[group]) {
      const subscriptions = new Map([[topic, '*']]);
      const consumer = new GrpcConsumer({ ...base, consumerGroup: group, subscriptions, awaitDuration: AWAIT_MS });
      await within(`the start of a consumer of ${group}`, consumer.startup(), START_MS);
      void load.pop(
        group,
        (most) => consumer.receive(most, INVISIBLE_MS),
        (message) => consumer.ack(message),
      );
    }
  }
  const checker = { check: async ({ body }: { body: Buffer }) => RESOLUTIONS[load.checked(body)] as never };
  // With more than one topic here, this client's start can miss the proxy's settings and never return.
  const producer = new GrpcProducer({ ...base, topics: ['tx'], checker });
  await within('the start of the gRPC producer', producer.startup(), START_MS);
  const messageOf = (entry: Sent) => ({
    topic: entry.topic,
    body: Buffer.from(bodyOf(entry)),
    ...(entry.key !== undefined && { messageGroup: entry.key }),
    ...(entry.dueMs !== undefined && { deliveryTimestamp: new Date(entry.dueMs) }),
  });
  return async (entry) => {
    if (entry.topic !== 'tx') return void (await producer.send(messageOf(entry)));
    const transaction = producer.beginTransaction();
    await producer.send(messageOf(entry), transaction);
    const end = load.decide(entry);
    // If the end does not arrive, the broker asks for it.
    if (end !== 'open') await transaction[end]().catch((error) => load.failed('end of a gRPC transaction', error));
  };
}
