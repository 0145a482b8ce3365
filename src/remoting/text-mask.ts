// Compares bytes with a JSON text in which some bytes are free: they may be any plain character of a string. The text
// is cut into pieces once, so that each comparison takes few reads:
//
//   text     {"code":310,"extFields":{"e":"3","f":"0"}}
//   free                                   ^
//   runs     ╰──────────────╯                              16 fixed bytes are compared as two doubles.
//                          ╰──────────────╯                The last run before a free byte may overlap.
//   words                                  ╰──╯╰──╯╰──╯    The rest is compared four bytes at a time.
//
// In a word, the fixed bytes must be equal, and the free bytes must be plain.

import { viewOf } from '../common/index.ts';

const BACKSLASHES = 0x5c5c5c5c;
/** The bytes below this one are control characters, the blank, the exclamation mark and the quote. */
const MIN_PLAIN = 0x23232323;
const LOW_BITS = 0x01010101;
const HIGH_BITS = 0x80808080 | 0;
const RUN_BYTES = 16;

export class TextMask {
  /**
   * These hold the start of each run of 16 fixed bytes, and each run as two doubles, which are the widest values that
   * V8 reads.
   */
  readonly #runStarts: Int32Array;
  readonly #runs: Float64Array;
  /** Each word of the rest has three numbers here: its place, its text, and its free bytes. */
  readonly #words: Int32Array;

  /** `free` has 0xff for each free byte of `text`. The text must be at least four bytes long. */
  constructor(text: Uint8Array, free: Uint8Array) {
    const textView = viewOf(text);
    const freeView = viewOf(free);
    const runAt = (at: number): number[] => [textView.getFloat64(at, true), textView.getFloat64(at + 8, true)];
    // Two doubles are equal if and only if their bytes are equal, except for zeros and NaN. So bytes that read as one
    // of those form no run, and `every(Boolean)` excludes them.
    const isRun = (at: number): boolean =>
      at >= 0 && !free.subarray(at, at + RUN_BYTES).includes(0xff) && runAt(at).every(Boolean);
    const runStarts: number[] = [];
    const words: number[] = [];
    for (let at = 0; at < text.length;) {
      const nextFree = free.indexOf(0xff, at);
      // If fewer than 16 fixed bytes are left before a free byte, the run begins earlier and overlaps its predecessor.
      const run = Math.min(at, (nextFree < 0 ? text.length : nextFree) - RUN_BYTES);
      if (nextFree !== at && isRun(run)) {
        runStarts.push(run);
        at = run + RUN_BYTES;
      } else {
        const word = Math.min(at, text.length - 4);
        words.push(word, textView.getInt32(word, true), freeView.getInt32(word, true));
        at += 4;
      }
    }
    this.#runStarts = Int32Array.from(runStarts);
    this.#runs = Float64Array.from(runStarts.flatMap(runAt));
    this.#words = Int32Array.from(words);
  }

  matches(bytes: DataView, start: number): boolean {
    const runStarts = this.#runStarts;
    const runs = this.#runs;
    for (let i = 0; i < runStarts.length; i++) {
      const at = start + runStarts[i]!;
      if (bytes.getFloat64(at, true) !== runs[2 * i] || bytes.getFloat64(at + 8, true) !== runs[2 * i + 1]) {
        return false;
      }
    }
    const words = this.#words;
    for (let i = 0; i < words.length; i += 3) {
      const four = bytes.getInt32(start + words[i]!, true);
      const difference = four ^ words[i + 1]!;
      const free = words[i + 2]!;
      if (difference !== 0 && ((difference & ~free) | (notPlain(four) & free)) !== 0) return false;
    }
    return true;
  }
}

/**
 * Sets the high bit of each byte that is below MIN_PLAIN or is a backslash. Later bytes of the word may be marked by
 * mistake. That is harmless, because a header that doesn't match is simply scanned.
 */
function notPlain(four: number): number {
  const b = four ^ BACKSLASHES;
  return (((four - MIN_PLAIN) & ~four) | ((b - LOW_BITS) & ~b)) & HIGH_BITS;
}
