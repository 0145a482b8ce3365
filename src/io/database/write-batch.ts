// Changes to a database, kept in RocksDB's own batch format, so that the library can take any number of rows in one
// call.
//
//   u64 sequence, u32 count (little endian), then for each change:
//   tag, [varint family], varint length + key, [the same for a value]

import type { Family } from './database.ts';
import { Cursor } from './encoding.ts';

const HEADER_BYTES = 12;
/** A change takes at most this many bytes for its tag and its three varints. */
const MAX_FRAMING_BYTES = 16;

/**
 * Each kind of change has two tags: one for the default family, and one for the others, followed by the family's id.
 */
const BatchTag = {
  DELETE: 0x0,
  PUT: 0x1,
  FAMILY_DELETE: 0x4,
  FAMILY_PUT: 0x5,
  FAMILY_DELETE_RANGE: 0xe,
  DELETE_RANGE: 0xf,
} as const;

export class WriteBatch {
  count = 0;
  #bytes = Buffer.alloc(1024);
  #end = HEADER_BYTES;

  put(family: Family, key: Uint8Array, value: Uint8Array): this {
    this.#begin(family, BatchTag.PUT, BatchTag.FAMILY_PUT, key.length + value.length);
    this.#slice(key);
    this.#slice(value);
    return this;
  }

  delete(family: Family, key: Uint8Array): this {
    this.#begin(family, BatchTag.DELETE, BatchTag.FAMILY_DELETE, key.length);
    this.#slice(key);
    return this;
  }

  /** Deletes the keys in [from, to). */
  deleteRange(family: Family, from: Uint8Array, to: Uint8Array): this {
    // Skip an empty or reversed range: after a reversed one, RocksDB would refuse all later writes.
    if (Buffer.compare(from, to) >= 0) return this;
    this.#begin(family, BatchTag.DELETE_RANGE, BatchTag.FAMILY_DELETE_RANGE, from.length + to.length);
    this.#slice(from);
    this.#slice(to);
    return this;
  }

  get byteLength(): number {
    return this.#end;
  }

  /** Returns the bytes of the batch. They are valid until the next change. */
  bytes(): Buffer {
    this.#bytes.writeUInt32LE(this.count, 8);
    return this.#bytes.subarray(0, this.#end);
  }

  clear(): void {
    this.count = 0;
    this.#end = HEADER_BYTES;
  }

  #begin(family: Family, defaultTag: number, familyTag: number, bytes: number): void {
    const needed = this.#end + MAX_FRAMING_BYTES + bytes;
    if (needed > this.#bytes.length) this.#bytes = Buffer.concat([this.#bytes], 2 * needed);
    this.count++;
    this.#bytes[this.#end++] = family.id === 0 ? defaultTag : familyTag;
    if (family.id !== 0) this.#varint(family.id);
  }

  #slice(bytes: Uint8Array): void {
    this.#varint(bytes.length);
    this.#bytes.set(bytes, this.#end);
    this.#end += bytes.length;
  }

  #varint(value: number): void {
    let rest = value;
    for (; rest > 0x7f; rest >>>= 7) this.#bytes[this.#end++] = (rest & 0x7f) | 0x80;
    this.#bytes[this.#end++] = rest;
  }
}

/** Returns one batch with the changes of all `batches`, in order. */
export function joinBatches(batches: readonly Buffer[]): Buffer {
  if (batches.length === 1) return batches[0]!;
  const joined = Buffer.concat([Buffer.alloc(HEADER_BYTES), ...batches.map((batch) => batch.subarray(HEADER_BYTES))]);
  const count = batches.reduce((sum, batch) => sum + batch.readUInt32LE(8), 0);
  joined.writeUInt32LE(count, 8);
  return joined;
}

/** A put has a `value`, the deletion of a range has an `end`, and the deletion of a key has neither. */
export interface BatchChange {
  familyId: number;
  key: Buffer;
  value: Buffer | undefined;
  end: Buffer | undefined;
}

const TAGS: readonly number[] = Object.values(BatchTag);
const FAMILY_TAGS: readonly number[] = [BatchTag.FAMILY_DELETE, BatchTag.FAMILY_PUT, BatchTag.FAMILY_DELETE_RANGE];

export function* changesOf(batch: Buffer): Generator<BatchChange> {
  const cursor = new Cursor(batch);
  for (cursor.take(HEADER_BYTES); cursor.hasMore;) {
    const tag = cursor.varint();
    if (!TAGS.includes(tag)) throw new Error(`it has an entry of the unknown type ${tag}`);
    yield {
      familyId: FAMILY_TAGS.includes(tag) ? cursor.varint() : 0,
      key: cursor.sized(),
      value: tag === BatchTag.PUT || tag === BatchTag.FAMILY_PUT ? cursor.sized() : undefined,
      end: tag === BatchTag.DELETE_RANGE || tag === BatchTag.FAMILY_DELETE_RANGE ? cursor.sized() : undefined,
    };
  }
}
