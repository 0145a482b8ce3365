// Bounds the time that the input of all connections of a server takes of one turn of the event loop, whatever their
// protocol. Without it, a request from each of thousands of clients, or megabytes of requests from one, would hold up
// timers, replicas and other clients.

import { type Clock, TimeSlice } from '../common/index.ts';

/** Reads that come this long after the first read of a turn wait in line. */
const MAX_TURN_MS = 25;
/** By default, spread work beyond this much in one turn is done in time slices. */
const MAX_TURN_WORKS = 32;

/** A connection that can read on. */
type Reader = (() => void) | { continueInput(): void };

export interface TurnRules {
  /** A turn serves at least this many readers, however long they take. */
  readonly minReaders: number;
  /** A turn calls at most this many from the line, does as many works at once, and as many of those that wait. */
  readonly maxCalls?: number;
  /** Whether new input waits behind the line. It must not where back-pressure holds the line, for heavy senders only. */
  readonly keepsOrder: boolean;
  /** Asks for the end of the turn, of an owner that has work of its own between the steps of `#end`. */
  readonly wake?: () => void;
  /** While this returns false, turns have no time limit. */
  readonly isTimed?: () => boolean;
}

/** For readers that do most of their work later in the turn, where no clock can end it, as those of gRPC do. */
const ASYNCHRONOUS: TurnRules = { minReaders: 0, maxCalls: 16, keepsOrder: true };

export class InputTurns {
  readonly #clock: Clock;
  readonly #rules: TurnRules;
  readonly #line = new Set<Reader>();
  /** The readers that have left the line, and have not read since. */
  readonly #called = new WeakSet<Reader>();
  readonly #works = new Set<() => void>();
  /** The monotonic time of the first read of this turn. */
  #beganMs = 0;
  #turnReaders = 0;
  #turnWorks = 0;
  #isEndScheduled = false;
  #isResting = false;

  constructor(clock: Clock, rules: TurnRules = ASYNCHRONOUS) {
    this.#clock = clock;
    this.#rules = rules;
  }

  /** The number of readers in the line. */
  get waiting(): number {
    return this.#line.size;
  }

  /** Returns whether input may be handled now. Without `nowMs`, the clock is read only if that is needed. */
  admits(reader: Reader, nowMs?: number): boolean {
    if (this.#rules.keepsOrder && this.#line.size > 0 && !this.#called.delete(reader)) return false;
    if (this.#turnReaders === 0) {
      this.#beganMs = nowMs ?? this.#clock.monotonic();
      this.#wake();
    } else if (this.#isFull(nowMs)) return false;
    this.#turnReaders++;
    return true;
  }

  /** Calls a reader in a later turn, in which it asks again. */
  wait(reader: Reader): void {
    this.#line.add(reader);
    this.#wake();
  }

  /** Whether the input of this turn has had its time. */
  get isUsedUp(): boolean {
    return this.#isLate(undefined);
  }

  #isLate(nowMs: number | undefined): boolean {
    if (this.#turnReaders === 0 || this.#rules.isTimed?.() === false) return false;
    return (nowMs ?? this.#clock.monotonic()) - this.#beganMs > MAX_TURN_MS;
  }

  #isFull(nowMs?: number): boolean {
    return this.#turnReaders >= this.#rules.minReaders && this.#isLate(nowMs);
  }

  /**
   * Does work that can come for thousands at once, such as that for a closed connection or after a look-up. Beyond a few
   * in one turn, it waits for a later one.
   */
  spread(work: () => void): void {
    this.#wake();
    if (this.#works.size === 0 && ++this.#turnWorks <= (this.#rules.maxCalls ?? MAX_TURN_WORKS)) work();
    else this.#works.add(work);
  }

  /** Passes on the answer to a look-up as spread work, since thousands of calls may have waited for the same one. */
  async after<T>(lookUp: Promise<T>): Promise<T> {
    const answer = await lookUp;
    await new Promise<void>((resolve) => this.spread(resolve));
    return answer;
  }

  // --- The end of a turn

  #wake(): void {
    if (this.#rules.wake !== undefined) return this.#rules.wake();
    if (!this.#isEndScheduled) this.#clock.soon(this.#end);
    this.#isEndScheduled = true;
  }

  readonly #end = (): void => {
    this.#isEndScheduled = false;
    this.doSpreadWork();
    if (this.beginNext()) this.callLine();
  };

  doSpreadWork(): void {
    if (this.#works.size === 0) return;
    this.#wake();
    const slice = new TimeSlice(this.#clock, this.#rules.maxCalls);
    for (const work of this.#works) {
      this.#works.delete(work);
      work();
      if (slice.step()) return;
    }
  }

  /**
   * Returns whether the line may be called. After a turn whose time is used up, it waits for one more round of the event
   * loop. Otherwise its time would directly follow that of the reads, and timers would wait for both.
   */
  beginNext(): boolean {
    this.#turnWorks = 0;
    this.#isResting = !this.#isResting && this.#line.size > 0 && this.isUsedUp;
    if (this.#isResting) this.#wake();
    else this.#turnReaders = 0;
    return !this.#isResting;
  }

  /** Calls the readers in their order, while the turn has room and `mayGoOn` agrees. None is called twice. */
  callLine(mayGoOn?: () => boolean): void {
    const line = this.#line;
    if (line.size === 0) return;
    let left = Math.min(line.size, this.#rules.maxCalls ?? line.size);
    for (const reader of line) {
      if (left-- === 0 || this.#isFull() || mayGoOn?.() === false) return this.#wake();
      line.delete(reader);
      if (this.#rules.keepsOrder) this.#called.add(reader);
      if (typeof reader === 'function') reader();
      else reader.continueInput();
    }
  }
}
