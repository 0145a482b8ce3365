// Reads the header fields of a send in one pass. Codes 310 and 320 use one-letter names, code 10 long ones
// (docs/formats/remoting.md). RocketMQ calls this SendMessageRequestHeader(V2).
//
// Unlike RocketMQ, a boolean field may also be `1`, as older C++ and Python clients write it. RocketMQ reads that as
// false, and stores their batch as one message. A send whose `batch` field is neither true nor false is refused.

import { GantryError } from '../../../common/index.ts';
import {
  booleanOf,
  type HeaderLayout,
  HeaderView,
  missingText,
  notANumberText,
  unescapeInto,
} from '../../../remoting/index.ts';
import type { SendPattern } from './send-pattern.ts';

/** The long names, in the order of the letters from a on. */
const LONG_NAMES = [
  'producerGroup',
  'topic',
  'defaultTopic',
  'defaultTopicQueueNums',
  'queueId',
  'sysFlag',
  'bornTimestamp',
  'flag',
  'properties',
  'reconsumeTimes',
  'unitMode',
  'maxReconsumeTimes',
  'batch',
] as const;
const LETTERS = LONG_NAMES.map((_, i) => String.fromCharCode(97 + i));
const A = 0x61;
const LETTER_F = 0x66;
const SLOTS = LONG_NAMES.length;

/** At most this many digits are parsed here. A number holds this many without losing precision. */
const MAX_DIGITS = 15;
const PART_DIGITS = 9;
const PART = 10 ** PART_DIGITS;

const PRODUCER_GROUP = 0;
const TOPIC = 1;
const DEFAULT_TOPIC = 2;
const DEFAULT_TOPIC_QUEUE_NUMS = 3;
const QUEUE_ID = 4;
const SYS_FLAG = 5;
const BORN_TIMESTAMP = 6;
const FLAG = 7;
const PROPERTIES = 8;
const RECONSUME_TIMES = 9;
const UNIT_MODE = 10;
const MAX_RECONSUME_TIMES = 11;
const BATCH = 12;

/** These fields are read again for each send. If any other field varies within a layout, nothing is cached for it. */
const OFTEN_DIFFERENT = [PRODUCER_GROUP, TOPIC, DEFAULT_TOPIC, QUEUE_ID, BORN_TIMESTAMP, PROPERTIES];

/**
 * The values that are the same in all headers of one HeaderLayout (src/remoting), and so are parsed only once. A layout
 * describes headers that have the same fields in the same places.
 */
export class SendNotes {
  /** The pattern made from the last message with this layout, or null if none can be made for this layout. */
  pattern: SendPattern | null | undefined = undefined;
  readonly slots: Int32Array;
  readonly sysFlag: number;
  readonly flag: number;
  readonly reconsumeTimes: number;
  readonly batch: boolean;

  constructor(header: SendHeader, slots: Int32Array) {
    this.slots = slots.slice();
    this.sysFlag = header.sysFlag;
    this.flag = header.flag;
    this.reconsumeTimes = header.reconsumeTimes;
    this.batch = header.batch;
  }
}

/** Reads the header of a send. One object is reused for all requests, and strings are created only on demand. */
export class SendHeader {
  queueId = 0;
  sysFlag = 0;
  bornTimestamp = 0;
  flag = 0;
  reconsumeTimes = 0;
  batch = false;
  /** The cached values for this header's layout, or undefined until one such header was read. */
  notes: SendNotes | undefined = undefined;
  /** After `readProperties`, [propertiesStart, propertiesEnd) holds the unescaped text. Valid until the next `read`. */
  properties: Uint8Array = new Uint8Array(0);
  propertiesStart = 0;
  propertiesEnd = 0;

  #view = new HeaderView();
  #names: readonly string[] = LETTERS;
  /** For each field of LONG_NAMES, this holds its index among the fields of the header, or -1 if it is absent. */
  #slots: Int32Array = new Int32Array(SLOTS);
  readonly #ownSlots: Int32Array = this.#slots;
  #scratch = new Uint8Array(4096);

