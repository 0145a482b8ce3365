// Looks keys up in the index of a tier: in the compacted files that Java has uploaded, and in the open one that a Java
// broker leaves in its store when it is killed. The result is candidates, whose keys the caller compares.

import { GantryError, javaStringHash, peekI64, viewOf } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { readFile } from './segments.ts';

const HEADER_BYTES = 28;
const SLOT_BYTES = 8;
const COMPACTED_ITEM_BYTES = 28;
const OPEN_ITEM_BYTES = 32;
/** One look-up reads at most this many items of a file. RocketMQ stops after 1,024. */
const MAX_ITEMS = 16_384;

export interface IndexFile {
  readonly path: string;
  readonly isCompacted: boolean;
}

export interface Candidate {
  readonly topicId: number;
  readonly queueId: number;
  /** The record's place in the flat log of its queue. */
  readonly position: number;
  /** The store time, to within a second. */
  readonly time: number;
}

/** Returns the open (not yet compacted) index files, in which Java collects keys before it uploads them. */
export function openIndexFiles(fs: FileSystem, root: string): IndexFile[] {
  const folder = `${root}/tiered_index_file`;
  const names = fs.list(folder).filter((name) => /^\d+$/.test(name));
  return names.map((name) => ({ path: `${folder}/${name}`, isCompacted: false }));
}

/**
 * Returns the items whose hash is that of `text`. `slots` is tieredStoreIndexFileMaxHashSlotNum, which the file does
 * not record. @throws GantryError IO.
 */
export async function candidatesIn(fs: FileSystem, file: IndexFile, slots: number, text: string): Promise<Candidate[]> {
  const read = async (position: number, length: number) => viewOf(await readFile(fs, file.path, position, length));
  const header = await read(0, HEADER_BYTES);
  const beginTime = peekI64(header, 4);
  const items = header.getInt32(24);
  const itemsAt = HEADER_BYTES + SLOT_BYTES * slots;
  if (file.isCompacted && fs.stat(file.path)?.size !== itemsAt + items * COMPACTED_ITEM_BYTES) {
    throw new GantryError('IO', `${file.path} is corrupt, or does not fit tieredStoreIndexFileMaxHashSlotNum=${slots}`);
  }
  const found: Candidate[] = [];
  const signed = javaStringHash(text);
  // RocketMQ 5.5.0 takes the absolute value of the hash, and its release notes say that 5.5.1 masks the sign.
  for (const hash of new Set([Math.abs(signed) | 0, signed & 0x7fffffff])) {
    if (hash < 0) continue;
    const take = (view: DataView, at: number): void => {
      if (view.getInt32(at) !== hash) return;
      const topicId = view.getInt32(at + 4);
      const queueId = view.getInt32(at + 8);
      const time = beginTime + 1000 * view.getInt32(at + 24);
      found.push({ topicId, queueId, position: peekI64(view, at + 12), time });
    };
    const slot = await read(HEADER_BYTES + SLOT_BYTES * (hash % slots), SLOT_BYTES);
    if (file.isCompacted) {
      const count = Math.min(MAX_ITEMS, Math.floor(slot.getInt32(4) / COMPACTED_ITEM_BYTES));
      const view = count > 0 ? await read(slot.getUint32(0), count * COMPACTED_ITEM_BYTES) : slot;
      for (let i = 0; i < count; i++) take(view, i * COMPACTED_ITEM_BYTES);
      continue;
    }
    for (let item = slot.getInt32(0), left = MAX_ITEMS; item > 0 && left > 0; left--) {
      const view = await read(itemsAt + item * OPEN_ITEM_BYTES, OPEN_ITEM_BYTES);
      take(view, 0);
      // A chain leads to ever older items. A chain that doesn't is damaged, and is not followed further.
      item = view.getInt32(28) < item ? view.getInt32(28) : 0;
    }
  }
  return found;
}
