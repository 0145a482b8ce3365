// Reads the directory, the units and the keys of a section, wherever its bytes are stored.

import { firstReached } from '../../common/index.ts';
import {
  DIRECTORY_ENTRY_BYTES,
  KEY_BYTES,
  readHead,
  type SectionHead,
  type SectionLayout,
  type SectionQueue,
  slotOf,
  UNIT_BYTES,
  Units,
  WIDE,
} from './section-format.ts';

/**
 * What a section has of one queue: the units [first, first + count), and the queue's end offset as of the end of the
 * section.
 */
export interface QueueRun {
  readonly first: number;
  readonly count: number;
  readonly end: number;
}

/** This stands for a queue that had not begun by the section's end. */
const NO_RUN: QueueRun = { first: 0, count: 0, end: 0 };

/** The queues of a section, in the order of their ids. */
export class Directory {
  readonly #bytes: Buffer;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  runOf({ id }: SectionQueue): QueueRun {
    const bytes = this.#bytes;
    const isReached = (i: number): boolean => bytes.readUInt32BE(i * DIRECTORY_ENTRY_BYTES) >= id;
    const at = firstReached(0, bytes.length / DIRECTORY_ENTRY_BYTES, isReached) * DIRECTORY_ENTRY_BYTES;
    if (at >= bytes.length || bytes.readUInt32BE(at) !== id) return NO_RUN;
    return {
      first: bytes.readUInt32BE(at + 4),
      count: bytes.readUInt32BE(at + 8),
      end: bytes.readUIntBE(at + 12, WIDE),
    };
  }
}

export abstract class SectionIndex {
  readonly head: SectionHead;
  protected readonly layout: SectionLayout;

  /** `start` is the section's first block. */
  constructor(start: Buffer) {
    ({ head: this.head, layout: this.layout } = readHead(start));
  }

  /** Returns the bytes [from, to) of the section, once they have passed their checksums. */
  protected abstract read(from: number, to: number): Promise<Buffer>;

  async directory(): Promise<Directory> {
    return new Directory(await this.read(this.layout.directory, this.layout.keys));
  }

  /** Returns the units of each of a topic's queues. They are stored side by side, so one read fetches them all. */
  async unitsOf(queues: readonly SectionQueue[]): Promise<Units[]> {
    const directory = await this.directory();
    const runs = queues.map((queue) => directory.runOf(queue));
    const filled = runs.filter(({ count }) => count > 0);
    const to = filled.reduce((end, { first, count }) => Math.max(end, first + count), 0);
    const from = filled.reduce((start, { first }) => Math.min(start, first), to);
    const all = await this.units(from, to);
    return runs.map(({ first, count }) =>
      count === 0 ? all.slice(0, 0) : all.slice(first - from, first - from + count),
    );
  }

  async units(from: number, to: number): Promise<Units> {
    return new Units(await this.read(this.layout.units + from * UNIT_BYTES, this.layout.units + to * UNIT_BYTES));
  }

  /** Returns the numbers of the units whose records may have a key with this hash, the newest first. */
  async candidates(hash: number): Promise<number[]> {
    const slot = this.layout.slots + 4 * slotOf(hash);
    const bounds = await this.read(slot, slot + 8);
    const { keys: base } = this.layout;
    const keys = await this.read(base + bounds.readUInt32BE(0) * KEY_BYTES, base + bounds.readUInt32BE(4) * KEY_BYTES);
    const found = new Set<number>();
    for (let at = keys.length - KEY_BYTES; at >= 0; at -= KEY_BYTES) {
      if (keys.readUInt32BE(at) === hash) found.add(keys.readUInt32BE(at + 4));
    }
    return [...found];
  }
}
