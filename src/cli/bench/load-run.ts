// Counts what all connections of a load do, and knows which part of the run is measured.

import { attempt, Histogram } from '../../common/index.ts';
import { cpuMicros } from './process-statistics.ts';

/** With this many steps, a bucket of a histogram is 1.1 % wide. */
const LATENCY_STEPS = 64;

export interface LoadStatistics {
  /** The number of messages in the measured part. */
  messages: number;
  /**
   * All accepted messages, including those of the warm-up and those answered after the measured part. It is 0 if it is
   * not known.
   */
  accepted: number;
  seconds: number;
  perSecond: number;
  p50Ms: number;
  p99Ms: number;
  maxMs: number;
  /** Counts the responses with each error code, warm-up included. */
  errors: Record<string, number>;
  serverCpuMicros: number;
  clientCpuMicros: number;
}

export class LoadRun {
  accepted = 0;
  readonly latency: Histogram = new Histogram(LATENCY_STEPS);
  /** Holds the first remark that came with each error code. */
  readonly remarks: Record<string, string> = {};
  readonly #errors: Record<string, number> = {};
  #phase: 'warm-up' | 'measuring' | 'ending' = 'warm-up';
  #messages = 0;
  #seconds = 0;
  #serverCpuMicros = 0;
  #clientCpuMicros = 0;

  /**
   * An answer that arrives after the measured part is still included in the latency. Otherwise a stall at the end would
   * be hidden.
   */
  took(messages: number, ms: number): void {
    if (this.#phase === 'measuring') this.#messages += messages;
    if (this.#phase !== 'warm-up') this.latency.add(ms);
  }

  failed(code: number): void {
    this.#errors[code] = (this.#errors[code] ?? 0) + 1;
  }

  /** Measures until `work` is done. `pid` is the broker's process, or 0 if its CPU time cannot be read. */
  async measure(pid: number, work: () => Promise<unknown>): Promise<void> {
    const start = performance.now();
    const serverBefore = serverMicros(pid);
    const clientBefore = process.cpuUsage();
    this.#phase = 'measuring';
    await work();
    this.#phase = 'ending';
    this.#seconds = (performance.now() - start) / 1000;
    this.#serverCpuMicros = serverMicros(pid) - serverBefore;
    const { user, system } = process.cpuUsage(clientBefore);
    this.#clientCpuMicros = user + system;
  }

  statistics(): LoadStatistics {
    return {
      messages: this.#messages,
      accepted: this.accepted,
      seconds: this.#seconds,
      perSecond: this.#messages === 0 ? 0 : this.#messages / this.#seconds,
      p50Ms: this.latency.quantile(0.5),
      p99Ms: this.latency.quantile(0.99),
      maxMs: this.latency.maxMs,
      errors: this.#errors,
      serverCpuMicros: this.#serverCpuMicros,
      clientCpuMicros: this.#clientCpuMicros,
    };
  }
}

/** Returns NaN if the process is unknown or has ended. */
function serverMicros(pid: number): number {
  return attempt(() => cpuMicros(pid)) ?? Number.NaN;
}
