// The one place where requests wait for messages: pulls, pops, notifications and pops of lite topics. The broker
// answers such a request when a message arrives or when its time is up, which is known as long polling.
//
// Requests that wait for the same thing stand in one line, ordered by deadline. Each wait ends in one of four ways:
//
//   hold ─► line ─┬─ `wake`, `wakeIf` ─► runs again at the end of the turn, so that it finds all messages of that turn
//                 ├─ its deadline ─────► runs again, and is answered even without a message
//                 ├─ its client is gone ► is dropped by the next sweep, or when it would have run
//                 └─ `stop` ───────────► is dropped
//
// The owner of a room decides only what a line stands for, and whom a message wakes:
//
//   PullRequestHold   a line for each queue             all pulls, since a pull takes nothing away from the others
//   PopLongPolling    a line for each queue and group   one pop, since the others no longer see a popped message
//   LiteHold          a line for each client            one pop of the client that has the event
//
// A line has a single timer for its earliest deadline, and waking a request does not cancel it. The request of a busy
// consumer waits and is woken thousands of times a second, and so needs no new timer each time.

import { type Clock, InTurns, shorten, type Timer, TimeSlice } from '../../../common/index.ts';
import { Polling, type PollingLimits, type PollingRequest, type WaitingRequest } from './waiting-request.ts';

/** As RocketMQ does, we answer a pop this many ms before its deadline, so that its client doesn't give up first. */
const EARLY_MS = 50;
/** A deadline that is further away is reached in several steps, because Node's timers overflow after 24 days. */
const MAX_TIMER_MS = 3600 * 1000;

interface Wait<R> {
  readonly request: R;
  /** The monotonic time at which the request runs again even if nothing has arrived. */
  readonly answerAt: number;
}

/** Requests that wait for the same thing, which `key` names. Only the room changes a line. */
export class Line<R, K> {
  readonly key: K;
  /** The earliest deadline comes first. */
  readonly waits: Array<Wait<R>> = [];
  /** Whether a request of this line was woken in this turn. */
  isWoken = false;
  timer: Timer | undefined;
  /** The monotonic time for which `timer` is set. */
  timerAt: number = Number.POSITIVE_INFINITY;

  constructor(key: K) {
    this.key = key;
  }
}

export interface RoomOwner<R, K> {
  /** The time between two sweeps, which drop the requests of closed connections and close empty lines. */
  readonly sweepMs: number;
  /** Finds or creates the line of a request. Returns undefined if there are too many lines. */
  lineOf(request: R): Line<R, K> | undefined;
  /** Forgets an empty line. */
  closed(line: Line<R, K>): void;
  /** Is called for each line that a sweep leaves open. Sweeps are numbered from 1. */
  swept?(line: Line<R, K>, sweep: number): void;
  /** Is called if the client of a woken request is gone, so that another request can take the message. */
  abandoned?(line: Line<R, K>): void;
  /** Is called after the woken requests of a turn have run, with the ms since the first of them was woken. */
  resumed?(ms: number): void;
}

export class WaitingRoom<R extends WaitingRequest, K> {
  readonly #clock: Clock;
  readonly #owner: RoomOwner<R, K>;
  readonly #lines = new Set<Line<R, K>>();
  readonly #sweeping: InTurns;
  /** These requests have left their lines, and run at the end of the turn. */
  #woken: Array<{ readonly request: R; readonly line: Line<R, K> }> = [];
  #wokenAt = 0;
  #size = 0;
  #sweeps = 0;
  /** This timer runs only while there are lines. */
  #sweepTimer: Timer | undefined;
  #stopped = false;
  /** Set while `answerAll` runs, so that a pop does not wait again. */
  #isEmptying = false;

  constructor(clock: Clock, owner: RoomOwner<R, K>) {
    this.#clock = clock;
    this.#owner = owner;
    this.#sweeping = new InTurns(clock);
  }

  /** Returns the number of requests that wait, including those that are woken but have not run yet. */
  get size(): number {
    return this.#size;
  }

  get lineCount(): number {
    return this.#lines.size;
  }

