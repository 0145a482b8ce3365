// Keeps a checksum for each block of the log, in `<root>/gantry/sums` (docs/formats/store-files.md). A record's own CRC
// covers only its body; these cover every byte.
//
//   commitlog/00000000001073741824      | block, 64 KiB | block | block, half full |  zeros ...
//   gantry/sums/00000000001073741824    | entry, 16 B   | entry | entry            |
//
// An entry that is missing, torn or altered fails its own check, and its block simply has no checksum. So the files
// need no sync when they grow. Only a removal is synced, since the checksum of bytes that were truncated must never be
// used again.
//
// When entries change:
//
// - the log grows ─► the checksum is made of the bytes in memory. It is written within a second after they are synced,
//   and is not synced itself.
// - a block has no checksum, or a short one ─► the background pass adds the records that pass their own checks.
// - `gantry restore` ─► it checksums the whole log that it has fetched, and leaves `keepsSums` in the durable mark.
// - the running broker is about to truncate the log inside the bytes that a checksum covers ─► the block is compared
//   with its checksum, and gets a durable entry for the bytes that stay. If it fails, that entry has the value 4 until
//   the block has been compared with a replica's.
// - the log is truncated ─► every entry that says something about a byte behind the truncation is removed, durably,
//   before anything is appended. A start does the same at the end that it finds.
// - a file of the log expires ─► its checksums are removed.
// - `gantryDamagedRecord=skip`, `gantry store repair` ─► the checksums of the replaced bytes are removed first.
// - a Java broker or an older Gantry has run ─► the start looks for the newest block that holds the head of a record
//   and still fits its checksum. It keeps only the checksums of the files before that block's file, which no truncation
//   can have reached. Java does not erase what it truncates, so the block proves nothing about its own file.
// - a repair would overwrite an intact record or filler that the other copy lacks ─► the checksum is out of date. It is
//   removed with the later ones of its file, and the log stays as it is.
// - `gantrySelfRepair=false` ─► the start removes the folder.
//
// A start knows that Java or an older Gantry has run from `gantry/durable`: it does not belong to the checkpoint, or
// lacks `keepsSums`. A start puts back no byte behind what that file calls durable, since a truncation may have been
// interrupted there.
//
// The entry for the bytes that stay is written before the log is truncated. If the power fails between the two, the
// rest of that block stays in the log without a checksum, until it is truncated again or the pass makes one from the
// disk. A power failure that tears the entry itself leaves the whole block without a checksum.
//
// A replica may have to truncate its log at a position inside a corrupt or unreadable block. The block's checksum then
// can't tell whether the remaining bytes are intact. So they count as corrupt until they have been compared with
// another Gantry replica. A comparison with the bucket is not enough, since the bucket may have the same corruption. If
// there is no other Gantry replica, wait for the file to expire, or start the broker once with
// `gantrySelfRepair=false`, which removes all checksums.

import { crc32, crc32On, longCrc32, setNewest, viewOf, writeI64 } from '../../../common/index.ts';
import { type FileSystem, withFile } from '../../../io/index.ts';
import { BLOCK_BYTES, basesIn, segmentName } from '../../log/segment/index.ts';

export { BLOCK_BYTES };

const ENTRY_BYTES = 16;
const PAGE_ENTRIES = 256;
const PAGE_BYTES = PAGE_ENTRIES * ENTRY_BYTES;
/** At most this many pages of entries stay in memory. Each describes 16 MiB of the log. */
const MAX_PAGES = 64;

/** What a block holds after the bytes that its checksum covers. */
export const Rest = {
  /** Later records, or nothing yet. */
  OPEN: 1,
  /** The unused end of a file, which Gantry has left as zeros. */
  ZEROS: 2,
  /** The unused end of a file, in which a Java broker has left other bytes. */
  ANY: 3,
  /**
   * The log was truncated here while the block failed its checksum. Nobody knows whether the damage went with the
   * truncation, or what the checksum of the remaining bytes should be. So the block counts as damaged until it has been
   * compared with a replica's.
   */
  DOUBTFUL: 4,
} as const;
export type Rest = (typeof Rest)[keyof typeof Rest];

export interface BlockChecksum {
  /** The checksum covers this many bytes from the block's start. */
  readonly used: number;
  /** All 32 bits of their CRC-32. */
  readonly crc: number;
  readonly rest: Rest;
}

export function checksumsFolder(root: string): string {
  return `${root}/gantry/sums`;
}

/** Tells whether `bytes`, which begin with the block, are what its checksum describes. */
export function fitsChecksum({ used, crc }: BlockChecksum, bytes: Uint8Array): boolean {
  return bytes.length >= used && (used === 0 || longCrc32.of(bytes.subarray(0, used)) === crc);
}

