// Starts a cluster inside a test's process: a name server, a gRPC proxy, groups of brokers on disks in memory and, if
// the groups have replicas, a controller. All listen on free loopback ports, so any RocketMQ client can connect.

import { Broker, type BrokerConfig, defaultBrokerConfig } from '../broker/index.ts';
import { AdminRequests, routesAt } from '../client/index.ts';
import type { Controller } from '../cluster/controller/index.ts';
import {
  type Override,
  readBrokerSettings,
  readNamesrvSettings,
  replicaSettings,
  type SettingTexts,
} from '../common/config/index.ts';
import {
  guardedLogger,
  type Logger,
  loggerOf,
  type Random,
  SeededRandom,
  silentLogger,
  systemClock,
  Waiter,
} from '../common/index.ts';
import { MemoryFileSystem, makeDirectoryDurably } from '../io/index.ts';
import { zoneIn } from '../protocol/index.ts';
import { clusterBrokers, defaultProxyConfig } from '../proxy/index.ts';
import { MASTER_ID, RemotingClient, systemNetwork } from '../remoting/index.ts';
import { defaultStoreConfig, type MessageStoreConfig } from '../store/index.ts';
import { Member, type MemberDependencies } from './cluster-member.ts';
import { masterOf, wayBetween } from './cluster-state.ts';
import { Publisher } from './publisher.ts';
import { makeTopicsReady } from './ready-topics.ts';
import { checkClusterOptions, type StartClusterOptions } from './start-options.ts';
import {
  createTopicsAndGroups,
  HOST,
  MEMORY_DIR,
  SMALL_FILES,
  startNameServer,
  startProxy,
  warningsFor,
} from './start-parts.ts';
import { Switchboard } from './switchboard.ts';
import { TestClock } from './test-clock.ts';
import { TestCluster } from './test-cluster.ts';

/** With these settings, a silent broker is considered dead after 2 s. With RocketMQ's defaults it takes 10 to 15 s. */
const QUICK_FAILOVER: SettingTexts = {
  brokerHeartbeatInterval: '200',
  controllerHeartBeatTimeoutMills: '2000',
  haSendHeartbeatInterval: '200',
  haMaxTimeSlaveNotCatchup: '2000',
  syncBrokerMetadataPeriod: '500',
  gantrySlaveSyncInterval: '200',
};
/** The proxy asks again for topics and groups after this many ms. */
const REFRESH_MS = 1000;

/**
 * Starts a cluster; on return every group is ready, and any client can send.
 *
 * @example
 * const cluster = await startCluster({ replicas: 3, topics: ['orders'] });
 * // ... a producer or consumer with namesrvAddr = cluster.namesrvAddress
 * await cluster.publish('orders', 'paid');
 * await cluster.failover('broker-a');
 * console.log((await cluster.messages('orders'))[0].text()); // → paid
 * await cluster.stop();
 * @throws GantryError for an option that is not allowed, or if the start fails; nothing is left running.
 */
export async function startCluster(given: StartClusterOptions = {}): Promise<TestCluster> {
  const warnings = warningsFor(given?.logger);
  const options = checkClusterOptions(given, warnings.warn);
  const undo = new AsyncDisposableStack();
  const close = (): Promise<void> => undo.disposeAsync().catch(() => {});
  try {
    return await open(options, warnings, undo, close);
  } catch (error) {
    await close();
    throw error;
  }
}

