// Describes what a store holds. It reads the queues and the kept files, but only the ends of the log.

import { dirname } from 'node:path';
import { HOUR_MS, sumBy } from '../common/index.ts';
import type { FileStat } from '../io/index.ts';
import { consumedHours, isSystemGroup, MARKS } from '../protocol/index.ts';
import { closedAt, type FolderUsage, firstStoreTime, keptFolderOf, usageOfFolders } from '../store/index.ts';
import { BROADCAST_SUFFIX, type TableLayout } from '../store/tables/index.ts';
import { fileFaults } from './check.ts';
import { hiddenEnds, queuesByTopic, savedOffsets } from './consumer-offsets.ts';
import { type KeptQueue, keptFrom, keptQueues, queueKey } from './kept-queues.ts';
import { otherDatabases } from './other-databases.ts';
import { type QueueSummary, summarizeQueues } from './queue-summaries.ts';
import { defaultSettings } from './settings.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';
import { type Fault, FileBytes, LogCursor, listIndexFiles, type QueueKind } from './verify/index.ts';

export interface Inspection {
  readonly root: string;
  /** False if the file `abort` is there: a broker runs, or has crashed. */
  readonly isClean: boolean;
  readonly isDLedger: boolean;
  readonly hasRocksDbQueues: boolean;
  /** Where the queues are stored. `queues` shows those of the first kind listed. */
  readonly queueKinds: readonly QueueKind[];
  /** Where topics, groups and offsets are stored. */
  readonly tableLayout: TableLayout;
  /** What to install if some queues or tables could not be read. */
  readonly lacksLibrary: string | undefined;
  readonly log: {
    start: number;
    end: number;
    files: number;
    firstTime: number | undefined;
    lastTime: number | undefined;
  };
  /**
   * Each is a physical offset, or undefined if the files don't record it. Files below `expired` are older than
   * the retention time.
   */
  readonly watermarks: Record<'minimum' | 'expired' | 'wrote', number> &
    Record<'flushed' | 'dispatched' | 'indexed', number | undefined>;
  /** The messages that have left the log and still wait, with their topics, the largest first. */
  readonly kept:
    | { files: number; bytes: number; topics: ReadonlyArray<{ topic: string; messages: number }> }
    | undefined;
  readonly checkpoint: Readonly<Record<string, number>> | undefined;
  /** `bytes` are the lengths of the files. A file that is not full uses less disk space than its length. */
  readonly parts: ReadonlyArray<{ name: string; files: number; bytes: number }>;
  readonly queues: readonly QueueSummary[];
  readonly groups: ReadonlyArray<{ group: string; topic: string; lag: number }>;
  /** Timers before this time are delivered. */
  readonly timerReadTime: number | undefined;
  /**
   * Which fraction of the log's partition is in use. If new files go to several partitions, this is the value for the
   * emptiest one.
   */
  readonly diskUsed: number | undefined;
  /** Undefined for a log in one folder. */
  readonly folders: readonly FolderUsage[] | undefined;
  /** The faults that show without reading the whole log. */
  readonly problems: readonly Fault[];
}

export function inspectStore(store: StoreDirectory, progress?: Progress): Inspection {
  const { root, log, marks } = store;
  const { kinds, main } = store.savedQueues;
  const { end, time: lastTime } = store.logEnd();
  const first = new LogCursor(log);
  const firstTime = first.next() ? first.record.storeTimestamp : undefined;
  const numbers = Object.entries(marks.checkpoint).filter(([, value]) => typeof value === 'number');
  const fractions = log.folders.writable.map((folder) => store.writableFs.usedFraction(folder));
  const [diskUsed] = fractions.filter((used) => used >= 0).sort((a, b) => a - b);
  const firstShown = hiddenEnds(store);
  const kept = keptQueues(store, ({ topic, queueId, offset }) => offset >= firstShown(topic, queueId), progress);
  return {
    root,
    isClean: marks.isClean,
    isDLedger: log.headBytes > 0,
    hasRocksDbQueues: kinds.includes('rocksdb'),
    queueKinds: [...new Set([main, ...kinds])],
    tableLayout: store.tables.layout,
    lacksLibrary: store.lacksLibrary,
    log: { start: log.start, end, files: log.files.length, firstTime, lastTime },
    watermarks: watermarksOf(store, end),
    kept: keptOf(store, kept),
    checkpoint: marks.checkpoint.isAbsent ? undefined : Object.fromEntries(numbers),
    parts: partsOf(store),
    queues: summarizeQueues(store, kept, progress),
    groups: groupsOf(store, kept),
    timerReadTime: marks.timer.lastReadTimeMs || undefined,
    diskUsed,
    folders: usageOfFolders(
      store.writableFs,
      log.folders,
      log.files.map(({ path }) => dirname(path)),
    ),
    problems: fileFaults(store, end),
  };
}