  /** Holds a request until the monotonic time `answerAt`. Returns false if its line is full or can't be created. */
  hold(request: R, answerAt: number, maxAhead: number = Number.POSITIVE_INFINITY): boolean {
    if (this.#stopped) {
      request.forget();
      return true;
    }
    const line = this.#owner.lineOf(request);
    if (line === undefined) return false;
    this.#lines.add(line);
    if (this.#sweepTimer === undefined) this.#sweepLater();
    const { waits } = line;
    if (waits.length > maxAhead) return false;
    // Most requests belong at the end, so the search begins there.
    let at = waits.length;
    for (; at > 0 && waits[at - 1]!.answerAt > answerAt; at--) waits[at] = waits[at - 1]!;
    waits[at] = { request, answerAt };
    this.#size++;
    if (answerAt < line.timerAt) this.#setTimer(line, answerAt);
    return true;
  }

  /**
   * Holds a pop or a notification for up to `pollTime` ms, but not beyond its deadline. The reasons for refusing it are
   * checked in RocketMQ's order. After any result except HELD, the caller must answer the request.
   */
  poll(request: R & PollingRequest, pollTime: number, limits: PollingLimits): Polling {
    if (pollTime <= 0) return Polling.NOT_POLLING;
    // Unlike RocketMQ, we don't wait longer than `pollTime` for a client whose clock is ahead.
    const waitMs = Math.min(request.deadline - this.#clock.now(), pollTime) - EARLY_MS;
    if (!this.#stopped && this.#size >= limits.maxPopPollingSize) return Polling.FULL;
    if (!this.#stopped && (waitMs < 0 || this.#isEmptying)) return Polling.TIMEOUT;
    // The extra millisecond makes sure that the request gets TIMEOUT when it comes here again.
    const answerAt = this.#clock.monotonic() + waitMs + 1;
    return this.hold(request, answerAt, limits.popPollingSize) ? Polling.HELD : Polling.FULL;
  }

  /** Wakes the request at `index` of a line. */
  wake(line: Line<R, K>, index: number): void {
    this.#wake(line, line.waits.splice(index, 1)[0]!.request);
  }

  /**
   * Wakes all requests of a line that `test` selects. `test` is given `argument`, so that the caller needs no closure.
   */
  wakeIf<A>(line: Line<R, K>, test: (request: R, argument: A) => boolean, argument: A): void {
    const { waits } = line;
    let kept = 0;
    for (const wait of waits) {
      if (test(wait.request, argument)) this.#wake(line, wait.request);
      else waits[kept++] = wait;
    }
    shorten(waits, kept);
  }

  /** Immediately ends the waits that `test` selects. Their requests run again if their clients are still connected. */
  release(line: Line<R, K>, test: (wait: Wait<R>) => boolean): void {
    const { waits } = line;
    if (!waits.some(test)) return;
    // A request that runs may join the line again, so all selected waits are removed before any request runs.
    const released: Array<Wait<R>> = [];
    for (const wait of waits.splice(0)) (test(wait) ? released : waits).push(wait);
    for (const { request } of released) this.#end(request);
  }

  /** Ends all waits as if their time were up. */
  answerAll(): void {
    this.#isEmptying = true;
    try {
      for (const line of this.#lines) this.release(line, () => true);
    } finally {
      this.#isEmptying = false;
    }
  }

  /** Sweeps now, unless a sweep is under way. With many lines, other work runs in between. */
  sweep(): void {
    if (!this.#sweeping.isBusy) this.#sweeping.run(this.#sweepLines(++this.#sweeps));
  }

  /**
   * Drops all waiting requests, and any later ones, without an answer. A client that is answered would ask again
   * immediately, whereas a client whose connection closes looks for another broker.
   */
  stop(): void {
    this.#stopped = true;
    this.#sweeping.stop();
    for (const { request } of this.#woken.splice(0)) this.#end(request);
    for (const line of this.#lines) {
      this.release(line, () => true);
      this.#close(line);
    }
  }

  #sweepLater(): void {
    this.#sweepTimer = this.#clock.after(this.#owner.sweepMs, () => {
      this.#sweepLater();
      this.sweep();
    });
  }

  #wake(line: Line<R, K>, request: R): void {
    line.isWoken = true;
    if (this.#woken.push({ request, line }) > 1) return;
    this.#wokenAt = this.#clock.monotonic();
    this.#clock.soon(() => this.#resumeWoken());
  }

  /** Runs the woken requests for one time slice. The others stay first in line for the next turn. */
  #resumeWoken(): void {
    const woken = this.#woken;
    const wokenAt = this.#wokenAt;
    const slice = new TimeSlice(this.#clock);
    this.#woken = [];
    for (const { line } of woken) line.isWoken = false;
    let done = 0;
    while (done < woken.length) {
      const { request, line } = woken[done++]!;
      if (!this.#end(request)) this.#owner.abandoned?.(line);
      if (slice.step() && !this.#stopped) break;
    }
    if (done === woken.length) {
      this.#owner.resumed?.(this.#clock.monotonic() - wokenAt);
      return;
    }
    if (this.#woken.length === 0) this.#clock.soon(() => this.#resumeWoken());
    this.#woken = woken.slice(done).concat(this.#woken);
    this.#wokenAt = wokenAt;
    for (const { line } of this.#woken) line.isWoken = true;
  }

  /** Every wait ends here. Returns true if the request ran again, and false if it was dropped. */
  #end(request: R): boolean {
    const runs = request.isWanted && !this.#stopped;
    this.#size--;
    if (runs) request.resume();
    else request.forget();
    return runs;
  }

  #setTimer(line: Line<R, K>, at: number): void {
    line.timer?.cancel();
    line.timerAt = at;
    const ms = Math.ceil(Math.max(0, at - this.#clock.monotonic()));
    line.timer = this.#clock.after(Math.min(ms, MAX_TIMER_MS), () => this.#expire(line));
  }

  #expire(line: Line<R, K>): void {
    const now = this.#clock.monotonic();
    const { waits } = line;
    const firstLater = waits.findIndex(({ answerAt }) => answerAt > now);
    const expired = waits.splice(0, firstLater < 0 ? waits.length : firstLater);
    line.timerAt = Number.POSITIVE_INFINITY;
    if (waits.length > 0) this.#setTimer(line, waits[0]!.answerAt);
    const slice = new TimeSlice(this.#clock);
    let isOver = false;
    for (const { request } of expired) {
      if (isOver) this.#wake(line, request);
      else {
        this.#end(request);
        isOver = slice.step() && !this.#stopped;
      }
    }
  }

  *#sweepLines(sweep: number): Generator<undefined, void> {
    for (const line of this.#lines) {
      this.release(line, isUnwanted);
      if (line.waits.length > 0 || line.isWoken) this.#owner.swept?.(line, sweep);
      else this.#close(line);
      yield;
    }
  }

  #close(line: Line<R, K>): void {
    line.timer?.cancel();
    this.#lines.delete(line);
    this.#owner.closed(line);
    if (this.#lines.size > 0) return;
    this.#sweepTimer?.cancel();
    this.#sweepTimer = undefined;
  }
}

function isUnwanted({ request }: Wait<WaitingRequest>): boolean {
  return !request.isWanted;
}
