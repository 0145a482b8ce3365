// Turns the restored log and tables into an ordinary store. Queues, index and checkpoint are built by a start of the
// store itself, which saves its progress. A Java broker could not build the timer's files, so they are built here too.

import { type Clock, errorText, GantryError, type Logger, silentLogger } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { buildTimerInPlace, continueBatchQueues, StoreDirectory, type StoreSettings } from '../../offline/index.ts';
import { isInternalTopic } from '../../protocol/index.ts';
import { isLightQueue, MessageStore, writeFirstSums } from '../../store/index.ts';
import type { RestorePlan } from './plan.ts';
import { KEEPS_JAVA_OUT } from './work-directory.ts';
import { hasAllKeys } from './write-compacted.ts';
import { queueEndsOf } from './write-tables.ts';

interface BuildDependencies {
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface BuiltStore {
  readonly topics: number;
  readonly groups: number;
  /** The messages in the queues of users' topics. */
  readonly messages: number;
  /** The store time of the last record, if there is one. */
  readonly newestMs: number | undefined;
}

const MAX_NAMED = 10;
/** These warnings of the store's start are normal here: expired queues, missing queues, and the restore's own file. */
const EXPECTED = ['messages are gone from the log', 'they are built from the log', KEEPS_JAVA_OUT];

/** The store is closed and durable on return. @throws GantryError STORE_DAMAGED, IO, DISK_FULL, CONFIG_UNSUPPORTED */
export async function buildStore(
  deps: BuildDependencies,
  settings: StoreSettings,
  plan: RestorePlan,
): Promise<BuiltStore> {
  const { fs, clock, logger } = deps;
  const root = settings.storePathRootDir;
  const directory = new StoreDirectory(fs, root, settings, clock);
  const { topics } = directory;
  const attribute = (topic: string, name: string): unknown =>
    (topics.get(topic)?.['attributes'] as Record<string, unknown> | undefined)?.[name];
  const isBatchTopic = (topic: string): boolean | undefined =>
    topics.has(topic) ? attribute(topic, 'queue.type') === 'BatchCQ' : undefined;
  const isCompactionTopic = (topic: string): boolean =>
    attribute(topic, 'cleanup.policy') === 'COMPACTION' && !isBatchTopic(topic);

  // No file may expire while the store is being built, and the background pass need not run.
  const config = {
    ...settings,
    fileReservedTime: 2 ** 31 - 1,
    gantryLocalReservedBytes: 0,
    cleanFileForciblyEnable: false,
    gantryCheckBytesPerSecond: 0,
  };
  const store = await MessageStore.open(config, {
    fs,
    clock,
    logger: startLogger(logger),
    isBatchTopic,
    isCompactionTopic,
    topicNames: () => topics.keys(),
    // With self-repair, the durable mark tells the next start that it may trust the checksums that are written below.
    repair: {},
  });
  let messages = 0;
  const nameless = new Set<string>();
  for (const { topic, queueId } of store.queues()) {
    if (isInternalTopic(topic) || isLightQueue(topic)) continue;
    const count = store.maxOffsetInQueue(topic, queueId) - store.minOffsetInQueue(topic, queueId);
    messages += count;
    if (count > 0 && !topics.has(topic)) nameless.add(topic);
  }
  const expired = [...queueEndsOf(plan)].filter(
    ({ topic, queueId }) => plan.from > 0 && isBatchTopic(topic) && store.maxOffsetInQueue(topic, queueId) === 0,
  );
  const { end, damage } = store.recovery;
  await store.close();
  if (fs.stat(`${root}/abort`) !== undefined) throw new GantryError('IO', `${root} could not be closed in order`);
  if (end < plan.end) logger.warn(`the log ends at ${end} and not at ${plan.end}: ${errorText(damage)}`);

  await continueBatchQueues(deps, settings, plan.from, expired);
  const built = directory.reread();
  // If timers are in RocksDB, or older messages stay in the bucket, the broker builds the timer at its first start.
  if (!settings.timerRocksDBEnable && !plan.leavesOlder) await buildTimerInPlace(built, settings);
  if (settings.gantrySelfRepair) {
    const read = (offset: number, into: Uint8Array): Uint8Array => built.log.read(offset, into);
    writeFirstSums(fs, root, { start: plan.from, end, fileSize: settings.mappedFileSizeCommitLog, read });
  }

  if (nameless.size > 0) {
    logger.warn(
      `the log has messages of ${listOf(nameless)}, which the restored topics lack; create them to read them`,
    );
  }
  const compacted = hasAllKeys(plan) ? [] : [...topics.keys()].filter(isCompactionTopic);
  if (compacted.length > 0) {
    logger.warn(
      `of the compacted topics ${listOf(compacted)}, keys may be missing whose messages are older than the restored log`,
    );
  }
  return {
    topics: [...topics.keys()].filter((topic) => !isInternalTopic(topic)).length,
    groups: built.tables.entries('subscriptionGroups').size,
    messages,
    newestMs: built.logEnd().time,
  };
}

function startLogger(logger: Logger): Logger {
  return {
    ...silentLogger,
    info: (text) => logger.info(text),
    warn: (text) => (EXPECTED.some((words) => text.includes(words)) ? undefined : logger.warn(text)),
    error: (text) => logger.error(text),
  };
}

function listOf(names: Iterable<string>): string {
  const all = [...names];
  return all.slice(0, MAX_NAMED).join(', ') + (all.length > MAX_NAMED ? ` and ${all.length - MAX_NAMED} more` : '');
}
