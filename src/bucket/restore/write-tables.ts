// Writes all that a store needs besides its log before it is opened for the first time. Each file is durable on return.

import { fchmodSync } from 'node:fs';
import { dirname } from 'node:path';
import { isRecord } from '../../common/index.ts';
import { type DiskDependencies, type FileSystem, makeDirectoryDurably, withFile, writeWhole } from '../../io/index.ts';
import { openDatabase, WriteBatch } from '../../io/rocksdb/index.ts';
import { markAsCopy, type QueueBeginning, seedStore, writeTailLoss } from '../../store/index.ts';
import { storeFileOf } from '../../store/tables/index.ts';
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
  writeTailLoss(fs, root, 'restore');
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
