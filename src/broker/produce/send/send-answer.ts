// Writes the answer to a stored message from constant pieces and five values. This is faster than FrameWriter, and a
// test checks that both give the same bytes.
//
//   length | header length | {"code":0,"extFields":{"MSG_REGION":..,"TRACE_ON":..,
//   "msgId":"HOST PORT offset as 16 hex digits","queueId":"n","queueOffset":"n","transactionId":"UNIQ_KEY"},
//   "flag":1,"language":"JAVA","opaque":n,"serializeTypeCurrentRPC":"JSON","version":513}

import { setBytes, toHex, viewOf, writeDigits, writeI32 } from '../../../common/index.ts';
import { copy, createOffsetMessageId, writeHexWord } from '../../../message/index.ts';
import { type FrameWriter, MQ_VERSION } from '../../../remoting/index.ts';

const QUEUE_ID = Buffer.from('","queueId":"');
const QUEUE_OFFSET = Buffer.from('","queueOffset":"');
const TRANSACTION_ID = Buffer.from('","transactionId":"');
const FLAG_OPAQUE = Buffer.from('"},"flag":1,"language":"JAVA","opaque":');
const TAIL = Buffer.from(`,"serializeTypeCurrentRPC":"JSON","version":${MQ_VERSION}}`);
const FRAME_HEAD_BYTES = 8;
const OFFSET_DIGITS = 16;
/** Room for the digits of the physical offset, and those of three decimal numbers. */
const VALUE_BYTES = OFFSET_DIGITS + 3 * 20;
/** Within a block of the log that has this many bytes, message ids differ only in their last two bytes. */
const ID_BLOCK_BYTES = 0x1_0000;
const ID_END = new Uint8Array(2);
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const MINUS = 0x2d;
const ZERO = 0x30;
/** The two digits of each number below 100. */
const DIGIT_PAIRS = Uint16Array.from({ length: 100 }, (_, n) => ((ZERO + Math.floor(n / 10)) << 8) | (ZERO + (n % 10)));
/** The entry is 1 for each byte that a JSON string can't hold unescaped. */
const NOT_PLAIN = Uint8Array.from({ length: 256 }, (_, byte) =>
  byte < 0x20 || byte > 0x7e || byte === QUOTE || byte === BACKSLASH ? 1 : 0,
);

/**
 * Keeps the last frame and overwrites its values. The frame is rebuilt only when a value's length changes.
 */
export class SendAnswer {
  /** Holds everything up to the physical offset's digits, starting with room for the two length fields. */
  readonly #head: Uint8Array;
  readonly #offsetAt: number;
  readonly #fixedBytes: number;
  /** Holds the frame. */
  #room = new Uint8Array(0);
  #frame: Uint8Array = this.#room;
  #view: DataView = viewOf(this.#room);
  /** The array that held the last UNIQ_KEY. The next one is usually in the same array. */
  #ids: Uint8Array = this.#room;
  #idsView: DataView = this.#view;
  /** The upper 32 bits of the physical offset that is now in the frame, or -1 if there is none yet. */
  #high = -1;
  #queueIdAt = 0;
  #queueIdEnd = 0;
  #queueOffsetAt = 0;
  #queueOffsetEnd = 0;
  #idAt = 0;
  #idEnd = 0;
  #opaqueAt = 0;
  #opaqueEnd = 0;
  readonly #storeHost: Uint8Array;
  /**
   * All message ids within 64 KiB of the log begin with this text. `#idBlock` is the number of that part of the log.
   */
  #idStart = '';
  #idBlock = -1;

