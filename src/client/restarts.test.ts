// Producers and consumers outlive restarts of real servers.
// All share one clock that the test moves, so that waiting costs nothing.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NameServer } from '../cluster/namesrv/index.ts';
import { CollectingLogger, FakeClock, onlyLogging, SeededRandom } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { MemoryFileSystem } from '../io/index.ts';
import { startBroker, type TestBroker } from '../testing/index.ts';
import { AdminClient, type Message, Producer, PullConsumer, PushConsumer } from './index.ts';

/** A name server and a broker that can be stopped and started again, each by itself. */
class Servers {
  readonly clock = new FakeClock();
  readonly logger = new CollectingLogger();
  readonly #random = new SeededRandom(1);
  readonly #disk = new MemoryFileSystem({ clock: this.clock, random: this.#random });
  nameServer: NameServer | undefined;
  broker: TestBroker | undefined;
  namesrvAddr = '';
  readonly clients: Array<{ close(): Promise<void> }> = [];
  #port = 0;

  async startNameServer(): Promise<void> {
    const { clock, logger } = this;
    const port = Number(this.namesrvAddr.split(':')[1] ?? 0);
    const fs = new MemoryFileSystem({ clock, random: this.#random });
    this.nameServer = await NameServer.start({
      host: '127.0.0.1',
      port,
      kvConfigPath: '/kv',
      deps: { fs, clock, ...onlyLogging(logger) },
    });
    this.namesrvAddr = this.nameServer.address;
  }

  async startBroker(where: 'same port' | 'another port' = 'same port'): Promise<void> {
    const port = where === 'same port' ? this.#port : 0;
    const { clock, logger, namesrvAddr: namesrvAddress } = this;
    this.broker = await startBroker({ disk: this.#disk, port, namesrvAddress, clock, logger });
    this.#port = Number(this.broker.address.split(':')[1]);
  }

  async stop(): Promise<void> {
    await this.broker?.stop();
    await this.nameServer?.stop();
  }

  /** An open client would keep the process alive. */
  async closeClients(): Promise<void> {
    await this.done('the end', Promise.all(this.clients.map((client) => client.close())));
  }

  /** Moves the clock until `condition` holds; answers the seconds that went by on it. */
  async until(what: string, condition: () => boolean): Promise<number> {
    const since = this.clock.monotonic();
    await until(condition, {
      what: () => `${what}; ${this.logger.texts().join(' | ')}`,
      step: () => this.clock.advance(20),
    });
    return (this.clock.monotonic() - since) / 1000;
  }

  /** What `work` comes to while the clock moves. */
  async done<T>(what: string, work: Promise<T>): Promise<T> {
    let ended = false;
    const settle = (): void => {
      ended = true;
    };
    work.then(settle, settle);
    await this.until(what, () => ended);
    return work;
  }
}

async function withServers(run: (world: Servers) => Promise<void>): Promise<void> {
  const world = new Servers();
  try {
    await world.startNameServer();
    await world.startBroker();
    await run(world);
  } finally {
    await world.closeClients();
    await world.stop();
  }
}

const RESTARTS: Array<[what: string, restart: (world: Servers) => Promise<void>]> = [
  [
    'the broker',
    async (world) => {
      await world.broker!.stop();
      await world.startBroker();
    },
  ],
  [
    'the name server',
    async (world) => {
      await world.nameServer!.stop();
      await world.startNameServer();
    },
  ],
  [
    'both',
    async (world) => {
      await world.stop();
      await world.startNameServer();
      await world.startBroker();
    },
  ],
  [
    'the broker at another port',
    async (world) => {
      await world.broker!.stop();
      await world.startBroker('another port');
    },
  ],
  [
    'the name server after minutes',
    async (world) => {
      await world.nameServer!.stop();
      for (let i = 0; i < 180; i++) {
        world.clock.advance(1000);
        await new Promise(setImmediate);
      }
      await world.startNameServer();
    },
  ],
];

test('producers and consumers outlive restarts of the broker, the name server and both', () =>
  withServers(async (world) => {
    const { clock, logger, namesrvAddr } = world;
    const options = { namesrvAddr, clock, logger, clientIp: '127.0.0.1' };
    const producer = new Producer({ ...options, group: 'PID' });
    const got: string[] = [];
    const consumer = new PushConsumer({
      ...options,
      group: 'GID',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      listener: async ([message]) => {
        got.push(message!.text());
        return 'CONSUME_SUCCESS';
      },
    });
    world.clients.push(producer, consumer);
    consumer.subscribe('T');
    await producer.start();
    await world.done('the first send', producer.send({ topic: 'T', body: 'first' }));
    await world.done('the start', consumer.start());
    await world.until('the first message', () => got.includes('first'));
    for (const [what, restart] of RESTARTS) {
      await restart(world);
      clock.advance(3000);
      await world.done(`a send after a restart of ${what}`, producer.send({ topic: 'T', body: what }));
      const seconds = await world.until(`the message after a restart of ${what}`, () => got.includes(what));
      assert.ok(seconds < 10, `${what}: ${seconds} s`);
    }
  }));

for (const kind of ['push', 'ordered push', 'pull'] as const) {
  test(`a ${kind} consumer gets the first message of a topic that was deleted and made again`, () =>
    withServers(async (world) => {
      const { clock, logger, namesrvAddr } = world;
      const options = { namesrvAddr, clock, logger, clientIp: '127.0.0.1', group: 'GID' };
      const admin = new AdminClient({ ...options, instanceName: 'admin' });
      const producer = new Producer(options);
      world.clients.push(producer, admin);
      await admin.start();
      await producer.start();
      const make = (): Promise<void> =>
        world.done('the topic', admin.createTopic('T', { readQueueNums: 1, writeQueueNums: 1 }));
      const send = (body: string): Promise<unknown> => {
        const message: Message = { topic: 'T', body };
        return world.done('a send', producer.send(message));
      };
      await make();
      for (let i = 0; i < 5; i++) await send(`old ${i}`);
      const got: string[] = [];
      await startConsumer(kind, options, got, world);
      await world.until('the old ones', () => got.length === 5);
      for (const round of ['second', 'third']) {
        await world.done('the deletion', admin.deleteTopic('T'));
        if (round === 'second') await world.done('a while', new Promise<void>((done) => clock.after(30_000, done)));
        await make();
        await send(`${round} run`);
        const seconds = await world.until(`the ${round} run`, () => got.includes(`${round} run`));
        assert.ok(seconds < 3, `${round}: ${seconds} s`);
      }
    }));
}

async function startConsumer(
  kind: 'push' | 'ordered push' | 'pull',
  options: ConstructorParameters<typeof PullConsumer>[0],
  got: string[],
  world: Servers,
): Promise<void> {
  const all = { ...options, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;
  if (kind === 'pull') {
    const consumer = new PullConsumer(all);
    world.clients.push(consumer);
    await world.done('the start', consumer.start());
    await world.done('the subscription', consumer.subscribe('T'));
    void (async () => {
      for await (const message of consumer) got.push(message.text());
    })();
    return;
  }
  const take = (messages: ReadonlyArray<{ text(): string }>): void => {
    for (const message of messages) got.push(message.text());
  };
  const consumer = new PushConsumer(
    kind === 'push'
      ? {
          ...all,
          listener: async (messages) => {
            take(messages);
            return 'CONSUME_SUCCESS';
          },
        }
      : {
          ...all,
          orderlyListener: async (messages) => {
            take(messages);
            return 'SUCCESS';
          },
        },
  );
  world.clients.push(consumer);
  consumer.subscribe('T');
  await world.done('the start', consumer.start());
}
