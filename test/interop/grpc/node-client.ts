// RocketMQ's gRPC client for Node: one sub-command a run, JSON lines on standard output. Consumers, and producers with --wait true, run
// until standard input is closed.

import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { format, parseArgs } from 'node:util';
import {
  ConsumeResult,
  FilterExpression,
  type MessageView,
  Producer,
  PushConsumer,
  SimpleConsumer,
} from 'rocketmq-client-nodejs';

/** Of the protocol: FilterType and TransactionResolution. */
const SQL = 2;
const RESOLUTIONS: Record<string, number> = { COMMIT: 1, ROLLBACK: 2 };

const text = (fallback: string): { type: 'string'; default: string } => ({ type: 'string', default: fallback });
const { positionals, values: o } = parseArgs({
  allowPositionals: true,
  options: {
    endpoints: text(''),
    topic: text(''),
    group: text('readers'),
    kind: text('NORMAL'),
    count: text('1'),
    groups: text('1'),
    tags: text('a'),
    delay: text('0'),
    recall: text('0'),
    end: text('none'),
    check: text('COMMIT'),
    filter: text('*'),
    sql: text(''),
    fail: text('0'),
    poison: text('-1'),
    pause: text('false'),
    wait: text('false'),
    tls: text('false'),
    user: text(''),
    password: text(''),
  },
});

const line = (row: object): void => void process.stdout.write(`${JSON.stringify(row)}\n`);
const common = {
  endpoints: o.endpoints,
  namespace: '',
  ...(o.user === '' ? {} : { sessionCredentials: { accessKey: o.user, accessSecret: o.password } }),
  // The machine may be busy.
  requestTimeout: 15_000,
  logger: { debug() {}, info() {}, warn: console.error, error: console.error },
};
const subscriptions = new Map([[o.topic, o.sql === '' ? o.filter : new FilterExpression(o.sql, SQL)]]);
const failures = Number(o.fail);

function received(m: MessageView): void {
  const { deliveryAttempt: attempt, messageGroup, messageId: msgId, tag } = m;
  const index = m.properties.get('index');
  line({ received: true, body: m.body.toString(), tag, keys: m.keys.join(' '), index, messageGroup, attempt, msgId });
}

async function endOfInput(): Promise<void> {
  for await (const _ of process.stdin);
}

/** With --pause the broker restarts after the first message, and sends fail until the client has connected again. */
async function patiently<T>(send: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await send();
    } catch (error) {
      if (o.pause !== 'true') throw error;
      await delay(500);
    }
  }
}

async function produce(): Promise<void> {
  const checker = {
    async check(m: MessageView) {
      line({ checked: m.body.toString(), msgId: m.messageId });
      return RESOLUTIONS[o.check] as never;
    },
  };
  const producer = new Producer({ ...common, topic: o.topic, checker });
  await producer.startup();
  line({ ready: true });
  const tags = o.tags.split(',');
  for (let i = 0; i < Number(o.count); i++) {
    const message = {
      topic: o.topic,
      body: Buffer.from(`${o.kind}-${i}`),
      tag: tags[i % tags.length]!,
      keys: [`key-${i}`],
      properties: new Map([['index', String(i)]]),
      ...(o.kind === 'FIFO' ? { messageGroup: `group-${i % Number(o.groups)}` } : {}),
      ...(o.kind === 'DELAY' ? { delay: Number(o.delay) } : {}),
    };
    const transaction = o.kind === 'TRANSACTION' ? producer.beginTransaction() : undefined;
    if (i === 1 && o.pause === 'true') await once(process.stdin, 'data');
    const receipt = await patiently(() => producer.send(message, transaction));
    line({ sent: i, msgId: receipt.messageId });
    if (o.end === 'commit') await transaction?.commit();
    if (o.end === 'rollback') await transaction?.rollback();
    if (i < Number(o.recall)) line({ recalled: await producer.recallMessage(o.topic, receipt.recallHandle) });
  }
  if (o.wait === 'true') await endOfInput();
  await producer.shutdown();
}

/** Sends until standard input ends. The client repeats a send by itself, and its warning about that counts as a failure. */
async function steady(): Promise<void> {
  const warn = (text: string, ...values: unknown[]): void => {
    if (text.startsWith('Failed to send')) line({ failed: format(text, ...values) });
  };
  const producer = new Producer({ ...common, logger: { ...common.logger, warn }, topic: o.topic });
  await producer.startup();
  let isOver = false;
  void endOfInput().then(() => {
    isOver = true;
  });
  for (let i = 0; !isOver; i++) {
    await producer.send({ topic: o.topic, body: Buffer.from(`steady-${i}`) }).then(
      ({ messageId }) => line({ sent: i, msgId: messageId }),
      (error: unknown) => line({ failed: String(error) }),
    );
    await delay(20);
  }
}

/** Sends with --count senders and without a pause, until standard input ends. */
async function flood(): Promise<void> {
  const producer = new Producer({ ...common, logger: { ...common.logger, warn() {}, error() {} }, topic: o.topic });
  await producer.startup();
  let acknowledged = 0;
  let isOver = false;
  const senders = Array.from({ length: Number(o.count) }, async () => {
    while (!isOver) {
      await producer.send({ topic: o.topic, body: Buffer.alloc(100) }).then(
        () => acknowledged++,
        (error: unknown) => line({ failed: String(error) }),
      );
    }
  });
  await endOfInput();
  isOver = true;
  await Promise.all(senders);
  line({ acknowledged });
}

/** Leaves the first --fail deliveries of a message for later, a second or more, and acknowledges the next one. */
async function simple(): Promise<void> {
  const consumer = new SimpleConsumer({ ...common, consumerGroup: o.group, subscriptions, awaitDuration: 5000 });
  await consumer.startup();
  line({ ready: true });
  const read = async (): Promise<void> => {
    for (;;) {
      try {
        for (const m of await consumer.receive(16, 60_000)) {
          received(m);
          if ((m.deliveryAttempt ?? 1) <= failures) {
            await consumer.changeInvisibleDuration(m, 1000);
          } else {
            await consumer.ack(m);
            line({ acked: m.messageId });
          }
        }
      } catch (error) {
        line({ failed: String(error) });
        await delay(500);
      }
    }
  };
  for (let i = 0; i < Number(o.count); i++) void read();
  await endOfInput();
}

async function push(): Promise<void> {
  const messageListener = {
    async consume(m: MessageView) {
      received(m);
      if (m.tag === 'hang') await new Promise(() => {});
      const isPoison = m.properties.get('index') === o.poison;
      return isPoison || (m.deliveryAttempt ?? 1) <= failures ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
    },
  };
  const consumer = new PushConsumer({
    ...common,
    consumerGroup: o.group,
    subscriptions,
    messageListener,
    longPollingTimeout: 5000,
  });
  await consumer.startup();
  line({ ready: true });
  await endOfInput();
}

const commands: Record<string, () => Promise<void>> = { produce, steady, flood, simple, push };
await commands[positionals[0]!]!();
// The client has timers that go on.
process.exit(0);
