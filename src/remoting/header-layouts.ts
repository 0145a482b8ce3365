// Caches the layouts of headers. A client's header is nearly always an earlier one with a few values changed, such as
// the opaque, the time and the queue id. Comparing it with the earlier one is cheaper than scanning it.
//
//   first     {"code":310,"extFields":{"a":"group","e":"3","g":"1795994119136"},"opaque":1234}
//   second    {"code":310,"extFields":{"a":"group","e":"0","g":"1795994119207"},"opaque":1235}
//   free                                                ^                 ^^^            ^^^^
//
// A byte that may differ is called free. A layout learns its free bytes like this:
//
//   1. The first header of a given length is scanned. Its text and the ranges of its fields become the layout. Only the
//      digits of the opaque are free.
//   2. The next header of that length is compared with the layout (text-mask.ts). If only free bytes differ, the view
//      borrows the layout's ranges, and nothing is scanned.
//   3. Otherwise it is scanned. If it differs only inside quoted values, those bytes become free too. If it differs
//      elsewhere, it becomes a further layout.
//
// This is safe because only plain bytes of values can be free, and they must stay plain: no quote and no backslash. So
// no string ends at another place, all fields keep their positions, and the scanner would give the same result. A test
// compares the two.
//
// A value without a free byte is the same in every matching header. So its decoded text is kept with the layout, and a
// handler can keep what it has worked out from such values in `notes`.
//
// This reuse, like that in send-pattern.ts, is only an optimisation. A header that does not match an earlier header is
// read by the ordinary scanner, and JSON that the scanner does not understand is read by a general parser. Tests check
// that all three give the same results.

import type { HeaderView } from './header-view.ts';
import { TextMask } from './text-mask.ts';

/** The cache has this many slots. */
const SLOTS = 256;
/** Most clients begin a header with `{"code":`, so its first digit is here. */
const CODE_AT = 8;
/** Headers of one length can differ in shape, such as a longer topic with a shorter queue id. The oldest layout goes. */
const MAX_LAYOUTS_PER_SLOT = 4;
const MAX_HEADER_BYTES = 2048;
/**
 * After MAX_MISSES misses in a slot, the slot is updated only at every MAX_MISSES-th miss. This keeps the cost low for
 * clients whose headers never match.
 */
const MAX_MISSES = 64;

const BACKSLASH = 0x5c;
const LETTER_U = 0x75;
const ZERO = 0x30;
const MAX_OPAQUE_DIGITS = 10;

/** The text of one header, and which of its bytes may differ. */
export class HeaderLayout {
  /** Data that a request handler caches for this layout. It is cleared when another byte becomes free. */
  notes: object | undefined = undefined;
  /** The decoded values by field number, filled on demand. An entry is null if the value varies. */
  texts: Array<string | null | undefined> = [];
  /** The numbers of the fields that handlers have asked for, by name. */
  readonly indexes: Map<string, number> = new Map();
  readonly length: number;
  readonly #code: number;
  readonly #flag: number;
  readonly #version: number;
  readonly #languageCode: number;
  readonly #count: number;
  /** The ranges of a HeaderView, counted from the start of the header. */
  readonly #ranges: Int32Array;
  readonly #escaped: Uint8Array;
  readonly #opaqueStart: number;
  readonly #opaqueEnd: number;
  /** This has a 1 for each byte of the header that may become free. */
  readonly #values: Uint8Array;
  readonly #bytes: Uint8Array;
  readonly #freeBytes: Uint8Array;
  #mask: TextMask;

  /** Builds the layout of the header `buffer[start, end)`, which was just scanned into `view`. */
  constructor(buffer: Uint8Array, start: number, end: number, view: HeaderView) {
    const length = end - start;
    this.length = length;
    this.#code = view.code;
    this.#flag = view.flag;
    this.#version = view.version;
    this.#languageCode = view.languageCode;
    this.#count = view.count;
    this.#ranges = view.ranges.slice(0, 4 * view.count).map((at) => at - start);
    this.#escaped = view.escaped.slice(0, view.count);
    this.#opaqueStart = view.opaqueStart - start;
    this.#opaqueEnd = view.opaqueEnd - start;
    this.#bytes = Uint8Array.prototype.slice.call(buffer, start, end);
    this.#values = new Uint8Array(length);
    this.#freeBytes = new Uint8Array(length);
    for (let i = 0; i < this.#count; i++) this.#markValue(this.#ranges[4 * i + 2]!, this.#ranges[4 * i + 3]!);
    this.#values.fill(1, this.#opaqueStart, this.#opaqueEnd);
    this.#freeBytes.fill(0xff, this.#opaqueStart, this.#opaqueEnd);
    this.#mask = new TextMask(this.#bytes, this.#freeBytes);
  }

  /** Marks the bytes of a value that may become free: those that are in quotes, and not part of an escape. */
  #markValue(start: number, end: number): void {
    const bytes = this.#bytes;
    if (bytes[start - 1] !== 0x22) return;
    for (let i = start; i < end; i++) {
      if (bytes[i] !== BACKSLASH) this.#values[i] = 1;
      else i += bytes[i + 1] === LETTER_U ? 5 : 1;
    }
  }