  /**
   * Reads the header.
   * @throws GantryError HEADER (answered with code 1) when a required field is missing or is not a number.
   */
  read(view: HeaderView, v2: boolean): void {
    this.#view = view;
    this.#names = v2 ? LETTERS : LONG_NAMES;
    const { layout } = view;
    if (layout?.notes instanceof SendNotes) {
      this.#readAgain(layout.notes);
      return;
    }
    this.#slots = this.#ownSlots;
    const slots = this.#slots;
    // This is a loop because `fill` would call out of the compiled code.
    for (let slot = 0; slot < SLOTS; slot++) slots[slot] = -1;
    if (view.parsed === undefined) {
      const { base, buffer, count, ranges } = view;
      if (v2) {
        for (let i = 0; i < count; i++) {
          const start = ranges[4 * i]!;
          const slot = buffer[base + start]! - A;
          if (ranges[4 * i + 1]! - start === 1 && slot >= 0 && slot < SLOTS) slots[slot] = i;
        }
      } else {
        for (let slot = 0; slot < SLOTS; slot++) slots[slot] = view.indexOf(LONG_NAMES[slot]!);
      }
    }
    this.queueId = this.#int(QUEUE_ID);
    this.sysFlag = this.#int(SYS_FLAG);
    this.bornTimestamp = this.#long(BORN_TIMESTAMP);
    this.flag = this.#int(FLAG);
    this.reconsumeTimes = this.#has(RECONSUME_TIMES) ? this.#int(RECONSUME_TIMES) : 0;
    if (v2) this.#checkUnused();
    this.batch = this.#boolean(BATCH) ?? this.#refuseBatchField();
    this.notes = layout !== undefined && this.#isRegular(layout) ? new SendNotes(this, slots) : undefined;
    if (layout !== undefined) layout.notes = this.notes;
  }

