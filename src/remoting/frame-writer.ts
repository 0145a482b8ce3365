// Writes outgoing frames into one growing buffer, so a loop turn's responses need one write (docs/formats/remoting.md).
// Headers are always JSON, like those from RocketMQ's Java server. Field values are strings, which the C++ client
// requires.

import { assert, SlabPool, setBytes, writeDigits, writeI32 } from '../common/index.ts';
import { FLAG_RESPONSE, MQ_VERSION } from './codes.ts';
import type { ExtFields } from './types.ts';

const EMPTY = Buffer.alloc(0);
const QUOTE = 0x22;
const COLON = 0x3a;
const COMMA = 0x2c;
const MINUS = 0x2d;
const BRACE = 0x7d;
const BACKSLASH = 0x5c;

const HEAD = Buffer.from('{"code":');
const EXT = Buffer.from(',"extFields":{');
const FLAG = Buffer.from(',"flag":');
const LANGUAGE_OPAQUE = Buffer.from(',"language":"JAVA","opaque":');
const REMARK = Buffer.from(',"remark":');
const TAIL = Buffer.from(`,"serializeTypeCurrentRPC":"JSON","version":${MQ_VERSION}}`);
/** Room for everything in a header except its fields and remark. */
const FIXED_ROOM =
  8 + HEAD.length + EXT.length + FLAG.length + LANGUAGE_OPAQUE.length + REMARK.length + TAIL.length + 64;
const DIGITS_ROOM = 20;
/** A remark is cut off after this many UTF-16 units. All of RocketMQ's remarks are shorter. */
const MAX_REMARK = 16 * 1024;
/** A range of an array is copied with `set` if it is longer than this. For fewer bytes a loop is faster. */
const SHORT = 64;
/** A whole array is copied with `set` if it is longer than this. The limit is lower because no subarray is needed. */
const SHORT_PIECE = 10;

/**
 * Writes frames: `begin`, any number of fields, `endHeader`, the body, `endFrame`. The frame's bytes are valid only
 * after `endFrame`.
 *
 * ```ts
 * writer.begin(ResponseCode.SUCCESS, request.opaque);
 * writer.numberField('offset', 5);
 * writer.endHeader();
 * writer.endFrame();
 * ```
 */
export class FrameWriter {
  /** The bytes `[0, length)` of this buffer hold the output so far. The buffer is replaced when it has to grow. */
  bytes: Buffer = EMPTY;
  length = 0;
  /** The pool that this writer's buffers come from. */
  slabs: SlabPool;
  /** The initial size of the next buffer. */
  #hint = 0;
  /** The start of the open frame, or -1 between frames. */
  #frameStart = -1;
  #headerEnd = 0;
  #opaque = 0;
  #flag = 0;
  /** It is 0 before `extFields` has begun, 1 while that object is empty, and 2 once it has a field. */
  #fields = 0;

  constructor(slabs: SlabPool = new SlabPool(0)) {
    this.slabs = slabs;
  }

  /** Whether a frame was begun and not ended. */
  get isOpen(): boolean {
    return this.#frameStart >= 0;
  }

