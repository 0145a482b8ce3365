// Looks up the store times of records, for a reader that goes through the log from its start to its end.

import { promised, viewOf } from '../../../common/index.ts';
import type { Done } from '../../../io/index.ts';
import { STORE_TIME_HEAD_BYTES, storeTimeIn } from '../../log/scan/index.ts';
import { type SegmentFile, segmentAt } from '../../log/segment/index.ts';

const WINDOW_BYTES = 16 * 1024 * 1024;
/**
 * Records within this distance of the log's end were just written, and are read immediately. If the reader waited for
 * the window to reach them, it would never catch up with a busy queue.
 */
const RECENT_BYTES = 2 * WINDOW_BYTES;

/** The part of the CommitLog from which store times are read. */
export interface TimesSource {
  readonly files: readonly SegmentFile[];
  readonly committed: number;
  readonly reads: { readUnpaced(offset: number, length: number, target: Uint8Array, done: Done): void };
}

export class StoreTimes {
  readonly #log: TimesSource;
  readonly #head = new Uint8Array(STORE_TIME_HEAD_BYTES);
  readonly #headView = viewOf(this.#head);
  #window = new DataView(new ArrayBuffer(0));
  #start = 0;
  #end = 0;

  constructor(log: TimesSource) {
    this.#log = log;
  }

  /**
   * Returns the store time of a record, or 0 if no record can be there. If it returns undefined, call `moveTo` first.
   * @throws GantryError IO.
   */
  at(offset: number): number | undefined {
    if (offset >= this.#start && offset + STORE_TIME_HEAD_BYTES <= this.#end) {
      return storeTimeIn(this.#window, offset - this.#start);
    }
    const { files, committed } = this.#log;
    const file = segmentAt(files, offset);
    if (file === undefined || offset + STORE_TIME_HEAD_BYTES > file.end) return 0;
    if (committed - offset > RECENT_BYTES) return undefined;
    file.handle().readSync(this.#head, 0, STORE_TIME_HEAD_BYTES, offset - file.base);
    return storeTimeIn(this.#headView, 0);
  }

  /** @throws GantryError IO. */
  async moveTo(offset: number): Promise<void> {
    const file = segmentAt(this.#log.files, offset);
    if (file === undefined) return;
    const length = Math.min(WINDOW_BYTES, file.end - offset);
    if (this.#window.byteLength < length) this.#window = new DataView(new ArrayBuffer(length));
    this.#end = 0;
    await promised((done) => this.#log.reads.readUnpaced(offset, length, new Uint8Array(this.#window.buffer), done));
    this.#start = offset;
    this.#end = offset + length;
  }
}
