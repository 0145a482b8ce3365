// What a group that is ordered by key has left to do in one queue. At most one message of a key is out.
//
//   offset   10  11  12  13  14  15 │ 16 ...
//   key       a   b   a   c   b   a │ not scanned
//             ▲   ✓       ✓   ▲     └ `scanned`
//             │               └ the first unfinished message of b
//             └ the first of a, and the group's offset. 12 and 15 are cached, or are found again by a search
//
// So a message before `scanned` is finished unless its key is open at or before it. This class reads nothing itself.

import type { Timer } from '../../../../common/index.ts';
import type { OrderInfo } from '../../../state/offset/order-info.ts';
import { KeyHeap, KeyState, OpenKey } from './open-key.ts';

/** With this many open keys in a queue, the scan waits. A queue's state is saved and copied in one piece. */
export const MAX_OPEN_KEYS = 10_000;
/** These limit the cached offsets of one key, and of all keys of a queue. */
const MAX_CACHED_OF_KEY = 1024;
const MAX_CACHED = 65_536;

export class KeyQueue {
  readonly topic: string;
  readonly group: string;
  readonly queueId: number;
  /** Its key in the table. */
  readonly id: string;
  scanned: number;
  /** The offset and store time of the last scanned message. They show whether a saved state belongs to this queue. */
  markOffset = -1;
  markStoreMs = 0;
  isVerified = true;
  /** The last pop from when the group was ordered by queue. Its attempts still count. */
  before: OrderInfo | undefined = undefined;
  /** It fires at the wall-clock time `timerMs`, when a hidden key may be due. */
  timer: Timer | undefined = undefined;
  timerMs: number = Number.POSITIVE_INFINITY;

  readonly #keys = new Map<string, OpenKey>();
  /** The keys whose first message has been delivered, by its offset. */
  readonly #delivered = new Map<number, OpenKey>();
  readonly #open = new KeyHeap('open');
  readonly #ready = new KeyHeap('ready');
  readonly #searching = new KeyHeap('ready');
  readonly #hidden = new KeyHeap('hidden');
  readonly #withGap = new Set<OpenKey>();
  #cached = 0;

  constructor(topic: string, group: string, queueId: number, scanned: number) {
    this.topic = topic;
    this.group = group;
    this.queueId = queueId;
    this.id = keyQueueId(topic, group, queueId);
    this.scanned = scanned;
  }

  get keys(): ReadonlyMap<string, OpenKey> {
    return this.#keys;
  }

  /** All messages before this offset are finished. */
  get lowest(): number {
    return this.#open.first?.offset ?? this.scanned;
  }

  get isFull(): boolean {
    return this.#keys.size >= MAX_OPEN_KEYS;
  }

  get firstReady(): OpenKey | undefined {
    return this.#ready.first;
  }

  get nextDueMs(): number {
    return this.#hidden.first?.dueMs ?? Number.POSITIVE_INFINITY;
  }

  /** Where a search for the next messages of open keys must read, or -1 if none is needed. */
  get searchFrom(): number {
    return this.#searching.first?.offset ?? -1;
  }

  /** Returns how many messages a pop might find now, in a queue that ends at `end`. */
  available(end: number): number {
    return this.#ready.size + this.#searching.size + (this.isFull ? 0 : Math.max(0, end - this.scanned));
  }

  /** Counts the scanned, unfinished messages in a range. For a key that lies partly inside it, that is an estimate. */
  unfinishedBetween(from: number, to: number): number {
    let sum = 0;
    for (const { count, last, offset } of this.#keys.values()) {
      const inside = Math.min(to, last + 1) - Math.max(from, offset);
      if (inside > 0) sum += Math.ceil((count * inside) / (last + 1 - offset));
    }
    return sum;
  }

  deliveredAt(offset: number): OpenKey | undefined {
    return this.#delivered.get(offset);
  }

  // --- Reading the queue