  /** Returns a mask over a field's value: 0xff for each byte that may differ between headers, or 0 for the others. */
  freeOf(index: number): Uint8Array {
    return this.#freeBytes.subarray(this.#ranges[4 * index + 2], this.#ranges[4 * index + 3]);
  }

  /** Returns whether the value of a field may differ from one header to the next. */
  varies(index: number): boolean {
    return this.freeOf(index).includes(0xff);
  }

  /**
   * Fills `view` if the header at `start` differs from this layout only in free bytes. Both must have the same length.
   */
  read(buffer: Buffer, words: DataView, start: number, view: HeaderView): boolean {
    if (!this.#mask.matches(words, start)) return false;
    let opaque = 0;
    for (let at = start + this.#opaqueStart, end = start + this.#opaqueEnd; at < end; at++) {
      const digit = buffer[at]! - ZERO;
      if (digit < 0 || digit > 9 || (digit === 0 && opaque === 0)) return false;
      opaque = opaque * 10 + digit;
    }
    if (opaque > 0x7fff_ffff) return false;
    view.buffer = buffer;
    view.code = this.#code;
    view.opaque = opaque;
    view.flag = this.#flag;
    view.version = this.#version;
    view.languageCode = this.#languageCode;
    view.count = this.#count;
    view.ranges = this.#ranges;
    view.escaped = this.#escaped;
    view.base = start;
    view.layout = this;
    view.parsed = undefined;
    view.remarkStart = -1;
    view.remarkText = undefined;
    return true;
  }

  /**
   * Marks as free the bytes in which the header at `start` differs. Returns false if that header also differs outside
   * of values.
   */
  free(buffer: Uint8Array, start: number): boolean {
    const bytes = this.#bytes;
    for (let i = 0; i < this.length; i++) {
      const byte = buffer[start + i]!;
      if (byte !== bytes[i] && (this.#values[i] === 0 || byte < 0x23 || byte === BACKSLASH)) return false;
    }
    for (let i = 0; i < this.length; i++) if (buffer[start + i] !== bytes[i]) this.#freeBytes[i] = 0xff;
    this.#mask = new TextMask(this.#bytes, this.#freeBytes);
    this.notes = undefined;
    this.texts = [];
    return true;
  }
}

/** Holds the layouts of the headers that one server's clients send. */
export class HeaderLayouts {
  readonly #layouts: HeaderLayout[][] = Array.from({ length: SLOTS }, () => []);
  readonly #unknown = new Uint32Array(SLOTS);

  /** Fills `view` if the header is a known one. */
  read(buffer: Buffer, start: number, end: number, view: HeaderView): boolean {
    const layouts = this.#layouts[slotOf(buffer, start, end)]!;
    for (let i = 0; i < layouts.length; i++) {
      const layout = layouts[i]!;
      if (layout.length === end - start && layout.read(buffer, view.wordsOf(buffer), start, view)) return true;
    }
    return false;
  }

  /** Caches an unknown header that was just scanned into `view`. */
  note(buffer: Buffer, start: number, end: number, view: HeaderView): void {
    const slot = slotOf(buffer, start, end);
    const unknown = this.#unknown[slot]!++;
    if (unknown > MAX_MISSES && unknown % MAX_MISSES !== 0) return;
    const layouts = this.#layouts[slot]!;
    for (const layout of layouts) if (layout.length === end - start && layout.free(buffer, start)) return;
    const digits = view.opaqueEnd - view.opaqueStart;
    const isPlain = view.opaque > 0 && digits <= MAX_OPAQUE_DIGITS && view.count > 0 && view.remarkStart < 0;
    if (!isPlain || end - start > MAX_HEADER_BYTES) return;
    if (layouts.unshift(new HeaderLayout(buffer, start, end, view)) > MAX_LAYOUTS_PER_SLOT) layouts.pop();
  }
}

/**
 * The length of a header chooses its slot. Sends (310, 320) have half of the slots to themselves: with properties that
 * differ they have countless shapes, which would evict those of pulls, pops and acknowledgements.
 */
function slotOf(buffer: Buffer, start: number, end: number): number {
  return (2 * (end - start) + (buffer[start + CODE_AT] === ZERO + 3 ? 1 : 0)) & (SLOTS - 1);
}
