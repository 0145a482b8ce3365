// Stands in for the machines, containers or pods of a deployment: each is a folder and an address of the loopback
// network. Linux answers on all of 127.0.0.0/8.

import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { AdminClient, Producer, PushConsumer } from '../../src/client/index.ts';
import { silentLogger } from '../../src/common/index.ts';
import { Child } from './child.ts';
import { GANTRY_ENTRY } from './gantry-system.ts';
import { until } from './wait.ts';

export type Variables = Readonly<Record<string, string>>;
type ClientOptions = Pick<ConstructorParameters<typeof AdminClient>[0] & object, 'credentials' | 'tls'> & {
  namesrvAddr: string;
};

const LIMIT_MS = 120_000;
const TOPIC = 'orders';

export class Machine {
  readonly ip: string;
  readonly dir: string;
  readonly #children = new Map<string, Child>();

  constructor(base: string, ip: string) {
    this.ip = ip;
    this.dir = join(base, ip);
    mkdirSync(this.dir, { recursive: true });
  }

  /** Starts `gantry` with these words. Its first word names the process. */
  start(words: readonly string[], variables: Variables = {}): Child {
    const name = words[0]!;
    const options = { cwd: this.dir, env: { HOME: this.dir, ...variables }, logFile: join(this.dir, `${name}.log`) };
    const child = Child.server(`${name} on ${this.ip}`, process.execPath, [GANTRY_ENTRY, ...words], options);
    this.#children.set(name, child);
    return child;
  }

  process(name: string): Child {
    return this.#children.get(name)!;
  }

  /** Waits until this port of the process answers 200. */
  async untilAnswers(name: string, port: number, path: string): Promise<void> {
    const child = this.process(name);
    const answers = async (): Promise<boolean> => {
      assert.ok(!child.hasEnded, `${name} on ${this.ip} has ended:\n${child.tail()}`);
      const response = await fetch(`http://${this.ip}:${port}${path}`).catch(() => undefined);
      await response?.text();
      return response?.ok === true;
    };
    await until(`${name} on ${this.ip} answers ${path}`, answers, LIMIT_MS);
  }

  async close(): Promise<void> {
    await Promise.all([...this.#children.values()].map((child) => child.kill()));
  }
}

/** Sends numbered messages, and finds out whether all that were acknowledged can be read. */
export class Traffic {
  readonly #admin: AdminClient;
  readonly #producer: Producer;
  readonly #consumer: PushConsumer;
  readonly #unread = new Set<string>();
  #count = 0;

  /** `clients` is where producer and consumer connect, which may be a proxy. */
  constructor(admin: ClientOptions, clients: ClientOptions = admin) {
    const logger = silentLogger;
    this.#admin = new AdminClient({ ...admin, logger });
    this.#producer = new Producer({ ...clients, logger, group: 'writers' });
    this.#consumer = new PushConsumer({
      ...clients,
      logger,
      group: 'readers',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      listener: async (messages) => {
        for (const { body } of messages) this.#unread.delete(Buffer.from(body).toString());
        return 'CONSUME_SUCCESS';
      },
    });
  }

  async start(): Promise<void> {
    await this.#admin.start();
    await this.master();
    await this.#admin.createTopic(TOPIC, { attributes: { 'message.type': 'NORMAL' } });
    await this.#admin.createSubscriptionGroup('readers');
    await this.#producer.start();
  }

  /** Waits for a master of the first group other than `former`, and returns its IP address. */
  master(former?: string): Promise<string> {
    const find = async () => {
      const info = await this.#admin.clusterInfo().catch(() => undefined);
      const ip = info?.brokers['broker-a']?.brokerAddrs[0]?.split(':')[0];
      return ip !== former && ip;
    };
    return until('a master', find, LIMIT_MS);
  }

  /** Sends until so many more messages are acknowledged. */
  async send(count: number): Promise<void> {
    const wanted = this.#unread.size + count;
    let failure: unknown;
    const sendOne = async (): Promise<boolean> => {
      const body = `message ${this.#count++}`;
      try {
        if ((await this.#producer.send({ topic: TOPIC, body })).status === 'SEND_OK') this.#unread.add(body);
      } catch (error) {
        failure = error;
      }
      return this.#unread.size >= wanted;
    };
    await until('acknowledged sends', sendOne, LIMIT_MS).catch((error) => assert.fail(`${error}: ${failure}`));
  }

  async expectAll(): Promise<void> {
    assert.ok(this.#unread.size > 0);
    this.#consumer.subscribe(TOPIC, '*');
    await this.#consumer.start();
    await until('all acknowledged messages', () => this.#unread.size === 0, LIMIT_MS);
  }

  async close(): Promise<void> {
    await Promise.allSettled([this.#consumer.close(), this.#producer.close(), this.#admin.close()]);
  }
}
