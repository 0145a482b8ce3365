// Maps each key to the queue offset of its newest message. An entry has 24 bytes: the MD5 of the KEYS text and the
// offset. `maxOffsetMapSize` limits the size. RocketMQ calls this CompactionLog.OffsetMap. Unlike RocketMQ, which fails
// again and again when the map is full, we leave the remaining messages for the next compaction.

import { createHash } from 'node:crypto';
import { peekI64, sameBytes, viewOf, writeI64 } from '../../common/index.ts';

/** An entry has 16 bytes of MD5, then the queue offset + 1. A 0 there marks a free entry. */
const ENTRY_BYTES = 24;
const HASH_BYTES = 16;
/** As in RocketMQ, a map has room for at least this many entries. */
const MIN_ENTRIES = 100;
/** Returns the number of keys that fit into a map of this size. */
export function mapEntries(bytes: number): number {
  return Math.max(Math.floor(bytes / ENTRY_BYTES), MIN_ENTRIES);
}

export class OffsetMap {
  /** The queue offset of the last message added, or 0 if there is none. */
  lastOffset = 0;
  /** The number of keys. */
  count = 0;
  readonly #maxKeys: number;
  /** The number of slots; a quarter of them always stays free. */
  readonly #slots: number;
  readonly #bytes: Uint8Array;
  readonly #view: DataView;

  /** The map holds at most `maxKeys` keys, and `put` is called at most `messages` times. */
  constructor(maxKeys: number, messages: number) {
    this.#maxKeys = Math.min(maxKeys, Math.max(1, messages));
    this.#slots = Math.ceil((this.#maxKeys * 4) / 3) + 1;
    this.#bytes = new Uint8Array(this.#slots * ENTRY_BYTES);
    this.#view = viewOf(this.#bytes);
  }

  /** Adds a message, which must be newer than all before it. Returns false if there is no room for its key. */
  put(bytes: Uint8Array, keyStart: number, keyEnd: number, queueOffset: number): boolean {
    const hash = md5(bytes, keyStart, keyEnd);
    const at = this.#find(hash);
    if (peekI64(this.#view, at + HASH_BYTES) === 0) {
      if (this.count >= this.#maxKeys) return false;
      this.#bytes.set(hash, at);
      this.count++;
    }
    writeI64(this.#view, at + HASH_BYTES, queueOffset + 1);
    this.lastOffset = queueOffset;
    return true;
  }

  /** Returns the queue offset of the newest message with this key, or -1 if there is none. */
  get(bytes: Uint8Array, keyStart: number, keyEnd: number): number {
    return peekI64(this.#view, this.#find(md5(bytes, keyStart, keyEnd)) + HASH_BYTES) - 1;
  }

  /** Returns the slot of a hash, or the free slot where it belongs. */
  #find(hash: Uint8Array): number {
    let slot = viewOf(hash).getUint32(0) % this.#slots;
    for (;;) {
      const at = slot * ENTRY_BYTES;
      if (peekI64(this.#view, at + HASH_BYTES) === 0 || sameBytes(this.#bytes, at, hash, 0, HASH_BYTES)) return at;
      slot = slot + 1 === this.#slots ? 0 : slot + 1;
    }
  }
}

function md5(bytes: Uint8Array, start: number, end: number): Uint8Array {
  return createHash('md5').update(bytes.subarray(start, end)).digest();
}
