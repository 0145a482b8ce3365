// Starts and stops a broker: the store, its tables, the server for clients, and the registration with name servers.
//
// Order matters. Tables are loaded before a request can change them. A stop first sends clients to other brokers, and
// saves consumer offsets after the messages that they refer to. RocketMQ calls this BrokerController.

import {
  type AccessControl,
  innerCredentials,
  protectBroker,
  ReplicaAccess,
  reportExposure,
  tlsOf,
} from '../auth/index.ts';
import type { Bucket } from '../bucket/index.ts';
import type { Settings } from '../common/config/index.ts';
import {
  type Clock,
  errorText,
  type GantryError,
  guardedClock,
  type Logger,
  type Random,
  silentLogger,
  systemClock,
  systemRandom,
  type Timer,
  withFailStop,
  withFindings,
  withWallTime,
} from '../common/index.ts';
import type { LookupNetwork, NameServerList, NameServerSource } from '../discovery/index.ts';
import { type FileSystem, nodeFileSystem } from '../io/index.ts';
import { hostField } from '../message/index.ts';
import {
  clientOptionsOf,
  type Dial,
  type LoopbackChannel,
  type LoopbackPeer,
  RemotingClient,
  RemotingServer,
  serverOptionsOf,
  waitForClientsToLeave,
} from '../remoting/index.ts';
import {
  checkTimerFiles,
  type FilterBits,
  MessageStore,
  type MessageStoreConfig,
  refuseHalfChangedStore,
  type StoreDependencies,
} from '../store/index.ts';
import { layoutOf, OpenTables } from '../tables/index.ts';
import { MessageRequestModeManager } from './assignment/message-request-mode-manager.ts';
import { TopicRoutes } from './assignment/topic-routes.ts';
import { warnOfBucket } from './backup/bucket-warnings.ts';
import { type BrokerConfig, defaultBrokerConfig } from './broker-config.ts';
import { type BrokerContext, createBrokerContext } from './broker-context.ts';
import { type ConfigManager, saveInTurn } from './config-manager.ts';
import { ConsumerFilterManager } from './filter/consumer-filter-manager.ts';
import { openJavaTier } from './java-tier.ts';
import type { LedgerRole } from './ledger-role.ts';
import { PullRequestHold } from './longpolling/pull-request-hold.ts';
import type { NameServers } from './name-servers.ts';
import { ConsumerOffsetManager } from './offset/consumer-offset-manager.ts';
import { NO_ORDER_TABLES, QueueLevelConsumerManager } from './pop/queue-level-consumer-manager.ts';
import { createRegistration } from './register/create-registration.ts';
import { findNameServers } from './register/find-name-servers.ts';
import type { NameServerRegistration } from './register/name-server-registration.ts';
import { TopicSpread } from './register/topic-spread.ts';
import { LogCopies } from './repair/log-copies.ts';
import { type ProcessorServices, registerRequestProcessors } from './request-processors.ts';
import type { Replication } from './role/replication.ts';
import { takeBackProgress } from './role/take-back.ts';
import { TopicQueueMappingManager } from './statictopic/topic-queue-mapping-manager.ts';
import { SubscriptionGroupManager } from './subscription/subscription-group-manager.ts';
import { TopicConfigManager } from './topic/topic-config-manager.ts';
import { topicAt } from './topic-at.ts';

