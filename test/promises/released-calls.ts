// Calls that did what their author meant in a release, although its tests and manual don't make them. Each runs against
// that release first, which shows that it was promised, and then against today's package.

import assert from 'node:assert/strict';
import { silentLogger as logger } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import type { Break, Check, Subject } from './check.ts';
import { succeed } from './process.ts';
import type { Package } from './releases.ts';

type Client = typeof import('../../src/entry/client.ts');
type Testing = typeof import('../../src/entry/testing.ts');
type Brokers = typeof import('../../src/entry/broker.ts');

/** What `Number(process.env.UNSET)` gives. */
const UNSET = Number.NaN;
const FIRST_FILE_SYSTEM =
  'open stat list makeDirectory remove removeLater removeTree rename syncDirectory syncDirectoryLater createSized bootId openSyncLane usedFraction partitionBytes';

/** A test broker of one package, and its clients. */
class PackageBroker {
  readonly gantry: Package;
  readonly client: Client;
  readonly server: Awaited<ReturnType<Testing['startBroker']>>;
  readonly #open: Array<{ close(): Promise<void> }> = [];

  constructor(gantry: Package, client: Client, server: PackageBroker['server']) {
    this.gantry = gantry;
    this.client = client;
    this.server = server;
  }

  static async start(gantry: Package): Promise<PackageBroker> {
    const { startBroker } = await gantry.load<Testing>('gantry/testing');
    const world = new PackageBroker(gantry, await gantry.load<Client>('gantry/client'), await startBroker());
    await world.send();
    return world;
  }

  /** The options of a client in a new group. Some of `more` are not allowed by the types, as in a JavaScript program. */
  options(more: object = {}) {
    return { namesrvAddr: this.server.namesrvAddress, logger, group: `G${this.#open.length}`, ...more };
  }

  async started<One extends { start(): Promise<void>; close(): Promise<void> }>(client: One): Promise<One> {
    this.#open.push(client);
    await client.start();
    return client;
  }

  producer(more?: object) {
    return this.started(new this.client.Producer(this.options({ sendTimeoutMs: 30_000, ...more })));
  }

  /** Sends a message, and reads it back. */
  async send(options: object = {}, fields: object = {}, sendOptions: object = {}) {
    const { offsetMsgId } = await (await this.producer(options)).send(
      { topic: 'orders', body: 'x', ...fields },
      sendOptions,
    );
    return (await this.admin()).viewMessage(offsetMsgId, 'orders');
  }

  admin() {
    return this.started(new this.client.AdminClient({ namesrvAddr: this.server.namesrvAddress, logger }));
  }

  async consume(more: object): Promise<void> {
    let count = 0;
    const listener = async () => {
      count++;
      return 'CONSUME_SUCCESS' as const;
    };
    const consumer = new this.client.PushConsumer({
      ...this.options(more),
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      listener,
    });
    consumer.subscribe('orders');
    await this.started(consumer);
    await until(() => count > 0, { everyMs: 10, limitMs: 30_000 });
  }

  /** Starts a broker on a wrapper of the disk in memory that has only some methods. */
  async startOnWrapper(methods: string, storeConfig: object): Promise<void> {
    const disk = new (await this.gantry.load<Testing>('gantry/testing')).MemoryFileSystem();
    const fs = Object.fromEntries(methods.split(' ').map((name) => [name, Reflect.get(disk, name).bind(disk)]));
    const broker = await (await this.gantry.load<Brokers>('gantry/broker')).Broker.start({
      host: '127.0.0.1',
      config: { brokerIP1: '127.0.0.1', listenPort: 0 },
      storeConfig: { storePathRootDir: '/in-memory', mappedFileSizeCommitLog: 1 << 20, ...storeConfig },
      deps: { fs: fs as typeof disk, logger },
    });
    await broker.stop();
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#open.map((client) => client.close()));
    await this.server.stop();
  }
}

type Calls = Readonly<Record<string, (world: PackageBroker) => Promise<unknown>>>;

const CLIENT_CALLS: Calls = {
  'NaN as retryTimesWhenSendFailed': (world) => world.send({ retryTimesWhenSendFailed: UNSET }),
  'NaN as maxMessageSize': (world) => world.send({ maxMessageSize: UNSET }),
  'NaN as maxReconsumeTimes': (world) => world.consume({ maxReconsumeTimes: UNSET }),
  'NaN as an unused consumeTimestamp': (world) => world.consume({ consumeTimestamp: UNSET }),
  async 'NaN as the count of poll'(world) {
    const consumer = new world.client.PullConsumer({
      ...world.options(),
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    });
    await consumer.subscribe('orders');
    assert.notEqual((await (await world.started(consumer)).poll(30_000, UNSET)).length, 0);
  },
  'defaultTopicQueueNums 0 for a topic that exists': (world) => world.send({ defaultTopicQueueNums: 0 }),
  "the program's own option handler": (world) => world.consume({ handler: 'billing' }),
  "the program's own function handler": (world) => world.consume({ handler() {} }),
  "the program's own option zone": (world) => world.send({ zone: 3 }),
  "the program's own field delay": (world) => world.send({}, { delay: { reason: 'weather' } }),
  'false as properties': (world) => world.send({}, { properties: false }),
  async 'undefined among the keys'(world) {
    assert.ok((await world.send({}, { keys: ['order-1', undefined] })).keys.includes('order-1'));
  },
  async 'methods of the admin client as callbacks'(world) {
    const admin = await world.admin();
    const names = ['first', 'second'];
    for (const method of [
      admin.createTopic,
      admin.createSubscriptionGroup,
      admin.deleteSubscriptionGroup,
      admin.deleteTopic,
    ]) {
      await Promise.all(names.map(method as (name: string) => Promise<void>, admin));
    }
  },
  async 'numbers in place of queues and names'({ client }) {
    const share = client.allocateAveragely as (id: unknown, items: unknown[], ids: unknown[]) => unknown[];
    assert.deepEqual([share('b', [1, 2, 3, 4], ['a', 'b']), share(0, ['x', 'y'], [0, 1])], [[3, 4], ['x']]);
    assert.equal(client.deadLetterTopic(17 as never), '%DLQ%17');
  },
  async 'a queue without its topic'(world) {
    assert.equal((await world.send({}, {}, { queue: { brokerName: 'broker-a', queueId: 1 } })).queue.queueId, 1);
  },
  async 'a selector that knows the message by identity'(world) {
    const message = { topic: 'orders', body: 'x' };
    const sent = await (await world.producer()).send(message, {
      selector: (queues, given) => queues[given === message ? 2 : 0]!,
    });
    assert.equal(sent.queue.queueId, 2);
  },
};

