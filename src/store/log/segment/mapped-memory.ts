// Appends to the log through memory-mapped files. The files are sparse. Ahead of the log's end, a few ranges (panes)
// are prepared in the background, with disk blocks reserved and pages loaded:
//
//   |== chunk ==|== chunk, filling ====|---- pane ----|---- pane ----|  . . . sparse . . . |
//                            wrote ^     └ overlap ┘ reserved, mapped, waiting
//
// Panes overlap a little, so a record can cross a pane's end. If no prepared pane fits, the record goes to an ordinary
// buffer and is written later. So a full disk gives an error, and never the signal SIGBUS, which a write to a mapped
// page without a disk block would raise.
//
// If another program truncates a mapped file, touching the lost pages kills the process (SIGBUS). So the length is
// checked before each mapping and each second, and a short file stops the log. RocketMQ's counterpart is
// DefaultMappedFile.

import {
  attempt,
  type BaseDependencies,
  GantryError,
  RateLimitedWarning,
  SLOW_RETRY_MS,
} from '../../../common/index.ts';
import type { FileMapper, Mapping } from '../../../io/index.ts';
import type { SegmentFile } from './segment-directory.ts';
import { BufferedMemory, type Chunk, type SegmentMemory } from './segment-memory.ts';

/** The largest size of a pane, and its overlap with the next one. */
const PANE_BYTES = 4 * 1024 * 1024;
const OVERLAP_BYTES = 64 * 1024;
/** This many panes are ready or being prepared ahead of the log's end. */
const PANES_AHEAD = 4;
const CHECK_INTERVAL_MS = 1000;

interface Pane {
  file: SegmentFile;
  start: number;
  end: number;
  /** Undefined while the pane is being prepared. */
  mapping: Mapping | undefined;
  wanted: boolean;
}

export interface MappedMemoryDependencies extends BaseDependencies {
  mapper: FileMapper;
  /** A file of the log has this many bytes. */
  fileSize: number;
  /** Whether pages are also prepared for writing, not just loaded. */
  writable: boolean;
  /** Whether pages are locked into memory. */
  lock: boolean;
  /** Called when the disk has no free blocks for the log. */
  onDiskFull: (error: GantryError) => void;
  /** Called when another program has shortened a mapped file. */
  onShortened: (error: GantryError) => void;
}

export class MappedMemory implements SegmentMemory {
  readonly isMapped = true;
  readonly #deps: MappedMemoryDependencies;
  readonly #buffered = new BufferedMemory();
  readonly #warnings: RateLimitedWarning;
  readonly #paneBytes: number;
  readonly #overlap: number;
  /** These panes are ready or being prepared, in log order. */
  #panes: Pane[] = [];
  readonly #used = new Map<Chunk, Pane>();
  /** The last pane ends at this offset, not counting its overlap. It is -1 if the next pane begins at the log's end. */
  #preparedTo = -1;
  #preparing = false;
  #notBefore = 0;
  #off = false;
  #saidUnlocked = false;
  #place: { file: SegmentFile; offset: number; next: SegmentFile | undefined } | undefined;
  readonly #timer: { cancel(): void };

  constructor(deps: MappedMemoryDependencies) {
    const page = deps.mapper.pageBytes;
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
    // A small file is divided into four panes.
    this.#paneBytes = Math.min(PANE_BYTES, Math.ceil(deps.fileSize / 4 / page) * page);
    this.#overlap = Math.min(OVERLAP_BYTES, this.#paneBytes);
    this.#timer = deps.clock.every(CHECK_INTERVAL_MS, () => this.#check());
  }

  chunkFor(file: SegmentFile, offset: number, size: number, mayMap: boolean): Chunk {
    const pane = this.#paneFor(file, offset, size);
    if (!mayMap || pane === undefined) return this.#buffered.chunkFor(file, offset, size);
    this.#panes.shift();
    const bytes = pane.mapping!.bytes.subarray(offset - pane.start);
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    const chunk: Chunk = { start: offset, used: 0, bytes, view, file, mapped: true };
    this.#used.set(chunk, pane);
    return chunk;
  }

  canMap(file: SegmentFile, offset: number): boolean {
    return this.#paneFor(file, offset, Math.min(this.#overlap, file.end - offset)) !== undefined;
  }

