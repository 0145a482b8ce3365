// Starts a broker and a name server inside a test's process, on free loopback ports. The disk is in memory unless a
// folder is given. Any RocketMQ client can connect. `stop` releases everything.
//
// Files are small here (16 MiB of CommitLog each), so that memory is taken as it is filled; `storeConfig` sets them
// otherwise.

import { Broker } from '../broker/index.ts';
import { AdminClient, stderrLogger } from '../client/index.ts';
import { guardedLogger, type Logger, SeededRandom, silentLogger, systemClock } from '../common/index.ts';
import {
  type FileSystem,
  MemoryFileSystem,
  makeDirectoryDurably,
  nodeFileSystem,
  withHomeFolder,
} from '../io/index.ts';
import { NameServer } from '../namesrv/index.ts';
import { zoneIn } from '../protocol/index.ts';
import { GrpcProxy, localBrokers } from '../proxy/index.ts';
import { checkStartOptions, type StartBrokerOptions } from './start-options.ts';
import { TestBroker } from './test-broker.ts';
import { TestClock } from './test-clock.ts';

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
 * @throws GantryError for an option that is not allowed, or if the start fails; nothing is left running.
 */
export async function startBroker(given: StartBrokerOptions = {}): Promise<TestBroker> {
  const own = given?.logger;
  const warnings: Logger = {
    ...silentLogger,
    warn: (text) => (typeof own?.warn === 'function' ? own : stderrLogger).warn(text),
  };
  const options = checkStartOptions(given, warnings.warn);
  if (options.dir !== undefined && options.disk !== undefined) throw new TypeError('give dir or disk, not both');
  const clock = options.clock ?? new TestClock();
  // Client timeouts use real time, so `advance` doesn't disconnect anyone. A FakeClock controls them too.
  const peerClock = clock instanceof TestClock ? systemClock : clock;
  const logger = guardedLogger(options.logger ?? silentLogger);
  const random = options.random ?? new SeededRandom(options.seed ?? 1);
  const disk = options.dir === undefined ? (options.disk ?? new MemoryFileSystem({ clock, random })) : undefined;
  const dir = options.dir === undefined ? MEMORY_DIR : withHomeFolder(options.dir, warnings.warn);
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
      // Clients in this process read the same variable, and in zone mode see only the brokers of their zone.
      zone: zoneIn(process.env).zone,
      host: HOST,
      vipPort: false,
      deps: { fs, clock, peerClock, random, logger },
    });
  let broker: Broker | undefined;
  try {
    broker = await start(options.port ?? 0, disk);
    await createTopicsAndGroups(broker, namesrvAddress, options, warnings);
    const { faults = {} } = options;
    const first = broker;
    const proxy = await GrpcProxy.start({
      host: HOST,
      port: options.proxyConfig?.grpcServerPort ?? 0,
      config: options.proxyConfig ?? {},
      brokers: () => localBrokers(first, true),
      // A test that stops its broker doesn't wait for clients, and one that stops a push consumer waits only briefly.
      stopGraceMs: 0,
      pushPollMs: 500,
      clock: peerClock,
      random,
      logger,
    });
    return new TestBroker({
      broker,
      proxy,
      nameServer,
      namesrvAddress,
      disk,
      clock,
      random,
      faults,
      warn: warnings.warn,
      start,
    });
  } catch (error) {
    await broker?.stop();
    await nameServer?.stop();
    throw error;
  }
}

/** On return the name server knows the topics, too. */
async function createTopicsAndGroups(
  broker: Broker,
  namesrvAddr: string,
  options: StartBrokerOptions,
  logger: Logger,
): Promise<void> {
  const topics = settingsByName(options.topics);
  const groups = settingsByName(options.groups);
  if (topics.length + groups.length === 0) return;
  const admin = new AdminClient({ namesrvAddr, logger });
  const target = { brokerAddr: broker.address };
  await admin.start();
  try {
    for (const [name, settings] of topics) await admin.createTopic(name, { ...settings, ...target });
    for (const [name, settings] of groups) await admin.createSubscriptionGroup(name, settings, target);
    if (topics.length > 0) await broker.registration.registerTopics(topics.map(([name]) => name));
  } finally {
    await admin.close();
  }
}

function settingsByName<T extends object>(
  given: readonly string[] | Readonly<Record<string, T>> = [],
): Array<[string, Partial<T>]> {
  return Array.isArray(given) ? given.map((name) => [name, {}]) : Object.entries(given);
}
