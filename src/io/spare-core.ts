// Decides whether work should leave the event loop: only while the loop is busy, and another core has time to spare.
// On a saturated machine, a thread would only add the cost of handing over.
//
// Handing writes to the copy lane costs CPU time, so the broker does it only while the loop is busy, several writes
// come together, and a core is idle. The thread needs Linux, `koffi` and two whole cores, and is not used with mapped
// segments or the transient store pool. `npm run bench -- spare-core` measures the gain, and `gantrySpareCoreEnable`
// turns the thread on or off.

import { readFileSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import { attempt, systemClock } from '../common/index.ts';

/** Linux counts idle time in ticks of 10 ms, so a shorter sample would say little. */
const SAMPLE_MS = 100;
const TICK_MS = 10;
/** Shares of one core. The thread relieves the loop and uses up idle time, so less is needed to go on than to begin. */
const TO_BEGIN = { loop: 0.7, idle: 0.35 };
const TO_GO_ON = { loop: 0.4, idle: 0.03 };
/** The number of samples in a row that end the use of the thread. */
const MAX_MISSES = 3;

/** Each counter is in ms, and only its differences mean something. */
export interface LoadCounters {
  now(): number;
  loopBusy(): number;
  /** The idle time of all cores together. It is NaN if the system doesn't tell it. */
  coresIdle(): number;
}

const SYSTEM: LoadCounters = {
  now: () => systemClock.monotonic(),
  loopBusy: () => performance.eventLoopUtilization().active,
  coresIdle() {
    const stat = attempt(() => readFileSync('/proc/stat', 'latin1')) ?? '';
    const [, idle, waitingForDisk] = /^cpu +\d+ \d+ \d+ (\d+) (\d+)/.exec(stat) ?? [];
    return TICK_MS * (Number(idle) + Number(waitingForDisk));
  },
};

export class SpareCore {
  readonly #counters: LoadCounters;
  #last = { at: Number.NEGATIVE_INFINITY, loop: 0, idle: 0 };
  #misses = MAX_MISSES;

  constructor(counters: LoadCounters = SYSTEM) {
    this.#counters = counters;
  }

  /** Samples are taken here and not by a timer, so an idle broker takes none. */
  isWorthUsing(): boolean {
    const at = this.#counters.now();
    const last = this.#last;
    const ms = at - last.at;
    if (ms >= SAMPLE_MS) {
      const next = { at, loop: this.#counters.loopBusy(), idle: this.#counters.coresIdle() };
      const needed = this.#misses < MAX_MISSES ? TO_GO_ON : TO_BEGIN;
      const isMet = next.loop - last.loop >= needed.loop * ms && next.idle - last.idle >= needed.idle * ms;
      this.#misses = isMet ? 0 : this.#misses + 1;
      this.#last = next;
    }
    return this.#misses < MAX_MISSES;
  }
}
