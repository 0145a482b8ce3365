// Avoids brokers for a while after they were slow or failed (`sendLatencyEnable`). In RocketMQ, see MQFaultStrategy and
// LatencyFaultToleranceImpl.

import type { Clock } from '../../common/index.ts';

/** After a send that took at least `took` ms, the producer avoids that broker for `out` ms. */
const OUT_MS: ReadonlyArray<readonly [took: number, out: number]> = [
  [15_000, 30_000],
  [5000, 10_000],
  [3000, 6000],
  [1800, 5000],
  [550, 2000],
];
/** A failed send counts as one that took this long. */
const FAILED_MS = 10_000;

interface Fault {
  /** The broker is avoided until this monotonic time. */
  until: number;
  refused: boolean;
}

export class BrokerFaults {
  readonly #clock: Clock;
  readonly #faults = new Map<string, Fault>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  succeeded(brokerName: string, tookMs: number): void {
    this.#note(brokerName, tookMs, false);
  }

  /** Notes a failed send. `refused` is true if the broker has answered with an error. */
  failed(brokerName: string, refused: boolean): void {
    this.#note(brokerName, FAILED_MS, refused);
  }

  isAvailable(brokerName: string): boolean {
    return this.#clock.monotonic() >= (this.#faults.get(brokerName)?.until ?? 0);
  }

  /**
   * Returns false if the broker has answered a send with an error. When all brokers are being avoided, a producer
   * prefers those for which this is true.
   */
  isReachable(brokerName: string): boolean {
    return this.#faults.get(brokerName)?.refused !== true;
  }

  #note(brokerName: string, tookMs: number, refused: boolean): void {
    const out = OUT_MS.find(([took]) => tookMs >= took)?.[1] ?? 0;
    const known = this.#faults.get(brokerName);
    if (known === undefined && out === 0) return;
    const until = out === 0 ? 0 : this.#clock.monotonic() + out;
    this.#faults.set(brokerName, { until: Math.max(until, known?.until ?? 0), refused });
  }
}
