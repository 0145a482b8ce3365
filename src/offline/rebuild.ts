// Builds parts of a store again from its log: beside the old ones, which are then swapped for them.

import { countOf, GantryError } from '../common/index.ts';
import { makeDirectoryDurably, writeWhole } from '../io/index.ts';
import { buildDerived, buildTimer, hasRocksDbQueues, isLightQueue } from '../store/index.ts';
import { type OffsetWishes, offsetsPath, offsetsText, rebuiltOffsets } from './consumer-offsets.ts';
import type { Journal } from './journal.ts';
import { requireSettings, settingsOf } from './settings.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';

export const PARTS = ['queues', 'index', 'timer', 'offsets'] as const;
export type Part = (typeof PARTS)[number];

export interface RebuildOptions extends OffsetWishes {
  parts: readonly Part[];
  progress?: Progress | undefined;
}

/** The files and folders of a part, below the store. */
function pathsOf(store: StoreDirectory, part: Part): string[] {
  if (part === 'queues') return ['consumequeue', 'batchconsumequeue', 'consumequeue_ext'];
  if (part === 'index') return ['index'];
  if (part === 'offsets') return [offsetsPath(store).slice(store.root.length + 1)];
  const snapshots = store.fs.list(store.root).filter((name) => /^timerwheel\.\d+$/.test(name));
  return [...snapshots, 'timerwheel', 'timerlog', 'config/timercheck'];
}

/** @throws GantryError CONFIG_VALUE, CONFIG_UNSUPPORTED if it is not clear what the new files must look like. */
export function checkCanBuild(store: StoreDirectory, parts: readonly Part[]): void {
  if (hasRocksDbQueues(store.fs, store.root) && (parts.includes('queues') || parts.includes('offsets'))) {
    throw new GantryError(
      'CONFIG_UNSUPPORTED',
      `the queues of ${store.root} lie in a RocksDB, which this tool cannot change`,
    );
  }
  if (parts.includes('index')) requireSettings(store, ['maxHashSlotNum', 'maxIndexNum']);
  if (parts.includes('timer')) requireSettings(store, ['mappedFileSizeTimerLog']);
  if (!parts.includes('queues')) return;
  requireSettings(store, ['mappedFileSizeConsumeQueue']);
  if ([...store.topics.keys()].some((topic) => store.isBatchTopic(topic)))
    requireSettings(store, ['mapperFileSizeBatchConsumeQueue']);
  if (settingsOf(store).enableConsumeQueueExt) requireSettings(store, ['mappedFileSizeConsumeQueueExt']);
}

/** @throws GantryError STORE_DAMAGED if files of the log are missing or unreadable. */
export function requireLogFiles(store: StoreDirectory): void {
  const { log } = store;
  const [fault] = [...store.unreadable.filter(({ of }) => of === 'log'), ...log.faults];
  if (fault !== undefined)
    throw new GantryError('STORE_DAMAGED', `${fault.file}: ${fault.reason}; run gantry store repair --dry-run first`);
  if (log.files.length === 0) throw new GantryError('STORE_DAMAGED', `${log.folder} has no log files`);
}

/** Builds the parts in the folder `target`, and only reads the store. Returns what there is to say about them. */
export async function buildInto(store: StoreDirectory, target: string, options: RebuildOptions): Promise<string[]> {
  const { writableFs: fs, clock, log } = store;
  const { parts, progress } = options;
  requireLogFiles(store);
  for (const queue of store.queues) log.knownEnd = Math.max(log.knownEnd, queue.physicalEnd);
  const config = settingsOf(store);
  const input = { fs, clock, config, log, target, progress };
  const notes: string[] = [];
  const [queues, index] = [parts.includes('queues'), parts.includes('index')];
  if (queues || index) {
    const hasTopic = (topic: string): boolean => {
      if (isLightQueue(topic) || store.hasTopic(topic)) return true;
      notes.push(`the topic ${topic} has neither queues nor an entry in topics.json: it counts as deleted`);
      return false;
    };
    const built = await buildDerived(input, {
      queues,
      index,
      hasTopic,
      isBatchTopic: (topic) => store.isBatchTopic(topic),
    });
    notes.push(`the log has ${countOf(built.records, 'record')}`, ...built.notes);
  }
  if (parts.includes('timer'))
    notes.push(`the timer holds ${countOf(await buildTimer(input, config, store.marks.timer), 'message')}`);
  if (parts.includes('offsets')) {
    makeDirectoryDurably(fs, `${target}/config`);
    writeWhole(
      fs,
      `${target}/${pathsOf(store, 'offsets')[0]}`,
      offsetsText(store, rebuiltOffsets(store, options, progress)),
      true,
    );
  }
  // A read that failed on the way has looked like the log's end.
  requireLogFiles(store);
  return notes;
}

export async function rebuild(store: StoreDirectory, journal: Journal, options: RebuildOptions): Promise<string[]> {
  const notes: string[] = [];
  // Offsets are fitted to the new queues, so they come last.
  for (const isOffsets of [false, true]) {
    const parts = options.parts.filter((part) => (part === 'offsets') === isOffsets);
    if (parts.length === 0) continue;
    notes.push(...(await buildInto(isOffsets ? store.reread() : store, journal.staging, { ...options, parts })));
    for (const name of parts.flatMap((part) => pathsOf(store, part))) journal.install(name);
  }
  return notes;
}

/** After the log has changed, Gantry's own notes about it are wrong. Without them a start checks the files. */
export function dropOwnMarks({ root }: StoreDirectory, journal: Journal): void {
  for (const name of ['durable', 'queue-bounds.json', 'skip.json', 'skip.json.bak'])
    journal.setAside(`${root}/gantry/${name}`);
}