  constructor(regionId: string, traceOn: boolean, storeHost: Uint8Array) {
    this.#storeHost = storeHost;
    const idHead = createOffsetMessageId(storeHost, 0).slice(0, -OFFSET_DIGITS);
    const text = `{"code":0,"extFields":{"MSG_REGION":${JSON.stringify(regionId)},"TRACE_ON":"${traceOn}","msgId":"${idHead}`;
    this.#head = Buffer.concat([Buffer.alloc(FRAME_HEAD_BYTES), Buffer.from(text)]);
    this.#offsetAt = this.#head.length;
    const pieces = [this.#head, QUEUE_ID, QUEUE_OFFSET, TRANSACTION_ID, FLAG_OPAQUE, TAIL];
    this.#fixedBytes = pieces.reduce((sum, piece) => sum + piece.length, VALUE_BYTES);
    this.#layOut(0, 0, 0, 0);
  }

  /**
   * Writes the frame. `id[idStart, idEnd)` is the raw UNIQ_KEY. If it needs JSON escaping, writes nothing and returns
   * false.
   */
  write(
    writer: FrameWriter,
    opaque: number,
    physicalOffset: number,
    queueId: number,
    queueOffset: number,
    id: Uint8Array,
    idStart: number,
    idEnd: number,
  ): boolean {
    const fits =
      idEnd - idStart === this.#idEnd - this.#idAt &&
      fillDecimal(this.#view, this.#queueIdAt, this.#queueIdEnd, queueId) &&
      fillDecimal(this.#view, this.#queueOffsetAt, this.#queueOffsetEnd, queueOffset) &&
      fillDecimal(this.#view, this.#opaqueAt, this.#opaqueEnd, opaque);
    if (!fits) this.#layOut(opaque, queueId, queueOffset, idEnd - idStart);
    const frame = this.#frame;
    if (id !== this.#ids) {
      this.#ids = id;
      this.#idsView = viewOf(id);
    }
    if (!copyPlain(this.#idsView, idStart, idEnd, this.#view, this.#idAt)) return false;
    const high = Math.floor(physicalOffset / 0x1_0000_0000);
    if (high !== this.#high) writeHexWord(this.#view, this.#offsetAt, high);
    this.#high = high;
    writeHexWord(this.#view, this.#offsetAt + 8, physicalOffset - high * 0x1_0000_0000);
    const at = writer.reserve(frame.length);
    setBytes(writer.bytes, frame, at);
    return true;
  }

  /** Returns the field msgId, for answers that `write` does not make. */
  messageId(physicalOffset: number): string {
    const block = Math.floor(physicalOffset / ID_BLOCK_BYTES);
    if (block !== this.#idBlock) this.#idStart = createOffsetMessageId(this.#storeHost, physicalOffset).slice(0, -4);
    this.#idBlock = block;
    ID_END[0] = physicalOffset >>> 8;
    ID_END[1] = physicalOffset;
    return this.#idStart + toHex(ID_END);
  }

  /** Builds the frame for values of these lengths. Fills in everything except id and physical offset. */
  #layOut(opaque: number, queueId: number, queueOffset: number, idBytes: number): void {
    const room = this.#fixedBytes + idBytes;
    if (this.#room.length < room) this.#room = new Uint8Array(2 * room);
    const bytes = this.#room;
    let at = copy(this.#head, 0, this.#head.length, bytes, 0) + OFFSET_DIGITS;
    at = copy(QUEUE_ID, 0, QUEUE_ID.length, bytes, at);
    this.#queueIdAt = at;
    at = decimal(bytes, at, queueId);
    this.#queueIdEnd = at;
    at = copy(QUEUE_OFFSET, 0, QUEUE_OFFSET.length, bytes, at);
    this.#queueOffsetAt = at;
    at = decimal(bytes, at, queueOffset);
    this.#queueOffsetEnd = at;
    at = copy(TRANSACTION_ID, 0, TRANSACTION_ID.length, bytes, at);
    this.#idAt = at;
    at += idBytes;
    this.#idEnd = at;
    at = copy(FLAG_OPAQUE, 0, FLAG_OPAQUE.length, bytes, at);
    this.#opaqueAt = at;
    at = decimal(bytes, at, opaque);
    this.#opaqueEnd = at;
    at = copy(TAIL, 0, TAIL.length, bytes, at);
    writeI32(bytes, 0, at - 4);
    writeI32(bytes, 4, at - FRAME_HEAD_BYTES);
    this.#frame = bytes.subarray(0, at);
    this.#view = viewOf(this.#frame);
    this.#high = -1;
  }
}

function decimal(target: Uint8Array, at: number, value: number): number {
  if (value >= 0) return writeDigits(value, target, at);
  target[at] = MINUS;
  return writeDigits(-value, target, at + 1);
}

/**
 * Writes `value` to [at, end), two digits at a time. Returns false if it is negative or does not fill that range
 * exactly.
 */
function fillDecimal(target: DataView, at: number, end: number, value: number): boolean {
  if (value < 0 || value > 0x7fff_ffff) return false;
  let rest = value | 0;
  let p = end;
  for (; rest >= 100 && p - at > 2; p -= 2) {
    const next = (rest / 100) | 0;
    target.setUint16(p - 2, DIGIT_PAIRS[rest - next * 100]!);
    rest = next;
  }
  if (p - at === 2 && rest >= 10 && rest < 100) target.setUint16(at, DIGIT_PAIRS[rest]!);
  else if (p - at === 1 && rest < 10) target.setUint8(at, ZERO + rest);
  else return false;
  return true;
}

/** Copies bytes into a JSON string. Returns false if any of them needs escaping. */
function copyPlain(source: DataView, start: number, end: number, target: DataView, at: number): boolean {
  let from = start;
  let to = at;
  // Four bytes are copied at a time while all lie between '0' (0x30) and 'Z' (0x5a), as hex digits do. A byte outside
  // that range sets its top bit in one of the two differences, or has that bit set already.
  for (; from + 4 <= end; from += 4, to += 4) {
    const four = source.getInt32(from, true);
    if ((((four - 0x30303030) | (0x5a5a5a5a - four) | four) & 0x80808080) !== 0) break;
    target.setInt32(to, four, true);
  }
  let strange = 0;
  for (; from < end; from++, to++) {
    const byte = source.getUint8(from);
    strange |= NOT_PLAIN[byte]!;
    target.setUint8(to, byte);
  }
  return strange === 0;
}
