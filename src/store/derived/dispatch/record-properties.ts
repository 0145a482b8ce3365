// Finds the few properties that dispatch needs, in one pass over a record's properties, without copies.

import { viewOf } from '../../../common/index.ts';

const NAME_END = 0x01;
const PAIR_END = 0x02;
const ABOVE_ENDS = 0x03030303;
const HIGH_BITS = 0x80808080 | 0;

/** Returns the first four bytes of a name as a number. */
function head(name: string): number {
  return (name.charCodeAt(0) << 24) | (name.charCodeAt(1) << 16) | (name.charCodeAt(2) << 8) | name.charCodeAt(3);
}

const TAGS = head('TAGS');
const KEYS = head('KEYS');
const UNIQ = head('UNIQ');
const UNIQ_REST = head('_KEY');
const DELA = head('DELA');
const INNE = head('INNE');
const MULT = head('MULT');
const MULTI_DISPATCH_LENGTH = 'INNER_MULTI_DISPATCH'.length;
const MULTI_QUEUE_OFFSET_LENGTH = 'INNER_MULTI_QUEUE_OFFSET'.length;

/**
 * Holds the ranges in which the values are found. A missing or empty property has an empty range. As in RocketMQ, if a
 * name occurs several times, the last one wins.
 */
export class RecordProperties {
  tagsStart = 0;
  tagsEnd = 0;
  keysStart = 0;
  keysEnd = 0;
  uniqKeyStart = 0;
  uniqKeyEnd = 0;
  delayStart = 0;
  delayEnd = 0;
  /** Whether a name begins with INNER_ (see multi-dispatch.ts). */
  hasInner = false;
  /**
   * The ranges of INNER_MULTI_DISPATCH and INNER_MULTI_QUEUE_OFFSET. They are valid only with `hasInner`.
   * Other names of the same length and beginning match, too.
   */
  multiDispatchStart = 0;
  multiDispatchEnd = 0;
  multiOffsetStart = 0;
  multiOffsetEnd = 0;
  /** The array that `#view` covers. Neighbouring records share one. */
  #bytes: Uint8Array = new Uint8Array(0);
  #view: DataView = viewOf(this.#bytes);

  scan(bytes: Uint8Array, start: number, end: number): void {
    this.tagsStart = this.tagsEnd = 0;
    this.keysStart = this.keysEnd = 0;
    this.uniqKeyStart = this.uniqKeyEnd = 0;
    this.delayStart = this.delayEnd = 0;
    this.hasInner = false;
    if (bytes !== this.#bytes) {
      this.#bytes = bytes;
      this.#view = viewOf(bytes);
    }
    const view = this.#view;
    let nameStart = start;
    let nameEnd = -1;
    // Reads four bytes at a time, and looks at single bytes only where one is below 3, as the two separators are. Near
    // the end of the array, 0 stands in for the word, so that all its bytes are looked at.
    for (let at = start, last = bytes.length - 4; at < end; at += 4) {
      const four = at <= last ? view.getInt32(at, true) : 0;
      // Subtracting 3 from a byte below 3 sets its top bit, and `~four` rules out bytes whose top bit was set before.
      // So the mask has one bit for each byte below 3. A borrow can set the next byte's bit too, so each byte is
      // checked.
      for (let low = (four - ABOVE_ENDS) & ~four & HIGH_BITS; low !== 0; low &= low - 1) {
        const i = at + ((31 - Math.clz32(low & -low)) >> 3);
        if (i >= end) break;
        const byte = view.getUint8(i);
        if (byte === NAME_END) {
          if (nameEnd < 0) nameEnd = i;
        } else if (byte === PAIR_END) {
          if (nameEnd >= 0) this.#pair(view, nameStart, nameEnd, i);
          nameStart = i + 1;
          nameEnd = -1;
        }
      }
    }
    if (nameEnd >= 0) this.#pair(view, nameStart, nameEnd, end);
  }

  #pair(view: DataView, nameStart: number, nameEnd: number, valueEnd: number): void {
    const nameLength = nameEnd - nameStart;
    const valueStart = nameEnd + 1;
    if (valueEnd > valueStart && (nameLength === 4 || nameLength === 5 || nameLength === 8)) {
      this.#take(view, nameStart, nameLength, valueStart, valueEnd);
    } else if (nameLength > 8 && view.getUint8(nameStart) === 0x49 && view.getUint8(nameStart + 5) === 0x5f) {
      this.#takeInner(view, nameStart, nameLength, valueStart, valueEnd);
    }
  }

  #takeInner(view: DataView, name: number, length: number, valueStart: number, valueEnd: number): void {
    if (view.getInt32(name) !== INNE || view.getUint8(name + 4) !== 0x52) return;
    if (!this.hasInner) {
      this.hasInner = true;
      this.multiDispatchStart = this.multiDispatchEnd = 0;
      this.multiOffsetStart = this.multiOffsetEnd = 0;
    }
    if (view.getInt32(name + 6) !== MULT) return;
    if (length === MULTI_DISPATCH_LENGTH) {
      this.multiDispatchStart = valueStart;
      this.multiDispatchEnd = valueEnd;
    } else if (length === MULTI_QUEUE_OFFSET_LENGTH) {
      this.multiOffsetStart = valueStart;
      this.multiOffsetEnd = valueEnd;
    }
  }

  #take(view: DataView, name: number, length: number, valueStart: number, valueEnd: number): void {
    const first = view.getInt32(name);
    if (length === 4) {
      if (first === TAGS) {
        this.tagsStart = valueStart;
        this.tagsEnd = valueEnd;
      } else if (first === KEYS) {
        this.keysStart = valueStart;
        this.keysEnd = valueEnd;
      }
    } else if (length === 8) {
      if (first === UNIQ && view.getInt32(name + 4) === UNIQ_REST) {
        this.uniqKeyStart = valueStart;
        this.uniqKeyEnd = valueEnd;
      }
    } else if (first === DELA && view.getUint8(name + 4) === 0x59) {
      this.delayStart = valueStart;
      this.delayEnd = valueEnd;
    }
  }
}
