// Reads the tables of a manifest for a restore. The restored log may be newer than these tables, and may span an
// election or the deletion of a topic. The log does not record either, so both are taken from the newest manifest.

import { isRecord, type JsonObject, parseJson, toJsonBytes } from '../../common/index.ts';
import { STORE_FILES } from '../../store/tables/index.ts';
import { type Manifest, QUEUE_ENDS, readTable, unlessDamaged } from '../format/index.ts';
import type { Bucket } from '../target/index.ts';

const EPOCHS = 'epochFileCheckpoint';
const DELETED = 'gantry/deleted-topics.json';

type Tables = Map<string, Uint8Array>;

/** Returns the content of each table by its name. @throws BucketDamage, BucketError */
export async function readTables(bucket: Bucket, of: Manifest, newest: Manifest, logEnd: number): Promise<Tables> {
  const tables: Tables = new Map();
  for (const table of of.tables) tables.set(table.name, await readTable(bucket, table));
  if (of.progressAt > logEnd) {
    saveEnds(
      tables,
      [...endsOf(tables.get(DELETED))].filter(([, end]) => end < logEnd),
    );
  }
  if (of === newest) return tables;
  // A broker ignores the epochs that begin past the end of its log, so the newest list of epochs is safe to use.
  const epochs = await readIfIntact(bucket, newest, EPOCHS);
  if (epochs !== undefined) tables.set(EPOCHS, epochs);
  applyDeletions(tables, endsOf(await readIfIntact(bucket, newest, DELETED)), logEnd);
  return tables;
}

async function readIfIntact(bucket: Bucket, manifest: Manifest, name: string): Promise<Uint8Array | undefined> {
  const table = manifest.tables.find((one) => one.name === name);
  return table && (await unlessDamaged(readTable(bucket, table)));
}

/**
 * A topic that was deleted and created again starts at offset 0, so a group's old position would skip its messages. A
 * deletion at the very end of the log may have come after the point of the restore, so that deletion is ignored.
 */
function applyDeletions(tables: Tables, later: ReadonlyMap<string, number>, logEnd: number): void {
  const known = endsOf(tables.get(DELETED));
  const deleted = new Map([...later].filter(([topic, end]) => end < logEnd && end > (known.get(topic) ?? 0)));
  if (deleted.size === 0) return;
  saveEnds(tables, [...known, ...deleted]);
  const without = (entries: unknown): JsonObject =>
    Object.fromEntries(Object.entries(entries ?? {}).filter(([key]) => !deleted.has(key.split('@', 1)[0]!)));
  tables.set(QUEUE_ENDS, toJsonBytes(without(jsonOf(tables.get(QUEUE_ENDS)))));
  for (const { path, offsetsIn } of STORE_FILES) {
    if (offsetsIn === undefined || !tables.has(path)) continue;
    const json = jsonOf(tables.get(path));
    tables.set(path, toJsonBytes({ ...json, [offsetsIn]: without(json[offsetsIn]) }));
  }
}

export function jsonOf(table: Uint8Array | undefined): JsonObject {
  const json = table && parseJson(Buffer.from(table).toString(), { exactLongs: true });
  return isRecord(json) ? (json as JsonObject) : {};
}

function endsOf(deletedTopics: Uint8Array | undefined): Map<string, number> {
  return new Map(Object.entries(jsonOf(deletedTopics)['ends'] ?? {}).map(([topic, end]) => [topic, Number(end)]));
}

function saveEnds(tables: Tables, ends: Array<[topic: string, end: number]>): void {
  tables.set(DELETED, toJsonBytes({ version: 1, ends: Object.fromEntries(ends) }));
}
