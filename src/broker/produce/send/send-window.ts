// The memory of send de-duplication: which keys were sent to which topics within the last minutes, and where the
// messages are stored. Entries are in the order of the log. So expired entries are removed at the front, and entries of
// failed writes at the end.
//
//   chunk       chunk       chunk                     heads: bucket of the key's hash ─► its newest entry
//   |oooooooo|  |oooooooo|  |ooo     |                each entry ─► the previous one in its bucket
//   ^ removed as a whole        newest ^
//
// Keys are compared completely (long ones by their SHA-256), so a hash collision is never mistaken for a duplicate.
// Invariant: physical offsets increase from entry to entry. There is no file; a start reads the window from the end of
// the log (send-deduplication.ts).

import { createHash } from 'node:crypto';
import { copyBytes, sameBytes } from '../../../common/index.ts';

const CHUNK_ENTRIES = 1024;
/** An entry takes this many bytes without its key. */
const ENTRY_BYTES = 44;
const HEAD_BYTES = 4;
/** The key starts with the topic's number. */
const TOPIC_BYTES = 4;
const MIN_HEADS = 4096;
/** Longer keys are replaced by their SHA-256. */
const LONG_KEY_BYTES = 256;
export const NO_HASH = 0;

/** The position of the first message with a key. */
export interface FirstSend {
  physicalOffset: number;
  /** Its record has this many bytes. The message is safe when the log is safe up to the record's end. */
  bytes: number;
  queueOffset: number;
  queueId: number;
  /** Only a delayed message has this hash, by which its cancellation is found (cancelled-sends.ts). */
  delayHash?: number;
  /** When a delayed message was stored. */
  timeMs?: number;
}

interface Chunk {
  /** The number of its first entry. Entries are numbered from 0, including removed ones. */
  first: number;
  count: number;
  physicalOffsets: Float64Array;
  queueOffsets: Float64Array;
  times: Float64Array;
  sizes: Int32Array;
  queueIds: Int32Array;
  hashes: Int32Array;
  /** The low 32 bits of the number of the previous entry in the bucket. */
  before: Int32Array;
  keyEnds: Int32Array;
  keys: Uint8Array;
  /** It is allocated with the chunk's first delayed message. */
  delayHashes: Int32Array | undefined;
  /** It is allocated with the chunk's first committed message. Other messages have 0 here. */
  bornTimes: Float64Array | undefined;
}

export interface SendWindowOptions {
  /** A key is remembered for this long. */
  windowMs: number;
  /** Beyond this much memory, the oldest entries are removed. */
  maxBytes: number;
  /** Keeps clients from choosing keys with equal hashes. It is called at the first lookup. */
  seed: () => number;
}

export class SendWindow {
  readonly #windowMs: number;
  readonly #maxBytes: number;
  readonly #drawSeed: () => number;
  #seed: number | undefined;
  readonly #chunks: Chunk[] = [];
  #heads = new Int32Array(MIN_HEADS).fill(-1);
  /** The numbers of the next entry and of the oldest remaining one. */
  #next = 0;
  #oldest = 0;
  #bytes = 0;
  /** The time of the newest entry that was removed at the front. */
  #droppedMs = Number.NEGATIVE_INFINITY;
  /**
   * Each topic has a number. A topic that is deleted and created again gets a new one, so that its old entries don't
   * match.
   */
  readonly #topics = new Map<string, number>();
  #topicNumbers = 0;
  /** The topic's number, followed by the key of the last lookup. */
  #key = new Uint8Array(TOPIC_BYTES + LONG_KEY_BYTES);
  #keyEnd = 0;
  #hash = 0;
  #bornMs = 0;

  constructor(options: SendWindowOptions) {
    this.#windowMs = options.windowMs;
    this.#maxBytes = options.maxBytes;
    this.#drawSeed = options.seed;
  }

  get size(): number {
    return this.#next - this.#oldest;
  }

