// Defines and checks the options of startBroker and startCluster. A setting that is misspelt or in the wrong place
// would otherwise make a test pass or fail for a reason that nobody can see.

import { type BrokerConfig, defaultBrokerConfig } from '../broker/index.ts';
import type { TopicSettings } from '../client/index.ts';
import { defaultNamesrvConfig, type NamesrvConfig } from '../cluster/namesrv/index.ts';
import { BROKER_TABLES, NAMESRV_TABLES, PROXY_TABLES } from '../common/config/index.ts';
import {
  type Clock,
  checkFields,
  GantryError,
  is,
  isRecord,
  type Logger,
  nearestName,
  type Random,
  type Rule,
  type Rules,
  type Warn,
} from '../common/index.ts';
import type { MemoryDisk } from '../io/index.ts';
import { defaultProxyConfig, type ProxyConfig } from '../proxy/index.ts';
import { defaultStoreConfig, type MessageStoreConfig } from '../store/index.ts';
import { FAULT_RULES, type Faults } from './faults.ts';

/** A topic's settings. The defaults are those of `AdminClient.createTopic`. */
export type TestTopic = Omit<TopicSettings, 'cluster' | 'brokerAddr' | 'discard'>;

/** A group's settings: fields of RocketMQ's SubscriptionGroupConfig. */
export interface TestGroup {
  /** True for a group that reads FIFO topics. The default is false. */
  consumeMessageOrderly?: boolean;
  /** Makes the group orderly, by key or by queue. */
  order?: 'key' | 'queue';
  /** Failures after which a message becomes a dead letter. The default is 16. */
  retryMaxTimes?: number;
  /** Any other field of RocketMQ's SubscriptionGroupConfig. */
  readonly [field: string]: unknown;
}

/** The options of `startBroker`. All of them may be left out. */
export interface StartBrokerOptions {
  /** The port of the broker. The default, 0, takes a free one. */
  port?: number;
  /** The port of the name server. The default, 0, takes a free one. */
  namesrvPort?: number;
  /**
   * The broker joins the name server at this `host:port`, and none is started. Use it for tests with several brokers.
   */
  namesrvAddress?: string;
  /**
   * These topics are created at the start. Give a list of names, or settings by name. Other topics are created when a
   * client first uses them.
   */
  topics?: readonly string[] | Readonly<Record<string, TestTopic>>;
  /**
   * These consumer groups are created at the start. Give a list of names, or settings by name. Other groups are created
   * by their first use.
   */
  groups?: readonly string[] | Readonly<Record<string, TestGroup>>;
  /**
   * The path of a file for `gantry definitions apply`. Its topics, groups and quotas are created on every broker, before
   * `topics` and `groups`. Its users are left out, since a test broker checks none.
   */
  definitions?: string;
  /**
   * All files go into this folder. It is created if needed, and left as it is at the end. By default, the disk is in
   * memory. The broker's store is its sub-folder `store`, which is locked while the broker runs.
   */
  dir?: string;
  /**
   * Give a disk in memory to inject faults, or to reopen it after a crash. The default is a new one. It can't be
   * combined with `dir`.
   */
  disk?: MemoryDisk;
  /**
   * The broker's clock. The default is a new TestClock, which runs in real time, and which `TestBroker.advance` moves
   * ahead. To keep the moved time for another broker, give both the same TestClock. A FakeClock stands still until the
   * test moves it.
   */
  clock?: Clock;
  /** Seeds the random choices, such as what survives a power failure. The default is 1, so runs are repeatable. */
  seed?: number;
  /** A random source to use instead of `seed`. */
  random?: Random;
  /** These faults are injected from the start. Change them later through `TestBroker.faults`. */
  faults?: Partial<Faults>;
  /**
   * Gets the broker's log lines. By default they are dropped, but warnings about these options and about arguments go
   * to standard error.
   */
  logger?: Logger;
  /** The settings of the broker, by RocketMQ's names. */
  config?: Partial<Omit<BrokerConfig, 'listenPort' | 'brokerIP1'>>;
  /** The settings of the store, by RocketMQ's names. */
  storeConfig?: Partial<Omit<MessageStoreConfig, 'storePathRootDir'>>;
  /** The settings of the name server, by RocketMQ's names. */
  namesrvConfig?: Partial<NamesrvConfig>;
  /**
   * The settings of the gRPC proxy, by RocketMQ's names. Its port is a free one unless `grpcServerPort` names another.
   */
  proxyConfig?: Partial<ProxyConfig>;
}

