// Reads a queue, or the messages of a key, page by page. A read yields an unbroken run of messages, or it fails. Only
// what a broker has let go is passed over: the gaps between kept messages, and purged messages.

import { bufferOf, type Clock, errorText, GantryError, mark, TimeSlice, type Warn } from '../../common/index.ts';
import { PropertyName } from '../../message/index.ts';
import { MATCH_ALL } from '../../protocol/filter/index.ts';
import {
  GetMessageStatus,
  GetResult,
  getStatusName,
  type MessageStore,
  type MessageStoreConfig,
  queryHash,
} from '../index.ts';
import type { HiddenMessages } from './hidden-messages.ts';
import type { Pages } from './paged-iterator.ts';
import { PageDecoder, type StoreMessage } from './store-message.ts';

/** Chooses the queue of a topic, and the first message to read. */
export interface ReadOptions {
  /** The default is 0. */
  readonly queueId?: number | undefined;
  /** The first offset, from the queue's `firstOffset` to its `nextOffset`. By default it is the oldest message. */
  readonly from?: number | undefined;
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal | undefined;
  /** By default the iteration fails at a corrupt message. With `'skip'`, it goes on after a warning. */
  readonly onCorrupt?: 'skip' | 'throw' | undefined;
}

export type KeyReadOptions = Pick<ReadOptions, 'onCorrupt' | 'signal'>;

/** What a read needs of its `Store`. */
export interface ReadSource {
  readonly store: MessageStore;
  readonly clock: Clock;
  readonly warn: Warn;
  readonly hidden: HiddenMessages;
  /** Runs a step once all acknowledged messages are in their queues. @throws GantryError STORE_CLOSED */
  reading<T>(step: () => Promise<T> | T): Promise<T>;
}

/** Makes a read wait for new messages. */
export interface Follower {
  isOver(): boolean;
  until(isMet: () => boolean): Promise<void>;
}

const PAGE_MESSAGES = 256;
const PAGE_BYTES = 1 << 20;
/** A broker's limits of a pull would end a page after 32 messages, or after 8 old ones. */
export const PAGE_LIMITS: Partial<MessageStoreConfig> = {
  maxTransferCountOnMessageInMemory: PAGE_MESSAGES,
  maxTransferCountOnMessageInDisk: PAGE_MESSAGES,
  maxTransferBytesOnMessageInMemory: PAGE_BYTES,
  maxTransferBytesOnMessageInDisk: PAGE_BYTES,
};

export class QueueRead {
  readonly #source: ReadSource;
  readonly #topic: string;
  readonly #queueId: number;
  readonly #options: ReadOptions;
  readonly #follower: Follower | undefined;
  readonly #result = new GetResult();
  #offset = 0;
  /** Until a read without `from` has yielded a message, it follows the queue's beginning. */
  #isAnchored: boolean;
  /** The read ends at this physical offset, which lies between two commits. */
  #endPosition = Number.POSITIVE_INFINITY;
  #isAtEnd = false;
  /** The queue has no message from `#offset` up to this offset, as the index of its kept files says. */
  #gapEnd = 0;

  constructor(source: ReadSource, topic: string, options: ReadOptions, follower?: Follower) {
    this.#source = source;
    this.#topic = topic;
    this.#queueId = options.queueId ?? 0;
    this.#options = options;
    this.#follower = follower;
    this.#isAnchored = options.from !== undefined;
  }

