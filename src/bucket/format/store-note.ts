// The file `gantry/bucket.json` in a store. It says which backup this store has written, or was restored from.

import { isRecord } from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, readWhole, saveDurably } from '../../io/index.ts';

export interface StoreNote {
  readonly storeId: string;
  /** The writer that this store was last, or the writer of the newest manifest when it was restored. */
  readonly writer: string;
  /** The address under which this store has written the backup, or at which a restore has left older messages. */
  readonly url?: string | undefined;
}

/** Returns undefined if there is no such file, or it can't be read. The logs are then compared without its help. */
export function readStoreNote(fs: FileSystem, root: string): StoreNote | undefined {
  const bytes = readWhole(fs, `${root}/gantry/bucket.json`) ?? readWhole(fs, `${root}/gantry/bucket.json.bak`);
  try {
    const json: unknown = JSON.parse(Buffer.from(bytes ?? []).toString());
    if (!isRecord(json) || typeof json['storeId'] !== 'string' || typeof json['writer'] !== 'string') return undefined;
    return {
      storeId: json['storeId'],
      writer: json['writer'],
      url: typeof json['url'] === 'string' ? json['url'] : undefined,
    };
  } catch {
    return undefined;
  }
}

/** @throws GantryError IO, DISK_FULL */
export function saveStoreNote(fs: FileSystem, root: string, { storeId, writer, url }: StoreNote): void {
  makeDirectoryDurably(fs, `${root}/gantry`);
  saveDurably(fs, `${root}/gantry/bucket.json`, JSON.stringify({ version: 1, storeId, writer, url }));
}
