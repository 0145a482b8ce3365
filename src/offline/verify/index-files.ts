// Reads index files without opening the store.

import { peekI64, viewOf } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import {
  INDEX_HEADER_BYTES,
  INDEX_SLOT_BYTES,
  INDEX_UNIT_BYTES,
  IndexHeader,
  IndexLayout,
  queryHash,
} from '../../store/index.ts';
import { readAt } from './file-bytes.ts';

export interface IndexSizes {
  maxHashSlotNum: number;
  maxIndexNum: number;
}

export interface IndexFileInfo {
  readonly path: string;
  readonly size: number;
  readonly header: IndexHeader;
}

export function listIndexFiles(fs: FileSystem, root: string): IndexFileInfo[] {
  const names = fs.list(`${root}/index`).filter((name) => /^\d{17}$/.test(name));
  return names.sort().map((name) => {
    const path = `${root}/index/${name}`;
    const header = IndexHeader.decode(readAt(fs, path, 0, new Uint8Array(INDEX_HEADER_BYTES)));
    return { path, size: fs.stat(path)?.size ?? 0, header };
  });
}

/** A file does not state its two sizes. This tries RocketMQ's ratio of four units per slot. */
export function guessIndexSizes(fs: FileSystem, { path, size, header }: IndexFileInfo): IndexSizes | undefined {
  const slots = (size - INDEX_HEADER_BYTES) / (INDEX_SLOT_BYTES + 4 * INDEX_UNIT_BYTES);
  if (!Number.isInteger(slots) || slots < 1) return undefined;
  const position = new IndexLayout(slots, 4 * slots).unitPosition(header.unitCount);
  const fits = peekI64(viewOf(readAt(fs, path, position, new Uint8Array(INDEX_UNIT_BYTES))), 4) === header.endPhyOffset;
  return fits ? { maxHashSlotNum: slots, maxIndexNum: 4 * slots } : undefined;
}

/**
 * Returns the physical offsets of the records that may have a key, in log order. Returns undefined if the file can't be
 * trusted.
 */
export function keyCandidates(
  fs: FileSystem,
  file: IndexFileInfo,
  sizes: IndexSizes,
  topic: string,
  key: string,
): number[] | undefined {
  const layout = new IndexLayout(sizes.maxHashSlotNum, sizes.maxIndexNum);
  if (file.size !== layout.fileBytes) return undefined;
  const read = (position: number): DataView =>
    viewOf(readAt(fs, file.path, position, new Uint8Array(INDEX_UNIT_BYTES)));
  const hash = queryHash(topic, key, 'K');
  const slot = hash % layout.slots;
  const offsets = new Set<number>();
  for (let above = file.header.indexCount, n = read(layout.slotPosition(slot)).getInt32(0); n !== 0; ) {
    if (n < 0 || n >= above) return undefined;
    const unit = read(layout.unitPosition(n));
    if (unit.getInt32(0) % layout.slots !== slot) return undefined;
    if (unit.getInt32(0) === hash) offsets.add(peekI64(unit, 4));
    [above, n] = [n, unit.getInt32(16)];
  }
  return [...offsets].reverse();
}
