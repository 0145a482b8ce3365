// The file `gantry/bucket.json` in a store. It names this store's backup: the one that the store has written, or was
// restored from, or in which it found its own log while it was a slave.

import { isRecord } from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, readWhole, saveDurably } from '../../io/index.ts';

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
  /** When the store was restored, and where its log ended then. The store's first manifest removes this field. */
  readonly restored?: { readonly atMs: number; readonly end: number } | undefined;
}

/** Returns undefined if there is no such file, or it can't be read. The logs are then compared without its help. */
export function readStoreNote(fs: FileSystem, root: string): StoreNote | undefined {
  const bytes = readWhole(fs, `${root}/gantry/bucket.json`) ?? readWhole(fs, `${root}/gantry/bucket.json.bak`);
  try {
    const json: unknown = JSON.parse(Buffer.from(bytes ?? []).toString());
    if (!isRecord(json) || typeof json['storeId'] !== 'string' || typeof json['writer'] !== 'string') return undefined;
    const { atMs, end } = isRecord(json['restored']) ? json['restored'] : {};
    return {
      storeId: json['storeId'],
      writer: json['writer'],
      url: typeof json['url'] === 'string' ? json['url'] : undefined,
      isOfSlave: json['isOfSlave'] === true || undefined,
      restored: typeof atMs === 'number' && typeof end === 'number' ? { atMs, end } : undefined,
    };
  } catch {
    return undefined;
  }
}

/** @throws GantryError IO, DISK_FULL */
export function saveStoreNote(fs: FileSystem, root: string, note: StoreNote): void {
  makeDirectoryDurably(fs, `${root}/gantry`);
  saveDurably(fs, `${root}/gantry/bucket.json`, JSON.stringify({ version: 1, ...note }));
}
