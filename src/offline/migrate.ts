// Moves the queues of a stopped store between files and RocksDB. Topics, groups and offsets are written as the JSON
// files that RocketMQ reads with the new settings.
//
// The new queues are built from the log, since files lack the store times that rows need. They are compared with the
// old ones, and only then swapped for them. All of it goes through the journal.

import { countOf, GantryError, isJsonObject } from '../common/index.ts';
import { SCHEDULE_TOPIC } from '../protocol/index.ts';
import { queueName } from '../store/index.ts';
import { TABLE_NAMES, type TableLayout, usesLightFile } from '../store/tables/index.ts';
import { journaled, undoLast, unfinishedJournal } from './journal.ts';
import { buildInto, checkCanBuild, installPart, requireLogFiles } from './rebuild.ts';
import { knownSettings, settingsOf } from './settings.ts';
import { type Progress, StoreDirectory } from './store-directory.ts';
import { byName, differences, type QueueFiles, type QueueKind, STORE_TYPES } from './verify/index.ts';

const COMMAND = 'migrate';

export interface MigrateOptions {
  readonly to: QueueKind;
  readonly write: boolean;
  /** Reports the progress of the build, in bytes of the log. */
  readonly building?: Progress | undefined;
  /** Reports the progress of the comparison, in units. */
  readonly comparing?: Progress | undefined;
}

export interface Migration {
  readonly from: readonly QueueKind[];
  readonly to: QueueKind;
  readonly tables: { from: TableLayout; to: TableLayout };
  /** False if the store is of the wanted kind already. */
  readonly isNeeded: boolean;
  readonly queues: number;
  readonly units: number;
  /** What a broker needs to start on the result. */
  readonly settings: Readonly<Record<string, string | number | boolean>>;
  readonly notes: readonly string[];
  /** The folder of the journal. It is present only if the store was changed. */
  readonly journal?: string;
}

/** The caller holds the store's lock if it writes. @throws GantryError; the store is then unchanged. */
export async function migrateStore(given: StoreDirectory, options: MigrateOptions): Promise<Migration> {
  const store = withoutHalfMove(given, options.write);
  const plan = planOf(store, options.to);
  if (!options.write || !plan.isNeeded) return plan;
  const notes = [...plan.notes];
  const journal = await journaled(store, COMMAND, async (changes) => {
    if (store.log.files.length > 0) {
      const move = { to: options.to, wholeBelow: wholeBelow(store) };
      notes.push(...(await buildInto(store, changes.staging, { parts: ['queues'], move, progress: options.building })));
      await compare(store, changes.staging, options.comparing);
    }
    store.tables.build(changes.staging, {}, usesLightFile(plan.settings));
    store.tables.install(changes);
    installPart(store, changes, 'queues');
    for (const name of ['durable', 'queue-bounds.json']) changes.setAside(`${store.root}/gantry/${name}`);
  });
  return { ...plan, ...totalsOf(store.reread()), notes, journal };
}

/** Undoes an interrupted move. */
function withoutHalfMove(store: StoreDirectory, write: boolean): StoreDirectory {
  if (unfinishedJournal(store) === undefined) return store;
  const { command = COMMAND, paths } = undoLast(store, false);
  if (command !== COMMAND || (!write && paths.length === 0)) return store;
  if (!write) throw new GantryError('STORE_DAMAGED', `a move of ${store.root} was interrupted; run this with --yes`);
  undoLast(store, true);
  return store.reread();
}

function planOf(store: StoreDirectory, to: QueueKind): Migration {
  const { savedQueues, tables } = store;
  store.requireLibrary();
  const hasLog = store.log.files.length > 0;
  const isNeeded = savedQueues.kinds.some((kind) => kind !== to) || (to === 'file' && !tables.areOnlyFiles);
  const settings = settingsFor(store, to, isNeeded);
  if (isNeeded) {
    if (hasLog || store.queues.length > 0) requireLogFiles(store);
    checkCanBuild(store, ['queues'], [to]);
    for (const name of TABLE_NAMES) tables.require(name);
    requireReadable(store);
    if (to === 'rocksdb') requirePlainTopics(store);
  }
  const layouts = { from: tables.layout, to: isNeeded ? 'json' : tables.layout };
  return { from: savedQueues.kinds, to, tables: layouts, isNeeded, ...totalsOf(store), settings, notes: tables.notes };
}

