// Writes all that a store needs besides its log before it is opened for the first time. Each file is durable on return.

import { fchmodSync } from 'node:fs';
import { dirname } from 'node:path';
import { isRecord, type JsonObject, toJsonBytes } from '../../common/index.ts';
import { type DiskDependencies, type FileSystem, makeDirectoryDurably, withFile, writeWhole } from '../../io/index.ts';
import type { StoreDirectory } from '../../offline/index.ts';
import { isLightQueue, isSystemPullGroup, LIGHT_QUEUE_PREFIX } from '../../protocol/index.ts';
import { openDatabase, WriteBatch } from '../../rocksdb/index.ts';
import { type MessageStore, markAsCopy, type QueueBeginning, seedStore } from '../../store/index.ts';
import { groupAt, storeFileOf } from '../../tables/index.ts';
import { decodeRows, manifestKey, QUEUE_ENDS, ROWS, saveStoreNote } from '../format/index.ts';
import type { RestorePlan } from './plan.ts';
import { jsonOf } from './read-tables.ts';

const DATABASES = /^(kvStore|rocksdbstore)\/(\w+)$/;
const BATCH_BYTES = 4 * 1024 ** 2;

/** Returns the names of the tables that this version does not know, and has left out. */
export async function writeTables(deps: DiskDependencies, root: string, plan: RestorePlan): Promise<string[]> {
  const { fs } = deps;
  const unknown: string[] = [];
  for (const [name, bytes] of plan.tables) {
    const file = storeFileOf(name);
    const [, database, family] = (name.startsWith(ROWS) && DATABASES.exec(name.slice(ROWS.length))) || [];
    if (family !== undefined) await writeRows(deps, `${root}/${database}`, family, bytes);
    // Only primary files are written, so a backup can't overwrite the log, the locks or the identity of this replica.
    else if (file?.is === 'primary') writeFile(fs, `${root}/${name}`, bytes, file.isSecret === true);
    else if (name !== QUEUE_ENDS) unknown.push(name);
  }
  seedStore(deps, root, plan.end, queueEndsOf(plan));
  markAsCopy(fs, root);
  const { storeId, writer } = plan.newest;
  const url = plan.leavesOlder ? plan.log.bucket.url : undefined;
  const restored = { atMs: Math.floor(deps.clock.now()), end: plan.end, manifest: manifestKey(plan.newest) };
  saveStoreNote(fs, root, { storeId, writer, url, isRehearsal: plan.isRehearsal, restored });
  return unknown;
}

function writeFile(fs: FileSystem, path: string, bytes: Uint8Array, isSecret: boolean): void {
  makeDirectoryDurably(fs, dirname(path));
  if (isSecret) {
    withFile(fs, path, 'create', (file) => {
      if (file.fd >= 0) fchmodSync(file.fd, 0o600);
    });
  }
  writeWhole(fs, path, bytes, true);
  fs.syncDirectory(dirname(path));
}

async function writeRows(deps: DiskDependencies, path: string, family: string, table: Uint8Array): Promise<void> {
  const families = { default: {}, [family]: {} };
  const database = openDatabase(deps, path, { families, neededBy: `the rows of ${path}` });
  try {
    const batch = new WriteBatch();
    for (const [key, value] of decodeRows(table)) {
      if (batch.put(database.family(family), key, value).byteLength < BATCH_BYTES) continue;
      database.writeSync(batch, 'no-wal');
      batch.clear();
    }
    database.writeSync(batch, 'no-wal');
    database.flushSync();
  } finally {
    await database.close();
  }
}

/**
 * A queue without a message in the restored log continues at its saved end offset, so that no offset is assigned twice.
 */
export function* queueEndsOf({ tables }: RestorePlan): Generator<QueueBeginning> {
  for (const [topic, queues] of Object.entries(jsonOf(tables.get(QUEUE_ENDS)))) {
    for (const [queueId, end] of Object.entries(isRecord(queues) ? queues : {})) {
      if (Number.isSafeInteger(end)) yield { topic, queueId: Number(queueId), minOffset: end as number };
    }
  }
}