function keptOf({ log }: StoreDirectory, kept: ReadonlyMap<string, KeptQueue>): Inspection['kept'] {
  const { files } = log.kept;
  if (files.length === 0) return undefined;
  const topics = Array.from(
    Map.groupBy(kept.values(), ({ topic }) => topic),
    ([topic, queues]) => ({ topic, messages: sumBy(queues, (queue) => keptFrom(queue, 0)) }),
  );
  return {
    files: files.length,
    bytes: sumBy(files, ({ size }) => size),
    topics: topics.sort((a, b) => b.messages - a.messages),
  };
}

function watermarksOf(store: StoreDirectory, wrote: number): Inspection['watermarks'] {
  const { fs, root, log, marks, queues } = store;
  const syncedTime = marks.checkpoint.physicMsgTimestamp;
  const newestKey = listIndexFiles(fs, root).findLast(({ header }) => header.unitCount > 0)?.header.endPhyOffset;
  const cursor = new LogCursor(log);
  return {
    minimum: log.start,
    expired: expiredTo(store, wrote),
    wrote,
    flushed: marks.flushed ?? (syncedTime > 0 ? store.offsetAt(syncedTime + 1) : undefined),
    dispatched: store.savedQueues.isReadable
      ? queues.reduce((most, queue) => Math.max(most, queue.physicalEnd), log.start)
      : undefined,
    indexed: newestKey !== undefined && cursor.at(newestKey) ? cursor.position : undefined,
  };
}

/** Returns where the log would begin without its expired files. */
function expiredTo({ clock, given, log, root }: StoreDirectory, wrote: number): number {
  const now = clock.now();
  const config = { ...defaultSettings(root), ...given };
  const keptFrom = now - consumedHours({ config, isGiven: (setting) => setting in given }) * HOUR_MS;
  const files = log.files.filter(({ base }) => base < wrote);
  const times = files.map(({ base }) => firstStoreTime(base, (head) => log.read(base, head)));
  return files.find((_, at) => (closedAt(times.slice(at), now) ?? Infinity) > keptFrom)?.base ?? log.start;
}

function partsOf(store: StoreDirectory): Inspection['parts'] {
  const { fs, root, log, queues, savedQueues, tables } = store;
  const filesIn = (folder: string): FileStat[] =>
    fs
      .list(folder)
      .flatMap((name) => fs.stat(`${folder}/${name}`) ?? [])
      .filter(({ isDirectory }) => !isDirectory);
  const copies = savedQueues.main === 'file' ? [] : savedQueues.ofKind('file');
  const databases = [savedQueues.databasePath ?? [], otherDatabases(store), tables.databases].flat();
  const rocksdb = databases.flatMap(filesIn);
  const parts = {
    log: log.files,
    ...(log.kept.files.length > 0 && { kept: filesIn(keptFolderOf(root)) }),
    queues: [...queues, ...copies].flatMap(({ bytes }) => bytes.files),
    index: listIndexFiles(fs, root),
    timer: [...new FileBytes(fs, `${root}/timerlog`, 1, 0).files, fs.stat(`${root}/timerwheel`) ?? []].flat(),
    config: filesIn(`${root}/config`),
    ...(rocksdb.length > 0 && { rocksdb }),
  };
  return Object.entries<ReadonlyArray<{ size: number }>>(parts).map(([name, files]) => ({
    name,
    files: files.length,
    bytes: files.reduce((sum, { size }) => sum + size, 0),
  }));
}

function groupsOf(store: StoreDirectory, kept: ReadonlyMap<string, KeptQueue>): Inspection['groups'] {
  const queues = queuesByTopic(store);
  const firstShown = hiddenEnds(store);
  const groups = new Map<string, { group: string; topic: string; lag: number }>();
  for (const { topic, group, queueId, offset } of savedOffsets(store)) {
    const queue = queues.get(topic)?.get(queueId);
    if (queue === undefined || isSystemGroup(group) || MARKS.includes(group) || group.endsWith(BROADCAST_SUFFIX))
      continue;
    const from = Math.max(offset, firstShown(topic, queueId));
    const inLog = from >= queue.maxOffset ? 0 : queue.maxOffset - Math.max(from, queue.minOffset(store.log.start));
    const lag = inLog + keptFrom(kept.get(queueKey(queue)), from);
    const key = `${topic}@${group}`;
    groups.set(key, { group, topic, lag: lag + (groups.get(key)?.lag ?? 0) });
  }
  return [...groups.values()].sort((a, b) => b.lag - a.lag);
}
