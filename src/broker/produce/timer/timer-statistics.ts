// Counters and rates of the timer since startup.

import { Histogram } from '../../../common/index.ts';

export class TimerStatistics {
  enqueued = 0;
  delivered = 0;
  deleted = 0;
  rolled = 0;
  /** The number of check points and acknowledgements that were dropped because their pop was fully acknowledged. */
  finished = 0;
  /** Invalid timer messages that were left out. */
  setAside = 0;
  /** The time in ms between the end of a slot of the timer wheel and the delivery of its messages. */
  readonly lateness: Histogram = new Histogram();
  #at = { ms: 0, enqueued: 0, delivered: 0 };
  #enqueueTps = 0;
  #dequeueTps = 0;

  /** Computes the rates since the last call. */
  sample(nowMs: number): void {
    const { ms, enqueued, delivered } = this.#at;
    const seconds = Math.max(1, nowMs - ms) / 1000;
    this.#enqueueTps = (this.enqueued - enqueued) / seconds;
    this.#dequeueTps = (this.delivered - delivered) / seconds;
    this.#at = { ms: nowMs, enqueued: this.enqueued, delivered: this.delivered };
  }

  /** Returns the timer's input and output rates for the broker's runtime information, under RocketMQ's names. */
  rates(): Record<string, string> {
    return { timerEnqueueTps: this.#enqueueTps.toFixed(1), timerDequeueTps: this.#dequeueTps.toFixed(1) };
  }

  /** Returns Gantry's additional timer statistics for the broker's runtime information. */
  own(): Record<string, string> {
    const { lateness } = this;
    return {
      gantryTimerSetAside: String(this.setAside),
      gantryTimerDelivered: String(this.delivered),
      gantryTimerDeleted: String(this.deleted),
      gantryTimerFinishedPopRecords: String(this.finished),
      gantryTimerLateMs: `${lateness.count} messages, median ${lateness.quantile(0.5).toFixed(0)} ms, 99 % ${lateness.quantile(0.99).toFixed(0)} ms, longest ${lateness.maxMs.toFixed(0)} ms`,
    };
  }
}