/** Runs the package's command against the world's broker, and returns what it prints. */
function command({ gantry, server }: Pick<PackageBroker, 'gantry' | 'server'>, line: string): Promise<string> {
  return succeed(process.execPath, [gantry.bin, ...line.split(' '), '-n', server.namesrvAddress]);
}

const SCRIPT_CALLS: Calls = {
  async 'find --json for a message that was rolled back'(world) {
    const check = async () => 'ROLLBACK_MESSAGE' as const;
    const producer = new world.client.TransactionProducer({ ...world.options({ sendTimeoutMs: 30_000 }), check });
    await (await world.started(producer)).sendInTransaction({ topic: 'orders', body: 'x', keys: 'undone' }, check);
    await world.server.messages('orders');
    assert.deepEqual(JSON.parse(await command(world, 'find orders undone --json')), []);
  },
  async 'a lower fileReservedTime'({ gantry }) {
    const { startBroker } = await gantry.load<Testing>('gantry/testing');
    const deleteWhen = Array.from({ length: 24 }, (_, hour) => String(hour).padStart(2, '0')).join(';');
    const server = await startBroker({ storeConfig: { deleteWhen, mappedFileSizeCommitLog: 1 << 16 } });
    try {
      for (let i = 0; i < 40; i++) await server.publish('orders', 'x'.repeat(3000));
      await command({ gantry, server }, 'config set fileReservedTime 1');
      await server.advance('2h');
      await until(() => server.broker.context.store.watermarks.minimum > 0, { everyMs: 50, limitMs: 30_000 });
    } finally {
      await server.stop();
    }
  },
};

const BROKER_CALLS: Calls = {
  async 'the hook context.topics.onDeleted'(world) {
    const { topics } = world.server.broker.context;
    const deleted: string[] = [];
    await world.send({}, { topic: 'old' });
    topics.onDeleted = (topic) => void deleted.push(topic);
    await (await world.admin()).deleteTopic('old');
    assert.deepEqual(deleted, ['old']);
  },
  async 'the hook context.offsets.beforeSave'({ server }) {
    const { offsets } = server.broker.context;
    let count = 0;
    offsets.beforeSave = () => ++count === 0;
    offsets.persist();
    assert.notEqual(count, 0);
  },
  async 'livesFrom and livesAt of a queue'({ server }) {
    const { livesAt, livesFrom } = server.broker.context.store.queuesOf('orders').find(Boolean)!;
    assert.deepEqual([livesFrom, livesAt], [0, -1]);
  },
};

/** The calls that are made for each release. */
const CALLS: Readonly<Record<string, Calls>> = {
  be74fbf: { 'a wrapper of MemoryFileSystem': (world) => world.startOnWrapper(FIRST_FILE_SYSTEM, {}) },
  '323cf92': {
    ...CLIENT_CALLS,
    ...BROKER_CALLS,
    'a wrapper of MemoryFileSystem with RocksDB': (world) =>
      world.startOnWrapper(`${FIRST_FILE_SYSTEM} openLimit`, { storeType: 'defaultRocksDB' }),
  },
  '2dfedd74': SCRIPT_CALLS,
};

async function failuresOf(calls: Calls, gantry: Package): Promise<Break[]> {
  const world = await PackageBroker.start(gantry);
  const breaks: Break[] = [];
  for (const [name, call] of Object.entries(calls)) {
    await call(world).catch((error: Error) => breaks.push({ id: `call with ${name}`, detail: error.message }));
  }
  await world.close();
  return breaks;
}

/** Most services of the context have the type `any`, so only a running broker shows whether they are there. */
async function servicesOf(gantry: Package): Promise<string[]> {
  const server = await (await gantry.load<Testing>('gantry/testing')).startBroker();
  await server.stop();
  return Object.entries(server.broker.context).flatMap(([name, service]) => (service === undefined ? [] : name));
}

export function releasedCalls({ current, release, released }: Subject): Check[] {
  const calls = CALLS[release.commit] ?? {};
  const run: Check['run'] = async () => {
    assert.deepEqual(await failuresOf(calls, released), [], 'these calls fail in their own release');
    const before = await servicesOf(released);
    const after = await servicesOf(current);
    const missing = before.filter((name) => !after.includes(name)).map((name) => ({ id: `removed context.${name}` }));
    return {
      compared: Object.keys(calls).length + before.length,
      breaks: [...missing, ...(await failuresOf(calls, current))],
    };
  };
  return [{ name: 'calls', run }];
}
