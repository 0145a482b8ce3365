// Opens a broker's store, and reads the tables in its folder `config`.

import { BROKER_SETTINGS, checkConfig, STORE_SETTINGS } from '../common/config/index.ts';
import { onlyLogging, silentLogger, warningLogger } from '../common/index.ts';
import type { DiskDependencies, FileSystem } from '../io/index.ts';
import {
  checkStoreConfig,
  checkTimerFiles,
  type FilterBits,
  type LoadDependencies,
  lockForWriting,
  MessageStore,
  type ReleaseStore,
  saveBrokerName,
  savedBrokerName,
} from '../store/index.ts';
import {
  databasesIn,
  importTables,
  layoutOf,
  leaveLightFile,
  readTable,
  type TableName,
  type TableSettings,
  usesLightFile,
} from '../store/tables/index.ts';
import type { BrokerConfig } from './base/broker-config.ts';
import type { ConfigDependencies, ConfigManager } from './base/config-manager.ts';
import { EntryTable } from './base/entry-table.ts';
import type { BrokerContext } from './broker-context.ts';
import type { BrokerOptions, ResolvedDependencies } from './broker-options.ts';
import { NO_ORDER_TABLES, QueueLevelConsumerManager } from './consume/pending/queue-level-consumer-manager.ts';
import { MessageRequestModeManager } from './state/assignment/message-request-mode-manager.ts';
import { ConsumerFilterManager } from './state/filter/consumer-filter-manager.ts';
import { ConsumerOffsetManager } from './state/offset/consumer-offset-manager.ts';
import { TopicQueueMappingManager } from './state/statictopic/topic-queue-mapping-manager.ts';
import { readGroups, SubscriptionGroupManager } from './state/subscription/subscription-group-manager.ts';
import { readTopics, TopicConfigManager } from './state/topic/topic-config-manager.ts';

interface OpenedStore {
  readonly store: MessageStore;
  readonly filters: ConsumerFilterManager;
  /** Gives the store the broker's own table of topics, in place of the copy that was read for its recovery. */
  readonly useTopics: (topics: TopicConfigManager) => void;
}

/**
 * Checks the settings that a program has given, takes the store's lock, and recalls the broker's name. The lock also
 * covers users and tables, which are written before the store opens and after it has closed.
 */
export function takeBrokerStore(
  given: BrokerOptions,
  fs: FileSystem,
): { options: BrokerOptions; release: ReleaseStore } {
  if (given.deps?.isTaken) return { options: given, release: () => {} };
  const logger = given.deps?.logger ?? warningLogger;
  const storeConfig = checkStoreConfig(given.storeConfig, logger);
  const config = checkConfig(given.config ?? {}, [BROKER_SETTINGS, STORE_SETTINGS], (text) => logger.warn(text));
  const release = lockForWriting(fs, storeConfig, logger);
  const brokerName = config.brokerName ?? savedBrokerName(fs, storeConfig.storePathRootDir);
  if (brokerName !== undefined) config.brokerName = brokerName;
  return { options: { ...given, config, storeConfig }, release };
}

/**
 * Opens the store. Its recovery may have to rebuild queues and filter bits, and needs the topics and filters for that,
 * so they are read first. The topics are read into a temporary table, which `useTopics` replaces later.
 */
export async function openStore(
  storeConfig: BrokerOptions['storeConfig'],
  config: BrokerConfig,
  deps: ResolvedDependencies & Pick<LoadDependencies, 'repair'>,
): Promise<OpenedStore> {
  const { fs, clock, logger, findings, failStop, recordEvent } = deps;
  const root = storeConfig.storePathRootDir;
  const files = { fs, clock, logger, findings, failStop, recordEvent, folder: `${root}/config` };
  let topics = checkTables({ ...files, ...onlyLogging(silentLogger) }, config, storeConfig);
  if (config.timerWheelEnable) checkTimerFiles(fs, root, config.mappedFileSizeTimerLog);
  const filters = new ConsumerFilterManager(files, config);
  filters.check();
  const filterBits: FilterBits = filters.bitsOf.bind(filters);
  const store = await MessageStore.open(storeConfig, {
    ...deps,
    isTaken: true,
    isBatchTopic: (topic) => topics.select(topic)?.isBatchQueue,
    topicNames: () => Array.from(topics.all(), ({ topicName }) => topicName),
    isCompactionTopic: (topic) => {
      const found = topics.select(topic);
      return found?.isCompacted === true && !found.isBatchQueue;
    },
    filterBits,
  });
  try {
    prepareTables(deps, config, storeConfig);
  } catch (error) {
    await store.close().catch(() => {});
    throw error;
  }
  // The name is saved only now, because it tells the next import that Gantry has run on the JSON files.
  saveBrokerName(fs, root, config.brokerName, logger);
  return {
    store,
    filters,
    useTopics: (table) => {
      topics = table;
    },
  };
}

