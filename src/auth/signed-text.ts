// Gathers what the signature of a request covers: the values of its fields, ordered by name, and then its body. A
// client signs the same text with `signedFields` in src/remoting.

import { type HeaderView, PeerVersion, type Request, unescapeInto } from '../remoting/index.ts';

const BACKSLASH = 0x5c;
const LETTER_U = 0x75;
/** Up to this length, a loop copies a body faster than a native call does. */
const MAX_LOOP_BYTES = 256;

/** Returns the names of the signed fields, in order. */
export function signedNames(header: HeaderView): string[] {
  // Old clients add this field after they have signed.
  const late = header.version <= PeerVersion.V4_9_3 ? '_UNIQUE_KEY_QUERY' : undefined;
  return Object.keys(header.toObject())
    .filter((name) => name !== 'Signature' && name !== late)
    .sort();
}

/**
 * Knows where the signed bytes are in all headers of one HeaderLayout (src/remoting). Such headers have the same fields
 * in the same places, and differ only in bytes of values that need no JSON escape. So all of them have the same
 * escapes, which are decoded only once.
 */
export class SignedText {
  /** The number of the field `Signature` in the header. */
  readonly signatureIndex: number;
  /** The number of signed bytes before the body. */
  readonly headerBytes: number = 0;
  /**
   * Values are copied four bytes at a time. Each pair of numbers is the source of one such copy in the header, and its
   * target in the signed text. The last copy of a value may take up to three bytes too many, which the next value or
   * the body then overwrites.
   */
  readonly #words: number[] = [];
  /** Each pair of numbers is a byte that an escape stands for, and its place in the text. */
  readonly #decoded: number[] = [];

  /** Returns undefined for the rare headers that must be read the general way. */
  static of(header: HeaderView): SignedText | undefined {
    const order = signedNames(header).map((name) => header.indexOf(name));
    const end = header.base + (header.layout?.length ?? 0);
    // `indexOf` finds only ASCII names. And since values are copied four bytes at a time, each must end at least three
    // bytes before the header does.
    const isUsual = order.every((index) => index >= 0 && header.valueEnd(index) + 3 <= end);
    return isUsual ? new SignedText(header, order) : undefined;
  }

  private constructor(header: HeaderView, order: readonly number[]) {
    const { base, buffer } = header;
    this.signatureIndex = header.indexOf('Signature');
    for (const index of order) {
      const end = header.valueEnd(index);
      for (let at = header.valueStart(index); at < end;) {
        const plainStart = at;
        while (at < end && buffer[at] !== BACKSLASH) at++;
        for (let i = 0; i < at - plainStart; i += 4) this.#words.push(plainStart - base + i, this.headerBytes + i);
        this.headerBytes += at - plainStart;
        // Escapes that follow each other are decoded together, because two of them can be one character.
        const escapeStart = at;
        while (at < end && buffer[at] === BACKSLASH) at += buffer[at + 1] === LETTER_U ? 6 : 2;
        const decoded = new Uint8Array(at - escapeStart);
        const length = unescapeInto(buffer, escapeStart, at, decoded, 0);
        for (let i = 0; i < length; i++) this.#decoded.push(decoded[i]!, this.headerBytes++);
      }
    }
  }

  /** Writes the signed values of a header of this layout to the start of `target`. */
  gatherHeader(header: HeaderView, target: DataView): void {
    const source = header.wordsOf(header.buffer);
    const { base } = header;
    const words = this.#words;
    const decoded = this.#decoded;
    for (let i = 0; i < words.length; i += 2) {
      target.setInt32(words[i + 1]!, source.getInt32(base + words[i]!, true), true);
    }
    for (let i = 0; i < decoded.length; i += 2) target.setUint8(decoded[i + 1]!, decoded[i]!);
  }

  /** Writes the body after the values. `view` covers exactly `target`. */
  gatherBody({ bodyEnd, bodyStart, buffer, header }: Request, target: Uint8Array, view: DataView): void {
    const length = bodyEnd - bodyStart;
    if (length <= MAX_LOOP_BYTES && buffer === header.buffer) {
      copyWords(header.wordsOf(header.buffer), bodyStart, length, view, this.headerBytes);
    } else target.set(new Uint8Array(buffer.buffer, buffer.byteOffset + bodyStart, length), this.headerBytes);
  }
}

/** Copies `length` bytes, four at a time. */
function copyWords(source: DataView, from: number, length: number, target: DataView, to: number): void {
  let i = 0;
  for (; i + 4 <= length; i += 4) target.setInt32(to + i, source.getInt32(from + i, true), true);
  for (; i < length; i++) target.setUint8(to + i, source.getUint8(from + i));
}