  /** Starts a frame; `flag` is FLAG_RESPONSE unless it is a request. */
  begin(code: number, opaque: number, flag: number = FLAG_RESPONSE): void {
    assert(this.#frameStart < 0, 'a frame is begun before the last one was ended');
    this.ensure(FIXED_ROOM);
    this.#frameStart = this.length;
    this.#opaque = opaque;
    this.#flag = flag;
    this.#fields = 0;
    this.length += 8;
    this.#piece(HEAD);
    this.#digits(code);
  }

  field(name: string, value: string): void {
    this.#fieldName(name, 3 * value.length);
    this.#string(value);
  }

  /** Writes a field with a whole number, as text. */
  numberField(name: string, value: number): void {
    this.#fieldName(name, DIGITS_ROOM);
    this.bytes[this.length++] = QUOTE;
    this.#digits(value);
    this.bytes[this.length++] = QUOTE;
  }

  /** Works like `numberField`, but takes the name already encoded, with its quotes: `"offset":"`. */
  numberAfter(key: Uint8Array, value: number): void {
    this.ensure(FIXED_ROOM + key.length + DIGITS_ROOM);
    this.#separate();
    this.#piece(key);
    this.#digits(value);
    this.bytes[this.length++] = QUOTE;
  }

  /** Writes a field whose value is ASCII and needs no JSON escaping. */
  plainField(name: string, value: Uint8Array): void {
    this.#fieldName(name, value.length);
    this.bytes[this.length++] = QUOTE;
    this.#piece(value);
    this.bytes[this.length++] = QUOTE;
  }

  /** Writes one or more fields that are already encoded: `"a":"1","b":"2"`. */
  fieldText(text: Uint8Array): void {
    this.ensure(FIXED_ROOM + text.length);
    this.#separate();
    this.#piece(text);
  }

  /** Writes all fields of an object. An empty object gives the empty `extFields` that some answers have. */
  fields(ext: ExtFields): void {
    for (const name of Object.keys(ext)) {
      const value = ext[name];
      if (value === undefined || value === null) continue;
      if (typeof value === 'number' && Number.isSafeInteger(value)) this.numberField(name, value);
      else this.field(name, String(value));
    }
    if (this.#fields === 0) {
      this.#piece(EXT);
      this.#fields = 1;
    }
  }

  /** Ends the header. A very long remark, which may quote the peer's input, is truncated. */
  endHeader(text?: string | null): void {
    const remark = text && text.length > MAX_REMARK ? `${text.slice(0, MAX_REMARK)}...` : text;
    this.ensure(FIXED_ROOM + (remark ? 6 * remark.length : 0));
    if (this.#fields > 0) this.bytes[this.length++] = BRACE;
    this.#piece(FLAG);
    this.#digits(this.#flag);
    this.#piece(LANGUAGE_OPAQUE);
    this.#digits(this.#opaque);
    if (remark !== undefined && remark !== null) {
      this.#piece(REMARK);
      this.#string(remark);
    }
    this.#piece(TAIL);
    this.#headerEnd = this.length;
  }

  /** Appends `source[start, end)` to the body. */
  body(source: Uint8Array, start = 0, end: number = source.length): void {
    this.ensure(end - start);
    if (end - start <= SHORT) {
      for (let i = start; i < end; i++) this.bytes[this.length++] = source[i]!;
    } else {
      this.bytes.set(start === 0 && end === source.length ? source : source.subarray(start, end), this.length);
      this.length += end - start;
    }
  }

  /**
   * Makes room for `size` body bytes, and returns their position in `bytes`. The caller must fill them before it calls
   * another method.
   */
  reserve(size: number): number {
    this.ensure(size);
    const at = this.length;
    this.length += size;
    return at;
  }

  /**
   * Ends the frame. The caller sends the last `following` bytes of it separately, so that a large body is not copied.
   */
  endFrame(following = 0): void {
    writeI32(this.bytes, this.#frameStart, this.length - this.#frameStart - 4 + following);
    writeI32(this.bytes, this.#frameStart + 4, this.#headerEnd - this.#frameStart - 8);
    this.#frameStart = -1;
  }

  /** Discards an unfinished frame. */
  abandon(): void {
    if (this.#frameStart >= 0) this.length = this.#frameStart;
    this.#frameStart = -1;
  }

  /** Writes a whole response frame. */
  response(
    code: number,
    opaque: number,
    remark?: string | null,
    ext?: ExtFields | null,
    body?: Uint8Array | null,
  ): void {
    this.begin(code, opaque);
    if (ext) this.fields(ext);
    this.endHeader(remark);
    if (body) this.body(body);
    this.endFrame();
  }

  /** Hands over the written bytes. After they are sent, `slab` goes back to its pool. */
  take(): { bytes: Buffer; slab: Buffer } {
    const slab = this.bytes;
    const bytes = slab.subarray(0, this.length);
    this.#hint = this.length;
    this.bytes = EMPTY;
    this.length = 0;
    return { bytes, slab };
  }

  /** Takes over what `other` has written, without a copy. This writer must be empty. `other` is left empty. */
  takeFrom(other: FrameWriter): void {
    const { bytes } = this;
    this.bytes = other.bytes;
    this.length = other.length;
    other.#hint = other.length;
    other.bytes = bytes;
    other.length = 0;
  }

  /** Drops what was written, and gives the buffer back to its pool. */
  recycle(): void {
    this.slabs.give(this.bytes);
    this.#hint = this.length;
    this.bytes = EMPTY;
    this.length = 0;
  }

  /** Drops what was written. */
  clear(): void {
    this.length = 0;
    this.#frameStart = -1;
  }

  /** Makes room for `size` more bytes. */
  ensure(size: number): void {
    const needed = this.length + size;
    const { bytes } = this;
    if (needed <= bytes.length) return;
    const grown = this.slabs.take(
      this.length === 0 ? Math.max(needed, this.#hint) : Math.max(needed, 2 * bytes.length),
    );
    if (this.length > 0) grown.set(bytes.subarray(0, this.length));
    this.bytes = grown;
    if (bytes.length > 0) this.slabs.give(bytes);
  }

  #fieldName(name: string, valueRoom: number): void {
    this.ensure(FIXED_ROOM + name.length + valueRoom);
    this.#separate();
    // Names are escaped too, because forwarded fields have names chosen by a peer.
    this.#string(name);
    this.ensure(FIXED_ROOM + valueRoom);
    this.bytes[this.length++] = COLON;
  }

  #separate(): void {
    if (this.#fields === 0) this.#piece(EXT);
    else if (this.#fields === 2) this.bytes[this.length++] = COMMA;
    this.#fields = 2;
  }

  /** Writes a JSON string. Plain ASCII is copied here, and all other text goes through JSON.stringify. */
  #string(value: string): void {
    const { bytes } = this;
    const start = this.length;
    let at = start;
    bytes[at++] = QUOTE;
    for (let i = 0; i < value.length; i++) {
      const unit = value.charCodeAt(i);
      if (unit < 0x20 || unit > 0x7e || unit === QUOTE || unit === BACKSLASH) {
        const text = JSON.stringify(value);
        this.ensure(3 * text.length + FIXED_ROOM);
        this.length += this.bytes.write(text, start, 'utf8');
        return;
      }
      bytes[at++] = unit;
    }
    bytes[at++] = QUOTE;
    this.length = at;
  }

  #piece(piece: Uint8Array): void {
    const { bytes } = this;
    const at = this.length;
    if (piece.length <= SHORT_PIECE) for (let i = 0; i < piece.length; i++) bytes[at + i] = piece[i]!;
    else setBytes(bytes, piece, at);
    this.length = at + piece.length;
  }

  /** Writes the digits of a safe integer. */
  #digits(value: number): void {
    const isNegative = value < 0;
    if (isNegative) this.bytes[this.length++] = MINUS;
    this.length = writeDigits(isNegative ? -value : value, this.bytes, this.length);
  }
}