  #paneFor(file: SegmentFile, offset: number, size: number): Pane | undefined {
    this.#dropPanes((pane) => pane.end <= offset);
    const pane = this.#panes[0];
    const fits = pane?.mapping !== undefined && pane.file === file && pane.start <= offset && offset + size <= pane.end;
    return fits ? pane : undefined;
  }

  release(chunk: Chunk): void {
    if (!chunk.mapped) return this.#buffered.release(chunk);
    this.#used.get(chunk)?.mapping?.end();
    this.#used.delete(chunk);
  }

  takeBuffer(size: number): Uint8Array {
    return this.#buffered.takeBuffer(size);
  }

  giveBuffer(bytes: Uint8Array): void {
    this.#buffered.giveBuffer(bytes);
  }

  advance(file: SegmentFile, offset: number, next: SegmentFile | undefined): void {
    const enough = this.#preparedTo - offset >= PANES_AHEAD * this.#paneBytes;
    if (enough || this.#preparing || this.#off) return;
    this.#place = { file, offset, next };
    this.#prepare();
  }

  forget(file?: SegmentFile): void {
    this.#dropPanes((pane) => file === undefined || pane.file === file);
    this.#preparedTo = -1;
    this.#place = undefined;
    if (file !== undefined) return;
    this.#off = true;
    this.#timer.cancel();
  }

  #dropPanes(which: (pane: Pane) => boolean): void {
    if (this.#panes.length === 0 || !this.#panes.some(which)) return;
    for (const pane of this.#panes) {
      if (!which(pane)) continue;
      pane.wanted = false;
      pane.mapping?.end();
    }
    this.#panes = this.#panes.filter((pane) => pane.wanted);
  }

  /** Prepares the next pane, unless enough are ahead of the log's end. Panes are prepared one at a time. */
  #prepare(): void {
    const { mapper, clock, writable, lock } = this.#deps;
    if (this.#place === undefined || this.#off || clock.monotonic() < this.#notBefore) return;
    const { offset, next } = this.#place;
    let { file } = this.#place;
    const page = mapper.pageBytes;
    let start = Math.max(this.#preparedTo, offset - ((offset - file.base) % page));
    if (start - offset >= PANES_AHEAD * this.#paneBytes) return;
    if (start >= file.end) {
      if (next === undefined || !next.ready) return;
      file = next;
      start = Math.max(start, file.base);
      if (start >= file.end) return;
    }
    if (!file.ready || this.#wasCut(file)) return;
    const end = Math.min(file.end, start + this.#paneBytes + this.#overlap);
    const pane: Pane = { file, start, end, mapping: undefined, wanted: true };
    this.#panes.push(pane);
    this.#preparing = true;
    this.#preparedTo = Math.min(file.end, start + this.#paneBytes);
    file.pin();
    mapper.map(file.handle(), start - file.base, end - start, { writable, lock }, (error, mapping) => {
      if (mapping?.lockRefusal !== undefined && !this.#saidUnlocked) {
        this.#saidUnlocked = true;
        this.#deps.logger.warn(`pages of the log are not locked: ${mapping.lockRefusal}`);
      }
      file.unpin();
      this.#preparing = false;
      if (error !== undefined) return this.#failed(pane, error);
      if (!pane.wanted || this.#off) mapping!.end();
      else pane.mapping = mapping;
      this.#prepare();
    });
  }

  #failed(pane: Pane, error: GantryError): void {
    this.#panes = this.#panes.filter((other) => other !== pane);
    if (pane.wanted) this.#preparedTo = -1;
    if (this.#off) return;
    if (error.code === 'DISK_FULL') {
      this.#notBefore = this.#deps.clock.monotonic() + SLOW_RETRY_MS;
      return this.#deps.onDiskFull(error);
    }
    this.#off = true;
    this.#warnings.warn('map', `${error.message}; from now on the log is written through memory of the process`);
  }

  /** Checks whether a mapped file was truncated. */
  #check(): void {
    const files = new Set<SegmentFile>();
    for (const pane of this.#used.values()) files.add(pane.file);
    for (const pane of this.#panes) files.add(pane.file);
    for (const file of files) if (this.#wasCut(file)) return;
    // Try again, since the disk may have been full, or the next file was not created yet.
    if (!this.#preparing) this.#prepare();
  }

  #wasCut(file: SegmentFile): boolean {
    const length = attempt(() => file.handle().size());
    if (length === undefined || length >= file.size) return false;
    this.#off = true;
    this.#dropPanes(() => true);
    this.#deps.onShortened(
      new GantryError('IO', `${file.path} has ${length} bytes, ${file.size} are expected: it was truncated`),
    );
    return true;
  }
}