  /** Notes the next message of the scan. Returns false if there is no room for its key. */
  scan(name: string, offset: number, storeMs: number): boolean {
    const key = this.#keys.get(name);
    if (key === undefined) {
      if (this.isFull) return false;
      this.add(new OpenKey(name, offset));
    } else if (offset > key.last) {
      key.last = offset;
      key.count++;
      if (key.gapFrom < 0 && !this.#cache(key, offset)) this.#setGap(key, offset);
    }
    this.scanned = offset + 1;
    this.markOffset = offset;
    this.markStoreMs = storeMs;
    return true;
  }

  /** Takes the result of a search, which has read all wanted messages from `from` up to, but not including, `to`. */
  searched(from: number, to: number, names: readonly string[], offsets: ArrayLike<number>): void {
    const overflowing = new Set<OpenKey>();
    for (let i = 0; i < names.length; i++) {
      const key = this.#keys.get(names[i]!);
      const offset = offsets[i]!;
      if (key === undefined || key.gapFrom < from || offset < key.gapFrom || offset > key.last) continue;
      if (overflowing.has(key)) continue;
      if (key.state === KeyState.SEARCHING) this.#moveTo(key, offset, KeyState.WAITING);
      else if (!this.#cache(key, offset)) {
        key.gapFrom = offset;
        overflowing.add(key);
      }
    }
    for (const key of this.#withGap) {
      if (key.gapFrom < from || key.gapFrom >= to || overflowing.has(key)) continue;
      this.#setGap(key, to);
      if (key.state === KeyState.SEARCHING) this.#moveOn(key);
    }
  }

  /** Adds a new key, or one that was saved. */
  add(key: OpenKey): void {
    this.#keys.set(key.name, key);
    this.#open.add(key);
    if (key.state === KeyState.SEARCHING) this.#setGap(key, key.offset);
    else if (key.last > key.offset) this.#setGap(key, key.offset + 1);
    if (key.popTime > 0) this.#delivered.set(key.offset, key);
    this.line(key);
  }

  // --- Delivering

  /** Makes the keys ready whose time has come. */
  release(nowMs: number): void {
    for (let key = this.#hidden.first; key !== undefined && key.dueMs <= nowMs; key = this.#hidden.first) {
      this.#hidden.remove(key);
      this.#ready.add(key);
    }
  }

  /** Keeps a key from being chosen, until it is passed to `line`, `deliver` or `finish`. */
  unline(key: OpenKey): void {
    this.#ready.remove(key);
    this.#hidden.remove(key);
    this.#searching.remove(key);
  }

  line(key: OpenKey): void {
    if (key.state === KeyState.SEARCHING) this.#searching.add(key);
    else if (key.dueMs > 0) this.#hidden.add(key);
    else this.#ready.add(key);
  }

  deliver(key: OpenKey, popTime: number, dueMs: number, isLease: boolean): void {
    key.attempts++;
    key.popTime = popTime;
    this.#delivered.set(key.offset, key);
    this.hide(key, isLease ? KeyState.LEASED : KeyState.DELIVERED, dueMs);
  }

  hide(key: OpenKey, state: KeyState, dueMs: number): void {
    this.unline(key);
    key.state = state;
    key.dueMs = Math.max(0, Math.min(dueMs, Number.MAX_SAFE_INTEGER));
    this.line(key);
  }

  /** Ends the first message of a key. */
  finish(key: OpenKey): void {
    key.count = Math.max(1, key.count - 1);
    this.#moveOn(key);
  }

  /** Ends all messages before an offset. */
  finishBefore(offset: number): void {
    this.scanned = Math.max(this.scanned, offset);
    while (this.lowest < offset) this.#skip(this.#open.first!, offset);
  }

  /** Makes one of a key's scanned messages its first, because the earlier ones are known to be finished. */
  skipTo(key: OpenKey, offset: number): void {
    while (key.offset < offset && this.#keys.has(key.name)) this.#skip(key, offset);
    if (key.state !== KeyState.SEARCHING || key.offset !== offset) return;
    this.#setGap(key, offset + 1);
    this.#moveTo(key, offset, KeyState.WAITING);
  }

  #skip(key: OpenKey, offset: number): void {
    if (key.gapFrom >= 0 && key.gapFrom < offset) this.#setGap(key, offset);
    if (key.state === KeyState.SEARCHING) this.#moveOn(key);
    else this.finish(key);
  }

  #moveOn(key: OpenKey): void {
    const next = key.later?.shift();
    if (next !== undefined) {
      this.#cached--;
      this.#moveTo(key, next, KeyState.WAITING);
    } else if (key.gapFrom >= 0) this.#moveTo(key, key.gapFrom, KeyState.SEARCHING);
    else {
      this.#detach(key);
      this.#keys.delete(key.name);
    }
  }

  #moveTo(key: OpenKey, offset: number, state: KeyState): void {
    this.#detach(key);
    key.offset = offset;
    key.count = Math.min(key.count, key.last - offset + 1);
    key.state = state;
    key.attempts = 0;
    key.popTime = 0;
    key.dueMs = 0;
    key.lastError = undefined;
    this.#open.add(key);
    this.line(key);
  }

  #detach(key: OpenKey): void {
    this.unline(key);
    this.#open.remove(key);
    if (key.popTime > 0) this.#delivered.delete(key.offset);
  }

  /** A key may always cache one offset, so that stuck keys can't force all others to search. */
  #cache(key: OpenKey, offset: number): boolean {
    const length = key.later?.length ?? 0;
    if (length >= MAX_CACHED_OF_KEY || (length > 0 && this.#cached >= MAX_CACHED)) return false;
    if (length === 0) key.later = [offset];
    else key.later!.push(offset);
    this.#cached++;
    return true;
  }

  #setGap(key: OpenKey, from: number): void {
    key.gapFrom = from > key.last ? -1 : from;
    if (key.gapFrom < 0) this.#withGap.delete(key);
    else this.#withGap.add(key);
  }
}

export function keyQueueId(topic: string, group: string, queueId: number): string {
  return `${topic}@${group}@${queueId}`;
}