  /** A read without `from` begins at `hint` if the queue still has that offset. */
  async *pages(hint = 0, maxMessages: number = PAGE_MESSAGES): Pages<StoreMessage> {
    const { clock, reading, store } = this.#source;
    const follower = this.#follower;
    if (follower === undefined) this.#endPosition = store.watermarks.confirmed;
    const end = await reading(() => this.#begin(hint));
    const slice = new TimeSlice(clock);
    const hasMore = (): boolean => this.#offset < store.maxOffsetInQueue(this.#topic, this.#queueId);
    while (this.#offset < end && !this.#isOver()) {
      if (follower !== undefined && !hasMore()) {
        if (store.failure !== undefined) throw store.failure;
        await follower.until(() => hasMore() || store.failure !== undefined);
        slice.begin();
        continue;
      }
      const page = await reading(() => this.#read(maxMessages).catch(unlessRemoved));
      if (page !== undefined) yield this.#messagesOf(page, end);
      if (slice.step(this.#result.count)) await slice.next();
    }
  }

  #isOver(): boolean {
    return this.#isAtEnd || this.#options.signal?.aborted === true || this.#follower?.isOver() === true;
  }

  get #name(): string {
    return `queue ${this.#queueId} of ${this.#topic}`;
  }

  /** Returns the offset at which the read ends. */
  #begin(hint: number): number {
    const { store } = this.#source;
    const next = store.maxOffsetInQueue(this.#topic, this.#queueId, false);
    this.#offset = this.#options.from ?? hint;
    if (this.#offset > next) {
      throw new GantryError('OFFSET_RANGE', `${this.#name} has no offset ${this.#offset}; its next one is ${next}`);
    }
    this.#passExpired();
    return this.#follower === undefined ? store.maxOffsetInQueue(this.#topic, this.#queueId) : Number.POSITIVE_INFINITY;
  }

  #passExpired(): void {
    const first = this.#source.store.minOffsetInQueue(this.#topic, this.#queueId);
    if (first <= this.#offset) return;
    if (this.#isAnchored) {
      throw new GantryError(
        'OFFSET_RANGE',
        `the offsets ${this.#offset} to ${first - 1} of ${this.#name} have expired`,
      );
    }
    this.#offset = first;
  }

  /** Returns the checked records that `#result` describes, or undefined if the read must be repeated. */
  async #read(maxMessages: number): Promise<Buffer | undefined> {
    this.#passExpired();
    const result = this.#result;
    const offset = this.#offset;
    const cursor = this.#source.store.cursor(result);
    const place = { topic: this.#topic, queueId: this.#queueId, offset };
    await cursor.select({ ...place, maxMessages, maxBytes: PAGE_BYTES, filter: MATCH_ALL });
    if (offset < result.minOffset) return undefined;
    const { kept, older } = this.#source.store;
    const next = result.nextBeginOffset;
    if (result.count + result.batched < next - offset && offset < older.wholeFrom(this.#topic, this.#queueId)) {
      // Only the read of a single record tells a gap from a corrupt record.
      if (maxMessages > 1) return await this.#read(1);
      const isEmpty = older.gapsIn(this.#topic, this.#queueId, offset, next) === next - offset;
      const gapEnd = result.count > 0 ? result.queueOffsets[0]! : isEmpty ? next : 0;
      this.#gapEnd = kept.all.some(({ lacksRecords }) => lacksRecords) ? 0 : gapEnd;
    }
    if (result.nextBeginOffset <= offset) {
      const status = getStatusName(result.status);
      throw new GantryError('STORE_DAMAGED', `cannot read ${this.#name} at offset ${offset}: ${status}`);
    }
    const bytes = Buffer.allocUnsafeSlow(result.totalBytes);
    result.checksProperties = true;
    if (result.status === GetMessageStatus.FOUND) await cursor.copy(bytes, 0);
    return bytes;
  }

  *#messagesOf(page: Buffer, end: number): Generator<StoreMessage, void> {
    const result = this.#result;
    const decoder = new PageDecoder(page);
    const skips = this.#options.onCorrupt === 'skip';
    for (let i = 0, at = 0; i < result.count; at += result.sizes[i++]!) {
      // No checksum of a broker's record covers the offset in the record itself, so the queue's unit decides.
      const offset = result.queueOffsets[i]!;
      if (this.#isOver()) return;
      this.#skipTo(Math.min(offset, end));
      this.#isAtEnd = offset >= end || result.positions[i]! >= this.#endPosition;
      if (this.#isAtEnd) return;
      const message = decodeOrWarn(decoder, at, this.#source.warn);
      if (message === undefined || (!skips && this.#isSuspect(decoder, message, offset))) continue;
      const count = message.properties[PropertyName.INNER_NUM];
      this.#offset = offset + (count === undefined ? 1 : Number(count));
      if (this.#source.hidden.has(message, decoder.record)) continue;
      this.#isAnchored = true;
      yield message;
    }
    if (!this.#isOver()) this.#skipTo(Math.min(end, result.nextBeginOffset));
    this.#offset = result.nextBeginOffset;
  }

  #isSuspect(decoder: PageDecoder, message: StoreMessage, offset: number): boolean {
    // A light queue lists the records of another topic, which have that topic's offsets.
    if (message.offset !== offset && message.topic === this.#topic) return true;
    if (decoder.isPlaceholder) return true;
    // Only the checksum of its block covers the properties of a message that a broker or an earlier version has stored.
    const { physicalOffset, totalSize } = decoder.record;
    return !decoder.hasPropertyCrc && this.#source.store.isKnownCorrupt(physicalOffset, totalSize);
  }

  /** Moves on to `next`. The messages in between have expired or are corrupt. */
  #skipTo(next: number): void {
    if (next <= this.#offset) return;
    this.#passExpired();
    if (Math.max(this.#offset, this.#gapEnd) < next && this.#options.onCorrupt !== 'skip') {
      throw new GantryError('STORE_DAMAGED', `the message at offset ${this.#offset} of ${this.#name} is corrupt`);
    }
    this.#offset = next;
  }
}

export class KeyRead {
  readonly #source: ReadSource;
  readonly #topic: string;
  readonly #key: string;
  readonly #options: KeyReadOptions;
  #hasYielded = false;

  constructor(source: ReadSource, topic: string, key: string, options: KeyReadOptions = {}) {
    this.#source = source;
    this.#topic = topic;
    // UTF-8 cannot hold a lone surrogate, so an append has replaced it.
    this.#key = key.toWellFormed();
    this.#options = options;
  }

  async *pages(): Pages<StoreMessage> {
    const { clock, reading, store } = this.#source;
    const { confirmed } = store.watermarks;
    const positions = (await reading(() => this.#candidates())).filter((position) => position < confirmed).reverse();
    const slice = new TimeSlice(clock);
    for (let next = 0; next < positions.length && this.#options.signal?.aborted !== true;) {
      const wanted = positions.slice(next, next + PAGE_MESSAGES);
      const { bytes, starts } = await reading(() => store.recordsAt(wanted, PAGE_BYTES));
      yield this.#messagesOf(new PageDecoder(bufferOf(bytes)), wanted, starts);
      next += starts.length;
      if (slice.step(starts.length)) await slice.next();
    }
  }

  /** Returns the id of the key's last message that is dispatched, or null. */
  async lastId(): Promise<string | null> {
    // Another key has the same hash only now and then, so the newest candidate usually decides.
    for (let limit = 1; ; limit *= 32) {
      const positions = await this.#candidates(limit);
      for (const position of positions) {
        const { bytes, starts } = await this.#source.store.recordsAt([position], PAGE_BYTES);
        for (const { id } of this.#messagesOf(new PageDecoder(bufferOf(bytes)), [position], starts)) return id;
      }
      if (positions.length < limit) return null;
    }
  }

  /** The newest come first. */
  async #candidates(limit?: number): Promise<number[]> {
    const { store } = this.#source;
    const positions = await store.keyCandidates(this.#topic, this.#key, limit);
    return positions.filter((position) => position >= store.deletedBelow(this.#topic));
  }

  *#messagesOf(decoder: PageDecoder, positions: number[], starts: number[]): Generator<StoreMessage, void> {
    const { signal } = this.#options;
    for (let i = 0; i < starts.length && signal?.aborted !== true; i++) {
      const message = starts[i]! < 0 ? undefined : decodeOrWarn(decoder, starts[i]!, this.#source.warn);
      if (message?.topic === this.#topic && message.keys.includes(this.#key)) {
        if (this.#source.hidden.has(message, decoder.record)) continue;
        this.#hasYielded = true;
        yield message;
      } else if (message === undefined || !this.#isHashCollision(message, positions[i]!)) {
        this.#passMissing(positions[i]!);
      }
    }
  }

  /** Tells whether a candidate is an intact message with other keys. A checksum covers all of a kept record. */
  #isHashCollision(message: StoreMessage, position: number): boolean {
    return position < this.#source.store.watermarks.minimum || hasHash(message, queryHash(this.#topic, this.#key, 'K'));
  }

  #passMissing(position: number): void {
    const { store, warn } = this.#source;
    const what = `a message of ${this.#topic} with the key ${this.#key}`;
    if (hasExpired(store, position)) {
      if (this.#hasYielded) throw new GantryError('OFFSET_RANGE', `${what} has expired during the read`);
      return;
    }
    const text = `${what} is corrupt, at offset ${position} of the log`;
    if (this.#options.onCorrupt !== 'skip') throw new GantryError('STORE_DAMAGED', text);
    warn(text);
  }
}

/** Tells whether a record that was in the log or in a kept file has gone with its file. */
export function hasExpired({ kept, watermarks }: MessageStore, position: number): boolean {
  return position < watermarks.minimum && !kept.all.some(({ start, end }) => start <= position && position < end);
}

/** A body that cannot be decompressed counts as corrupt. */
export function decodeOrWarn(decoder: PageDecoder, at: number, warn: Warn): StoreMessage | undefined {
  try {
    return decoder.decode(at);
  } catch (error) {
    if (!(error instanceof GantryError)) throw error;
    warn(`the message at offset ${decoder.record.physicalOffset} of the log is corrupt: ${errorText(error)}`);
    return undefined;
  }
}

function unlessRemoved(error: unknown): undefined {
  if (!(error instanceof GantryError) || error.code !== 'REMOVED') throw error;
  mark("retention removes a file under a Store's read");
}

/**
 * No CRC of a broker's record covers its topic and properties. If the index names a message that has no key with its
 * hash, one of the two is corrupt.
 */
function hasHash({ keys, properties, tags, topic }: StoreMessage, hash: number): boolean {
  if (tags !== undefined && queryHash(topic, tags, 'T') === hash) return true;
  return [...keys, properties[PropertyName.UNIQ_KEY]].some((key) => key && queryHash(topic, key, 'K') === hash);
}
