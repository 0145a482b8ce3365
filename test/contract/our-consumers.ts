// The consumers of `gantry/client`, each used as the manual says.

import { PullConsumer, PushConsumer, type ReceivedMessage, SimpleConsumer, Worker } from '../../src/client/index.ts';
import { type ConsumerKind, type Handler, LEASE_MS, MAX_RETRIES, SLOTS, type Stage } from './stage.ts';

const NOT_IN_FORCE = 'order-not-in-force';

function handlingOf({ retryDelayMs }: Stage) {
  return { concurrency: SLOTS, maxReconsumeTimes: MAX_RETRIES, retryDelayMs, popInvisibleTime: LEASE_MS };
}

function optionsOf(stage: Stage, group: string) {
  return { ...stage.clientOptions(), group, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;
}

function calling(handler: Handler): (message: ReceivedMessage) => Promise<void> {
  return (message) =>
    handler({ body: message.text(), attempt: message.reconsumeTimes + 1, lastError: message.lastError });
}

async function started<T extends Worker | PushConsumer | SimpleConsumer>(consumer: T, topic: string): Promise<T> {
  await consumer.subscribe(topic);
  await consumer.start();
  return consumer;
}

export const WORKER: ConsumerKind = {
  name: '`Worker`',
  start(stage, name, order, handler) {
    const options = { ...optionsOf(stage, name), ...handlingOf(stage), handler: calling(handler) };
    return started(new Worker({ ...options, order: order === 'none' ? undefined : order }), name);
  },
};

export const PULLING_PUSH_CONSUMER: ConsumerKind = {
  name: '`PushConsumer`',
  commitsOffsets: true,
  reported: { key: NOT_IN_FORCE },
  start(stage, name, order, handler) {
    const calls = order === 'none' ? { handler: calling(handler) } : { orderlyHandler: calling(handler) };
    return started(new PushConsumer({ ...optionsOf(stage, name), ...handlingOf(stage), ...calls }), name);
  },
};

export const POPPING_PUSH_CONSUMER: ConsumerKind = {
  name: '`PushConsumer` that pops',
  mode: 'POP',
  start(stage, name, _, handler) {
    const options = { ...optionsOf(stage, name), ...handlingOf(stage), handler: calling(handler) };
    return started(new PushConsumer({ ...options, clientRebalance: false }), name);
  },
};

export const SIMPLE_CONSUMER: ConsumerKind = {
  name: '`SimpleConsumer`',
  lacks: 'last error',
  holdsFailures: true,
  async start(stage, name, order, handler) {
    const options = { ...optionsOf(stage, name), fifo: order !== 'none', invisibleDurationMs: LEASE_MS };
    const consumer = await started(new SimpleConsumer(options), name);
    const loops = Array.from({ length: SLOTS }, async () => {
      for await (const message of consumer.messages()) {
        await calling(handler)(message).then(
          () => consumer.ack(message),
          (error) =>
            message.reconsumeTimes < MAX_RETRIES
              ? consumer.changeInvisibleDuration(message, stage.retryDelayMs)
              : consumer.deadLetter(message, error),
        );
      }
    });
    return { close: () => Promise.all([consumer.close(), ...loops]) };
  },
};

export const PULL_CONSUMER: ConsumerKind = {
  name: '`PullConsumer`',
  commitsOffsets: true,
  lacks: 'retries',
  reported: { key: NOT_IN_FORCE },
  async start(stage, name, _, handler) {
    const members = [0, 1].map(() => new PullConsumer(optionsOf(stage, name)));
    const loops = members.map(async (consumer, at) => {
      await consumer.start();
      await consumer.assign((await consumer.fetchMessageQueues(name)).filter(({ queueId }) => queueId === at));
      for await (const message of consumer.messages()) await calling(handler)(message);
    });
    return { close: () => Promise.all([...members.map((consumer) => consumer.close()), ...loops]) };
  },
};

export const OUR_CONSUMERS: readonly ConsumerKind[] = [
  WORKER,
  PULLING_PUSH_CONSUMER,
  POPPING_PUSH_CONSUMER,
  SIMPLE_CONSUMER,
  PULL_CONSUMER,
];
