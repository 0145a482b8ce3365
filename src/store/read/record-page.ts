// Reads many records of which only the positions are known, as for the messages of a key. Their size is guessed, so that
// most of them take one read, and neighbours share it.

import { viewOf } from '../../common/index.ts';
import { RecordOutcome, RecordView, readRecord, Verify } from '../../message/index.ts';
import type { CommitLog } from '../log/commit-log/index.ts';
import { RangeRead, type Steps } from '../log/segment/index.ts';

const MIN_GUESS_BYTES = 512;

/** The records at the first of some positions. There is at least one entry in `starts`. */
export interface RecordPage {
  readonly bytes: Uint8Array;
  /** Where each record begins in `bytes`, or -1 if there is no intact record at its position. */
  readonly starts: number[];
}

export interface RecordPagesOptions {
  readonly log: CommitLog;
  /** Returns the length that a record at a position can have at most. */
  readableFrom(position: number): number;
  /** Reads one record of any size, and has it repaired if it is corrupt. */
  recordAt(position: number): Steps<Uint8Array | undefined>;
}

export class RecordPages {
  readonly #options: RecordPagesOptions;
  readonly #record = new RecordView();
  /** It follows the sizes of the last page. */
  #guess = MIN_GUESS_BYTES;

  constructor(options: RecordPagesOptions) {
    this.#options = options;
  }

  /** `wanted` must be in the order of the log. */
  *read(wanted: readonly number[], maxBytes: number): Steps<RecordPage> {
    const { log, readableFrom } = this.#options;
    const sizes: number[] = [];
    let total = 0;
    for (let i = 0; i < wanted.length && total < maxBytes; i++) {
      const position = wanted[i]!;
      const size = Math.min(this.#guess, readableFrom(position), (wanted[i + 1] ?? Infinity) - position);
      if (size <= 0) break;
      sizes.push(size);
      total += size;
    }
    const bytes = Buffer.allocUnsafeSlow(total);
    if (total > 0) yield* log.reads.records(new RangeRead({ count: sizes.length, positions: wanted, sizes }, bytes));

    const view = viewOf(bytes);
    const record = this.#record;
    const starts: number[] = [];
    const others: Uint8Array[] = [];
    let longest = 0;
    for (let i = 0, at = 0, end = total; i === 0 || (i < sizes.length && end < 2 * maxBytes); at += sizes[i++]!) {
      const outcome = readRecord(bytes, view, at, at + (sizes[i] ?? 0), Verify.ANY_CRC, record);
      if (outcome === RecordOutcome.RECORD && record.physicalOffset === wanted[i]) {
        starts.push(at);
        longest = Math.max(longest, record.totalSize);
        continue;
      }
      const other = yield* this.#options.recordAt(wanted[i]!);
      starts.push(other === undefined ? -1 : end);
      if (other === undefined) continue;
      others.push(other);
      end += other.length;
      longest = Math.max(longest, other.length);
    }
    this.#guess = Math.min(Math.max(MIN_GUESS_BYTES, longest + (longest >> 3)), maxBytes / 16);
    return { bytes: others.length === 0 ? bytes : Buffer.concat([bytes, ...others]), starts };
  }
}