type TablePlace = Pick<BrokerOptions['storeConfig'], 'storePathRootDir' | 'storeType' | 'enableLmq'>;

const ENTRY_CHECKS = { topics: readTopics, subscriptionGroups: readGroups, consumerOffsets: () => {} };

function tableSettings(config: BrokerConfig, place: TablePlace): TableSettings {
  return { layout: layoutOf({ ...config, storeType: place.storeType }), hasLightFile: usesLightFile(place) };
}

/** Brings topics, groups and offsets into the JSON files from which the broker loads them. */
export function prepareTables(deps: DiskDependencies, config: BrokerConfig, place: TablePlace): void {
  const settings = tableSettings(config, place);
  importTables(deps, place.storePathRootDir, settings, ENTRY_CHECKS);
  if (!settings.hasLightFile) leaveLightFile(deps, place.storePathRootDir);
}

const CRASH_TEXT = 'The broker has started, and had not shut down gracefully before.';

/** Reads the tables of the folder `config`, and returns whether the store came with a table of topics. */
export function loadTables(context: BrokerContext): boolean {
  const { groups, logger, findings, offsets, schedule, state, store, topics, transactions } = context;
  const primary: ConfigManager[] = [topics, groups, offsets, schedule.offsets];
  const missing = primary.filter((table) => table.load() === 'defaults');
  if (missing.includes(topics) && store.watermarks.wrote > 0) logger.warn(missingText(missing));
  const loaded = [...primary, offsets.starts, offsets.pendingResets];
  for (const table of state.registry.tables) if (!loaded.includes(table)) table.load();
  findings.sendEventsTo((event) => context.history.record(event));
  if (!store.recovery.clean) context.history.record({ kind: 'crash', text: CRASH_TEXT });
  transactions.metrics.load();
  context.drain.load();
  return !missing.includes(topics);
}

/** Returns the warning about a store that was copied without its folder `config`. */
function missingText(tables: readonly ConfigManager[]): string {
  const files = tables.map(({ path }) => path).join(', ');
  return (
    `the store holds messages, but ${files} ${tables.length === 1 ? 'does' : 'do'} not exist: topics are hidden until they are created again, ` +
    'groups begin from scratch, and delayed messages may come twice. If there is a copy of the folder config, stop, and put it back'
  );
}

/**
 * Reads the tables once before the store is opened, so that a damaged file prevents the start before anything is
 * changed.
 * @throws GantryError CONFIG_FILE.
 */
export function checkTables(deps: ConfigDependencies, config: BrokerConfig, place: TablePlace): TopicConfigManager {
  const { storePathRootDir: root, enableLmq, storeType } = place;
  const settings = tableSettings(config, place);
  const hasDatabases = databasesIn(deps.fs, root).length > 0;
  const imported = (name: TableName) =>
    hasDatabases ? readTable(deps, root, name, settings, ENTRY_CHECKS[name])?.json : undefined;
  const topics = new TopicConfigManager(deps, config, () => {});
  const groups = new SubscriptionGroupManager(deps, config);
  const offsets = new ConsumerOffsetManager(deps, config, enableLmq, storeType);
  const mappings = new TopicQueueMappingManager(deps, config.brokerName);
  const modes = new MessageRequestModeManager(deps);
  const orders = new QueueLevelConsumerManager(deps, NO_ORDER_TABLES);
  topics.check(imported('topics'));
  groups.check(imported('subscriptionGroups'));
  offsets.check(imported('consumerOffsets'));
  for (const table of [mappings, modes, orders, orders.byKey]) table.check();
  return topics;
}

/** Returns the users that have a version, which deleted ones keep. @throws GantryError CONFIG_FILE */
export function versionedUsers(
  { clock, fs }: Pick<ResolvedDependencies, 'clock' | 'fs'>,
  root: string,
): Iterable<string> {
  const files = { clock, fs, ...onlyLogging(silentLogger), folder: `${root}/config` };
  const versions = new EntryTable(files, 'gantryUserVersions.json');
  versions.check();
  return versions.keys();
}

/** Loads what plain_acl.yml has said. The users are needed before the store opens. */
export function fileUserTable(deps: Omit<ConfigDependencies, 'folder'>, root: string): EntryTable {
  const table = new EntryTable({ ...deps, folder: `${root}/config` }, 'gantryFileUsers.json', { isReadOffline: true });
  table.load();
  return table;
}
