// Measures the process itself, under the names that Prometheus' client libraries use. What the system can't tell is
// left out: descriptors and waits for the disk are known only on Linux.

import { readdirSync, readFileSync } from 'node:fs';
import { constants, PerformanceObserver } from 'node:perf_hooks';
import { attempt, BUILD, type Clock, openFileLimit, type Timer } from '../../common/index.ts';
import { Buckets, counter, type Family, gauge, histogram, type MetricSource, merged } from './family.ts';

const SAMPLE_MS = 100;
/** The delay of the event loop is that of the last minute, so that it does not depend on who else scrapes. */
const MAX_SAMPLES = 600;
const GC_BOUNDS = [0.001, 0.01, 0.1, 1, 2, 5];
const GC_KINDS: Readonly<Record<number, string>> = {
  [constants.NODE_PERFORMANCE_GC_MINOR]: 'minor',
  [constants.NODE_PERFORMANCE_GC_MAJOR]: 'major',
  [constants.NODE_PERFORMANCE_GC_INCREMENTAL]: 'incremental',
  [constants.NODE_PERFORMANCE_GC_WEAKCB]: 'weakcb',
};

export class ProcessMetrics {
  readonly #startSeconds: number;
  readonly #delays: number[] = [];
  readonly #collections = new Map<number, Buckets>();
  readonly #observer: PerformanceObserver;
  readonly #timer: Timer;

  constructor(clock: Clock) {
    this.#startSeconds = Math.round(clock.now() / 1000 - process.uptime());
    let last = clock.monotonic();
    this.#timer = clock.every(SAMPLE_MS, () => {
      const now = clock.monotonic();
      if (this.#delays.push(Math.max(0, now - last - SAMPLE_MS) / 1000) > MAX_SAMPLES) this.#delays.shift();
      last = now;
    });
    this.#observer = new PerformanceObserver((list) => {
      for (const entry of list.getEntries()) {
        const { kind } = (entry as unknown as { detail: { kind: number } }).detail;
        this.#collections.getOrInsertComputed(kind, () => new Buckets(GC_BOUNDS)).add(entry.duration / 1000);
      }
    });
    this.#observer.observe({ entryTypes: ['gc'] });
  }

  stop(): void {
    this.#timer.cancel();
    this.#observer.disconnect();
  }

  /** Returns a source that has the metrics of this process too. */
  addTo(source: MetricSource): MetricSource {
    return { ...source, collect: async () => merged([...(await source.collect()), ...this.#families()]) };
  }

  #families(): Family[] {
    const one = (value: number | undefined) => [[{}, value] as const];
    const { majorPageFault, systemCPUTime, userCPUTime } = process.resourceUsage();
    const { external, heapTotal, heapUsed, rss } = process.memoryUsage();
    const delays = this.#delays.toSorted((a, b) => a - b);
    const delay = (fraction: number) => one(delays[Math.ceil(fraction * delays.length) - 1]);
    const collections = [...this.#collections].map(
      ([kind, times]) => [{ kind: GC_KINDS[kind] ?? kind }, times] as const,
    );
    const stalled = /^some .*total=(\d+)/;
    const waitUs = numberIn(ioPressureFile(), stalled) ?? numberIn('/proc/pressure/io', stalled);
    const build = { version: BUILD.version, commit: BUILD.commit, store_format: BUILD.storeFormat };
    return [
      gauge('gantry_build_info', 'Always 1; the labels say which Gantry runs', [[build, 1]]),
      counter('process_cpu_seconds_total', 'CPU time of all threads', one((userCPUTime + systemCPUTime) / 1e6)),
      counter('process_cpu_system_seconds_total', 'CPU time in the kernel', one(systemCPUTime / 1e6)),
      gauge('process_start_time_seconds', 'When the process started', one(this.#startSeconds)),
      gauge('process_resident_memory_bytes', 'Resident memory, with mapped files', one(rss)),
      gauge('process_open_fds', 'Open file descriptors', one(attempt(() => readdirSync('/proc/self/fd').length))),
      gauge('process_max_fds', 'Limit of descriptors', one(openFileLimit())),
      counter('process_major_pagefaults_total', 'Page faults that had to read from disk', one(majorPageFault)),
      counter(
        'process_pressure_io_waiting_seconds_total',
        "Time in which a thread of the process's cgroup, or else of its machine, waited for the disk",
        one(waitUs && waitUs / 1e6),
      ),
      gauge('nodejs_heap_size_used_bytes', 'Used JavaScript heap', one(heapUsed)),
      gauge('nodejs_heap_size_total_bytes', 'Allocated JavaScript heap', one(heapTotal)),
      gauge('nodejs_external_memory_bytes', 'Buffers and other memory outside of the heap', one(external)),
      gauge('nodejs_eventloop_lag_p50_seconds', 'Median delay of the event loop in the last minute', delay(0.5)),
      gauge('nodejs_eventloop_lag_p99_seconds', '99th percentile of that delay', delay(0.99)),
      gauge('nodejs_eventloop_lag_max_seconds', 'Longest delay of the event loop in the last minute', delay(1)),
      histogram('nodejs_gc_duration_seconds', 'Pauses for garbage collection', collections),
    ];
  }
}

function ioPressureFile(): string {
  const group = attempt(() => /^0::(.*)/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1]);
  return `/sys/fs/cgroup${group ?? ''}/io.pressure`;
}

function numberIn(path: string, pattern: RegExp): number | undefined {
  return attempt(() => Number(pattern.exec(readFileSync(path, 'utf8'))![1]));
}