  /** It can hold no more entries than this. */
  get capacity(): number {
    return Math.max(CHUNK_ENTRIES, this.#maxBytes / (ENTRY_BYTES + TOPIC_BYTES + HEAD_BYTES));
  }

  get newestOffset(): number {
    const chunk = this.#chunks.at(-1);
    return chunk?.physicalOffsets[chunk.count - 1] ?? -1;
  }

  /** Returns how far back sends are recognised. That is less than the window while the memory is full. */
  reachMs(nowMs: number): number {
    return Math.max(0, Math.min(this.#windowMs, nowMs - this.#droppedMs));
  }

  get bytes(): number {
    return this.#bytes + this.#heads.length * HEAD_BYTES;
  }

  /**
   * Returns the position of the message with this key, if it was stored within the window. A following `keep` uses the
   * same key and `bornMs`.
   *
   * A transactional message is stored at its commit, which can come hours after its send. It passes its born timestamp
   * as `bornMs`, so that it is not taken for a repeat of a message that was sent more than the window before or after it.
   */
  find(topic: string, key: Uint8Array, start: number, end: number, nowMs: number, bornMs = 0): FirstSend | undefined {
    this.#setKey(topic, key, start, end);
    this.#bornMs = bornMs;
    const since = nowMs - this.#windowMs;
    const hash = this.#hash;
    for (let at = this.#numberOf(this.#heads[hash & (this.#heads.length - 1)]!); at >= this.#oldest;) {
      const chunk = this.#chunkOf(at);
      const i = at - chunk.first;
      if (chunk.hashes[i] === hash && this.#isKey(chunk, i)) {
        if (chunk.times[i]! <= since) return undefined;
        const firstBornMs = chunk.bornTimes?.[i] ?? 0;
        const apartMs = Math.abs((bornMs || nowMs) - (firstBornMs || chunk.times[i]!));
        if ((bornMs !== 0 || firstBornMs !== 0) && apartMs >= this.#windowMs) return undefined;
        const first: FirstSend = {
          physicalOffset: chunk.physicalOffsets[i]!,
          bytes: chunk.sizes[i]!,
          queueOffset: chunk.queueOffsets[i]!,
          queueId: chunk.queueIds[i]!,
        };
        const delayHash = chunk.delayHashes?.[i] ?? NO_HASH;
        if (delayHash !== NO_HASH) Object.assign(first, { delayHash, timeMs: chunk.times[i]! });
        return first;
      }
      const before = this.#numberOf(chunk.before[i]!);
      if (before >= at) return undefined;
      at = before;
    }
    return undefined;
  }

  /** Adds an entry for the key of the last lookup. */
  keep(
    physicalOffset: number,
    bytes: number,
    queueOffset: number,
    queueId: number,
    timeMs: number,
    delayHash: number = NO_HASH,
  ): void {
    this.#makeRoom(timeMs);
    const chunk = this.#chunkFor(this.#keyEnd);
    const i = chunk.count++;
    const keyStart = i === 0 ? 0 : chunk.keyEnds[i - 1]!;
    chunk.keys.set(this.#key.subarray(0, this.#keyEnd), keyStart);
    chunk.keyEnds[i] = keyStart + this.#keyEnd;
    chunk.physicalOffsets[i] = physicalOffset;
    chunk.sizes[i] = bytes;
    chunk.queueOffsets[i] = queueOffset;
    chunk.queueIds[i] = queueId;
    chunk.times[i] = timeMs;
    chunk.hashes[i] = this.#hash;
    if (delayHash !== NO_HASH && chunk.delayHashes === undefined) {
      chunk.delayHashes = new Int32Array(CHUNK_ENTRIES);
      this.#bytes += chunk.delayHashes.byteLength;
    }
    if (chunk.delayHashes !== undefined) chunk.delayHashes[i] = delayHash;
    if (this.#bornMs !== 0 && chunk.bornTimes === undefined) {
      chunk.bornTimes = new Float64Array(CHUNK_ENTRIES);
      this.#bytes += chunk.bornTimes.byteLength;
    }
    if (chunk.bornTimes !== undefined) chunk.bornTimes[i] = this.#bornMs;
    this.#link(chunk, i, this.#next++);
    if (this.size > this.#heads.length) this.#spread();
  }

  /** Removes entries for messages at or after `offset`: that part of the log has been cut off. */
  forgetFrom(offset: number): void {
    for (let chunk = this.#chunks.at(-1); chunk !== undefined; chunk = this.#chunks.at(-1)) {
      while (chunk.count > 0 && chunk.physicalOffsets[chunk.count - 1]! >= offset) {
        const i = --chunk.count;
        this.#heads[chunk.hashes[i]! & (this.#heads.length - 1)] = chunk.before[i]!;
        this.#next--;
      }
      if (chunk.count > 0) return;
      this.#chunks.pop();
      this.#bytes -= bytesOf(chunk);
    }
  }

  /** Removes a deleted topic. */
  forgetTopic(topic: string): void {
    this.#topics.delete(topic);
  }

  #setKey(topic: string, key: Uint8Array, start: number, end: number): void {
    let number = this.#topics.get(topic);
    if (number === undefined) {
      number = ++this.#topicNumbers;
      this.#topics.set(topic, number);
    }
    if (end - start > LONG_KEY_BYTES) {
      const digest = createHash('sha256').update(key.subarray(start, end)).digest();
      return this.#setKey(topic, digest, 0, digest.length);
    }
    const length = TOPIC_BYTES + end - start;
    const own = this.#key;
    own[0] = number;
    own[1] = number >>> 8;
    own[2] = number >>> 16;
    own[3] = number >>> 24;
    for (let from = start, to = TOPIC_BYTES; from < end; from++, to++) own[to] = key[from]!;
    this.#keyEnd = length;
    this.#seed ??= this.#drawSeed();
    let hash = this.#seed | 0;
    for (let i = 0; i < length; i++) {
      hash = Math.imul(hash ^ own[i]!, 0x5bd1e995);
      hash ^= hash >>> 15;
    }
    this.#hash = hash;
  }

  #isKey(chunk: Chunk, i: number): boolean {
    const start = i === 0 ? 0 : chunk.keyEnds[i - 1]!;
    const end = chunk.keyEnds[i]!;
    return end - start === this.#keyEnd && sameBytes(chunk.keys, start, this.#key, 0, this.#keyEnd);
  }

  /** Links store only the low 32 bits of an entry's number. This returns the newest number that has those bits. */
  #numberOf(low: number): number {
    return this.#next - 1 - ((this.#next - 1 - low) >>> 0);
  }

  #chunkOf(number: number): Chunk {
    // All chunks except the last are full: when entries are removed at the end, later chunks are removed too.
    return this.#chunks[Math.floor((number - this.#chunks[0]!.first) / CHUNK_ENTRIES)]!;
  }

  #link(chunk: Chunk, i: number, number: number): void {
    const bucket = chunk.hashes[i]! & (this.#heads.length - 1);
    chunk.before[i] = this.#heads[bucket]!;
    this.#heads[bucket] = number | 0;
  }

  /** Removes expired chunks, and the oldest ones while the memory limit is exceeded. */
  #makeRoom(nowMs: number): void {
    const since = nowMs - this.#windowMs;
    for (let oldest = this.#chunks[0]; oldest !== undefined; oldest = this.#chunks[0]) {
      const isOver = oldest.count === CHUNK_ENTRIES && oldest.times[CHUNK_ENTRIES - 1]! <= since;
      if (!isOver && (this.bytes <= this.#maxBytes || this.#chunks.length === 1)) return;
      this.#chunks.shift();
      this.#droppedMs = oldest.times[oldest.count - 1]!;
      this.#oldest = oldest.first + oldest.count;
      this.#bytes -= bytesOf(oldest);
    }
  }

  /** Returns the chunk for the next entry, with room for its key. */
  #chunkFor(keyBytes: number): Chunk {
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || chunk.count === CHUNK_ENTRIES) {
      const used = chunk?.keyEnds[CHUNK_ENTRIES - 1] ?? 0;
      if (chunk !== undefined && chunk.keys.length > used) {
        this.#bytes -= chunk.keys.length - used;
        chunk.keys = copyBytes(chunk.keys, 0, used);
      }
      chunk = newChunk(this.#next, Math.max(CHUNK_ENTRIES * 16, used));
      this.#chunks.push(chunk);
      this.#bytes += bytesOf(chunk);
    }
    const used = chunk.count === 0 ? 0 : chunk.keyEnds[chunk.count - 1]!;
    if (used + keyBytes > chunk.keys.length) {
      const keys = new Uint8Array(Math.max(used + keyBytes, Math.floor(chunk.keys.length * 1.5)));
      keys.set(chunk.keys.subarray(0, used));
      this.#bytes += keys.length - chunk.keys.length;
      chunk.keys = keys;
    }
    return chunk;
  }

  /** Doubles the number of buckets. */
  #spread(): void {
    this.#heads = new Int32Array(2 * this.#heads.length).fill((this.#oldest - 1) | 0);
    for (const chunk of this.#chunks) {
      for (let i = 0; i < chunk.count; i++) this.#link(chunk, i, chunk.first + i);
    }
  }
}

function newChunk(first: number, keyBytes: number): Chunk {
  return {
    first,
    count: 0,
    physicalOffsets: new Float64Array(CHUNK_ENTRIES),
    queueOffsets: new Float64Array(CHUNK_ENTRIES),
    times: new Float64Array(CHUNK_ENTRIES),
    sizes: new Int32Array(CHUNK_ENTRIES),
    queueIds: new Int32Array(CHUNK_ENTRIES),
    hashes: new Int32Array(CHUNK_ENTRIES),
    before: new Int32Array(CHUNK_ENTRIES),
    keyEnds: new Int32Array(CHUNK_ENTRIES),
    keys: new Uint8Array(keyBytes),
    delayHashes: undefined,
    bornTimes: undefined,
  };
}

function bytesOf({ bornTimes, delayHashes, keys }: Chunk): number {
  return CHUNK_ENTRIES * ENTRY_BYTES + keys.length + (delayHashes?.byteLength ?? 0) + (bornTimes?.byteLength ?? 0);
}
