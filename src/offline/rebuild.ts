// Builds parts of a store again from its log. The new files are made beside the old ones, and then replace them.

import { basename } from 'node:path';
import { countOf, GantryError } from '../common/index.ts';
import { makeDirectoryDurably, writeWhole } from '../io/index.ts';
import { isLightQueue, type QueueEnd, withTopicFolders } from '../store/index.ts';
import { type OffsetSpec, offsetsPath, offsetsText, rebuiltOffsets } from './consumer-offsets.ts';
import type { Journal } from './journal.ts';
import { keptQueues, queueKey } from './kept-queues.ts';
import { queueKindsOf, requireSettings, settingsOf } from './settings.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';
import { buildDerived, buildTimer, type QueueKind } from './verify/index.ts';

export const PARTS = ['queues', 'index', 'timer', 'offsets'] as const;
export type Part = (typeof PARTS)[number];

export interface RebuildOptions extends OffsetSpec {
  parts: readonly Part[];
  /** Set for a migration, which moves the queues between files and RocksDB. `DerivedChoice` explains `wholeBelow`. */
  move?: { to: QueueKind; wholeBelow: number };
  /** Where the queues end, if the old ones describe another log than the present one. */
  ends?: readonly QueueEnd[];
  progress?: Progress | undefined;
}

/** Returns the files and folders of a part, relative to the store's directory. */
function pathsOf(store: StoreDirectory, part: Part): string[] {
  if (part === 'queues') {
    return [
      'consumequeue',
      'batchconsumequeue',
      'consumequeue_ext',
      'consumequeue_rocksdb',
      'gantry/queue-sides.json',
      'gantry/queue-database-damaged',
    ];
  }
  if (part === 'index') return ['index'];
  if (part === 'offsets') return [offsetsPath(store).slice(store.root.length + 1)];
  const snapshots = store.fs.list(store.root).filter((name) => /^timerwheel\.\d+$/.test(name));
  return [...snapshots, 'timerwheel', 'timerlog', 'config/timercheck'];
}

/** @throws GantryError CONFIG_VALUE, CONFIG_UNSUPPORTED if it is not clear what the new files must look like. */
export function checkCanBuild(
  store: StoreDirectory,
  parts: readonly Part[],
  kinds: readonly QueueKind[] = queueKindsOf(store),
): void {
  if (parts.includes('queues') || parts.includes('offsets')) store.requireLibrary();
  if (parts.includes('offsets') && !parts.includes('queues') && !store.savedQueues.isReadable) {
    throw new GantryError('STORE_DAMAGED', `${store.savedQueues.databasePath} cannot be read; add --queues`);
  }
  if (parts.includes('index')) requireSettings(store, ['maxHashSlotNum', 'maxIndexNum']);
  if (parts.includes('timer')) requireSettings(store, ['mappedFileSizeTimerLog']);
  if (!parts.includes('queues')) return;
  if (kinds.includes('file')) requireSettings(store, ['mappedFileSizeConsumeQueue']);
  if ([...store.topics.keys()].some((topic) => store.isBatchTopic(topic))) {
    requireSettings(store, ['mapperFileSizeBatchConsumeQueue']);
  }
  if (settingsOf(store).enableConsumeQueueExt) requireSettings(store, ['mappedFileSizeConsumeQueueExt']);
}

/** @throws GantryError STORE_DAMAGED if files of the log are missing or unreadable. */
export function requireLogFiles(store: StoreDirectory): void {
  const { log } = store;
  store.requireFolders();
  const [fault] = [...store.unreadable.filter(({ of }) => of === 'log'), ...log.faults];
  if (fault !== undefined) {
    throw new GantryError('STORE_DAMAGED', `${fault.file}: ${fault.reason}; run gantry store repair --dry-run first`);
  }
  if (log.files.length === 0) throw new GantryError('STORE_DAMAGED', `${log.folder} has no log files`);
}

