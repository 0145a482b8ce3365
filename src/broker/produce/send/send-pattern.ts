// A send pattern saves parsing, completing and sorting the properties of a message that is like an earlier one.
//
// The sends of one producer are nearly identical: the same property names in the same places, and values of the same
// lengths. The server notices that. It keeps a HeaderLayout (src/remoting) for such headers, in which it marks a byte
// as "free" once it has seen that byte change. A header fits the layout if it differs in free bytes only, and a free
// byte is never a quote, a backslash or a separator. So two headers that fit have the same structure.
//
// The first send of a layout goes through send-rules.ts. The pattern keeps the outcome, which is the text that the
// record holds: unescaped, with the broker's own properties added, and in the order of Java's HashMap. It also notes
// where each run of free bytes has ended up in that text. Such a place is a hole. For a later send, the bytes of each
// hole are copied from the header, and the text is ready:
//
//   header   KEYS\u00010000A1\u0002UNIQ_KEY\u00017F000B2C\u0002
//   free                   ^^                        ^^^^
//                     ┌────┘                       ┌─┘
//                     ▼▼                           ▼▼▼▼
//   text     KEYS=0000A1;MSG_REGION=R;UNIQ_KEY=7F000B2C;CLUSTER=C;        (= and ; stand for the bytes 1 and 2)
//
// The text is checked like any other: `fill` returns a PropertyTable that points into it, and so shows the new values.
// Only the steps of send-rules.ts are left out. That is intact because no pattern is made if these steps could have a
// different outcome for the next send:
//
//   - the message needed a special step, such as a delay, a transaction or a retry;
//   - a free byte is outside the values that were kept, for example in a name;
//   - a value that may change contains an escape.
//
// The steps are the same for all topics but retry topics, so the others share a pattern. It is dropped when the table of
// topics, regionId or traceOn changes, and when one more byte of its layout becomes free.

import { copy, type NameBytes, PropertyBytes, PropertyTable, type UniqueIds } from '../../../message/index.ts';
import type { SendHeader } from './send-header.ts';

export const SHARDING_KEY: NameBytes = PropertyBytes.SHARDING_KEY;
const BACKSLASH = 0x5c;
const LETTER_U = 0x75;

export class SendPattern {
  /** The number of changes of topics and settings when the pattern was made. */
  readonly version: number;
  readonly hasShardingKey: boolean;
  /** These bytes go into the record as its properties. */
  readonly text: Uint8Array;
  /** The value of UNIQ_KEY is at [idStart, idEnd) in `text`. */
  readonly idStart: number;
  readonly idEnd: number;
  readonly #ids: UniqueIds | undefined;
  readonly #table = new PropertyTable();
  /**
   * Each hole is described by three numbers: its offset in the header's value, its offset in `text`, and its length.
   */
  readonly #holes: readonly number[];

  private constructor(
    version: number,
    text: Uint8Array,
    idStart: number,
    idEnd: number,
    ids: UniqueIds | undefined,
    holes: readonly number[],
  ) {
    this.version = version;
    this.#table.read(text, 0, text.length);
    this.hasShardingKey = this.#table.find(SHARDING_KEY) >= 0;
    this.text = text;
    this.idStart = idStart;
    this.idEnd = idEnd;
    this.#ids = ids;
    this.#holes = holes;
  }

  /**
   * Builds the pattern of a message whose properties have just been completed, or returns null if it can't be reused.
   * `ids` is given if the broker generated its UNIQ_KEY.
   */
  static of(
    header: SendHeader,
    version: number,
    table: PropertyTable,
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
    // Every free byte must end up in a hole. `left` counts the free bytes that are not in a hole yet.
    let left = free.reduce((sum, byte) => sum + (byte & 1), 0);
    for (let i = 0; i < table.count; i++) {
      if (table.sourceOf(i) !== header.properties) continue;
      const start = table.valueStart(i) - header.propertiesStart;
      const length = table.valueEnd(i) - table.valueStart(i);
      const from = raw[start]!;
      const part = free.subarray(from, raw[start + length - 1]! + 1);
      const count = part.reduce((sum, byte) => sum + (byte & 1), 0);
      if (count === 0) continue;
      // No pattern is made if the changing value contains an escape.
      if (part.length !== length) return null;
      const first = part.indexOf(0xff);
      holes.push(from + first, table.placeOf(i) + first, part.lastIndexOf(0xff) + 1 - first);
      left -= count;
    }
    if (left > 0) return null;
    const idStart = table.placeOf(uniqKey);
    const idEnd = idStart + table.valueEnd(uniqKey) - table.valueStart(uniqKey);
    return new SendPattern(version, text, idStart, idEnd, ids, holes);
  }

  /** Copies the values of a header into `text`, and returns the properties that it now holds. */
  fill(header: SendHeader): PropertyTable {
    const holes = this.#holes;
    const { buffer, rawProperties } = header;
    for (let i = 0; i < holes.length; i += 3) {
      const from = rawProperties + holes[i]!;
      copy(buffer, from, from + holes[i + 2]!, this.text, holes[i + 1]!);
    }
    return this.#table;
  }

  /** Gives the message a new UNIQ_KEY, if its client sends none. */
  writeId(now: number): void {
    this.#ids?.writeNext(now, this.text, this.idStart);
  }
}

/**
 * Maps each byte of the unescaped value, and its end, to its position in the escaped text. Returns undefined if an
 * escape stands for several bytes.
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
