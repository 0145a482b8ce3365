// The file `gantry/bucket.json` in a store. It names this store's backup: the one that the store has written, or was
// restored from, or that it has learned of while it was a slave.

import { isRecord, type Logger } from '../../common/index.ts';
import { type FileSystem, StateFile } from '../../io/index.ts';

/** The file has these fields and `"version":1`. */
export interface StoreNote {
  readonly storeId: string;
  /** The id under which this store last wrote the backup. If it never has, this is the writer of a manifest it read. */
  readonly writer: string;
  /**
   * The address at which this store has used the backup. A restore sets it only if it leaves old messages in the
   * bucket.
   */
  readonly url?: string | undefined;
  /** The store has only been a slave. So `writer` is another broker, which may have messages that this store lacks. */
  readonly isOfSlave?: boolean | undefined;
  /** The store was restored only to try the backup out, and never writes to it. */
  readonly isRehearsal?: boolean | undefined;
  /**
   * When the store was restored, where its log ended, and the key of the newest manifest at that time. The store's
   * first manifest removes this field.
   */
  readonly restored?:
    | { readonly atMs: number; readonly end: number; readonly manifest?: string | undefined }
    | undefined;
}

function fileOf(fs: FileSystem, root: string): StateFile {
  return new StateFile(fs, `${root}/gantry/bucket.json`, 'if missing');
}

/** Returns undefined if there is no such file, or it is corrupt. The logs are then compared without its help. */
export function readStoreNote(fs: FileSystem, root: string, logger?: Logger): StoreNote | undefined {
  const corrupt = (problem: string) => logger?.warn(`${problem}, so the log alone must prove which backup is its own`);
  return fileOf(fs, root).load((text) => noteOf(JSON.parse(text)), corrupt);
}

function noteOf(json: unknown): StoreNote | undefined {
  if (!isRecord(json) || typeof json['storeId'] !== 'string' || typeof json['writer'] !== 'string') return undefined;
  const { atMs, end, manifest } = isRecord(json['restored']) ? json['restored'] : {};
  const textOf = (value: unknown) => (typeof value === 'string' ? value : undefined);
  return {
    storeId: json['storeId'],
    writer: json['writer'],
    url: textOf(json['url']),
    isOfSlave: json['isOfSlave'] === true || undefined,
    isRehearsal: json['isRehearsal'] === true || undefined,
    restored:
      typeof atMs === 'number' && typeof end === 'number' ? { atMs, end, manifest: textOf(manifest) } : undefined,
  };
}

/**
 * Takes over `json`, the note of this slave's master. A new replica thus knows that its group has a backup, even if it
 * has never seen the bucket.
 * @throws GantryError IO, DISK_FULL
 */
export function adoptStoreNote(fs: FileSystem, root: string, json: unknown): void {
  const theirs = noteOf(json);
  const ours = readStoreNote(fs, root);
  if (theirs === undefined) return;
  const same = ours?.storeId === theirs.storeId ? ours : undefined;
  if (same !== undefined && same.restored === undefined && same.writer >= theirs.writer) return;
  // The same bucket may have another address on this machine.
  const note = { ...theirs, url: same?.url ?? theirs.url, isOfSlave: true };
  if (JSON.stringify(note) !== JSON.stringify(ours)) saveStoreNote(fs, root, note);
}

/** @throws GantryError IO, DISK_FULL */
export function saveStoreNote(fs: FileSystem, root: string, note: StoreNote): void {
  fileOf(fs, root).save(JSON.stringify({ version: 1, ...note }));
}