/** Tells whether a checksum says nothing about the bytes of its block from `length` on. */
export function endsBy({ used, rest }: BlockChecksum, length: number): boolean {
  return used <= length && (rest === Rest.OPEN || rest === Rest.DOUBTFUL);
}

export function checksumOf(bytes: Uint8Array, rest: Rest): BlockChecksum {
  return { used: bytes.length, crc: longCrc32.of(bytes), rest };
}

const NOTHING = Buffer.alloc(BLOCK_BYTES);

export function isZeros(bytes: Uint8Array): boolean {
  return NOTHING.compare(bytes, 0, bytes.length, 0, bytes.length) === 0;
}

/** Blocks are named by the physical offset of their first byte. Any method may throw a GantryError of the disk. */
export class ChecksumTable {
  readonly #fs: FileSystem;
  readonly #folder: string;
  readonly #fileSize: number;
  /** These entries are not in their files yet. */
  readonly #unsaved = new Map<number, BlockChecksum>();
  /** The key is the first block of the page. */
  readonly #pages = new Map<number, DataView>();
  readonly #checked = new Uint8Array(20);
  readonly #checkedView = viewOf(this.#checked);

  constructor(fs: FileSystem, root: string, fileSize: number) {
    this.#fs = fs;
    this.#folder = checksumsFolder(root);
    this.#fileSize = fileSize;
  }

