// The open keys of one queue, as columns with a row for each key. An object and a string for each would take several
// times the memory, and keep the garbage collector busy. Adding a key may replace the columns, so don't keep them.

import { grown, NO_F64, NO_U8, NO_U16, NO_U32, nextRows } from './columns.ts';
import { KeyHeap } from './key-heap.ts';
import { KeyHolders } from './key-holders.ts';
import { KeyIndex } from './key-index.ts';
import { KeyNames } from './key-names.ts';
import { type KeyName, KeyState, type OpenKey } from './open-key.ts';

export const MAX_COUNT = 0xffff_ffff;

export class KeyTable {
  readonly names: KeyNames;
  /** The offset of a key's first unfinished message, and of the last one that the scan has seen. */
  offset: Float64Array = NO_F64;
  last: Float64Array = NO_F64;
  /** The number of its messages from `offset` to `last`, and 0 in a free row. After a change of filter, an estimate. */
  count: Uint32Array = NO_U32;
  state: Uint8Array = NO_U8;
  /** How often the first message was delivered. */
  attempts: Uint32Array = NO_U32;
  /** Identifies the last delivery. It is 0 before the first. */
  popTime: Float64Array = NO_F64;
  /** The first message is hidden until this wall-clock time. */
  dueMs: Float64Array = NO_F64;
  readonly lastError: Map<OpenKey, string> = new Map();

  // The other fields are not saved.
  /** Who has last got a message of a key from this broker. */
  readonly consumers: KeyHolders = new KeyHolders();
  /** The offsets that follow `offset`. No list is empty. */
  readonly later: Map<OpenKey, number[]> = new Map();
  /** From this offset on, `later` lacks a key's messages. */
  readonly gapFrom: Map<OpenKey, number> = new Map();
  /** The `popTime` at which the members with other filters were woken for the first message. */
  readonly offeredAt: Map<OpenKey, number> = new Map();

  /** These three are sorted by offset. */
  readonly #open = new KeyHeap();
  readonly ready: KeyHeap = new KeyHeap();
  readonly searching: KeyHeap = new KeyHeap();
  /** This is sorted by due time. */
  readonly hidden: KeyHeap = new KeyHeap();
  /** The keys whose first message has been delivered, by its offset. */
  readonly #delivered = new KeyIndex();
  #free = NO_U16;
  #freeCount = 0;
  #rows = 0;

  constructor(seed: number) {
    this.names = new KeyNames(seed);
  }

  get size(): number {
    return this.#open.size;
  }

  /** The highest row that has been used. */
  get rows(): number {
    return this.#rows;
  }

  get oldest(): OpenKey | undefined {
    return this.#open.first;
  }

  has(key: OpenKey): boolean {
    return key <= this.rows && this.count[key]! > 0;
  }

  /** Returns the key in the next used row, or 0. Unlike an iterator, a loop over this allocates nothing. */
  after(row: number): OpenKey {
    for (let key = row + 1; key <= this.#rows; key++) if (this.count[key]! > 0) return key;
    return 0;
  }

  /** Returns all keys, in no particular order. */
  all(): Uint16Array {
    const keys = new Uint16Array(this.size);
    for (let at = 0, key = this.after(0); key !== 0; key = this.after(key)) keys[at++] = key;
    return keys;
  }

  isOut(key: OpenKey): boolean {
    return this.state[key] === KeyState.DELIVERED || this.state[key] === KeyState.LEASED;
  }

  deliveredAt(offset: number): OpenKey | undefined {
    for (let key = this.#delivered.first(hashOf(offset)); key !== 0; key = this.#delivered.next(key))
      if (this.offset[key] === offset) return key;
    return undefined;
  }

  setPopTime(key: OpenKey, popTime: number): void {
    if (this.popTime[key] !== 0) this.#delivered.remove(key);
    this.popTime[key] = popTime;
    if (popTime !== 0) this.#delivered.add(key, hashOf(this.offset[key]!));
  }

  /** Adds a key with one waiting message. It is not in line yet. At most `moreKeys` others are known to follow. */
  add(name: KeyName, offset: number, moreKeys: number): OpenKey {
    const key = this.#freeCount > 0 ? this.#free[--this.#freeCount]! : ++this.#rows;
    if (key >= this.offset.length) this.#grow(nextRows(this.offset.length, 1 + moreKeys));
    this.names.add(key, name);
    this.offset[key] = offset;
    this.last[key] = offset;
    this.count[key] = 1;
    this.state[key] = KeyState.WAITING;
    this.#open.add(key, this.offset);
    return key;
  }

  /** Gives a key another first message, and puts it in line. */
  moveTo(key: OpenKey, offset: number, state: KeyState): void {
    this.#forgetMessage(key);
    this.offset[key] = offset;
    this.count[key] = Math.min(this.count[key]!, this.last[key]! - offset + 1);
    this.state[key] = state;
    this.#open.add(key, this.offset);
    this.line(key);
  }

  /** The key must have no later offsets, and no gap. */
  remove(key: OpenKey): void {
    this.#forgetMessage(key);
    this.names.remove(key);
    this.count[key] = 0;
    this.consumers.remove(key);
    if (this.#freeCount === this.#free.length) this.#free = grown(this.#free, this.offset.length);
    this.#free[this.#freeCount++] = key;
  }

  /** Puts a key that is not in line among the searching, the hidden or the ready ones. */
  line(key: OpenKey): void {
    if (this.state[key] === KeyState.SEARCHING) this.searching.add(key, this.offset);
    else if (this.dueMs[key]! > 0) this.hidden.add(key, this.dueMs);
    else this.ready.add(key, this.offset);
  }

  /** Keeps a key from being chosen, until it is in line again. */
  unline(key: OpenKey): void {
    this.ready.remove(key, this.offset);
    this.hidden.remove(key, this.dueMs);
    this.searching.remove(key, this.offset);
  }

  #forgetMessage(key: OpenKey): void {
    this.unline(key);
    this.#open.remove(key, this.offset);
    this.setPopTime(key, 0);
    this.attempts[key] = 0;
    this.dueMs[key] = 0;
    if (this.lastError.size > 0) this.lastError.delete(key);
    if (this.offeredAt.size > 0) this.offeredAt.delete(key);
  }

  #grow(rows: number): void {
    this.offset = grown(this.offset, rows);
    this.last = grown(this.last, rows);
    this.count = grown(this.count, rows);
    this.state = grown(this.state, rows);
    this.attempts = grown(this.attempts, rows);
    this.popTime = grown(this.popTime, rows);
    this.dueMs = grown(this.dueMs, rows);
    this.consumers.grow(rows);
    for (const part of [this.names, this.#open, this.ready, this.searching, this.hidden, this.#delivered])
      part.grow(rows);
  }
}

/** The multiplication spreads offsets that are a power of two apart. */
function hashOf(offset: number): number {
  return Math.imul(offset, 0x9e3779b1) >>> 16;
}
