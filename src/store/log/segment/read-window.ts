// A reader that looks at the units of a file one by one fetches their neighbours too. The window belongs to that
// reader.

import { viewOf } from '../../../common/index.ts';
import type { RangeReader } from './range-reader.ts';
import type { SegmentFile } from './segment-directory.ts';
import type { Steps } from './steps.ts';

const BYTES_BEFORE = 1024;
const BYTES_FROM = 3072;
const EMPTY = new Uint8Array(0);
const EMPTY_VIEW = viewOf(EMPTY);

export class ReadWindow {
  bytes: Uint8Array = EMPTY;
  view: DataView = EMPTY_VIEW;
  #file: SegmentFile | undefined;
  #start = 0;
  #end = 0;

  /** Returns where a range of the file lies in `bytes`. The first `written` bytes of the file must not change. */
  *moveTo(reader: RangeReader, file: SegmentFile, position: number, length: number, written: number): Steps<number> {
    if (file !== this.#file || position < this.#start || position + length > this.#end) {
      this.#file = undefined;
      this.#start = Math.max(0, position - BYTES_BEFORE);
      this.#end = Math.max(position + length, Math.min(written, position + BYTES_FROM));
      if (this.bytes.length < this.#end - this.#start) {
        this.bytes = new Uint8Array(this.#end - this.#start);
        this.view = viewOf(this.bytes);
      }
      yield* reader.readOne(file, this.#start, this.#end - this.#start, this.bytes);
      this.#file = file;
    }
    return position - this.#start;
  }
}
