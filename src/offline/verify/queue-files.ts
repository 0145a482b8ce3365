// Reads the files of plain, light and batch queues without opening the store.

import { firstReached, peekI64 } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import {
  BATCH_UNIT_BYTES,
  CQ_UNIT_BYTES,
  canBeFolder,
  FILLER_SIZE,
  isUnit,
  unitOffset,
  unitSize,
} from '../../store/index.ts';
import type { Fault } from './fault.ts';
import { FileBytes } from './file-bytes.ts';

const BLOCK_UNITS = 32;
const BATCH_BASE_AT = 28;
const BATCH_COUNT_AT = 36;

export interface QueueUnit {
  /** The physical offset of the record, or -1 for a filler. */
  readonly physicalOffset: number;
  readonly size: number;
  readonly queueOffset: number;
  /** The number of messages in the record. */
  readonly count: number;
}

/** The units of a queue by their position in its files. Rows of RocksDB are shown in the same way. */
export interface UnitBytes
  extends Pick<FileBytes, 'files' | 'foreign' | 'odd' | 'folder' | 'fileBytes' | 'view' | 'at' | 'widen' | 'isZero'> {
  place(position: number): Pick<Fault, 'file' | 'byte' | 'row'>;
  /** Returns the store time of a unit. Only rows have one. */
  storeTime?(at: number): number;
}

/** Units are addressed by their number. Except in a batch queue, that is the queue offset. */
export class QueueFiles {
  readonly topic: string;
  readonly queueId: number;
  readonly isBatch: boolean;
  readonly bytes: UnitBytes;
  readonly first: number;
  /** One more than the number of the last unit. */
  readonly end: number;
  readonly last: QueueUnit | undefined;
  readonly #unitBytes: number;

  /** If `bounds` is not given, it is read from the files. */
  constructor(
    bytes: UnitBytes,
    topic: string,
    queueId: number,
    isBatch: boolean,
    bounds?: { first: number; end: number },
  ) {
    this.topic = topic;
    this.queueId = queueId;
    this.isBatch = isBatch;
    this.#unitBytes = isBatch ? BATCH_UNIT_BYTES : CQ_UNIT_BYTES;
    this.bytes = bytes;
    const { first, end } = bounds ?? this.#boundsOfFiles();
    this.first = first;
    this.end = end;
    this.last = this.unit(end - 1);
  }

  #boundsOfFiles(): { first: number; end: number } {
    const starts = this.bytes.files.map(({ base }) => Math.ceil(base / this.#unitBytes));
    const first = starts[0] ?? 0;
    const from = starts.findLast((n) => this.unit(n) !== undefined) ?? first;
    // Most queues are short, and end within the block that was just read.
    const span = this.unit(from + BLOCK_UNITS - 1)
      ? Math.floor(this.bytes.fileBytes / this.#unitBytes)
      : BLOCK_UNITS - 1;
    return { first, end: this.#bisect(from, from + span, () => false) };
  }

  get maxOffset(): number {
    return this.last === undefined ? (this.isBatch ? 0 : this.end) : this.last.queueOffset + this.last.count;
  }

  /** Returns the end of the last unit's record. */
  get physicalEnd(): number {
    return this.last === undefined ? 0 : Math.max(0, this.last.physicalOffset + this.last.size);
  }

  minOffset(logStart: number): number {
    return this.unit(this.firstFrom(logStart))?.queueOffset ?? this.maxOffset;
  }

  /** Returns whether the queue has a file, other than its newest, whose records are all below a physical offset. */
  hasFileBelow(offset: number): boolean {
    const second = this.bytes.files[1];
    return second !== undefined && this.firstFrom(offset) * this.#unitBytes >= second.base;
  }

  unit(n: number): QueueUnit | undefined {
    const at = n < 0 ? -1 : this.bytes.at(n * this.#unitBytes, this.#unitBytes);
    const { view } = this.bytes;
    if (at < 0 || !isUnit(view, at)) return undefined;
    const size = unitSize(view, at);
    if (size === FILLER_SIZE) return { physicalOffset: -1, size: 0, queueOffset: n, count: 1 };
    const queueOffset = this.isBatch ? peekI64(view, at + BATCH_BASE_AT) : n;
    const count = this.isBatch ? view.getInt16(at + BATCH_COUNT_AT) : 1;
    return { physicalOffset: unitOffset(view, at), size, queueOffset, count };
  }

  /** Returns the first unit whose record is at or after a physical offset. */
  firstFrom(offset: number): number {
    return this.find((unit) => unit.physicalOffset >= offset);
  }

  /** Returns the first unit for which `isReached` holds; `end` if there is none. */
  find(isReached: (unit: QueueUnit) => boolean): number {
    const first = this.unit(this.first);
    return first === undefined || isReached(first) ? this.first : this.#bisect(this.first, this.end, isReached);
  }

  #bisect(from: number, to: number, isReached: (unit: QueueUnit) => boolean): number {
    return firstReached(from, to, (n) => {
      const unit = this.unit(n);
      return unit === undefined || isReached(unit);
    });
  }
}

interface Listing {
  topic?: string | undefined;
  isWanted?: (topic: string) => boolean;
  folders?: readonly string[];
  /** Called for each path that is not part of a queue. */
  onForeign?: (path: string) => void;
}

/** Yields the queues in files, of one topic or of all. */
export function* listQueues(fs: FileSystem, root: string, listing: Listing = {}): Generator<QueueFiles> {
  const { topic: only, isWanted = () => true, folders = ['consumequeue', 'batchconsumequeue'], onForeign } = listing;
  for (const kind of folders) {
    const isBatch = kind !== 'consumequeue';
    const unitBytes = isBatch ? BATCH_UNIT_BYTES : CQ_UNIT_BYTES;
    const topics = only === undefined ? fs.list(`${root}/${kind}`).sort() : [only].filter(canBeFolder);
    for (const topic of topics.filter(isWanted)) {
      const folder = `${root}/${kind}/${topic}`;
      if (fs.stat(folder)?.isDirectory === false) {
        onForeign?.(folder);
        continue;
      }
      for (const id of fs.list(folder).sort((a, b) => Number(a) - Number(b))) {
        if (!/^\d{1,10}$/.test(id)) {
          onForeign?.(`${folder}/${id}`);
          continue;
        }
        const bytes = new FileBytes(fs, `${folder}/${id}`, unitBytes, BLOCK_UNITS * unitBytes);
        for (const path of bytes.foreign) onForeign?.(path);
        yield new QueueFiles(bytes, topic, Number(id), isBatch);
      }
    }
  }
}
