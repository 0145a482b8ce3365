// Puts the events of all simulated processes in one order. Time jumps from each event to the next, and nothing waits
// for the real event loop, so a seed replays exactly.
//
// A server takes part by getting its disk, clock, randomness and network from `deps`. Work in Node's thread pool, such
// as asynchronous zlib, never completes during a simulated run. So the simulation keeps bodies and tables small enough
// that the broker does not use the thread pool for them.

import type { Clock, Timer } from '../../../src/common/index.ts';
import { compressWithoutThreads } from './inline-zlib.ts';

/** 2026-01-05T00:00Z. */
const START_MS = 1_767_571_200_000;
/** One turn of a process's event loop takes this long. */
const TURN_MS = 0.2;

class Event implements Timer {
  at = 0;
  order = 0;
  run: (() => void) | undefined;
  readonly process: Process | undefined;
  /** Whether `Timeline.skip` brings it closer. */
  readonly isSkippable: boolean;

  constructor(run: () => void, process: Process | undefined, isSkippable: boolean) {
    this.run = run;
    this.process = process;
    this.isSkippable = isSkippable;
  }

  cancel(): void {
    this.run = undefined;
  }
}

function isBefore(a: Event, b: Event): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order);
}

export class Timeline {
  /** The ms that were simulated event by event. */
  elapsed = 1;
  /** The ms that `skip` has left out. */
  skipped = 0;
  events = 0;
  /** A binary heap. */
  #heap: Event[] = [];
  #order = 0;
  #failure: { error: unknown } | undefined;

  /** The true wall time. */
  get now(): number {
    return START_MS + Math.floor(this.elapsed) + this.skipped;
  }

  after(ms: number, run: () => void): Timer {
    return this.schedule(new Event(run, undefined, false), ms);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve));
  }

  schedule(event: Event, ms: number): Event {
    event.at = this.elapsed + Math.max(0, ms);
    event.order = this.#order++;
    const heap = this.#heap;
    let at = heap.length;
    for (let parent = (at - 1) >> 1; at > 0 && isBefore(event, heap[parent]!); parent = (at - 1) >> 1) {
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = event;
    return event;
  }

  /**
   * Lets hours pass at once, as `advance` of a test cluster does. All wall clocks move, and each overdue timer of a
   * broker's services fires once. Heartbeats and the timeouts of requests don't notice it.
   */
  skip(ms: number): void {
    this.skipped += ms;
    for (const event of this.#heap) if (event.isSkippable) event.at = Math.max(this.elapsed, event.at - ms);
    // A sorted array is a heap.
    this.#heap = this.#heap.filter(({ run }) => run !== undefined).sort((a, b) => (isBefore(a, b) ? -1 : 1));
  }

  /** Ends `run` with this error. The first one counts. */
  fail(error: unknown): void {
    this.#failure ??= { error };
  }

  /** Runs events until `story` has ended. Between two events, all promises settle that can. */
  run(story: Promise<void>, limitMs: number): Promise<void> {
    let isOver = false;
    story.then(
      () => {
        isOver = true;
      },
      (error) => this.fail(error),
    );
    const restoreZlib = compressWithoutThreads();
    return new Promise<void>((resolve, reject) => {
      // A callback of `nextTick` that a microtask has queued runs after all other microtasks.
      const settled = Promise.resolve();
      const drain = (): void => process.nextTick(step);
      const step = (): void => {
        if (this.#failure !== undefined) return reject(this.#failure.error);
        if (isOver) return resolve();
        try {
          if (this.elapsed > limitMs || !this.#runNext()) throw new Error('the history does not end');
        } catch (error) {
          this.fail(error);
        }
        void settled.then(drain);
      };
      void settled.then(drain);
    }).finally(restoreZlib);
  }

  #runNext(): boolean {
    for (let event = this.#pop(); event !== undefined; event = this.#pop()) {
      const { run, process } = event;
      if (run === undefined || process?.isAlive === false) continue;
      this.elapsed = event.at;
      if (process !== undefined && process.pausedUntil > event.at) {
        this.schedule(event, process.pausedUntil - event.at);
        continue;
      }
      this.events++;
      try {
        run();
      } catch (error) {
        // What a process does in the instant in which its power goes is of no interest.
        if (process === undefined || process.isAlive) throw error;
      }
      return true;
    }
    return false;
  }

  #pop(): Event | undefined {
    const heap = this.#heap;
    const first = heap[0];
    const last = heap.pop();
    if (last === undefined || last === first) return first;
    let at = 0;
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++;
      if (!isBefore(heap[child]!, last)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = last;
    return first;
  }
}

/** The events of a process wait while it is paused, and are dropped once it has ended. */
export class Process {
  /** The clock for heartbeats and timeouts. */
  readonly clock: Clock = this.#clock(false);
  /** The clock for a broker's services, for which skipped time passes too. */
  readonly serviceClock: Clock = this.#clock(true);
  pausedUntil = 0;
  hasEnded = false;
  readonly #time: Timeline;
  readonly #host: { readonly skewMs: number; readonly isDown: boolean };

  constructor(time: Timeline, host: { readonly skewMs: number; readonly isDown: boolean }) {
    this.#time = time;
    this.#host = host;
  }

  get isAlive(): boolean {
    return !this.hasEnded && !this.#host.isDown;
  }

  /** Acts as SIGSTOP, with SIGCONT after `ms`. */
  pause(ms: number): void {
    this.pausedUntil = Math.max(this.pausedUntil, this.#time.elapsed + ms);
  }

  after(ms: number, run: () => void, isSkippable = false): Timer {
    return this.#time.schedule(new Event(run, this, isSkippable), ms);
  }

  #clock(isSkippable: boolean): Clock {
    return {
      now: () => this.#time.now + this.#host.skewMs,
      monotonic: () => this.#time.elapsed + (isSkippable ? this.#time.skipped : 0),
      // As in Node, a timer waits for at least a millisecond.
      after: (ms, run) => this.after(Math.max(1, ms), run, isSkippable),
      every: (ms, run) => {
        const again = (): void => {
          this.#time.schedule(event, Math.max(1, ms));
          run();
        };
        const event: Event = new Event(again, this, isSkippable);
        return this.#time.schedule(event, Math.max(1, ms));
      },
      soon: (run) => void this.after(TURN_MS, run),
    };
  }
}
