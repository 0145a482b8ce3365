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
import { KeyTable, MAX_COUNT } from './key-table.ts';
import { type KeyName, KeyState, type OpenKey } from './open-key.ts';

/** With this many open keys in a queue, the scan waits. A queue's state is saved and copied in one piece. */
export const MAX_OPEN_KEYS = 10_000;
/** These limit the cached offsets of one key, and of all keys of a queue. */
const MAX_CACHED_OF_KEY = 1024;
const MAX_CACHED = 65_536;
/** A table that has had more rows is replaced when it is empty, to free its memory. */
const MAX_IDLE_ROWS = 159;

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

  readonly #seed: number;
  #keys: KeyTable;
  #cached = 0;

  /** `seed` is for the hash of names. */
  constructor(topic: string, group: string, queueId: number, scanned: number, seed: number) {
    this.topic = topic;
    this.group = group;
    this.queueId = queueId;
    this.id = keyQueueId(topic, group, queueId);
    this.scanned = scanned;
    this.#seed = seed;
    this.#keys = new KeyTable(seed);
  }

  /** The table may be replaced when its last key is finished. */
  get keys(): KeyTable {
    return this.#keys;
  }

  /** All messages before this offset are finished. */
  get lowest(): number {
    const key = this.#keys.oldest;
    return key === undefined ? this.scanned : this.#keys.offset[key]!;
  }

  get isFull(): boolean {
    return this.#keys.size >= MAX_OPEN_KEYS;
  }

  get firstReady(): OpenKey | undefined {
    return this.#keys.ready.first;
  }

  get nextDueMs(): number {
    const key = this.#keys.hidden.first;
    return key === undefined ? Number.POSITIVE_INFINITY : this.#keys.dueMs[key]!;
  }

  /** Where a search for the next messages of open keys must read, or -1 if none is needed. */
  get searchFrom(): number {
    const key = this.#keys.searching.first;
    return key === undefined ? -1 : this.#keys.offset[key]!;
  }

  /** Returns how many messages a pop might find now, in a queue that ends at `end`. */
  available(end: number): number {
    return this.#keys.ready.size + this.#keys.searching.size + (this.isFull ? 0 : Math.max(0, end - this.scanned));
  }

  /** Counts the scanned, unfinished messages in a range. For a key that lies partly inside it, that is an estimate. */
  unfinishedBetween(from: number, to: number): number {
    const { count, last, offset } = this.#keys;
    let sum = 0;
    for (let key = this.#keys.after(0); key !== 0; key = this.#keys.after(key)) {
      const inside = Math.min(to, last[key]! + 1) - Math.max(from, offset[key]!);
      if (inside > 0) sum += Math.ceil((count[key]! * inside) / (last[key]! + 1 - offset[key]!));
    }
    return sum;
  }

  /** Returns the key whose first message is at an offset and has been delivered. */
  deliveredAt(offset: number): OpenKey | undefined {
    return this.#keys.deliveredAt(offset);
  }

  /** Works like `deliveredAt`, if the message's last delivery was at `popTime`. */
  deliveredBy(popTime: number, offset: number): OpenKey | undefined {
    const key = this.#keys.deliveredAt(offset);
    return key !== undefined && this.#keys.popTime[key] === popTime ? key : undefined;
  }

  /** Whether a consumer has a message whose invisible time is not over. */
  hasAnyOut(nowMs: number): boolean {
    const keys = this.#keys;
    return keys.all().some((key) => keys.isOut(key) && keys.dueMs[key]! > nowMs);
  }

  // --- Reading the queue

  /** Notes the next message of the scan, in a queue that ends at `end`. Returns false if there is no room for its key. */
  scan(name: KeyName, offset: number, storeMs: number, end: number = offset + 1): boolean {
    const keys = this.#keys;
    const key = keys.names.find(name);
    if (key === undefined) {
      if (this.isFull) return false;
      keys.line(keys.add(name, offset, Math.min(end - offset, MAX_OPEN_KEYS - keys.size) - 1));
    } else if (offset > keys.last[key]!) {
      keys.last[key] = offset;
      keys.count[key] = Math.min(MAX_COUNT, keys.count[key]! + 1);
      if (!keys.gapFrom.has(key) && !this.#cache(key, offset)) this.#setGap(key, offset);
    }
    this.scanned = offset + 1;
    this.markOffset = offset;
    this.markStoreMs = storeMs;
    return true;
  }

  /**
   * Takes the result of a search, which has read all wanted messages from `from` up to, but not including, `to`.
   * `found` has the key of each, if that is open.
   */
  searched(from: number, to: number, found: ReadonlyArray<OpenKey | undefined>, offsets: ArrayLike<number>): void {
    const keys = this.#keys;
    const overflowing = new Set<OpenKey>();
    for (let i = 0; i < found.length; i++) {
      const key = found[i];
      if (key === undefined || overflowing.has(key)) continue;
      const offset = offsets[i]!;
      const gapFrom = keys.gapFrom.get(key) ?? -1;
      if (gapFrom < from || offset < gapFrom || offset > keys.last[key]!) continue;
      if (keys.state[key] === KeyState.SEARCHING) keys.moveTo(key, offset, KeyState.WAITING);
      else if (!this.#cache(key, offset)) {
        keys.gapFrom.set(key, offset);
        overflowing.add(key);
      }
    }
    keys.gapFrom.forEach((gapFrom, key) => {
      if (gapFrom < from || gapFrom >= to || overflowing.has(key)) return;
      this.#setGap(key, to);
      if (keys.state[key] === KeyState.SEARCHING) this.#moveOn(key);
    });
  }

  /** Completes a key whose saved fields were put into the table. */
  restored(key: OpenKey): void {
    const keys = this.#keys;
    this.#setGap(key, keys.offset[key]! + (keys.state[key] === KeyState.SEARCHING ? 0 : 1));
    keys.line(key);
  }

  // --- Delivering

  /** Makes the keys ready whose time has come. */
  release(nowMs: number): void {
    const { dueMs, hidden, offset, ready } = this.#keys;
    for (let key = hidden.first; key !== undefined && dueMs[key]! <= nowMs; key = hidden.first) {
      hidden.remove(key, dueMs);
      ready.add(key, offset);
    }
  }

  /** Puts back a key that a pop took out of line. It may have moved on or ended since, if its messages expired. */
  putBack(key: OpenKey): void {
    if (!this.#keys.has(key)) return;
    this.#keys.unline(key);
    this.#keys.line(key);
  }

  deliver(key: OpenKey, popTime: number, dueMs: number, isLease: boolean): void {
    this.#keys.attempts[key]!++;
    this.#keys.setPopTime(key, popTime);
    this.hide(key, isLease ? KeyState.LEASED : KeyState.DELIVERED, dueMs);
  }

  hide(key: OpenKey, state: KeyState, dueMs: number): void {
    const keys = this.#keys;
    keys.unline(key);
    keys.state[key] = state;
    keys.dueMs[key] = Math.max(0, Math.min(dueMs, Number.MAX_SAFE_INTEGER));
    keys.line(key);
  }

  /** Ends the first message of a key. */
  finish(key: OpenKey): void {
    const { count } = this.#keys;
    count[key] = Math.max(1, count[key]! - 1);
    this.#moveOn(key);
  }

  /** Ends all messages before an offset. */
  finishBefore(offset: number): void {
    this.scanned = Math.max(this.scanned, offset);
    while (this.lowest < offset) this.#skip(this.#keys.oldest!, offset);
  }

  /**
   * Makes one of a key's scanned messages its first, because the earlier ones are known to be finished. Returns false
   * if the key has no such message.
   */
  skipTo(key: OpenKey, offset: number): boolean {
    const keys = this.#keys;
    while (keys.has(key) && keys.offset[key]! < offset) this.#skip(key, offset);
    if (!keys.has(key) || keys.offset[key] !== offset) return false;
    if (keys.state[key] === KeyState.SEARCHING) {
      this.#setGap(key, offset + 1);
      keys.moveTo(key, offset, KeyState.WAITING);
    }
    return true;
  }

  #skip(key: OpenKey, offset: number): void {
    if ((this.#keys.gapFrom.get(key) ?? offset) < offset) this.#setGap(key, offset);
    if (this.#keys.state[key] === KeyState.SEARCHING) this.#moveOn(key);
    else this.finish(key);
  }

  #moveOn(key: OpenKey): void {
    const keys = this.#keys;
    const later = keys.later.get(key);
    if (later !== undefined) {
      this.#cached--;
      keys.moveTo(key, later.shift()!, KeyState.WAITING);
      if (later.length === 0) keys.later.delete(key);
    } else if (keys.gapFrom.has(key)) keys.moveTo(key, keys.gapFrom.get(key)!, KeyState.SEARCHING);
    else {
      keys.remove(key);
      if (keys.size === 0 && keys.rows > MAX_IDLE_ROWS) this.#keys = new KeyTable(this.#seed);
    }
  }

  /** A key may always cache one offset, so that stuck keys can't force all others to search. */
  #cache(key: OpenKey, offset: number): boolean {
    const later = this.#keys.later.get(key);
    if (later === undefined) this.#keys.later.set(key, [offset]);
    else if (later.length >= MAX_CACHED_OF_KEY || this.#cached >= MAX_CACHED) return false;
    else later.push(offset);
    this.#cached++;
    return true;
  }

  #setGap(key: OpenKey, from: number): void {
    const { gapFrom, last } = this.#keys;
    if (from > last[key]!) gapFrom.delete(key);
    else gapFrom.set(key, from);
  }
}

export function keyQueueId(topic: string, group: string, queueId: number): string {
  return `${topic}@${group}@${queueId}`;
}