/** Builds the parts in the folder `target`, and only reads the store. Returns notes for the user. */
export async function buildInto(store: StoreDirectory, target: string, options: RebuildOptions): Promise<string[]> {
  const { writableFs: fs, clock, log } = store;
  const { parts, progress, move } = options;
  requireLogFiles(store);
  // After a crash, queues may reach beyond the log.
  if (move === undefined || store.marks.isClean) {
    for (const queue of store.queues) log.knownEnd = Math.max(log.knownEnd, queue.physicalEnd);
  }
  const config = settingsOf(store);
  // A move keeps light queues even if the broker no longer fills them.
  if (move !== undefined) config.enableMultiDispatch ||= store.queues.some(({ topic }) => isLightQueue(topic));
  const input = { fs, clock, config, log, target, progress };
  const notes: string[] = [];
  const queues = parts.includes('queues');
  const index = parts.includes('index');
  if (queues || index) {
    const hasTopic = (topic: string): boolean => {
      if (isLightQueue(topic) || store.hasTopic(topic)) return true;
      notes.push(
        `the topic ${topic} has neither queues nor an entry in ${basename(store.tables.pathOf('topics'))}: it counts as deleted`,
      );
      return false;
    };
    const built = await buildDerived(input, {
      queues,
      index,
      kinds: move === undefined ? queueKindsOf(store) : [move.to],
      wholeBelow: move?.wholeBelow,
      ends: queues ? (options.ends ?? lostEnds(store)) : undefined,
      hasTopic,
      isBatchTopic: (topic) => store.isBatchTopic(topic),
    });
    // A topic without messages needs a folder of its own, too. Otherwise two topics that have shared a folder would
    // still seem to share it.
    for (const { kind, owner, topic } of queues ? store.sharedFolders : []) {
      for (const name of [owner, topic]) {
        makeDirectoryDurably(withTopicFolders(fs, target, true), `${target}/${kind}/${name}`);
      }
    }
    notes.push(`the log has ${countOf(built.records, 'record')}`, ...built.notes);
  }
  if (parts.includes('timer')) {
    notes.push(`the timer holds ${countOf(await buildTimer(input, config, store.marks.timer), 'message')}`);
  }
  if (parts.includes('offsets')) {
    const text = offsetsText(store, rebuiltOffsets(store, options, progress));
    makeDirectoryDurably(fs, `${target}/config`);
    if (store.tables.areOnlyFiles) writeWhole(fs, `${target}/${pathsOf(store, 'offsets')[0]}`, text, true);
    else store.tables.build(target, { consumerOffsets: text });
    notes.push(...store.tables.advice);
  }
  // A read that failed during the work would have looked like the end of the log.
  requireLogFiles(store);
  return notes;
}

/** Returns the ends of the queues that only kept files still know. Their offsets must not be given out again. */
function lostEnds(store: StoreDirectory): QueueEnd[] {
  const old = new Map(store.queues.map((queue) => [queueKey(queue), queue.maxOffset]));
  return [...keptQueues(store).values()]
    .map(({ topic, queueId, runs }) => ({ topic, queueId, maxOffset: runs.at(-1)![1] }))
    .filter((end) => (old.get(queueKey(end)) ?? 0) < end.maxOffset);
}

export async function rebuild(store: StoreDirectory, journal: Journal, options: RebuildOptions): Promise<string[]> {
  const notes: string[] = [];
  // Offsets are fitted to the new queues, so they come last.
  for (const isOffsets of [false, true]) {
    const parts = options.parts.filter((part) => (part === 'offsets') === isOffsets);
    if (parts.length === 0) continue;
    notes.push(...(await buildInto(isOffsets ? store.reread() : store, journal.staging, { ...options, parts })));
    for (const part of parts) installPart(store, journal, part);
  }
  return notes;
}

/** Swaps a part of the store for what was built in the journal. */
export function installPart(store: StoreDirectory, journal: Journal, part: Part): void {
  if (part === 'offsets' && !store.tables.areOnlyFiles) store.tables.install(journal);
  else for (const name of pathsOf(store, part)) journal.install(name);
}

/** Sets aside the files in `gantry/` that describe the log, which has changed. Without them, a start checks the log. */
export function dropOwnMarks({ root }: StoreDirectory, journal: Journal): void {
  for (const name of ['durable', 'queue-bounds.json', 'skip.json', 'skip.json.bak']) {
    journal.setAside(`${root}/gantry/${name}`);
  }
}