/** The options of `startCluster`. All of them may be left out. Topics, groups and settings apply to every broker. */
export interface StartClusterOptions
  extends Omit<StartBrokerOptions, 'port' | 'namesrvAddress' | 'dir' | 'disk' | 'clock'> {
  /** The number of broker groups, named broker-a, broker-b and so on. It is at most 8, and the default is 1. */
  brokers?: number;
  /**
   * The number of brokers in each group, the master included. It is at most 5, and the default is 1. With more than
   * one, a controller elects the masters, and a group takes sends while at least two of its brokers are in sync.
   */
  replicas?: number;
}

const MAX_BROKERS = 8;
const MAX_REPLICAS = 5;
const PORT = is.whole(0, 65_535);
const NAMES: Rule = {
  allowed: 'an array of names, or an object that has an object of settings for each name',
  passes: (value) => is.listOf(is.text).passes(value) || (isRecord(value) && Object.values(value).every(isRecord)),
};

const RULES: Rules<StartBrokerOptions> = {
  port: PORT,
  namesrvPort: PORT,
  namesrvAddress: is.text,
  topics: NAMES,
  groups: NAMES,
  definitions: is.text,
  dir: { allowed: 'the path of a folder', passes: (value) => typeof value === 'string' && value !== '' },
  disk: is.having('a MemoryFileSystem', 'open', 'kill', 'powerCut'),
  clock: is.having('a clock', 'now', 'monotonic', 'after', 'every', 'soon'),
  seed: is.harmless(is.number()),
  random: is.having('a source of random numbers', 'int', 'fraction'),
  faults: is.object,
  logger: is.having('a logger', 'debug', 'info', 'warn', 'error'),
  config: is.object,
  storeConfig: is.object,
  namesrvConfig: is.object,
  proxyConfig: is.object,
};

const { port: _port, namesrvAddress: _namesrvAddress, dir: _dir, disk: _disk, clock: _clock, ...SHARED_RULES } = RULES;
const CLUSTER_RULES: Rules<StartClusterOptions> = {
  ...SHARED_RULES,
  brokers: is.whole(1, MAX_BROKERS),
  replicas: is.whole(1, MAX_REPLICAS),
};

const SECTIONS = {
  config: defaultBrokerConfig,
  storeConfig: () => defaultStoreConfig(''),
  namesrvConfig: defaultNamesrvConfig,
  proxyConfig: defaultProxyConfig,
} as const;
type Section = keyof typeof SECTIONS;
const SECTION_NAMES = Object.keys(SECTIONS) as Section[];

/** Describes a function whose options are checked. */
interface Starter {
  readonly name: string;
  readonly rules: Readonly<Record<string, Rule>>;
  /** Maps each setting that this function chooses itself to the hint for a test that tries to set it. */
  readonly chosen: ReadonlyMap<string, string>;
}

const BROKER: Starter = {
  name: 'startBroker',
  rules: RULES,
  chosen: new Map([
    ['listenPort', 'use the option port or namesrvPort'],
    ['brokerIP1', 'a test broker listens on 127.0.0.1'],
    ['storePathRootDir', 'use the option dir'],
    ['namesrvAddr', 'use the option namesrvAddress'],
  ]),
};

const each = (names: string, hint: string): Array<[string, string]> => names.split(' ').map((name) => [name, hint]);
const CLUSTER: Starter = {
  name: 'startCluster',
  rules: CLUSTER_RULES,
  chosen: new Map([
    ...each('port listenPort haListenPort', 'the brokers of a test cluster take free ports'),
    ...each('brokerIP1 brokerIP2', 'a test cluster listens on 127.0.0.1'),
    ...each('dir disk storePathRootDir', 'each broker of a test cluster has a disk in memory'),
    ...each('namesrvAddr namesrvAddress', 'a test cluster has a name server of its own'),
    ...each('clock', 'elections need the real time; advance() moves the time of messages'),
    ...each('brokerName', 'the groups are named broker-a, broker-b and so on'),
    ...each('brokerId brokerRole controllerAddr enableControllerMode enableDLegerCommitLog', 'use the option replicas'),
  ]),
};

