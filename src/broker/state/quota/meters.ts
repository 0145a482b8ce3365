// The meters of all topics, groups or users for one action. A meter is made when its resource is first used, since a
// default quota gives each of them a limit of its own.

import type { Clock } from '../../../common/index.ts';
import type { QuotaKind, QuotaLimit } from '../../../protocol/index.ts';
import type { Meter } from './meter.ts';
import type { QuotaTable } from './quota-table.ts';

/** An unused meter keeps its counts for this long after it has last held a request back. */
const KEPT_MS = 600_000;
const MIN_SWEPT = 1024;

export interface MeterDependencies {
  readonly peerClock: Clock;
  readonly table: QuotaTable;
}

export class Meters<M extends Meter> {
  /** Whether any resource of this kind has a limit for the action. */
  isOn = false;
  readonly #deps: MeterDependencies;
  readonly #kind: QuotaKind;
  readonly #limits: readonly [messages: QuotaLimit, bytes: QuotaLimit];
  readonly #create: (resource: string) => M;
  readonly #meters = new Map<string, M>();
  #sweepAt = MIN_SWEPT;

  constructor(deps: MeterDependencies, kind: QuotaKind, action: 'send' | 'deliver', create: (resource: string) => M) {
    this.#deps = deps;
    this.#kind = kind;
    this.#limits = [`${action}Messages`, `${action}Bytes`];
    this.#create = create;
  }

  all(): Iterable<M> {
    return this.#meters.values();
  }

  /** Returns undefined if the resource has no limit. */
  of(name: string): M | undefined {
    if (!this.isOn) return undefined;
    const meter = this.#meters.get(name) ?? this.#add(name);
    return meter.hasLimit ? meter : undefined;
  }

  /** Follows a change of the table. */
  refresh(): void {
    this.isOn = this.#deps.table.hasAny(this.#kind, this.#limits);
    for (const [name, meter] of this.#meters) this.#setRates(name, meter);
  }

  #add(name: string): M {
    if (this.#meters.size >= this.#sweepAt) this.#sweep();
    const meter = this.#create(`${this.#kind}:${name}`);
    this.#setRates(name, meter);
    this.#meters.set(name, meter);
    return meter;
  }

  #setRates(name: string, meter: M): void {
    const { peerClock, table } = this.#deps;
    const [messages, bytes] = this.#limits.map((limit) => table.limitOf(this.#kind, name, limit));
    meter.burstMs = table.burstMsOf(this.#kind, name);
    meter.setRates(messages!, bytes!, peerClock.monotonic());
  }

  #sweep(): void {
    const nowMs = this.#deps.peerClock.monotonic();
    for (const [name, meter] of this.#meters) {
      const isIdle = !meter.hasLimit || meter.waitMs(nowMs) < -meter.burstMs;
      if (isIdle && nowMs - meter.limitedAtMs > KEPT_MS) this.#meters.delete(name);
    }
    this.#sweepAt = Math.max(MIN_SWEPT, 2 * this.#meters.size);
  }
}