  /** Blocks are counted from the start of each file, so its last one may be shorter. */
  blockOf(offset: number): number {
    return offset - ((offset % this.#fileSize) % BLOCK_BYTES);
  }

  blockEnd(offset: number): number {
    return Math.min(this.blockOf(offset) + BLOCK_BYTES, this.#baseOf(offset) + this.#fileSize);
  }

  get(block: number): BlockChecksum | undefined {
    const unsaved = this.#unsaved.get(block);
    if (unsaved !== undefined) return unsaved;
    const page = this.#page(block);
    const at = this.#placeOf(block) % PAGE_BYTES;
    const checksum = { used: page.getUint32(at), crc: page.getUint32(at + 4), rest: page.getUint32(at + 8) as Rest };
    return checksum.rest >= Rest.OPEN && page.getUint32(at + 12) === this.#checkOf(block, checksum)
      ? checksum
      : undefined;
  }

  /**
   * Adds intact bytes of the log to the checksums. A block's checksum grows only if the bytes continue it without a
   * gap.
   */
  extend(offset: number, bytes: Uint8Array): void {
    const end = offset + bytes.length;
    for (let at = offset; at < end; at = this.blockEnd(at)) {
      const block = this.blockOf(at);
      const { used = 0, crc = 0, rest = Rest.OPEN } = this.get(block) ?? {};
      const from = block + used;
      const to = Math.min(end, this.blockEnd(at));
      if (rest !== Rest.OPEN || from < at || from >= to) continue;
      const added = bytes.subarray(from - offset, to - offset);
      this.#unsaved.set(block, { used: to - block, crc: used === 0 ? longCrc32.of(added) : crc32On(crc, added), rest });
    }
  }

  /** Notes that a file holds nothing from `offset` on, which is the end of its filler's head. */
  endFile(offset: number, rest: Rest): void {
    const fileEnd = this.#baseOf(offset - 1) + this.#fileSize;
    for (let at = offset; at < fileEnd; at = this.blockEnd(at)) {
      const block = this.blockOf(at);
      const checksum = this.get(block) ?? { used: 0, crc: 0, rest: Rest.OPEN };
      if (checksum.rest === Rest.OPEN && block + checksum.used === at) this.#unsaved.set(block, { ...checksum, rest });
    }
  }

  /**
   * Writes the entries of bytes below `durableTo`. The others wait, as their bytes could still be lost in a power
   * failure.
   */
  save(durableTo: number): void {
    const due = [...this.#unsaved].filter(([block, { used }]) => block + used <= durableTo);
    due.sort(([a], [b]) => a - b);
    for (let first = 0, end = 1; first < due.length; first = end++) {
      const block = due[first]![0];
      const follows = (next: number): boolean =>
        next === block + (end - first) * BLOCK_BYTES && this.#baseOf(next) === this.#baseOf(block);
      while (end < due.length && follows(due[end]![0])) end++;
      this.#write(block, due.slice(first, end), false);
    }
  }

  /** Forgets the entries that could not be written. Their blocks keep an older checksum, or have none. */
  dropUnsaved(): void {
    this.#unsaved.clear();
  }

  /**
   * Durably removes the checksums of the blocks that hold a byte of [start, end). The range must be within one file.
   */
  drop(start: number, end: number): void {
    const blocks: Array<[number, undefined]> = [];
    for (let at = start; at < end; at = this.blockEnd(at)) blocks.push([this.blockOf(at), undefined]);
    if (blocks.length > 0) this.#write(blocks[0]![0], blocks, true);
  }

  /** Durably gives a block another checksum. */
  replace(block: number, checksum: BlockChecksum): void {
    this.#write(block, [[block, checksum]], true);
  }

  /** Durably removes every checksum that says something about a byte from `offset` on. */
  truncate(offset: number): void {
    const block = this.blockOf(offset);
    const checksum = this.get(block);
    const stays = checksum !== undefined && endsBy(checksum, offset - block);
    for (const unsaved of this.#unsaved.keys()) if (unsaved > block) this.#unsaved.delete(unsaved);
    if (!stays) this.#unsaved.delete(block);
    this.#pages.clear();
    const base = this.#baseOf(offset);
    const later = basesIn(this.#fs, this.#folder).filter((other) => other > base);
    for (const other of later) this.#fs.remove(this.#pathOf(other));
    if (later.length > 0) this.#fs.syncDirectory(this.#folder);
    const length = this.#placeOf(block) + (stays ? ENTRY_BYTES : 0);
    if ((this.#fs.stat(this.#pathOf(base))?.size ?? 0) <= length) return;
    withFile(this.#fs, this.#pathOf(base), 'write', (file) => {
      file.truncateSync(length);
      file.syncSync();
    });
  }

  /** Removes the checksums of files that have left the log. */
  dropBelow(minimum: number): void {
    for (const block of this.#unsaved.keys()) if (block < minimum) this.#unsaved.delete(block);
    this.#pages.clear();
    for (const base of basesIn(this.#fs, this.#folder)) if (base < minimum) this.#fs.remove(this.#pathOf(base));
  }

  /** Returns the end of the last block that has a place in the files, or 0. */
  savedEnd(): number {
    const base = basesIn(this.#fs, this.#folder).at(-1);
    if (base === undefined) return 0;
    const entries = Math.floor((this.#fs.stat(this.#pathOf(base))?.size ?? 0) / ENTRY_BYTES);
    return base + Math.min(this.#fileSize, entries * BLOCK_BYTES);
  }

  /** Writes the entries of neighbouring blocks of one file. */
  #write(
    first: number,
    entries: ReadonlyArray<readonly [number, BlockChecksum | undefined]>,
    isDurable: boolean,
  ): void {
    const bytes = new Uint8Array(entries.length * ENTRY_BYTES);
    const view = viewOf(bytes);
    for (const [i, [block, checksum]] of entries.entries()) {
      if (checksum === undefined) continue;
      const fields = [checksum.used, checksum.crc, checksum.rest, this.#checkOf(block, checksum)];
      for (const [n, field] of fields.entries()) view.setUint32(i * ENTRY_BYTES + 4 * n, field);
    }
    // If a power failure takes the folder, its blocks merely have no checksums.
    this.#fs.makeDirectory(this.#folder);
    withFile(this.#fs, this.#pathOf(this.#baseOf(first)), 'create', (file) => {
      file.writeSync(bytes, 0, bytes.length, this.#placeOf(first));
      if (isDurable) file.syncSync();
    });
    for (const [block] of entries) {
      this.#unsaved.delete(block);
      this.#pages.delete(this.#pageOf(block));
    }
  }

  #page(block: number): DataView {
    const first = this.#pageOf(block);
    let page = this.#pages.get(first);
    if (page !== undefined) return page;
    const bytes = new Uint8Array(PAGE_BYTES);
    const path = this.#pathOf(this.#baseOf(block));
    if (this.#fs.stat(path) !== undefined) {
      withFile(this.#fs, path, 'read', (file) => file.readSync(bytes, 0, PAGE_BYTES, this.#placeOf(first)));
    }
    page = viewOf(bytes);
    setNewest(this.#pages, first, page, MAX_PAGES);
    return page;
  }

  /** The check includes the block's offset, so that an entry is valid only in its own place. */
  #checkOf(block: number, { used, crc, rest }: BlockChecksum): number {
    const view = this.#checkedView;
    writeI64(view, 0, block);
    view.setUint32(8, used);
    view.setUint32(12, crc);
    view.setUint32(16, rest);
    return crc32(this.#checked);
  }

  #baseOf(offset: number): number {
    return offset - (offset % this.#fileSize);
  }

  #pageOf(block: number): number {
    return block - ((block % this.#fileSize) % (PAGE_ENTRIES * BLOCK_BYTES));
  }

  #placeOf(block: number): number {
    return ((block % this.#fileSize) / BLOCK_BYTES) * ENTRY_BYTES;
  }

  #pathOf(base: number): string {
    return `${this.#folder}/${segmentName(base)}`;
  }
}