async function open(
  options: StartClusterOptions,
  warnings: Logger,
  undo: AsyncDisposableStack,
  close: () => Promise<void>,
): Promise<TestCluster> {
  const { brokers = 1, replicas = 1, faults = {} } = options;
  const { warn } = warnings;
  const clock = new TestClock();
  const logger = guardedLogger(options.logger ?? silentLogger);
  const random = options.random ?? new SeededRandom(options.seed ?? 1);
  const deps = { fs: new MemoryFileSystem({ clock: systemClock }), clock: systemClock, random, logger };
  makeDirectoryDurably(deps.fs, MEMORY_DIR);

  const nameServer = await startNameServer(options, MEMORY_DIR, deps);
  undo.defer(() => nameServer.stop());
  const namesrvAddress = nameServer.address;
  const controller = replicas > 1 ? await startController(replicas, deps) : undefined;
  undo.defer(async () => controller?.stop());
  const members: Member[] = [];
  const board = await Switchboard.start<Member>((caller, port) => wayBetween(members, caller, port));
  undo.defer(() => board.close());

  const { config, storeConfig } = settingsOf(options, controller);
  const requests = new Waiter(systemClock);
  const start: MemberDependencies['start'] = (member, listenPort, own, attach) =>
    Broker.start({
      config: { ...config, brokerName: member.brokerName, brokerIP1: HOST, listenPort },
      storeConfig: { ...storeConfig, storePathRootDir: `${MEMORY_DIR}/store` },
      namesrvAddrs: namesrvAddress,
      zone: zoneIn(process.env).zone,
      host: HOST,
      vipPort: false,
      ...(controller && { haPort: 0 }),
      beforeServing: async (broker) => attach(broker),
      deps: {
        ...own,
        random,
        // All brokers write to the test's one logger, so each line starts with the name of its broker.
        logger: loggerOf((level, text, ...fields) => logger[level](`${member.name}: ${text}`, ...fields)),
        network: { ...systemNetwork, dial: board.dialFor(member) },
      },
    });
  const shared = { clock, random, warn, start, onRequest: () => requests.wakeAll(), onChange: () => board.update() };
  const groups = new Map<string, Member[]>();
  for (let at = 0; at < brokers; at++) {
    const name = `broker-${String.fromCharCode('a'.charCodeAt(0) + at)}`;
    groups.set(
      name,
      Array.from({ length: replicas }, (_, index) => new Member(name, index + 1, shared)),
    );
    members.push(...groups.get(name)!);
  }
  // The brokers are killed rather than stopped. Their disks are discarded anyway, and a graceful shutdown is slow,
  // because masters wait for their slaves.
  const killAll = async (): Promise<void> => {
    await Promise.all(members.map((member) => member.kill('kill')));
  };
  undo.defer(killAll);
  // The brokers of a group start one by one, so that the first is the master and their ids are their numbers.
  for (const member of members) await member.start();

  const client = new RemotingClient({ clock: systemClock, logger });
  undo.defer(() => client.close());
  const admin = new AdminRequests((...request) => client.invoke(...request));
  const routedMasters = async (): Promise<Map<string, string>> => {
    const routed = (await routesAt(admin, namesrvAddress)).brokers.filter(({ brokerId }) => brokerId === MASTER_ID);
    return new Map(routed.map(({ brokerName, address }) => [brokerName, address]));
  };
  const reach = {
    namesrvAddr: namesrvAddress,
    clusterName: config.brokerClusterName ?? defaultBrokerConfig().brokerClusterName,
    refreshMs: REFRESH_MS,
    heartbeatMs: REFRESH_MS,
    config: { ...defaultProxyConfig(), ...options.proxyConfig },
  };
  const forProxy = { clock: systemClock, random, logger };
  const proxy = await startProxy(options, () => clusterBrokers({ ...reach, ...forProxy }), forProxy);
  undo.defer(() => proxy.close());
  const publisher = new Publisher(namesrvAddress, warn);
  undo.defer(() => publisher.close());
  // The steps run in reverse order, so the brokers are killed first. Otherwise producer and proxy would wait for a
  // paused broker while they close.
  undo.defer(killAll);

  const addresses = { namesrvAddress, grpcAddress: `${HOST}:${proxy.port}`, controllerAddress: controller?.address };
  const cluster = new TestCluster({ ...addresses, groups, clock, warn, publisher, requests, routedMasters, close });
  await cluster.waitUntilReady();
  const masters = (): Broker[] =>
    [...groups.values()].flatMap((group) => masterOf(group.filter(({ state }) => state === 'running'))?.broker ?? []);
  // The first master has all warnings about the options. The others would add that the topics spread, which is meant.
  for (const [at, master] of masters().entries()) {
    await createTopicsAndGroups(master, namesrvAddress, options, at === 0 ? warnings : silentLogger);
  }
  // Wait until the slaves have copied topics and groups. That takes two rounds, since the first may have begun before
  // they were created.
  for (const _round of [1, 2]) await Promise.all(members.map(({ broker }) => broker.internals.role.synchronized()));
  makeTopicsReady(nameServer, masters, () => members.map(({ broker }) => broker));
  Object.assign(cluster.faults, faults);
  return cluster;
}

async function startController(
  replicas: number,
  deps: { fs: MemoryFileSystem; clock: typeof systemClock; random: Random; logger: Logger },
): Promise<Controller> {
  const { Controller } = await import('../cluster/controller/index.ts');
  const [own] = replicaSettings({ controllers: [`${HOST}:0`], replicas }).controllers;
  const settings = readNamesrvSettings({ overrides: overridesOf(own!) });
  return Controller.start({ settings, storePath: `${MEMORY_DIR}/controller`, deps });
}

/**
 * Returns what all brokers share. The test's own settings take precedence, so a test can also try settings that lose
 * messages.
 */
function settingsOf(
  options: StartClusterOptions,
  controller: Controller | undefined,
): { config: Partial<BrokerConfig>; storeConfig: Partial<MessageStoreConfig> } {
  const group = controller && replicaSettings({ controllers: [controller.address], replicas: options.replicas! });
  const settings = readBrokerSettings({ overrides: group ? overridesOf({ ...group.broker, ...QUICK_FAILOVER }) : [] });
  return {
    config: { ...settings.givenOf(defaultBrokerConfig()), ...options.config },
    storeConfig: {
      ...settings.givenOf(defaultStoreConfig(`${MEMORY_DIR}/store`)),
      ...SMALL_FILES,
      ...options.storeConfig,
    },
  };
}

function overridesOf(texts: SettingTexts): Override[] {
  return Object.entries(texts).map(([key, value]) => ({ key, value, from: 'startCluster' }));
}
