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

const SEARCH_BYTES = 8192 * INDEX_UNIT_BYTES;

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
  return indexPaths(fs, `${root}/index`).map((path) => {
    const header = IndexHeader.decode(readAt(fs, path, 0, new Uint8Array(INDEX_HEADER_BYTES)));
    return { path, size: fs.stat(path)?.size ?? 0, header };
  });
}

/**
 * A file does not state its two sizes, but the place of its units gives them. This tries RocketMQ's ratio of four units
 * per slot, and then searches for the first unit.
 */
export function guessIndexSizes(fs: FileSystem, { path, size, header }: IndexFileInfo): IndexSizes | undefined {
  const read = (position: number, length = INDEX_UNIT_BYTES): DataView =>
    viewOf(readAt(fs, path, position, new Uint8Array(length)));
  const { beginPhyOffset, endPhyOffset, unitCount } = header;
  const sizesIf = (slots: number, checksSlot: boolean): IndexSizes | undefined => {
    const units = (size - INDEX_HEADER_BYTES - INDEX_SLOT_BYTES * slots) / INDEX_UNIT_BYTES;
    if (!Number.isInteger(slots) || !Number.isInteger(units) || slots < 1 || units < 2) return undefined;
    const layout = new IndexLayout(slots, units);
    const last = read(layout.unitPosition(unitCount));
    const hash = last.getInt32(0);
    if (peekI64(last, 4) !== endPhyOffset || (unitCount > 0 && endPhyOffset === 0 && hash === 0)) return undefined;
    if (checksSlot && read(layout.slotPosition(hash % slots)).getInt32(0) < unitCount) return undefined;
    return { maxHashSlotNum: slots, maxIndexNum: units };
  };
  let found = sizesIf((size - INDEX_HEADER_BYTES) / (INDEX_SLOT_BYTES + 4 * INDEX_UNIT_BYTES), false);
  // Units end with the file, so only every twentieth byte can begin one.
  for (let base = size % INDEX_UNIT_BYTES; !found && unitCount > 0 && base < size; base += SEARCH_BYTES) {
    const block = read(base, SEARCH_BYTES);
    for (let at = 0; !found && at < SEARCH_BYTES; at += INDEX_UNIT_BYTES) {
      if (block.getInt32(at) > 0 && block.getInt32(at + 16) === 0 && peekI64(block, at + 4) === beginPhyOffset) {
        found = sizesIf((base + at - INDEX_UNIT_BYTES - INDEX_HEADER_BYTES) / INDEX_SLOT_BYTES, true);
      }
    }
  }
  return found;
}

/** Returns sizes that give the length of a file without units. Such a file is equally valid under all of them. */
export function anyIndexSizes({ size, header }: IndexFileInfo): IndexSizes | undefined {
  const slotBytes = (size - INDEX_HEADER_BYTES) % INDEX_UNIT_BYTES || INDEX_UNIT_BYTES;
  const maxIndexNum = (size - INDEX_HEADER_BYTES - slotBytes) / INDEX_UNIT_BYTES;
  const fits = header.unitCount === 0 && slotBytes % INDEX_SLOT_BYTES === 0 && maxIndexNum > 1;
  return fits ? { maxHashSlotNum: slotBytes / INDEX_SLOT_BYTES, maxIndexNum } : undefined;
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
  for (let above = file.header.indexCount, n = read(layout.slotPosition(slot)).getInt32(0); n !== 0;) {
    if (n < 0 || n >= above) return undefined;
    const unit = read(layout.unitPosition(n));
    if (unit.getInt32(0) % layout.slots !== slot) return undefined;
    if (unit.getInt32(0) === hash) offsets.add(peekI64(unit, 4));
    [above, n] = [n, unit.getInt32(16)];
  }
  return [...offsets].reverse();
}

/** Returns the paths of the index files in `folder`, oldest first. */
export function indexPaths(fs: FileSystem, folder: string): string[] {
  const names = fs.list(folder).filter((name) => /^\d{17}$/.test(name));
  return names.sort().map((name) => `${folder}/${name}`);
}