const STARTS = 'config/gantryGroupStarts.json';
/** A group that has not committed this long after a message keeps its offsets elsewhere, and must not reread it. */
const FIRST_COMMIT_MS = 60_000;

type Starts = Record<string, { topics: Record<string, { sinceMs: number; limits?: JsonObject[] }> }>;

/** `starts` has the entries of gantryGroupStarts.json. The keys of `offsets` and `pulled` are `topic@group`. */
type Progress = { starts: unknown; offsets: ReadonlyMap<string, JsonObject>; pulled?: object; asOfMs: number };
type Topics = (name: string) => { readonly readQueueNums?: unknown } | undefined;

/**
 * Unlike the other tables, this one needs the built queues. It is made from the bucket's copy, so a resumed restore may
 * write it again.
 */
export async function writeLimits(directory: StoreDirectory, store: MessageStore, plan: RestorePlan): Promise<void> {
  const starts = jsonOf(plan.tables.get(STARTS))['groupTable'];
  const offsets = directory.tables.entries('consumerOffsets');
  const pulled = Object(jsonOf(plan.tables.get('config/lmqConsumerOffset.json'))['pullOffsetTable']);
  const progress = { starts, offsets, pulled, asOfMs: plan.tablesOf.timeMs };
  const groupTable = await startsWithLimits(store, (name) => directory.topics.get(name), progress);
  writeFile(directory.writableFs, `${directory.root}/${STARTS}`, toJsonBytes({ groupTable }), false);
}

/**
 * A broker that is restored from a bucket or a slave reuses the queue offsets of the messages that this source lacks, so
 * a consumer that had read those would skip as many new ones. This notes, for each group and queue, the highest offset
 * that a client can rightly have. The broker moves back a client that asks for more (broker/offset/offset-limits.ts).
 * A pending reset would do too much: it also moves clients forward, and releases the messages that an ordered pop holds.
 */
export async function startsWithLimits(store: MessageStore, topicOf: Topics, progress: Progress): Promise<Starts> {
  const { asOfMs, offsets, pulled = {}, starts } = progress;
  const groupTable: Starts = Object.assign(Object.create(null), starts);
  for (const key of [...offsets.keys(), ...Object.keys(pulled).filter(isLightQueue)]) {
    const [topic, group] = [key.slice(0, groupAt(key)), key.slice(groupAt(key) + 1)];
    // Only a pull lifts a limit. Lite topics are popped, and an MQTT gateway commits under names that it never pulls with.
    const mayPull = key in pulled || !(isLightQueue(group) || topic.startsWith(`${LIGHT_QUEUE_PREFIX}$`));
    if (!(isLightQueue(topic) ? mayPull : topicOf(topic)) || isSystemPullGroup(group)) continue;
    groupTable[group] ??= { topics: {} };
    // Without a prototype, a topic may have any name.
    Object.setPrototypeOf(groupTable[group].topics, null)[topic] ??= { sinceMs: 0 };
  }
  for (const [group, { topics }] of Object.entries(groupTable)) {
    for (const [topic, start] of Object.entries(topics)) {
      const ms = Math.max(start.sinceMs, asOfMs - FIRST_COMMIT_MS);
      start.limits ??= [];
      for (let id = 0; id < (isLightQueue(topic) ? 1 : Number(topicOf(topic)?.readQueueNums)); id++) {
        const committed = offsets.get(`${topic}@${group}`)?.[id];
        // An unreachable cold tier or a corrupt record must not keep a master offline. The log's start skips nothing new.
        const byTime = () =>
          store.offsetInQueueByTime(topic, id, ms, 'LOWER').catch(() => store.older.localMin(topic, id));
        const end = isLightQueue(topic) || committed !== undefined ? store.maxOffsetInQueue(topic, id) : await byTime();
        // A master that cannot save repeats this step every second, which must not grow the list.
        const isKnown = start.limits.some(({ endMs, offset, queueId }) => queueId === id && offset === end && !endMs);
        if (!isKnown) start.limits.push({ queueId: id, offset: end });
      }
    }
  }
  return groupTable;
}
