// Copies records into the compaction log, and finds their key and tag.

import { javaHashUtf8, viewOf, writeI64 } from '../../common/index.ts';
import { PHYSICAL_OFFSET_AT, type RecordView } from '../../message/index.ts';
import { writeBatchUnit } from '../derived/consume-queue/index.ts';
import { RecordProperties } from '../derived/dispatch/index.ts';
import { UNIT_BYTES } from './compaction-format.ts';

/** Copies a record, and replaces its position in the CommitLog by its position in the compaction log. */
export function copyWithPosition(
  bytes: Uint8Array,
  start: number,
  size: number,
  target: Uint8Array,
  at: number,
  position: number,
): void {
  target.set(bytes.subarray(start, start + size), at);
  writeI64(viewOf(target), at + PHYSICAL_OFFSET_AT, position);
}

/** The key and tag of a record, filled by `look`. */
export class KeyLook {
  /** The byte range of the KEYS text. */
  keyStart = 0;
  keyEnd = 0;
  /** Java's hash of the whole TAGS text, or 0 without tags. */
  tagsCode = 0;
  readonly #properties = new RecordProperties();
  readonly #unit = new Uint8Array(UNIT_BYTES);

  /** Returns whether the record has a key. As in RocketMQ, it has one if the whole KEYS text is not blank. */
  look(bytes: Uint8Array, record: RecordView): boolean {
    const properties = this.#properties;
    properties.scan(bytes, record.propertiesStart, record.propertiesEnd);
    this.keyStart = properties.keysStart;
    this.keyEnd = properties.keysEnd;
    const { tagsStart, tagsEnd } = properties;
    this.tagsCode = tagsEnd > tagsStart ? javaHashUtf8(bytes, tagsStart, tagsEnd) : 0;
    return !isBlank(bytes, this.keyStart, this.keyEnd);
  }

  /** Returns the unit that belongs to a record of a compaction log. The next call overwrites it. */
  unitOf(bytes: Uint8Array, record: RecordView): Uint8Array {
    const { physicalOffset, totalSize, storeTimestamp, queueOffset } = record;
    this.look(bytes, record);
    writeBatchUnit(viewOf(this.#unit), 0, physicalOffset, totalSize, this.tagsCode, storeTimestamp, queueOffset);
    return this.#unit;
  }
}

/** Returns whether a text is empty or consists of white space as defined by Java's Character#isWhitespace. */
function isBlank(bytes: Uint8Array, start: number, end: number): boolean {
  for (let i = start; i < end; i++) {
    const byte = bytes[i]!;
    if (byte >= 0x80) return isBlankText(Buffer.from(bytes.subarray(start, end)).toString('utf8'));
    if (!isSpace(byte)) return false;
  }
  return true;
}

function isBlankText(text: string): boolean {
  for (let i = 0; i < text.length; i++) if (!isSpace(text.charCodeAt(i))) return false;
  return true;
}

/**
 * Works like Java's Character#isWhitespace: true for tabs, line breaks and Unicode spaces, except non-breaking ones.
 */
function isSpace(code: number): boolean {
  if (code < 0x80) return (code >= 0x09 && code <= 0x0d) || (code >= 0x1c && code <= 0x20);
  if (code === 0x2007) return false;
  return (code >= 0x2000 && code <= 0x200a) || [0x1680, 0x2028, 0x2029, 0x205f, 0x3000].includes(code);
}

/** Returns whether a message has no usable key, so that a compaction topic must refuse it. */
export function isBlankKey(keys: string | undefined): boolean {
  return keys === undefined || isBlankText(keys);
}
