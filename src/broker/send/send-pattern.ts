// Reuses the stored properties of the previous message. Sends with the same HeaderLayout have the same property names
// in the same places, so only the changing values are overwritten.
//
//   header   "i":"KEYS\u00010000A1\u0002UNIQ_KEY\u00017F..0B2C\u0002"           holes: where such a value lies in the header,
//                           ------                    --------                         where in the text, and its length
//   text     KEYS 1 0000A1 2 MSG_REGION 1 ... 2 UNIQ_KEY 1 7F..0B2C 2 CLUSTER 1 ... 2

import {
  copy,
  type NameBytes,
  nameBytes,
  PropertyName,
  type PropertyTable,
  type UniqueIds,
} from '../../message/index.ts';
import type { SendHeader } from './send-header.ts';
import type { SendTopic } from './send-topics.ts';

export const SHARDING_KEY: NameBytes = nameBytes(PropertyName.SHARDING_KEY);
const BACKSLASH = 0x5c;
const LETTER_U = 0x75;

export class SendPattern {
  readonly topic: SendTopic;
  /** Of the table of topics. */
  readonly version: number;
  readonly waits: boolean;
  readonly hasShardingKey: boolean;
  /** The text as it goes into the record. */
  readonly text: Uint8Array;
  /** The value of UNIQ_KEY in it. */
  readonly idStart: number;
  readonly idEnd: number;
  readonly #ids: UniqueIds | undefined;
  /**
   * Three numbers for the changing part of each value: its offset in the header's value, its offset in the text, and its length.
   */
  readonly #holes: readonly number[];

  private constructor(
    topic: SendTopic,
    waits: boolean,
    text: Uint8Array,
    idStart: number,
    idEnd: number,
    ids: UniqueIds | undefined,
    holes: readonly number[],
    hasShardingKey: boolean,
  ) {
    this.topic = topic;
    this.version = topic.version;
    this.waits = waits;
    this.hasShardingKey = hasShardingKey;
    this.text = text;
    this.idStart = idStart;
    this.idEnd = idEnd;
    this.#ids = ids;
    this.#holes = holes;
  }

  /**
   * Builds the pattern of the message just stored; null if it can't be reused. `ids` is given if the broker generated
   * its UNIQ_KEY.
   */
  static of(
    header: SendHeader,
    topic: SendTopic,
    table: PropertyTable,
    waits: boolean,
    uniqKey: number,
    ids: UniqueIds | undefined,
  ): SendPattern | null {
    const free = header.freeProperties;
    if (free === undefined) return null;
    const raw = rawPlaces(header.buffer, header.rawProperties, free.length);
    if (raw === undefined || raw.length - 1 !== header.propertiesEnd - header.propertiesStart) return null;
    const text = new Uint8Array(table.bytes());
    table.write(text, 0);
    const holes: number[] = [];
    let left = free.reduce((sum, byte) => sum + (byte & 1), 0);
    for (let i = 0; i < table.count; i++) {
      if (table.sourceOf(i) !== header.properties) continue;
      const start = table.valueStart(i) - header.propertiesStart;
      const length = table.valueEnd(i) - table.valueStart(i);
      const from = raw[start]!;
      const part = free.subarray(from, raw[start + length - 1]! + 1);
      const count = part.reduce((sum, byte) => sum + (byte & 1), 0);
      if (count === 0) continue;
      // The value contains an escape, or the response depends on it.
      if (part.length !== length || table.nameAt(i) === PropertyName.WAIT) return null;
      const first = part.indexOf(0xff);
      holes.push(from + first, table.placeOf(i) + first, part.lastIndexOf(0xff) + 1 - first);
      left -= count;
    }
    if (left > 0) return null;
    const idStart = table.placeOf(uniqKey);
    const idEnd = idStart + table.valueEnd(uniqKey) - table.valueStart(uniqKey);
    return new SendPattern(topic, waits, text, idStart, idEnd, ids, holes, table.find(SHARDING_KEY) >= 0);
  }

  /** Updates `text` with the values from this header. */
  fill(header: SendHeader, now: number): void {
    const holes = this.#holes;
    const { buffer, rawProperties } = header;
    for (let i = 0; i < holes.length; i += 3) {
      const from = rawProperties + holes[i]!;
      copy(buffer, from, from + holes[i + 2]!, this.text, holes[i + 1]!);
    }
    this.#ids?.writeNext(now, this.text, this.idStart);
  }
}

/**
 * Maps each byte of the unescaped value, and its end, to its position in the escaped text. Undefined if an escape
 * stands for several bytes.
 */
function rawPlaces(buffer: Uint8Array, start: number, length: number): number[] | undefined {
  const places: number[] = [];
  let at = 0;
  while (at < length) {
    places.push(at);
    if (buffer[start + at] !== BACKSLASH) at++;
    else if (buffer[start + at + 1] !== LETTER_U) at += 2;
    else {
      const digits = Buffer.from(buffer.subarray(start + at + 2, start + at + 6)).toString('latin1');
      if (Number.parseInt(digits, 16) > 0x7f) return undefined;
      at += 6;
    }
  }
  places.push(length);
  return places;
}