export interface BrokerOptions {
  /**
   * RocketMQ's defaults fill in what is missing. `brokerIP1` must be a literal IP address, since clients are told to
   * connect to it.
   */
  config?: Partial<BrokerConfig>;
  /** `config` was read from these settings. Changes at run time are checked against them and saved in their file. */
  settings?: Settings;
  /** RocketMQ's defaults fill in what is missing. */
  storeConfig: Partial<MessageStoreConfig> & Pick<MessageStoreConfig, 'storePathRootDir'>;
  /**
   * The name servers are written as in `a:1;b:2`, or in another form of namesrvAddr. They count until a request changes
   * that setting. Without any, the broker registers nowhere, unless fetchNamesrvAddrByAddressServer is on.
   */
  namesrvAddrs?: string;
  /** The broker registers with this name server of its own process too, whatever the others are. */
  ownNamesrvAddr?: string | undefined;
  /** The name servers are told that the broker is in this zone. The command line takes it from ROCKETMQ_ZONE. */
  zone?: string | undefined;
  /** The broker listens on this address. The default is 0.0.0.0. */
  host?: string;
  /** Clients are told this port, if it differs from the one that the broker listens on, as with port mapping. */
  advertisedPort?: number;
  /** Unless this is false, the broker also listens on `listenPort - 2`, which old clients use (vipChannelEnabled). */
  vipPort?: boolean;
  /** Slaves copy the log from this port, and 0 means any free one. Without it, the broker is alone in its group. */
  haPort?: number;
  /** Called before the broker serves clients and before its services start. */
  beforeServing?: (broker: Broker) => Promise<void>;
  deps?: BrokerDependencies;
}

/** Each of these has a real default. Tests pass their own. */
export interface BrokerDependencies {
  fs?: FileSystem;
  clock?: Clock;
  /**
   * Measures waits and silence of clients. Default: `clock`. A test that sets only `clock` ahead keeps its clients
   * connected.
   */
  peerClock?: Clock;
  random?: Random;
  logger?: Logger;
  /** Finds name servers by DNS and by address server. */
  lookupNetwork?: LookupNetwork;
  /** @internal Opens the connections to name servers, controllers and other brokers. */
  dial?: Dial;
  /** Takes the place of the bucket that gantryBucket names, if that is set. */
  bucket?: Bucket;
  memoryBytes?: number;
  processId?: number;
}

/** A stop waits this long for requests in progress. */
const STOP_GRACE_MS = 1500;
/** As in RocketMQ, filters that no group uses any more are removed this often. */
const FILTER_PERIOD_MS = 10_000;
/** As in RocketMQ, the second port lies this far below the first. */
const VIP_PORT_OFFSET = 2;
/** A Java master sends its slave all consumer offsets in one answer, however many they are. */
const MAX_ANSWER_BYTES = 256 * 1024 * 1024;

interface Service {
  start(): void;
  /** When this is done, the service stores no more messages. */
  stop(): void | Promise<void>;
  /** Saves the service's progress. Called after the store has closed, whether or not its last sync succeeded. */
  close?(): void | Promise<void>;
}

interface RunningParts {
  readonly access: AccessControl;
  readonly context: BrokerContext;
  readonly tables: OpenTables;
  readonly server: RemotingServer;
  readonly client: RemotingClient;
  readonly nameServerList: NameServerList;
  readonly ownNamesrvAddr: string | undefined;
  readonly registration: NameServerRegistration;
  readonly replication: Replication | undefined;
  readonly ledger: LedgerRole | undefined;
  readonly spread: TopicSpread;
  readonly tier: { close(): void } | undefined;
  readonly routes: TopicRoutes;
  readonly hold: PullRequestHold;
}

export class Broker {
  /** Clients are told to connect to this `ip:port`. */
  readonly address: string;
  readonly port: number;
  readonly context: BrokerContext;
  readonly registration: NameServerRegistration;
  /** Resolves if the broker finds one of its invariants broken. It then refuses all requests until it is stopped. */
  readonly failed: Promise<GantryError>;

  readonly #running: RunningParts;
  /** The services start in this order, and stop in reverse. */
  readonly #services: readonly Service[];
  readonly #timers: Timer[] = [];
  #stopping: Promise<void> | undefined;
  #halting: Promise<void> | undefined;
  /** Counts the steps of the stop that are done. */
  #stopSteps = 0;