  #readAgain(notes: SendNotes): void {
    this.notes = notes;
    this.#slots = notes.slots;
    this.queueId = this.#int(QUEUE_ID);
    this.sysFlag = notes.sysFlag;
    this.bornTimestamp = this.#long(BORN_TIMESTAMP);
    this.flag = notes.flag;
    this.reconsumeTimes = notes.reconsumeTimes;
    this.batch = notes.batch;
  }

  /** Returns the start of the raw properties value in the header, or -1 if it is missing. */
  get rawProperties(): number {
    const index = this.#slots[PROPERTIES]!;
    return index < 0 ? -1 : this.#view.valueStart(index);
  }

  /**
   * Returns a mask with one byte for each byte of the raw properties. It is 0xff where headers of this layout may
   * differ.
   */
  get freeProperties(): Uint8Array | undefined {
    const { layout } = this.#view;
    const index = this.#slots[PROPERTIES]!;
    if (layout === undefined || index < 0) return undefined;
    return layout.freeOf(index);
  }

  #isRegular(layout: HeaderLayout): boolean {
    return this.#slots.every((index, slot) => index < 0 || OFTEN_DIFFERENT.includes(slot) || !layout.varies(index));
  }

  /** As in RocketMQ, a header with short names has all its numbers parsed up front, even unused ones. */
  #checkUnused(): void {
    if (this.#has(DEFAULT_TOPIC_QUEUE_NUMS)) this.#int(DEFAULT_TOPIC_QUEUE_NUMS);
    if (this.#has(MAX_RECONSUME_TIMES)) this.#int(MAX_RECONSUME_TIMES);
  }

  get producerGroup(): string {
    return this.#required(PRODUCER_GROUP);
  }

  get topic(): string {
    return this.#required(TOPIC);
  }

  /**
   * Returns the start of the topic's bytes in the header's buffer, or -1 if they are escaped or parsed (then use
   * `topic`).
   */
  get topicStart(): number {
    const slot = this.#slots[TOPIC]!;
    return slot < 0 || this.#view.escaped[slot] === 1 ? -1 : this.#view.valueStart(slot);
  }

  get topicEnd(): number {
    return this.#view.valueEnd(this.#slots[TOPIC]!);
  }

  get buffer(): Uint8Array {
    return this.#view.buffer;
  }

  get defaultTopic(): string {
    return this.#required(DEFAULT_TOPIC);
  }

  get defaultTopicQueueNums(): number {
    return this.#int(DEFAULT_TOPIC_QUEUE_NUMS);
  }

  get unitMode(): boolean {
    return this.#boolean(UNIT_MODE) === true;
  }

  get maxReconsumeTimes(): number | undefined {
    return this.#has(MAX_RECONSUME_TIMES) ? this.#int(MAX_RECONSUME_TIMES) : undefined;
  }

  #has(slot: number): boolean {
    const { parsed } = this.#view;
    return parsed === undefined ? this.#slots[slot]! >= 0 : (parsed[this.#names[slot]!] ?? null) !== null;
  }

  #text(slot: number): string {
    const index = this.#slots[slot]!;
    return index >= 0 ? this.#view.valueAt(index) : (this.#view.get(this.#names[slot]!) ?? '');
  }

  /** Reads a field with `booleanOf`. No string is created for the usual plain "false". */
  #boolean(slot: number): boolean | undefined {
    const index = this.#slots[slot]!;
    if (index >= 0 && this.#view.buffer[this.#view.valueStart(index)] === LETTER_F) return false;
    return this.#has(slot) && booleanOf(this.#text(slot));
  }

  /** A wrong guess would store a batch as one garbled message. */
  #refuseBatchField(): never {
    const text = `the custom field <${this.#names[BATCH]}> is neither true nor false: "${this.#text(BATCH).slice(0, 64)}"`;
    throw new GantryError('HEADER', text, { responseCode: 1 });
  }

  #required(slot: number): string {
    if (!this.#has(slot)) throw this.#missing(slot);
    return this.#text(slot);
  }

  #int(slot: number): number {
    const value = this.#long(slot);
    if (value !== (value | 0)) {
      throw new GantryError('HEADER', notANumberText(this.#names[slot]!, String(value)), { responseCode: 1 });
    }
    return value;
  }

  /** Reads a decimal number. Short runs of digits are read from the bytes. */
  #long(slot: number): number {
    const index = this.#slots[slot]!;
    if (index < 0) {
      if (this.#view.parsed === undefined) throw this.#missing(slot);
      return this.#view.long(this.#names[slot]!);
    }
    const { buffer } = this.#view;
    const start = this.#view.valueStart(index);
    const end = this.#view.valueEnd(index);
    const length = end - start;
    if (length === 0) throw this.#missing(slot);
    if (length > MAX_DIGITS) return this.#view.long(this.#names[slot]!);
    // Parse in two parts, so that each fits in 32 bits.
    const middle = length > PART_DIGITS ? end - PART_DIGITS : start;
    const high = digitsIn(buffer, start, middle);
    const low = digitsIn(buffer, middle, end);
    if (high < 0 || low < 0) return this.#view.long(this.#names[slot]!);
    return high * PART + low;
  }

  /** Sets `properties`. */
  readProperties(): void {
    const index = this.#slots[PROPERTIES]!;
    if (index < 0) {
      const value = this.#view.parsed?.[this.#names[PROPERTIES]!] ?? '';
      this.properties = typeof value === 'object' ? value : Buffer.from(String(value), 'utf8');
      this.propertiesStart = 0;
      this.propertiesEnd = this.properties.length;
      return;
    }
    const { buffer, escaped } = this.#view;
    const start = this.#view.valueStart(index);
    const end = this.#view.valueEnd(index);
    if (escaped[index] === 0) {
      this.properties = buffer;
      this.propertiesStart = start;
      this.propertiesEnd = end;
      return;
    }
    if (this.#scratch.length < end - start) this.#scratch = new Uint8Array(2 * (end - start));
    this.properties = this.#scratch;
    this.propertiesStart = 0;
    this.propertiesEnd = unescapeInto(buffer, start, end, this.#scratch, 0);
  }

  #missing(slot: number): GantryError {
    return new GantryError('HEADER', missingText(this.#names[slot]!), { responseCode: 1 });
  }
}

/** Returns the value of at most nine decimal digits, -1 if other bytes are among them. */
function digitsIn(buffer: Uint8Array, start: number, end: number): number {
  let value = 0;
  for (let i = start; i < end; i++) {
    const digit = buffer[i]! - 0x30;
    if (digit < 0 || digit > 9) return -1;
    value = (Math.imul(value, 10) + digit) | 0;
  }
  return value;
}