function settingsFor(store: StoreDirectory, to: QueueKind, isNeeded: boolean): Migration['settings'] {
  const { layout, enableLmq } = store.tables;
  const known = knownSettings(store);
  const settings: Record<string, string | number | boolean> = {
    storeType: STORE_TYPES[to],
    rocksdbCQDoubleWriteEnable: false,
  };
  // With v2, RocketMQ would not read the JSON files.
  if (isNeeded && (layout === 'v2' || known.configManagerVersion === 'v2')) settings['configManagerVersion'] = 'v1';
  if (enableLmq) settings['enableLmq'] = true;
  if (to === 'file') settings['mappedFileSizeConsumeQueue'] = settingsOf(store).mappedFileSizeConsumeQueue;
  else {
    if (known.useSeparateStorePathForRocksdbCQ) settings['useSeparateStorePathForRocksdbCQ'] = true;
    if (known.enableConsumeQueueExt) settings['enableConsumeQueueExt'] = false;
  }
  return settings;
}

function requireReadable(store: StoreDirectory): void {
  const [fault] = [...store.queues.flatMap(({ bytes }) => bytes.odd), ...store.unreadable, ...store.tables.faults];
  if (fault !== undefined) refuse(`${fault.file}: ${fault.reason}`);
}

function requirePlainTopics(store: StoreDirectory): void {
  const isCompacted = (topic: string): boolean => {
    const attributes = store.topics.get(topic)?.['attributes'];
    return isJsonObject(attributes) && attributes['cleanup.policy'] === 'COMPACTION';
  };
  const topics = new Set([...store.topics.keys(), ...store.queues.map(({ topic }) => topic)]);
  const others = [...topics].filter((topic) => store.isBatchTopic(topic) || isCompacted(topic));
  if (others.length === 0) return;
  const which = `${countOf(others.length, 'such topic')} (${others.slice(0, 10).join(', ')})`;
  throw new GantryError(
    'CONFIG_UNSUPPORTED',
    `batch queues and compacted topics need files, and the store has ${which}`,
  );
}

function totalsOf({ queues, log }: StoreDirectory): Pick<Migration, 'queues' | 'units'> {
  return { queues: queues.length, units: queues.reduce((sum, one) => sum + one.end - one.firstFrom(log.start), 0) };
}

/** Returns the physical offset below which the old queues are known to be complete, even after a crash. */
function wholeBelow(store: StoreDirectory): number {
  const { savedQueues, marks } = store;
  const kinds = settingsOf(store).enableMultiDispatch ? savedQueues.kinds : [];
  const ends = [savedQueues.main, ...kinds].map((kind) => savedQueues.reachOf(kind));
  if (!marks.isClean && savedQueues.main === 'file') ends.push(store.offsetAt(marks.checkpoint.logicsMsgTimestamp));
  return Math.min(...ends);
}

/**
 * Every unit of the old queues must be in the new ones, at its offset. The new ones may be longer, if the old ones
 * lagged behind the log.
 */
async function compare(store: StoreDirectory, staging: string, progress?: Progress): Promise<void> {
  const { log, marks, given } = store;
  const built = new StoreDirectory(store.writableFs, staging, {}, store.clock, log.folders);
  try {
    const copies = byName(built.queues);
    const limit = marks.isClean ? Number.POSITIVE_INFINITY : Math.min(wholeBelow(store), store.logEnd().end);
    const total = totalsOf(store).units;
    let done = 0;
    for (const old of store.queues) {
      // The broker crashed before it had removed the queues of a deleted topic.
      if (old.physicalEnd <= marks.deleted.endOf(old.topic) && marks.deleted.endOf(old.topic) > 0) continue;
      const from = old.firstFrom(log.start);
      const to = marks.isClean ? old.end : old.firstFrom(Math.max(limit, log.start));
      if (!old.isBatch && to > 0) compareQueue(old, copies.get(queueName(old)), from, to, given.messageDelayLevel);
      done += to - from;
      progress?.(done, total);
    }
    for (const one of [store, built]) requireReadable(one);
  } finally {
    await built.savedQueues.close();
  }
}

function compareQueue(old: QueueFiles, copy: QueueFiles | undefined, from: number, to: number, levels?: string): void {
  const name = queueName(old);
  if (copy === undefined || copy.end < to) refuse(`${name} ends at ${to}, and by the log at ${copy?.end ?? 0}`);
  for (const { ordinal: queueOffset, field } of differences(old, copy, from, to)) {
    if (field === 'record' || old.topic !== SCHEDULE_TOPIC) {
      refuse(`${name} offset ${queueOffset} has another ${field} than the log gives it`);
    }
    // If the broker's own delay levels were given, a difference only means that the levels were changed after the
    // message was stored. If they were not given, ask the user for them.
    if (levels === undefined) {
      const advice = "name the broker's configuration file with -c, or its levels with --messageDelayLevel";
      throw new GantryError('CONFIG_VALUE', `delayed messages were stored with other delay levels; ${advice}`);
    }
  }
}

function refuse(reason: string): never {
  throw new GantryError('STORE_DAMAGED', `${reason}; nothing was moved, run gantry store repair --dry-run first`);
}
