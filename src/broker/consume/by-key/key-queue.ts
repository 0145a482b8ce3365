// Tracks, for one queue and one group that is ordered by key, which message of each sharding key is next, so that a pop
// delivers a key's message only when the one before it is finished. A key is "open" while it has unfinished messages. A
// KeyTable joins these queues for a topic. This class does not read the store: pops scan the queue, and report what
// they find.
//
//   offset   10  11  12  13  14  15 │ 16 ...
//   key       a   b   a   c   b   a │ not scanned
//             ▲   ✓       ✓   ▲     └ `scanned`
//             │               └ the first unfinished message of b
//             └ the first of a, and the group's offset. 12 and 15 are cached, or are found again by a search
//
// So a message before `scanned` is finished, unless its key has an unfinished message at the same or an earlier offset.

import { assert, mark, sumBy } from '../../../common/index.ts';
import { PropertyName } from '../../../message/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { OrderInfo } from '../by-queue/order-info.ts';
import { GO_KEY_PROPERTY, keyName } from '../popped/key-names.ts';
import type { ChangeOutcome, ChangeReason, Handout } from '../popped/open-message.ts';
import { MessageState } from '../popped/open-message.ts';
import { SharedTexts } from '../popped/shared-texts.ts';
import { keylessName } from '../popped/tracker.ts';
import { Heap } from './heap.ts';
import type { KeyTable } from './key-table.ts';
import { type Line, OpenKey, UNKNOWN_RANK } from './open-key.ts';

export interface KeyLimits {
  /**
   * Pops read no further in a queue while this many sharding keys have unfinished messages. The limit is needed because
   * the state of a queue is saved and replicated as a whole.
   */
  readonly openKeys: number;
  /** The maximum number of cached message offsets for one sharding key, and for all keys of a queue together. */
  readonly cachedOfKey: number;
  readonly cached: number;
}

export const MAX_OPEN_KEYS = 10_000;
export const KEY_LIMITS: KeyLimits = { openKeys: MAX_OPEN_KEYS, cachedOfKey: 1024, cached: 65_536 };
/** A queue may have this many open keys however short memory is, so that its group never depends on other groups. */
export const MIN_OPEN_KEYS = 16;
/** The memory of an open key with its entries in the maps and heaps, without the characters of its name. */
const KEY_BYTES = 380;
/** The memory of a key's list of cached offsets, which V8 allocates with spare room, and of each offset in it. */
const LIST_BYTES = 180;
const CACHED_BYTES = 24;
/**
 * When retention is about to delete an unfinished ordered message, the message is stored again in the retry topic, with
 * these properties. The first says when the retry is due. If the retry blocks a whole queue and not just a sharding
 * key, the second names that queue.
 */
export const DUE_PROPERTY = 'GANTRY_DUE_MS';
export const HELD_QUEUE_PROPERTY = 'GANTRY_HELD_QUEUE';
/**
 * This is subtracted from the log position of a retry, so that retries are sorted before all other messages. No log
 * grows this long.
 */
const RETRY_HEAD_START = 2 ** 52;

export type QueueKey = OpenKey<KeyQueue>;
export type TopicKeys = KeyTable<KeyQueue>;

/** The position and store time of a message that was read from the queue to learn its sharding key. */
export interface KeyedMessage {
  readonly queueOffset: number;
  readonly physicalOffset: number;
  readonly storeTimestamp: number;
}

/**
 * The range of offsets in which the messages of one sharding key must be delivered again. `count` of these messages had
 * counted as finished.
 */
export interface KeyTail {
  readonly first: number;
  last: number;
  count: number;
  /** Whether any of these messages has its sharding key in a property that release 0.6 does not know. */
  hasNewName: boolean;
}