/** Returns the checked options, with the ignored ones removed. @throws GantryError CONFIG_VALUE */
export function checkStartOptions(given: StartBrokerOptions, warn: Warn): StartBrokerOptions {
  const options = checkOptions(BROKER, given, warn);
  if (options.namesrvAddress !== undefined && (options.namesrvConfig ?? options.namesrvPort) !== undefined) {
    throw new GantryError(
      'CONFIG_VALUE',
      'namesrvAddress names a name server that runs already, so give namesrvConfig and namesrvPort to the broker that starts it',
    );
  }
  return options;
}

/** Returns the checked options, with the ignored ones removed. @throws GantryError CONFIG_VALUE */
export function checkClusterOptions(given: StartClusterOptions, warn: Warn): StartClusterOptions {
  return checkOptions(CLUSTER, given, warn);
}

function checkOptions<T extends StartBrokerOptions>(starter: Starter, given: T, warn: Warn): T {
  const options = checkFields(given, starter.rules as Rules<T>, {
    what: `the options of ${starter.name}`,
    warn,
    hint: (name) => hintFor(starter, name),
  });
  if (options.faults !== undefined) options.faults = checkFields(options.faults, FAULT_RULES, { what: 'faults', warn });
  for (const section of SECTION_NAMES) {
    const settings = options[section];
    if (settings !== undefined) Object.assign(options, { [section]: checkSection(starter, section, settings, warn) });
  }
  return options;
}

function checkSection(starter: Starter, section: Section, settings: object, warn: Warn): object {
  const rows = [...BROKER_TABLES, ...NAMESRV_TABLES, ...PROXY_TABLES].flatMap((table) => table.settings);
  const types = new Map(rows.map(({ key, type }) => [key, type]));
  const rules: Record<string, Rule> = {};
  for (const [name, fallback] of Object.entries(SECTIONS[section]())) {
    if (starter.chosen.has(name)) continue;
    const type = types.get(name);
    rules[name] = typeof type === 'object' && typeof fallback === 'string' ? is.oneOf(...type) : ruleLike(fallback);
  }
  // A real setting that a test broker does not read is no mistake.
  const isUnread = (name: string): boolean =>
    types.has(name) && !starter.chosen.has(name) && sectionOf(name) === undefined;
  const hint = (name: string): string | undefined => (isUnread(name) ? undefined : hintFor(starter, name, section));
  return checkFields(settings, rules, { what: section, warn, hint });
}

/**
 * A setting takes values of the type of its default. Ranges aren't checked, since tests want tiny files and short
 * times.
 */
function ruleLike(fallback: unknown): Rule {
  if (typeof fallback === 'number') return is.number();
  if (typeof fallback === 'boolean') return is.boolean;
  if (typeof fallback === 'string') return is.text;
  return {
    allowed: 'a value of the setting',
    passes: (value) => typeof value !== 'function' && typeof value !== 'symbol',
  };
}

function sectionOf(name: string): Section | undefined {
  return SECTION_NAMES.find((section) => Object.hasOwn(SECTIONS[section](), name));
}

/** Returns a hint for a name that is unknown in a section, or among the options themselves. */
function hintFor(starter: Starter, name: string, section?: Section): string | undefined {
  const chosen = starter.chosen.get(name);
  if (chosen !== undefined) return chosen;
  const home = sectionOf(name);
  if (home !== undefined) return `it belongs in ${home}`;
  if (Object.hasOwn(starter.rules, name)) return `it is an option of ${starter.name} itself`;
  const near = nearestName(name, Object.keys(section === undefined ? starter.rules : SECTIONS[section]()));
  if (near !== undefined) return `did you mean ${near}?`;
  const far = nearestName(
    name,
    SECTION_NAMES.flatMap((other) => Object.keys(SECTIONS[other]())),
  );
  return far === undefined ? undefined : `did you mean ${far} in ${sectionOf(far)}?`;
}
