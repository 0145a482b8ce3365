// Starts a broker and a name server inside a test's process, on free loopback ports. The disk is in memory unless a
// folder is given. Any RocketMQ client can connect. `stop` releases everything.
//
// Files are small here (16 MiB of CommitLog each), so that memory is taken as it is filled; `storeConfig` sets them otherwise.

import { Broker, type BrokerConfig } from '../broker/index.ts';
import type { TopicSettings } from '../client/index.ts';
import { type Clock, type Logger, type Random, SeededRandom, silentLogger, systemClock } from '../common/index.ts';
import { type FileSystem, MemoryFileSystem, makeDirectoryDurably, nodeFileSystem } from '../io/index.ts';
import { NameServer, type NamesrvConfig } from '../namesrv/index.ts';
import { GrpcProxy, localBrokers } from '../proxy/index.ts';
import type { MessageStoreConfig } from '../store/index.ts';
import type { Faults } from './faults.ts';
import { TestBroker } from './test-broker.ts';
import { TestClock } from './test-clock.ts';

/** A topic's settings. The defaults are those of `AdminClient.createTopic`. */
export type TestTopic = Omit<TopicSettings, 'cluster' | 'brokerAddr'>;

export interface StartBrokerOptions {
  /** Port of the broker. Default 0, a free one. */
  port?: number;
  /** Port of the name server. Default 0, a free one. */
  namesrvPort?: number;
  /** Name server to join, `host:port`; then none is started here. For tests with several brokers. */
  namesrvAddress?: string;
  /** Topics to create at startup: names, or settings by name. Others are created by their first send. */
  topics?: readonly string[] | Readonly<Record<string, TestTopic>>;
  /** Folder for all files; made if it is not there and left as it is at the end. Default: a disk in memory. */
  dir?: string;
  /**
   * A disk in memory, to inject faults or to reopen after a crash. Default: a new one. Can't be used with `dir`.
   */
  disk?: MemoryFileSystem;
  /** Default: real time, which `TestBroker.advance` moves ahead. A FakeClock stands still until the test moves it. */
  clock?: Clock;
  /** Seed for random choices, such as what survives a power cut. Default 1, so runs are repeatable. */
  seed?: number;
  /** A random source to use instead of `seed`. */
  random?: Random;
  /** Faults to inject from the start. Change them later through `TestBroker.faults`. */
  faults?: Partial<Faults>;
  /** Default: silent. */
  logger?: Logger;
  /** Settings of the broker, by RocketMQ's names. */
  config?: Partial<Omit<BrokerConfig, 'listenPort' | 'brokerIP1'>>;
  /** Settings of the store, by RocketMQ's names. */
  storeConfig?: Partial<Omit<MessageStoreConfig, 'storePathRootDir'>>;
  /** Settings of the name server, by RocketMQ's names. */
  namesrvConfig?: Partial<NamesrvConfig>;
}

type Topics = NonNullable<StartBrokerOptions['topics']>;

const HOST = '127.0.0.1';
const MEMORY_DIR = '/gantry';
const SMALL_FILES = {
  mappedFileSizeCommitLog: 16 * 1024 * 1024,
  mappedFileSizeConsumeQueue: 20 * 3_000,
  maxHashSlotNum: 50_000,
  maxIndexNum: 200_000,
} as const;

/**
 * Starts a broker and a name server; on return any client can send.
 *
 * ```ts
 * const broker = await startBroker({ topics: ['orders'] });
 * // ... a producer or consumer with namesrvAddr = broker.namesrvAddress
 * await broker.stop();
 * ```
 * @throws GantryError if the start fails; nothing is left running.
 */
export async function startBroker(options: StartBrokerOptions = {}): Promise<TestBroker> {
  if (options.dir !== undefined && options.disk !== undefined) throw new TypeError('give dir or disk, not both');
  const clock = options.clock ?? new TestClock();
  // Client timeouts use real time, so `advance` doesn't disconnect anyone. A FakeClock controls them too.
  const peerClock = clock instanceof TestClock ? systemClock : clock;
  const logger = options.logger ?? silentLogger;
  const random = options.random ?? new SeededRandom(options.seed ?? 1);
  const disk = options.dir === undefined ? (options.disk ?? new MemoryFileSystem({ clock, random })) : undefined;
  const dir = options.dir ?? MEMORY_DIR;
  makeDirectoryDurably(disk ?? nodeFileSystem, dir);

  let nameServer: NameServer | undefined;
  if (options.namesrvAddress === undefined) {
    nameServer = await NameServer.start({
      host: HOST,
      port: options.namesrvPort ?? 0,
      kvConfigPath: `${dir}/namesrv/kvConfig.json`,
      ...(options.namesrvConfig === undefined ? {} : { config: options.namesrvConfig }),
      deps: { fs: disk ?? nodeFileSystem, clock: peerClock, logger },
    });
  }
  const namesrvAddress = options.namesrvAddress ?? nameServer!.address;
  const start = (port: number, fs: FileSystem = nodeFileSystem): Promise<Broker> =>
    Broker.start({
      config: { ...options.config, brokerIP1: HOST, listenPort: port },
      storeConfig: { ...SMALL_FILES, ...options.storeConfig, storePathRootDir: `${dir}/store` },
      namesrvAddrs: namesrvAddress,
      host: HOST,
      vipPort: false,
      deps: { fs, clock, peerClock, random, logger },
    });
  let broker: Broker | undefined;
  try {
    broker = await start(options.port ?? 0, disk);
    await createTopics(broker, namesrvAddress, options.topics ?? []);
    const { faults = {} } = options;
    const first = broker;
    const proxy = await GrpcProxy.start({
      host: HOST,
      port: 0,
      brokers: () => localBrokers(first, true),
      // A test that stops its broker doesn't wait for clients, and one that stops a push consumer waits only briefly.
      stopGraceMs: 0,
      pushPollMs: 500,
      clock: peerClock,
      random,
      logger,
    });
    return new TestBroker({ broker, proxy, nameServer, namesrvAddress, disk, clock, random, faults, start });
  } catch (error) {
    await broker?.stop();
    await nameServer?.stop();
    throw error;
  }
}

/** On return the name server knows them, too. */
async function createTopics(broker: Broker, namesrvAddr: string, topics: Topics): Promise<void> {
  const wanted = Array.isArray(topics) ? topics.map((name): [string, TestTopic] => [name, {}]) : Object.entries(topics);
  if (wanted.length === 0) return;
  const { AdminClient } = await import('../client/index.ts');
  const admin = new AdminClient({ namesrvAddr, logger: silentLogger });
  await admin.start();
  try {
    for (const [name, settings] of wanted) {
      await admin.createTopic(name, { ...settings, brokerAddr: broker.address });
    }
    await broker.registration.registerTopics(wanted.map(([name]) => name));
  } finally {
    await admin.close();
  }
}
