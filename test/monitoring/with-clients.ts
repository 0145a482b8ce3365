// Starts a broker with the topic T, and clients that end with the test.

import type { TestContext } from 'node:test';
import {
  AdminClient,
  Producer,
  PushConsumer,
  type PushConsumerOptions,
  type SendResult,
} from '../../src/client/index.ts';
import { type Logger, silentLogger } from '../../src/common/index.ts';
import type { MessageFate } from '../../src/protocol/index.ts';
import { type StartBrokerOptions, startBroker, type TestBroker } from '../../src/testing/index.ts';
import { Gantry } from './gantry.ts';

export const FIRST = { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;

interface Client {
  start(): Promise<void>;
  close(): Promise<void>;
}

export interface WithClients {
  readonly server: TestBroker;
  /** The options of a further client. */
  readonly own: { namesrvAddr: string; logger: Logger; requestTimeoutMs: number };
  readonly admin: AdminClient;
  readonly gantry: Gantry;
  started<T extends Client>(client: T): Promise<T>;
  /** The body is the message's key too. */
  send(body: string, more?: object): Promise<SendResult>;
  trace(key: string): Promise<MessageFate>;
  /** Returns the state of a message for the first group. */
  fate(key: string): Promise<string | undefined>;
  /** Starts a consumer of group G. */
  push(more: Partial<PushConsumerOptions>): Promise<PushConsumer>;
}

export async function setUp(t: TestContext, options: StartBrokerOptions = {}): Promise<WithClients> {
  const server = await startBroker({ topics: { T: { readQueueNums: 1, writeQueueNums: 1 } }, ...options });
  const own = { namesrvAddr: server.namesrvAddress, logger: silentLogger, requestTimeoutMs: 30_000 };
  const clients: Client[] = [];
  t.after(async () => {
    await Promise.all(clients.map((client) => client.close()));
    await server.stop();
  });
  const started = async <T extends Client>(client: T): Promise<T> => {
    clients.push(client);
    await client.start();
    return client;
  };
  const admin = await started(new AdminClient(own));
  const producer = await started(new Producer({ ...own, group: 'PID' }));
  const gantry = new Gantry(server.namesrvAddress);
  return {
    server,
    own,
    admin,
    gantry,
    started,
    send: (body: string, more: object = {}) => producer.send({ topic: 'T', body, keys: [body], ...more }),
    trace: async (key: string) => (await admin.traceMessage(key, 'T')).messages[0]!,
    fate: async (key: string) => (await admin.traceMessage(key, 'T')).messages[0]!.groups[0]?.state,
    push(more: Partial<PushConsumerOptions>) {
      const consumer = new PushConsumer({ ...own, ...FIRST, group: 'G', ...more });
      consumer.subscribe('T');
      return started(consumer);
    },
  };
}
