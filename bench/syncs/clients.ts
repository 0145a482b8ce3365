// The same work through each client. Producers keep 64 sends in flight, and consumers have their default settings.

import * as grpc from 'rocketmq-client-nodejs';
import {
  deadLetterTopic,
  PushConsumer,
  type ReceivedMessage,
  SimpleConsumer,
  TransactionProducer,
  Worker,
} from '../../src/client/index.ts';
import { silentLogger } from '../../src/common/index.ts';
import type { Child } from '../../test/interop/child.ts';
import { inFlight, type Site, until } from './site.ts';

export interface Job {
  readonly site: Site;
  /** The name of both the topic and the group. */
  readonly name: string;
  readonly count: number;
}

export type Sending = 'batches' | 'transactions' | 'delay-levels' | 'timers';
/** With `retries` the first attempt of each message fails, and with `dead-letters` its only one. */
export type Consuming = 'pops' | 'ordered' | 'retries' | 'dead-letters';

export const BODY: string = 'x'.repeat(1024);
export const DELAY_MS = 1000;
const IN_FLIGHT = 64;
const BATCH = 100;
const KEYS = 50;
const RECEIVED_AT_ONCE = 32;
const INVISIBLE_MS = 60_000;
const COMMIT = 1;

/** Sends batches, with sharding keys. */
export async function fill({ count, name, site }: Job): Promise<void> {
  for (let at = 0; at < count; at += BATCH) {
    const message = { topic: name, body: BODY, shardingKey: `key-${(at / BATCH) % KEYS}` };
    await site.producer.sendBatch(Array(Math.min(BATCH, count - at)).fill(message));
  }
}

export async function fillByKey({ count, name, site }: Job): Promise<void> {
  await inFlight(count, 512, (at) => site.producer.send({ topic: name, body: BODY, shardingKey: `key-${at % KEYS}` }));
}

export async function clientSends(job: Job, kind: Sending): Promise<void> {
  const { count, name, site } = job;
  const message = { topic: name, body: BODY };
  if (kind === 'batches') return await fill(job);
  if (kind !== 'transactions') {
    const later = kind === 'timers' ? { delayMs: DELAY_MS } : { delayLevel: 1 };
    return await inFlight(count, IN_FLIGHT, () => site.producer.send({ ...message, ...later }));
  }
  await using producer = new TransactionProducer({ ...site.options, group: name, check: async () => 'COMMIT_MESSAGE' });
  await producer.start();
  await inFlight(count, IN_FLIGHT, () => producer.transact(message, async () => {}));
}

/** Counts the messages that a consumer has finished with. */
class Attempts {
  readonly #kind: Consuming;
  #finished = 0;

  constructor(kind: Consuming) {
    this.#kind = kind;
  }

  succeeds(isFirst: boolean): boolean {
    if (this.#kind === 'retries' && isFirst) return false;
    this.#finished++;
    return this.#kind !== 'dead-letters';
  }

  readonly handler = ({ reconsumeTimes }: { reconsumeTimes: number }): void => {
    if (!this.succeeds(reconsumeTimes === 0)) throw new Error('the mail server is away');
  };

  async untilFinished({ count, name, site }: Job): Promise<void> {
    await until(() => this.#finished >= count);
    if (this.#kind === 'dead-letters') await site.untilStored(deadLetterTopic(name), count);
  }
}

export async function workerConsumes(job: Job, kind: Consuming): Promise<void> {
  const { name, site } = job;
  const attempts = new Attempts(kind);
  await using worker = new Worker({ ...site.options, group: name, handler: attempts.handler, retryPolicy: 'group' });
  worker.subscribe(name);
  await worker.start();
  await attempts.untilFinished(job);
}

type Acknowledge = (consumer: SimpleConsumer, messages: readonly ReceivedMessage[]) => Promise<void>;

async function receiveAll({ count, name, site }: Job, acknowledge: Acknowledge): Promise<void> {
  await using consumer = new SimpleConsumer({ ...site.options, group: name });
  await consumer.subscribe(name);
  await consumer.start();
  for (let left = count; left > 0;) {
    const messages = await consumer.receive(RECEIVED_AT_ONCE, INVISIBLE_MS);
    await acknowledge(consumer, messages);
    left -= messages.length;
  }
}

export function acknowledgesSingly(job: Job): Promise<void> {
  return receiveAll(job, async (consumer, messages) => {
    for (const message of messages) await consumer.ack(message);
  });
}

export async function clientConsumes(job: Job, kind: Consuming): Promise<void> {
  if (kind === 'pops') return await receiveAll(job, (consumer, messages) => consumer.ackAll(messages));
  const { name, site } = job;
  const options = { ...site.options, group: name, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;
  const attempts = new Attempts(kind);
  const retries = { retryDelayMs: DELAY_MS, maxReconsumeTimes: kind === 'retries' ? 1 : 0 };
  await using consumer = new PushConsumer({ ...options, ...retries, handler: attempts.handler });
  consumer.subscribe(name);
  await consumer.start();
  await attempts.untilFinished(job);
}

function grpcOptions({ addresses }: Site) {
  return { endpoints: addresses.grpcAddr, namespace: '', requestTimeout: 30_000, logger: silentLogger as never };
}

export async function grpcSends({ count, name, site }: Job, kind: Sending): Promise<void> {
  const checker = { check: async () => COMMIT as never };
  const producer = new grpc.Producer({ ...grpcOptions(site), topic: name, checker });
  await producer.startup();
  await inFlight(count, IN_FLIGHT, async () => {
    const transaction = kind === 'transactions' ? producer.beginTransaction() : undefined;
    const later = kind === 'timers' ? { delay: DELAY_MS } : {};
    await producer.send({ topic: name, body: Buffer.from(BODY), ...later }, transaction);
    await transaction?.commit();
  });
  await producer.shutdown();
}

export async function grpcConsumes(job: Job, kind: Consuming): Promise<void> {
  const { count, name, site } = job;
  const options = { ...grpcOptions(site), consumerGroup: name, subscriptions: new Map([[name, '*']]) };
  if (kind === 'pops') {
    const consumer = new grpc.SimpleConsumer({ ...options, awaitDuration: 5000 });
    await consumer.startup();
    for (let left = count; left > 0;) {
      for (const message of await consumer.receive(RECEIVED_AT_ONCE, INVISIBLE_MS)) {
        await consumer.ack(message);
        left--;
      }
    }
    return await consumer.shutdown();
  }
  const attempts = new Attempts(kind);
  const consume = async ({ deliveryAttempt }: grpc.MessageView) =>
    attempts.succeeds(deliveryAttempt === 1) ? grpc.ConsumeResult.SUCCESS : grpc.ConsumeResult.FAILURE;
  const consumer = new grpc.PushConsumer({ ...options, messageListener: { consume } });
  await consumer.startup();
  await attempts.untilFinished(job);
  // The shutdown waits for the long polls, which is no part of the work.
  consumer.shutdown().catch(() => {});
}

/** Lets test/interop/peers/bulk/BulkLoad.java do the work. */
export async function javaWorks(java: Child, { count, name, site }: Job, kind: Sending | Consuming): Promise<void> {
  const { brokerAddr, namesrvAddr } = site.addresses;
  const answered = java.rows.length;
  java.write([kind, name, count, namesrvAddr, brokerAddr].join(' '));
  await until(() => java.rows.length > answered || java.hasEnded);
  if (java.hasEnded) throw new Error(java.tail());
}
