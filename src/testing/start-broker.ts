// Starts a broker and a name server inside a test's process, on free loopback ports. The disk is in memory unless a
// folder is given. Any RocketMQ client can connect. `stop` releases everything.

import { Broker } from '../broker/index.ts';
import { guardedLogger, SeededRandom, silentLogger, systemClock } from '../common/index.ts';
import {
  type FileSystem,
  MemoryFileSystem,
  makeDirectoryDurably,
  nodeFileSystem,
  withHomeFolder,
} from '../io/index.ts';
import { zoneIn } from '../protocol/index.ts';
import { localBrokers } from '../proxy/index.ts';
import { jobsCounted } from './progress.ts';
import { checkStartOptions, type StartBrokerOptions } from './start-options.ts';
import {
  createTopicsAndGroups,
  HOST,
  MEMORY_DIR,
  SMALL_FILES,
  startNameServer,
  startProxy,
  warningsFor,
} from './start-parts.ts';
import { TestBroker } from './test-broker.ts';
import { TestClock } from './test-clock.ts';

/**
 * Starts a broker and a name server; on return any client can send.
 *
 * @example
 * const broker = await startBroker({ topics: ['orders'] });
 * // ... a producer or consumer with namesrvAddr = broker.namesrvAddress
 * await broker.publish('orders', 'paid');
 * console.log((await broker.messages('orders'))[0].text()); // → paid
 * await broker.stop();
 * @throws GantryError for an option that is not allowed, or if the start fails; nothing is left running.
 */
export async function startBroker(given: StartBrokerOptions = {}): Promise<TestBroker> {
  const warnings = warningsFor(given?.logger);
  const options = checkStartOptions(given, warnings.warn);
  if (options.dir !== undefined && options.disk !== undefined) throw new TypeError('give dir or disk, not both');
  const clock = options.clock ?? new TestClock();
  // Client timeouts use real time, so `advance` doesn't disconnect anyone. If the test passes a FakeClock, it controls
  // these timeouts too.
  const peerClock = clock instanceof TestClock ? systemClock : clock;
  const logger = guardedLogger(options.logger ?? silentLogger);
  const random = options.random ?? new SeededRandom(options.seed ?? 1);
  const disk =
    options.dir === undefined
      ? ((options.disk as MemoryFileSystem | undefined) ?? new MemoryFileSystem({ clock, random }))
      : undefined;
  const dir = options.dir === undefined ? MEMORY_DIR : withHomeFolder(options.dir, warnings.warn);
  makeDirectoryDurably(disk ?? nodeFileSystem, dir);
  if (disk === undefined && nodeFileSystem.stat(`${dir}/commitlog`) !== undefined) {
    warnings.warn(`${dir} is a store, which this broker neither opens nor locks: its own store is ${dir}/store`);
  }

  const nameServer =
    options.namesrvAddress === undefined
      ? await startNameServer(options, dir, { fs: disk ?? nodeFileSystem, clock: peerClock, logger })
      : undefined;
  const namesrvAddress = options.namesrvAddress ?? nameServer!.address;
  const start = async (port: number, fs: FileSystem = nodeFileSystem): Promise<Broker> => {
    const started = await Broker.start({
      config: { ...options.config, brokerIP1: HOST, listenPort: port },
      storeConfig: { ...SMALL_FILES, ...options.storeConfig, storePathRootDir: `${dir}/store` },
      namesrvAddrs: namesrvAddress,
      // Clients in this process read the same variable, and in zone mode see only the brokers of their zone.
      zone: zoneIn(process.env).zone,
      host: HOST,
      vipPort: false,
      deps: { fs, clock, peerClock, random, logger },
    });
    await jobsCounted(started);
    return started;
  };
  let broker: Broker | undefined;
  try {
    broker = await start(options.port ?? 0, disk);
    await createTopicsAndGroups(broker, namesrvAddress, options, warnings);
    const { faults = {} } = options;
    const first = broker;
    const proxy = await startProxy(options, () => localBrokers(first, true), { clock: peerClock, random, logger });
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