export class KeyQueue {
  readonly table: TopicKeys;
  readonly topic: string;
  readonly group: string;
  readonly queueId: number;
  /** The name of this queue's entry in the saved file. */
  readonly id: string;
  readonly isRetry: boolean;
  /** The placeholder sharding key under which the table tracks this queue's messages that have no key. */
  readonly keyless: string;
  scanned: number;
  /** The offset at which the queue ended when a pop last checked (in `KeyTable.horizon`). */
  end = 0;
  /**
   * The rank (position in the log, see `rankOf`) below which the sharding key of every message in this queue is known.
   */
  clearTo: number;
  /**
   * The offset and store time of the last message whose sharding key was read. After a restart they are compared with
   * the stored message, to verify that the saved state still describes this queue.
   */
  markOffset = -1;
  markStoreMs = 0;
  isVerified = true;
  /**
   * The offset from which sharding keys were also taken from message properties that release 0.6 does not know, or
   * undefined if none were.
   */
  newNamesFrom: number | undefined = undefined;
  /**
   * Whether each message inside a batch record is tracked separately. Release 0.9 tracked only the first offset of each
   * batch.
   */
  namesMembers = false;
  /**
   * The queue's last pop before the group switched from ordering by queue to ordering by sharding key. It supplies the
   * number of attempts that its messages have already had.
   */
  before: OrderInfo | undefined = undefined;
  readonly open: Heap<'openAt', QueueKey> = new Heap('openAt', offsetOf);
  /** The sharding keys whose next message has an unknown position, so that the queue must be searched for it. */
  readonly searching: Heap<'searchAt', QueueKey> = new Heap('searchAt', offsetOf);
  /**
   * The sharding keys whose next message can be delivered now. `fresh` has the first attempts, and `due` has the
   * retries.
   */
  readonly fresh: Line<KeyQueue> = new Heap('lineAt', ({ rank }: QueueKey) => rank);
  readonly due: Line<KeyQueue> = new Heap('lineAt', ({ dueMs }: QueueKey) => dueMs);
  readonly #limits: KeyLimits;
  /** The sharding keys whose first unfinished message has been delivered, by the offset of that message. */
  readonly #delivered = new Map<number, QueueKey>();
  readonly #withGaps = new Set<QueueKey>();
  #cached = 0;
  readonly #errors = new SharedTexts();
  /** The memory of the open keys, with their names and their lists of cached offsets. */
  #keyBytes = 0;
  #chargedBytes = 0;
  #isRemoved = false;
  /**
   * The OpenKey that tracks the messages without a sharding key, if it was loaded from the saved state. Release 0.6
   * treated the keyed messages of Go clients as having no key. So while this OpenKey has unfinished messages, later
   * messages of Go clients are added to it, and can't overtake the earlier messages.
   */
  #savedKeyless: QueueKey | undefined;

  constructor(table: TopicKeys, { group, queueId, topic }: GroupQueue, scanned: number, limits: KeyLimits) {
    this.table = table;
    this.topic = topic;
    this.group = group;
    this.queueId = queueId;
    this.id = `${topic}@${group}@${queueId}`;
    this.isRetry = isRetryTopic(topic);
    this.keyless = keylessName(this.isRetry ? this.id : queueId);
    this.scanned = scanned;
    this.clearTo = this.rankOf(0);
    this.#limits = limits;
    table.queues.add(this);
  }

  /** The offset before which the group has finished all messages of this queue. */
  get lowest(): number {
    return this.open.first?.offset ?? this.scanned;
  }

  /** Whether a message with a further sharding key must wait. The keys that are open are delivered all the same. */
  get isFull(): boolean {
    return this.open.size >= this.#limits.openKeys || this.lacksMemory;
  }

  get lacksMemory(): boolean {
    return this.open.size >= MIN_OPEN_KEYS && !this.table.admitsKey;
  }

  /**
   * Returns the rank that orders a message among the messages of all queues, which is normally its position in the log.
   * Retries rank first, because their originals were delivered before any message that is still unfinished in the topic
   * itself.
   */
  rankOf(physicalOffset: number): number {
    return this.isRetry ? physicalOffset - RETRY_HEAD_START : physicalOffset;
  }