  private constructor(port: number, running: RunningParts) {
    const { context, hold, registration } = running;
    this.context = context;
    this.address = context.brokerAddress;
    this.port = port;
    this.registration = registration;
    this.failed = context.store.failed;
    this.#running = running;
    this.#services = [
      context.consumers,
      context.producers,
      context.stats,
      context.watch,
      context.traffic,
      context.role,
      context.coldData,
      context.keeping,
      ...(context.backup === undefined ? [] : [context.backup.cold]),
      context.broadcasts,
      context.doubleWriteCheck,
      context.slowConsumers,
      context.lite,
      context.mappingCleaner,
      hold,
      context.orders,
    ];
  }

  /**
   * Opens the store, loads the tables, listens and registers. Once it resolves, clients can send, and every name server
   * that answers knows the broker.
   * @throws GantryError if ports, addresses, the store or state files prevent the start. Nothing stays open then.
   * @example const broker = await Broker.start({ storeConfig: { storePathRootDir: './store' }, namesrvAddrs:
   * '127.0.0.1:9876' });
   */
  static async start(options: BrokerOptions): Promise<Broker> {
    const deps = withDefaults(options.deps ?? {});
    const { clock, peerClock, logger } = deps;
    const config: BrokerConfig = { ...defaultBrokerConfig(), ...options.config };
    const host = options.host ?? '0.0.0.0';
    const { settings } = options;
    const tls = tlsOf(settings, { ...deps, clock: peerClock });
    // The time of a request becomes the store time of its message.
    const server = new RemotingServer({
      clock: withWallTime(peerClock, clock),
      logger,
      tls,
      ...serverOptionsOf(settings),
    });
    const client = new RemotingClient({
      clock: peerClock,
      logger,
      tls,
      ...clientOptionsOf(settings, { frameLimit: MAX_ANSWER_BYTES }),
      credentials: innerCredentials(settings),
      dial: deps.dial,
    });
    const undo: Array<() => Promise<unknown>> = [() => client.close(), () => server.close(0)];
    try {
      refuseHalfChangedStore(deps.fs, options.storeConfig.storePathRootDir);
      const backups = config.gantryBucket === '' ? undefined : await import('./backup/broker-backup.ts');
      // An address that can't be used must prevent the start before the store is touched.
      if (deps.bucket === undefined) backups?.bucketOf({ ...deps, config }).close();
      const access = await protectBroker(server, {
        ...deps,
        clock: peerClock,
        settings,
        cluster: config.brokerClusterName,
        folder: `${options.storeConfig.storePathRootDir}/config`,
        topicAt: async (offset) => topicAt(store, offset),
      });
      const replicaAccess = new ReplicaAccess(settings, tls, { clock: peerClock, logger });
      const hasReplicaPort = options.haPort !== undefined || options.storeConfig.enableDLegerCommitLog === true;
      const hasOpenReplicaPort = hasReplicaPort && !replicaAccess.isRestricted;
      const authenticates = access.config.authentication.enabled;
      const exposure = reportExposure({ host, authenticates, hasOpenReplicaPort }, logger);
      // Stored messages contain the broker's port. With port 0 the system chooses it, so the server must listen first.
      const early = config.listenPort === 0 ? await server.listen(host, 0) : undefined;
      const port = early ?? config.listenPort;
      // All parts share this object, so that a change at run time reaches them.
      const shared: BrokerConfig = { ...config, listenPort: options.advertisedPort ?? port };
      const invoke: NameServers['invoke'] = (...request) => client.invoke(...request);
      const copies = new LogCopies({ ...options, ...deps, config: shared, invoke, hasReplicas: hasReplicaPort });
      const opening = openStore(options.storeConfig, shared, { ...deps, repair: copies.forStore });
      const { store, tables, filters, useTopics } = await opening.finally(() => copies.endStart());
      undo.push(() => store.close());
      undo.push(() => tables.close());
      await tables.open(Math.max(1000, config.memTableFlushIntervalMs));

      // Context and registration need each other: the context gets functions that look the registration up when they
      // are called.
      let registration: NameServerRegistration | undefined;
      let spread: TopicSpread | undefined;
      let replication: Replication | undefined;
      let ledger: LedgerRole | undefined;
      const nameServers: NameServers = {
        invoke,
        nameServers: () => registration?.knownAt() ?? [],
      };
      const context = createBrokerContext({
        ...deps,
        config: shared,
        store,
        tables,
        storeHost: hostField(shared.brokerIP1, shared.listenPort),
        filters,
        ...(options.settings === undefined ? {} : { settings: options.settings }),
        reach: nameServers,
        createBackup: backups && ((parts) => new backups.BrokerBackup(parts, deps.bucket)),
        hasHaPort: options.haPort !== undefined,
        serverState: {
          network: () => ({
            listenHost: host,
            connections: server.channels.size,
            nameServers: registration?.states() ?? [],
            exposure,
          }),
          haInfo: () => replication?.ha.runtimeInfo(),
          ledgerInfo: () => ledger?.replication,
        },
        announce: async () => registration?.start(),
        isFollowing: () => (replication?.ha ?? ledger)?.isFollowing ?? true,
        registerTopics: (topics) => void registration?.registerTopics(topics.map((topic) => topic.topicName)),
        spreadTopic: (topic) => {
          if (context.config.gantrySpreadNewTopics) spread?.add(topic);
        },
      });
      undo.push(() => context.pop.close());
      undo.push(async () => context.backup?.close());
      warnOfBucket(context);
      loadTables(context);
      undo.push(async () => context.timer.release());
      await context.timer.load();
      useTopics(context.topics);
      const tier = await openJavaTier(context);
      undo.push(async () => tier?.close());
      const lowered = context.offsets.clampTo(store);
      if (lowered > 0) logger.warn(`${lowered} consumer offsets lay beyond their queue's end and were moved to it`);

      undo.push(async () => (replication ?? ledger)?.close());
      const { namesrvAddrs: given = '', ownNamesrvAddr } = options;
      const nameServerList = findNameServers(context, {
        given,
        hasOwn: ownNamesrvAddr !== undefined,
        network: deps.lookupNetwork,
      });
      undo.push(async () => nameServerList.stop());
      await nameServerList.refresh();
      registration = createRegistration(context, client, nameServerList, options, () => replication?.haAddress);
      if (store.ledger !== undefined) {
        const { LedgerRole } = await import('./ledger-role.ts');
        ledger = new LedgerRole(context, registration, { tls, access: replicaAccess });
      } else if (options.haPort !== undefined) {
        const { Replication } = await import('./role/replication.ts');
        replication = new Replication(context, registration, client, replicaAccess);
        await takeBackProgress(context, registration);
        await replication.listen(host, options.haPort);
      }
      spread = createTopicSpread(context, nameServers);
      const elector = ledger ?? replication?.elector;
      const elections = elector && { elector, registration };
      const serving = await serveRequests(server, context, nameServers, deps.processId ?? process.pid, elections);
      replication?.register(server);

      const running = {
        access,
        context,
        tables,
        server,
        client,
        nameServerList,
        ownNamesrvAddr,
        registration,
        replication,
        ledger,
        spread,
        tier,
        ...serving,
      };
      const broker = new Broker(port, running);
      copies.use(broker);
      await options.beforeServing?.(broker);
      broker.#startServices();
      undo.push(() => broker.#stopServices());
      if (early === undefined) await server.listen(host, port);
      if ((options.vipPort ?? true) && config.listenPort !== 0) await broker.#listenVip(host, port - VIP_PORT_OFFSET);
      if (context.role.isOnline) await registration.start();
      await replication?.start();
      await ledger?.start(host);
      void broker.failed.then(() => broker.#halt()).catch((error) => logger.error(errorText(error)));
      return broker;
    } catch (error) {
      for (const step of undo.reverse()) {
        await step().catch((second: unknown) => logger.error(`while giving up the start: ${errorText(second)}`));
      }
      throw error;
    }
  }

  /** Connects a client of the same process. Its requests go to the same processors as requests from a socket. */
  connectLoopback(peer: LoopbackPeer): LoopbackChannel {
    return this.server.connectLoopback(peer);
  }

  /**
   * Stops in order: leaves the name servers, answers requests in progress, syncs and closes the store, saves the
   * tables. A second call returns the same promise.
   */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  /** Checks logins and permissions. Requests through `connectLoopback` must be checked with it first. */
  get access(): AccessControl {
    return this.#running.access;
  }

  /**
   * The name servers at which the other brokers are found. The one in this process counts only if no other is known,
   * because the other brokers may not register there.
   */
  get nameServers(): NameServerSource {
    const { nameServerList: list, ownNamesrvAddr: own } = this.#running;
    if (own === undefined) return list;
    const addresses = (): readonly string[] => (list.addresses.length > 0 ? list.addresses : [own]);
    return {
      get addresses() {
        return addresses();
      },
      known: async () => addresses(),
      doubt: () => list.doubt(),
    };
  }

  /** Why no name server knows this broker at present. It is undefined if one does. */
  get whyUnregistered(): string | undefined {
    const states = this.registration.states();
    if (states.some(({ registered }) => registered)) return undefined;
    if (states.length === 0) return this.#running.nameServerList.error ?? 'none is configured';
    const errors = states.flatMap(({ error }) => error ?? []);
    return errors.length > 0 ? errors.join('; ') : 'it registers once it has its role in its group';
  }

  /** Slaves connect to this `ip:port`, if that port is open. */
  get haAddress(): string | undefined {
    return this.#running.replication?.haAddress;
  }

  /** Returns the streams of the log to slaves or from the master, or undefined without `haPort`. */
  get ha(): Replication['ha'] | undefined {
    return this.#running.replication?.ha;
  }

  get server(): RemotingServer {
    return this.#running.server;
  }

  /**
   * Answers the pulls that wait for messages of a topic. Their clients pull again at once, and so report their consumer
   * offset.
   */
  answerPulls(topic: string): void {
    this.#running.hold.answer(topic);
  }

  /**
   * Tells the progress of a stop: `moved` changes with each finished step, and `filesLeft` counts the files of the
   * store that must still be synced.
   */
  get stopState(): { moved: number; filesLeft: number } {
    const { moved, filesLeft } = this.context.store.closeState;
    return { moved: moved + this.#stopSteps, filesLeft };
  }

  async #stop(): Promise<void> {
    const { client, context, hold, server } = this.#running;
    if (context.settings.value('enableShutdownGracefully') === true && context.logger.failStop?.failure === undefined) {
      // Elections go on meanwhile, so that a master learns if it has been replaced.
      await this.registration.stop();
      await waitForClientsToLeave(context.settings, { ...context, clock: context.peerClock }, () => this.#stopSteps++);
    }
    this.#running.replication?.stop();
    this.#running.ledger?.stop();
    this.#running.nameServerList.stop();
    await this.registration.stop();
    this.#stopSteps++;
    hold.stop();
    context.orders.stop();
    context.pop.stopWaiting();
    context.lite.hold.stop();
    context.coldData.stop();
    await server.close(STOP_GRACE_MS);
    this.#stopSteps++;
    await context.backup?.uploadLast();
    await (this.#halting ?? this.#stopServices());
    this.#stopSteps++;
    await this.#running.replication?.close();
    await this.#running.ledger?.close();
    await context.store.close();
    this.#stopSteps++;
    if (context.logger.failStop?.failure === undefined) await this.#saveLast();
    else {
      context.timer.release();
      await context.pop.close();
    }
    context.backup?.close();
    await this.#running.tables.close();
    await client.close();
  }

  /** Ends all background work after a broken invariant. The port stays open, so that clients learn the reason. */
  #halt(): Promise<void> | undefined {
    (this.#running.replication ?? this.#running.ledger)?.stop();
    if (this.#stopping === undefined) this.#halting = this.#stopServices();
    return this.#halting;
  }

  /** Progress and offsets are saved last: they must not be ahead of the messages that are on disk (I5). */
  async #saveLast(): Promise<void> {
    const { context } = this;
    for (const service of this.#services) await service.close?.();
    context.orders.clean();
    const { topics, mappings, groups, offsets, filters, requestModes, orders } = context;
    const tables = [topics, mappings, groups, offsets, filters, requestModes, orders];
    await Promise.all(tables.map((table) => table.persistLast()));
  }

  #startServices(): void {
    const { clock, config, filters, groups, mappings, offsets, orders, requestModes, topics } = this.context;
    for (const service of this.#services) service.start();
    this.#timers.push(
      clock.every(config.flushConsumerOffsetInterval, () => {
        // Only offsets wait for this timer. The other tables are saved when they change; this repeats saves that
        // failed.
        void saveInTurn([offsets, topics, mappings, groups, requestModes]);
      }),
      clock.every(FILTER_PERIOD_MS, () => {
        for (const table of [filters, orders]) table.clean();
        void saveInTurn([filters, orders]);
      }),
    );
  }

  async #stopServices(): Promise<void> {
    for (const timer of this.#timers) timer.cancel();
    this.#running.tier?.close();
    this.#running.spread.stop();
    this.#running.routes.stop();
    for (const service of this.#services.toReversed()) {
      await service.stop();
      this.#stopSteps++;
    }
  }

  /** Listens on the second port, which only old clients need. If the port is taken, the broker runs without it. */
  async #listenVip(host: string, port: number): Promise<void> {
    if (port <= 0) return;
    try {
      await this.server.listen(host, port);
    } catch (error) {
      this.context.logger.warn(`${errorText(error)}; only clients with vipChannelEnabled=true need that port`);
    }
  }
}

function withDefaults(deps: BrokerDependencies) {
  const logger = withFailStop(withFindings(deps.logger ?? silentLogger, deps.peerClock ?? deps.clock ?? systemClock));
  const clock = guardedClock(logger, deps.clock ?? systemClock);
  return {
    ...deps,
    fs: deps.fs ?? nodeFileSystem,
    clock,
    peerClock: deps.peerClock === undefined ? clock : guardedClock(logger, deps.peerClock),
    random: deps.random ?? systemRandom,
    logger,
  };
}

interface OpenedStore {
  readonly store: MessageStore;
  readonly tables: OpenTables;
  readonly filters: ConsumerFilterManager;
  /** From now on the store asks this table about its topics. */
  readonly useTopics: (topics: TopicConfigManager) => void;
}

/**
 * Opens the store. Recovery may have to rebuild queues and filter bits, so topics and filters are read first; the
 * context's own topic table is loaded later, and then replaces that one.
 */
async function openStore(
  storeConfig: BrokerOptions['storeConfig'],
  config: BrokerConfig,
  deps: ReturnType<typeof withDefaults> & Pick<StoreDependencies, 'repair'>,
): Promise<OpenedStore> {
  const { fs, clock, logger } = deps;
  const { storePathRootDir: root, enableLmq = false } = storeConfig;
  const tables = new OpenTables(deps, root, { layout: layoutOf({ ...storeConfig, ...config }), enableLmq });
  let topics = checkTables(storeConfig, config, fs, clock, tables);
  const filters = new ConsumerFilterManager(
    { fs, clock, logger, folder: `${storeConfig.storePathRootDir}/config` },
    config,
  );
  filters.check();
  const filterBits: FilterBits = (topic, bytes, start, end) => filters.bitsOf(topic, bytes, start, end);
  const store = await MessageStore.open(storeConfig, {
    ...deps,
    isBatchTopic: (topic) => topics.select(topic)?.isBatchQueue,
    topicNames: () => Array.from(topics.all(), ({ topicName }) => topicName),
    isCompactionTopic: (topic) => {
      const found = topics.select(topic);
      return found?.isCompacted === true && !found.isBatchQueue;
    },
    filterBits,
  });
  return {
    store,
    tables,
    filters,
    useTopics: (table) => {
      topics = table;
    },
  };
}

/** Reads the tables of the folder `config`. */
function loadTables(context: BrokerContext): void {
  const { filters, groups, logger, mappings, offsets, orders, requestModes, schedule, store, topics, transactions } =
    context;
  const primary = [topics, groups, offsets, schedule.offsets];
  const missing = primary.filter((table) => table.load() === 'defaults');
  if (missing.includes(topics) && store.watermarks.wrote > 0) logger.warn(missingText(missing));
  for (const table of [mappings, filters, requestModes, orders]) table.load();
  transactions.metrics.load();
  context.drain.load();
}

function createTopicSpread({ clock, config, logger, topics }: BrokerContext, peers: NameServers): TopicSpread {
  return new TopicSpread(
    {
      clusterName: config.brokerClusterName,
      brokerName: config.brokerName,
      nameServers: peers.nameServers,
      select: (topic) => topics.select(topic),
    },
    { clock, logger, invoke: peers.invoke },
  );
}

/** Registers the request handlers, and returns the services that they need. */
async function serveRequests(
  server: RemotingServer,
  context: BrokerContext,
  nameServers: NameServers,
  processId: number,
  elections: ProcessorServices['elections'],
): Promise<Pick<RunningParts, 'routes' | 'hold'>> {
  const { clock, config, logger, peerClock, store } = context;
  const routes = new TopicRoutes({ clock, logger, ...nameServers }, config.loadBalancePollNameServerInterval);
  const hold = new PullRequestHold(peerClock, store, context.arrivals);
  context.topics.whenDeleted((topic) => hold.answer(topic));
  await registerRequestProcessors(server, context, { elections, hold, routes, processId });
  connectServer(server, context);
  return { routes, hold };
}

/** Makes the server hold back heavy senders while the store is behind, and counts connections. */
function connectServer(server: RemotingServer, { config, store, traffic }: BrokerContext): void {
  server.holdWhile(
    () => store.pressed,
    () => (config.brokerFastFailureEnable ? config.waitTimeMillsInSendQueue : Number.POSITIVE_INFINITY),
  );
  store.onProgress(() => server.ease());
  server.onConnect(() => traffic.channels.add('CONNECT'));
  server.onDisconnect(() => traffic.channels.add('CLOSE'));
}

/** Returns the warning about a store that was copied without its folder `config`. */
function missingText(tables: readonly ConfigManager[]): string {
  const files = tables.map(({ path }) => path).join(', ');
  return (
    `the store holds messages, but ${files} ${tables.length === 1 ? 'does' : 'do'} not exist: topics are hidden until they are created again, ` +
    'groups begin anew, and delayed messages may come twice. If there is a copy of the folder config, stop, and put it back'
  );
}

/**
 * Reads the tables once before the store is opened, so that a damaged file prevents the start before anything is
 * changed.
 * @throws GantryError CONFIG_FILE.
 */
function checkTables(
  storeConfig: BrokerOptions['storeConfig'],
  config: BrokerConfig,
  fs: FileSystem,
  clock: Clock,
  tables: OpenTables,
): TopicConfigManager {
  const deps = { fs, clock, logger: silentLogger, tables, folder: `${storeConfig.storePathRootDir}/config` };
  const topics = new TopicConfigManager(deps, config, () => {});
  const groups = new SubscriptionGroupManager(deps, config);
  const offsets = new ConsumerOffsetManager(deps, config, storeConfig.enableLmq);
  const mappings = new TopicQueueMappingManager(deps, config.brokerName);
  const modes = new MessageRequestModeManager(deps);
  const orders = new QueueLevelConsumerManager(deps, NO_ORDER_TABLES);
  for (const table of [topics, mappings, groups, offsets, modes, orders]) table.check();
  if (config.timerWheelEnable) checkTimerFiles(fs, storeConfig.storePathRootDir, config.mappedFileSizeTimerLog);
  return topics;
}
