// Reads protobuf fields in place, for the requests that are sent for every message. All others go through codec.ts.
//
// A message is a sequence of fields. Each begins with a tag, `field number << 3 | wire type`. Tags, lengths and
// integers are varints: seven bits in each byte, the lowest first, and the high bit says that another byte follows.
//
//   0a  04  12 02 54 31  28  96 01
//   │   │   ╰─────────╯  │   ╰───╯ 0x16 + (0x01 << 7) = 150
//   │   │   │            ╰ field 5, wire type 0: a varint
//   │   │   ╰ a nested message, whose field 2 is the text "T1"
//   │   ╰ 4 bytes follow
//   ╰ field 1, wire type 2: a length and bytes
//
// `next` moves over one field and only notes where it is. The caller knows from the field's number whether to take it
// as a text, as bytes or as a nested message, and nothing is copied for any of them. Our requests don't use the wire
// types 1 (8 bytes), 5 (4 bytes), 3 and 4 (the start and end of a group), so those are skipped.

import { isUtf8 } from 'node:buffer';
import { Repeated, Text } from './text.ts';

const VARINT = 0;
const FIXED_64 = 1;
const BYTES = 2;
const GROUP = 3;
const GROUP_END = 4;
const FIXED_32 = 5;
const MAX_GROUP_DEPTH = 100;

const NAMES = new Repeated((bytes) => checkedText(bytes, 0, bytes.length).toString());

/** Reads the fields of one message. Every method throws an Error that says what is wrong with the bytes. */
export class WireReader {
  /**
   * The number of the current field. It is positive for a field with a length, negative for a varint, and 0 for the
   * other wire types, which these requests don't use. So a field that comes with the wrong wire type matches no number
   * that the caller expects, and is skipped as unknown, as protobuf demands.
   */
  field = 0;
  /** The value of a varint, cut to 32 bits. */
  int32 = 0;
  #high = 0;
  readonly #bytes: Buffer;
  /** The current field's bytes are [#start, #at). */
  #start = 0;
  #at: number;
  readonly #end: number;

  constructor(bytes: Buffer, start: number, end: number) {
    this.#bytes = bytes;
    this.#at = start;
    this.#end = end;
  }

  /** Moves to the next field. Returns false at the end of the message. */
  next(): boolean {
    if (this.#at === this.#end) return false;
    this.#read(this.#uint32(), 0);
    return true;
  }

  /** The value of a varint. It is rounded beyond 2^53. */
  get int64(): number {
    return this.#high * 0x1_0000_0000 + (this.int32 >>> 0);
  }

  message(): WireReader {
    return new WireReader(this.#bytes, this.#start, this.#at);
  }

  bytes(): Buffer {
    return this.#bytes.subarray(this.#start, this.#at);
  }

  text(): Text {
    return checkedText(this.#bytes, this.#start, this.#at);
  }

  /** Returns a text that most requests repeat, such as a topic. Its string comes from a cache. */
  name(): string {
    return NAMES.of(this.#bytes, this.#start, this.#at);
  }

  #read(tag: number, depth: number): void {
    const field = tag >>> 3;
    const type = tag & 7;
    if (field === 0) throw this.#fault('illegal tag: field number 0');
    if (type === BYTES) {
      this.#pass(this.#uint32());
      this.field = field;
    } else if (type === VARINT) {
      this.#varint();
      this.field = -field;
    } else this.#skip(field, type, depth);
  }

  #skip(field: number, type: number, depth: number): void {
    if (type === FIXED_64 || type === FIXED_32) this.#pass(type === FIXED_64 ? 8 : 4);
    else if (type !== GROUP) throw this.#fault(`invalid wire type ${type}`);
    else if (depth >= MAX_GROUP_DEPTH) throw this.#fault('max depth exceeded');
    else for (let tag = this.#uint32(); tag !== 8 * field + GROUP_END; tag = this.#uint32()) this.#read(tag, depth + 1);
    this.field = 0;
  }

  #pass(length: number): void {
    if (length > this.#end - this.#at) throw this.#fault(`a field of ${length} bytes`);
    this.#start = this.#at;
    this.#at += length;
  }

  /** Reads a tag or a length. */
  #uint32(): number {
    const at = this.#at;
    if (at < this.#end && this.#bytes[at]! < 0x80) return this.#bytes[this.#at++]!;
    this.#varint();
    if (this.#high !== 0 || this.#at - at > 5) throw this.#fault('invalid tag or length');
    return this.int32 >>> 0;
  }

  #varint(): void {
    let low = 0;
    let high = 0;
    for (let shift = 0, byte = 0x80; byte >= 0x80; shift += 7) {
      if (this.#at === this.#end) throw this.#fault('a number does not end');
      if (shift > 63) throw this.#fault('a number is too long');
      byte = this.#bytes[this.#at++]!;
      if (shift < 32) low |= (byte & 0x7f) << shift;
      if (shift >= 28) high |= shift === 28 ? (byte & 0x7f) >> 4 : (byte & 0x7f) << (shift - 32);
    }
    this.int32 = low;
    this.#high = high;
  }

  #fault(reason: string): Error {
    return new Error(`${reason}, ${this.#end - this.#at} bytes before the end of its message`);
  }
}

function checkedText(bytes: Buffer, start: number, end: number): Text {
  // `outside` turns negative if any byte is not printable ASCII (0x20 to 0x7e).
  let outside = 0;
  for (let at = start; at < end; at++) outside |= (bytes[at]! - 0x20) | (0x7e - bytes[at]!);
  if (outside < 0 && !isUtf8(bytes.subarray(start, end))) throw new Error('a text is not valid UTF-8');
  return new Text(bytes, start, end, outside >= 0);
}