  /** Returns the name under which a message's sharding key is tracked, or an empty string if the message has no key. */
  nameOf(offset: number, properties: { get(name: string): string | undefined }): string {
    const held = this.isRetry ? properties.get(HELD_QUEUE_PROPERTY) : undefined;
    const key = held === undefined ? properties.get(PropertyName.SHARDING_KEY) : undefined;
    if (key !== undefined) return keyName(key);
    const newer = held === undefined ? properties.get(GO_KEY_PROPERTY) : keylessName(held);
    if (newer === undefined) return '';
    if (offset >= this.scanned && (this.isRetry || !this.#savedKeyless?.isOpen)) this.newNamesFrom ??= this.scanned;
    if (offset >= (this.newNamesFrom ?? Number.POSITIVE_INFINITY)) return keyName(newer);
    return keyName(properties.get(PropertyName.SHARDING_KEY) ?? '');
  }

  find(name: string): QueueKey | undefined {
    let key = this.table.siblingsOf(name || this.keyless);
    while (key !== undefined && key.queue !== this) key = key.sibling;
    return key;
  }

  /**
   * Returns the sharding key whose first unfinished message is at `offset`, provided that this message has been
   * delivered.
   */
  deliveredAt(offset: number): QueueKey | undefined {
    return this.#delivered.get(offset);
  }

  /** Returns how many messages a pop might find now, in a queue that ends at `end`. */
  available(end: number): number {
    return this.fresh.size + this.due.size + this.searching.size + (this.isFull ? 0 : Math.max(0, end - this.scanned));
  }

  /**
   * Counts the unfinished messages in a range of offsets, leaving out those that no pop has read yet. For each sharding
   * key, only its first offset, last offset and number of messages are used. If the range covers just part of that
   * span, the key's messages are assumed to be evenly spread.
   */
  unfinishedBetween(from: number, to: number): number {
    return sumBy(this.open.items, ({ count, last, offset }) => {
      const inside = Math.min(to, last + 1) - Math.max(from, offset);
      return inside > 0 ? Math.ceil((count * inside) / (last + 1 - offset)) : 0;
    });
  }

  // --- Reading the queue

  /**
   * Records the next message that a pop has read from the queue under its sharding key, and returns that key. Returns
   * undefined if the key is new and the queue has reached its limit of keys with unfinished messages.
   */
  scan(name: string, message: KeyedMessage): QueueKey | undefined {
    const offset = message.queueOffset;
    const rank = this.rankOf(message.physicalOffset);
    let key = this.find(name);
    if (key === undefined) {
      if (this.isFull) {
        mark('the scan of a queue waits for room among its keys');
        return undefined;
      }
      key = new OpenKey<KeyQueue>(this, name, offset);
      this.#add(key);
      this.#begin(key, offset, rank);
    } else if (offset > key.last) {
      key.last = offset;
      key.count++;
      if (key.gapFrom < 0 && !this.#cache(key, offset, rank)) this.#setGap(key, offset);
    }
    if (!this.isRetry && name !== '') this.table.sample.add(name, message.storeTimestamp);
    this.scanned = offset + 1;
    this.setMark(message);
    return key;
  }

  setMark({ physicalOffset, queueOffset, storeTimestamp }: KeyedMessage): void {
    const rank = this.rankOf(physicalOffset);
    this.markOffset = queueOffset;
    this.markStoreMs = storeTimestamp;
    this.clearTo = Math.max(this.clearTo, rank + 1);
    this.table.newest = Math.max(this.table.newest, rank);
  }

  /**
   * Applies the result of a search for the next messages of sharding keys. `found` has every message that passes the
   * filter, from the offset `from` up to, but not including, `to`.
   */
  searched(from: number, to: number, found: ReadonlyArray<KeyedMessage & { readonly name: string }>): void {
    const overflowing = new Set<QueueKey>();
    for (const { name, physicalOffset, queueOffset: offset } of found) {
      const key = this.find(name);
      if (key === undefined || overflowing.has(key)) continue;
      const rank = this.rankOf(physicalOffset);
      if (key.state !== MessageState.SEARCHING && key.offset === offset) {
        this.table.dequeue(key);
        key.rank = rank;
        this.table.line(key);
      }
      if (key.gapFrom < from || offset < key.gapFrom || offset > key.last) continue;
      if (key.state === MessageState.SEARCHING) this.#begin(key, offset, rank);
      else if (!this.#cache(key, offset, rank)) {
        mark('a search finds more offsets than the cache takes');
        key.gapFrom = offset;
        overflowing.add(key);
      }
    }
    for (const key of this.#withGaps) {
      if (key.gapFrom >= from && key.gapFrom < to && !overflowing.has(key)) this.#setGap(key, to);
    }
    // The search has not found the next message of these sharding keys in this range, so their search continues after
    // the range. A message can also be missing because the filter rejects it, or because it is corrupt.
    for (let key = this.searching.first; key && key.offset >= from && key.offset < to; key = this.searching.first) {
      this.finish(key);
    }
  }

  /**
   * Adds a sharding key whose fields have been loaded from the saved state. It is added even if memory is short, because
   * its messages would otherwise count as finished.
   */
  restore(key: QueueKey): void {
    this.#setGap(key, key.offset + (key.state === MessageState.SEARCHING ? 0 : 1));
    if (key.popTime > 0) this.#delivered.set(key.offset, key);
    key.isHidden = key.dueMs > 0;
    if (key.name === '') this.#savedKeyless = key;
    key.lastError = this.#holdError(key.lastError);
    this.open.add(key);
    this.#add(key);
    this.table.line(key);
  }

  /**
   * Rewinds a sharding key to an earlier message, and forgets the key's current delivery. Returns false if the key
   * would exceed the number of keys that can be saved. A lack of memory is no reason to break the order of a key.
   */
  reopen(name: string, { count, first, hasNewName, last }: KeyTail): boolean {
    const old = this.find(name);
    if (old === undefined && this.open.size >= this.#limits.openKeys) return false;
    const key = new OpenKey<KeyQueue>(this, name, first);
    key.last = Math.max(last, old?.last ?? 0);
    key.count = count + (old?.count ?? 0);
    if (old !== undefined) {
      if (this.#delivered.get(old.offset) === old) this.#delivered.delete(old.offset);
      this.#withGaps.delete(old);
      this.#drop(old);
    }
    if (hasNewName && !this.#savedKeyless?.isOpen) this.newNamesFrom = Math.min(first, this.newNamesFrom ?? first);
    this.restore(key);
    return true;
  }

  /** Takes the queue out of its table. */
  remove(): void {
    for (const key of this.open.items) this.table.unlink(key);
    this.table.queues.delete(this);
    this.table.queuesToWake.delete(this);
    this.table.outdate();
    this.#isRemoved = true;
    this.#charge();
  }

  // --- Delivering

  deliver(key: QueueKey, handout: Handout): void {
    assert(key.isOpen && key.state !== MessageState.SEARCHING, 'a key delivers its first message', this.table.failStop);
    this.table.dequeue(key);
    key.deliver(handout);
    key.isChosen = false;
    key.isHidden = true;
    this.#delivered.set(key.offset, key);
    this.table.line(key);
  }

  change(key: QueueKey, reason: ChangeReason, dueMs: number): ChangeOutcome {
    this.table.dequeue(key);
    const { lastError } = key;
    const outcome = key.change(reason, dueMs);
    if (key.lastError !== lastError) {
      this.#releaseError(lastError);
      key.lastError = this.#holdError(key.lastError);
      this.#charge();
    }
    key.isHidden = true;
    this.table.line(key);
    return outcome;
  }

  /**
   * Finishes the first unfinished message of a sharding key. The key moves on to its next message, or is removed if it
   * has no more.
   */
  finish(key: QueueKey): void {
    const { table } = this;
    const { later } = key;
    assert(key.isOpen, 'only an open key finishes a message', table.failStop);
    // While the next message of a sharding key is being searched for, `key.offset` is only where the search continues.
    // The message there may belong to another key, whose delivery must not be removed.
    if (key.state !== MessageState.SEARCHING) {
      key.count = Math.max(1, key.count - 1);
      this.#delivered.delete(key.offset);
    }
    if (later !== undefined) {
      this.#cached--;
      if (later.length === 2) {
        key.later = undefined;
        this.#keyBytes -= LIST_BYTES;
      }
      this.#begin(key, later.shift()!, later.shift()!);
    } else if (key.gapFrom >= 0) this.#begin(key, key.gapFrom, UNKNOWN_RANK);
    else {
      // A queue at its limit of sharding keys with unfinished messages can't be read further, which blocks the other
      // queues too. Now that a key is removed, the pops of all queues are woken. Memory that another table frees wakes
      // nobody, and is found by the next pop.
      if (this.isFull || !table.admitsKey) for (const queue of table.queues) table.queuesToWake.add(queue);
      this.#drop(key);
    }
  }

  /** Marks all messages before an offset as finished. */
  finishBefore(offset: number): void {
    this.scanned = Math.max(this.scanned, offset);
    while (this.lowest < offset) this.#skip(this.open.first!, offset);
  }

  /**
   * Finishes all messages of a sharding key that precede the given message. Returns whether that message is now the
   * key's first unfinished message.
   */
  skipTo(key: QueueKey, { physicalOffset, queueOffset: offset }: KeyedMessage): boolean {
    while (key.isOpen && key.offset < offset) this.#skip(key, offset);
    if (!key.isOpen || key.offset !== offset) return false;
    if (key.state === MessageState.SEARCHING) {
      this.#setGap(key, offset + 1);
      this.#begin(key, offset, this.rankOf(physicalOffset));
    }
    return true;
  }

  #skip(key: QueueKey, offset: number): void {
    if (key.gapFrom >= 0 && key.gapFrom < offset) this.#setGap(key, offset);
    this.finish(key);
  }

  /**
   * Moves a sharding key on to the message at `offset`, and resets its delivery state. With UNKNOWN_RANK, the message
   * has yet to be found by a search from that offset.
   */
  #begin(key: QueueKey, offset: number, rank: number): void {
    assert(offset >= key.offset && offset <= key.last, 'a key moves forward among its messages', this.table.failStop);
    this.table.dequeue(key);
    this.open.remove(key);
    key.offset = offset;
    key.rank = rank;
    key.count = Math.min(key.count, key.last - offset + 1);
    key.state = rank === UNKNOWN_RANK ? MessageState.SEARCHING : MessageState.WAITING;
    key.attempts = this.before?.attemptsOf(offset) ?? 0;
    this.#releaseError(key.lastError);
    key.lastError = undefined;
    key.popTime = 0;
    key.dueMs = 0;
    key.offeredAt = -1;
    key.isHidden = false;
    key.isChosen = false;
    this.open.add(key);
    this.table.line(key);
    this.#charge();
  }

  /**
   * Caches the position of a later message of a sharding key, and returns false if the cache is full. Every key may
   * cache at least one position, so that a few blocked keys can't fill the cache and force all other keys to search.
   */
  #cache(key: QueueKey, offset: number, rank: number): boolean {
    const { cached, cachedOfKey } = this.#limits;
    if (key.later === undefined) {
      key.later = [offset, rank];
      this.#keyBytes += LIST_BYTES;
    } else if (key.later.length >= 2 * cachedOfKey || this.#cached >= cached || !this.table.admitsDetail) return false;
    else key.later.push(offset, rank);
    this.#cached++;
    this.#charge();
    return true;
  }

  #setGap(key: QueueKey, from: number): void {
    key.gapFrom = from > key.last ? -1 : from;
    if (key.gapFrom < 0) this.#withGaps.delete(key);
    else this.#withGaps.add(key);
  }

  // --- Memory

  #add(key: QueueKey): void {
    this.table.link(key);
    this.#keyBytes += bytesOf(key);
    this.#charge();
  }

  #drop(key: QueueKey): void {
    this.open.remove(key);
    this.table.unlink(key);
    this.#releaseError(key.lastError);
    this.#cached -= (key.later?.length ?? 0) / 2;
    this.#keyBytes -= bytesOf(key);
    this.#charge();
  }

  /** Returns the shared copy of an error, or undefined if there is no memory for it. */
  #holdError(error: string | undefined): string | undefined {
    const isKept = error !== undefined && (this.table.admitsDetail || this.#errors.has(error));
    return isKept ? this.#errors.hold(error) : undefined;
  }

  #releaseError(error: string | undefined): void {
    if (error !== undefined) this.#errors.release(error);
  }

  /** A removed queue counts for nothing, even if a request that still refers to it goes on changing it. */
  #charge(): void {
    const before = this.#chargedBytes;
    this.#chargedBytes = this.#isRemoved ? 0 : this.#keyBytes + this.#cached * CACHED_BYTES + this.#errors.bytes;
    if (this.#chargedBytes !== before) this.table.charge(this.#chargedBytes - before);
  }
}

/** A character takes up to two bytes. */
function bytesOf({ later, name }: QueueKey): number {
  return KEY_BYTES + 2 * name.length + (later === undefined ? 0 : LIST_BYTES);
}

function offsetOf({ offset }: QueueKey): number {
  return offset;
}
