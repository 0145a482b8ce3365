// Stands in for RWF_NOWAIT where the system refuses that flag: on overlayfs, FUSE and tmpfs, on macOS and Windows, and
// without koffi. There a read cannot ask whether the page cache has its bytes. So it blocks the loop only for bytes
// that were written recently, or that a thread has just read. This notes the pages of such reads, and keeps no bytes.
//
// The system may have evicted a page all the same. So each read is timed, and slow ones send all to the threads.

import { type Clock, GantryError, newMap } from '../../../common/index.ts';
import type { FileHandle } from '../../../io/index.ts';

const PAGE_BYTES = 4096;
/** One number holds a bit for each of this many pages. */
const PAGES_PER_MASK = 16;
/** After this time, or this many pages, all pages count as unknown again. */
const KNOWN_MS = 10_000;
const MAX_PAGES = 32_768;

/** On average a read may take this much longer than a copy of its bytes, which is about ten times the usual. */
const ALLOWED_MS = 0.05;
const COPIED_BYTES_PER_MS = 250_000;
/** Quick reads pay off what slow ones have taken. The limit lets a read pass that the scheduler has interrupted. */
const MAX_DEBT_MS = 16;
const SUSPENDED_MS = 10_000;

export class KnownPages {
  readonly #clock: Clock;
  /** The masks of each file, by its path, because a look-up opens an index file again. */
  readonly #files = new Map<string, Map<number, number>>();
  #pages = 0;
  #knownUntilMs = 0;
  #debtMs = 0;
  #suspendedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether reads on the loop have been slow lately, so that none is made. */
  get isSuspended(): boolean {
    return this.#clock.monotonic() < this.#suspendedUntilMs;
  }

  /** Notes that a thread has read these ranges (io/gather.ts). */
  note({ path }: FileHandle, ranges: readonly number[]): void {
    const now = this.#clock.monotonic();
    if (now >= this.#knownUntilMs || this.#pages >= MAX_PAGES) {
      this.#files.clear();
      this.#pages = 0;
      this.#knownUntilMs = now + KNOWN_MS;
    }
    const masks = this.#files.getOrInsertComputed(path, newMap);
    for (let i = 0; i < ranges.length; i += 2) {
      const end = ranges[i]! + ranges[i + 1]!;
      for (let page = Math.floor(ranges[i]! / PAGE_BYTES); page * PAGE_BYTES < end; page++) {
        const index = Math.floor(page / PAGES_PER_MASK);
        const before = masks.get(index) ?? 0;
        const mask = before | (1 << (page % PAGES_PER_MASK));
        if (mask !== before) this.#pages++;
        masks.set(index, mask);
      }
    }
  }

  /** Works like `gatherCached`. The file's bytes from `recentFrom` on were written recently. */
  gather(file: FileHandle, ranges: readonly number[], target: Uint8Array, at: number, recentFrom: number): number {
    let total = 0;
    let now = this.#clock.monotonic();
    for (let i = 0; i < ranges.length && now >= this.#suspendedUntilMs; i += 2) {
      const position = ranges[i]!;
      const length = ranges[i + 1]!;
      if (position < recentFrom && !(now < this.#knownUntilMs && this.#has(file, position, length))) break;
      const got = readOrNothing(file, target, at + total, length, position);
      const beganMs = now;
      now = this.#clock.monotonic();
      this.#charge(now - beganMs - ALLOWED_MS - length / COPIED_BYTES_PER_MS, now);
      total += got;
      if (got < length) break;
    }
    return total;
  }

  #has({ path }: FileHandle, position: number, length: number): boolean {
    const masks = this.#files.get(path);
    if (masks === undefined) return false;
    for (let page = Math.floor(position / PAGE_BYTES); page * PAGE_BYTES < position + length; page++) {
      const mask = masks.get(Math.floor(page / PAGES_PER_MASK)) ?? 0;
      if ((mask & (1 << (page % PAGES_PER_MASK))) === 0) return false;
    }
    return true;
  }

  #charge(excessMs: number, now: number): void {
    this.#debtMs = Math.max(0, this.#debtMs + excessMs);
    if (this.#debtMs < MAX_DEBT_MS) return;
    this.#debtMs = 0;
    this.#suspendedUntilMs = now + SUSPENDED_MS;
  }
}

/** A failure counts as a miss. The read in a thread that follows meets it too, and reports it. */
function readOrNothing(file: FileHandle, target: Uint8Array, at: number, length: number, position: number): number {
  try {
    return file.readSync(target, at, length, position);
  } catch (error) {
    if (error instanceof GantryError) return 0;
    throw error;
  }
}
