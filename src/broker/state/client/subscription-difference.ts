// The subscriptions of one group to one topic, while its members differ in them. RocketMQ keeps only the newest.

import type { Clock } from '../../../common/index.ts';
import type { SubscriptionData, TagFilter } from '../../../protocol/filter/index.ts';
import { GuardedRead, type ReadGuard } from '../filter/guarded-read.ts';
import { filterKey, MATCH_NONE, matchesAll, memberFilter, unionOf } from '../filter/member-filters.ts';

/** The key of the members that don't subscribe to the topic. No filter has this key. */
export const NOT_SUBSCRIBED = '-';

/** A subscription that one or more members have. */
export interface Variant {
  /** It is undefined for NOT_SUBSCRIBED. */
  readonly data: SubscriptionData | undefined;
  /** The id of one member that has it. */
  readonly clientId: string;
}

interface KeptVariant extends Variant {
  /** The monotonic time at which it is forgotten. This is infinite while a connected member has it. */
  untilMs: number;
  filter?: TagFilter;
}

export interface DifferenceSettings {
  readonly gantrySubscriptionGracePeriodMs: number;
}

/** Returns Infinity if the user has set no limit. */
export function gracePeriodMs({ gantrySubscriptionGracePeriodMs: ms }: DifferenceSettings): number {
  return ms < 0 ? Number.POSITIVE_INFINITY : ms;
}

export class SubscriptionDifference implements ReadGuard {
  readonly group: string;
  readonly topic: string;
  /** The monotonic time at which the members began to differ. */
  sinceMs: number;
  /** Members of a broadcasting group have offsets of their own, so they can't skip each other's messages. */
  isBroadcasting = false;
  /** The number of messages that were skipped although a member wanted them. */
  skippedCount = 0;
  /** Is called before the first message is skipped. */
  beforeSkip: (() => void) | undefined;
  readonly #clock: Clock;
  readonly #config: DifferenceSettings;
  /** The variants by `filterKey`. */
  readonly #variants = new Map<string, KeptVariant>();
  /** How far skipped messages are counted in each queue, so that a repeated read doesn't count them again. */
  readonly #countedTo = new Map<string, number>();
  #ofGroup: TagFilter | undefined;

  constructor(group: string, topic: string, sinceMs: number, clock: Clock, config: DifferenceSettings) {
    this.group = group;
    this.topic = topic;
    this.sinceMs = sinceMs;
    this.#clock = clock;
    this.#config = config;
  }

  get variants(): ReadonlyMap<string, Variant> {
    return this.#variants;
  }

  /** For how much longer messages wait for a member that wants them. It is Infinity without a limit. */
  get protectedMs(): number {
    if (this.isBroadcasting) return 0;
    return Math.max(0, this.sinceMs + gracePeriodMs(this.#config) - this.#clock.monotonic());
  }

  get isProtecting(): boolean {
    return this.protectedMs > 0;
  }

  /** False if the members differ only in whether they subscribe to the topic. */
  get hasSeveralFilters(): boolean {
    return this.#variants.size > (this.#variants.has(NOT_SUBSCRIBED) ? 2 : 1);
  }

  /** Matches what any member wants. */
  get ofGroup(): TagFilter {
    this.#ofGroup ??= unionOf([...this.#variants.keys()].map((key) => this.filterOf(key)));
    return this.#ofGroup;
  }

  filterOf(key: string): TagFilter {
    const variant = this.#variants.get(key);
    if (variant?.data === undefined) return MATCH_NONE;
    variant.filter ??= memberFilter(variant.data);
    return variant.filter;
  }

  /**
   * Returns the guard for a read with `filter`, or undefined if that read can't skip a message that a member wants.
   * `narrow` restricts both filters, for a retry topic that several groups share.
   */
  guardOf(filter: TagFilter, narrow = (wanted: TagFilter): TagFilter => wanted): GuardedRead | undefined {
    if (this.isBroadcasting || !this.hasSeveralFilters || matchesAll(filter)) return undefined;
    return new GuardedRead(this, narrow(this.ofGroup), narrow(filter));
  }

  /** Takes the variants of the connected members. Those that no member has any more are kept for `keptMs`. */
  update(living: ReadonlyMap<string, Variant>, keptMs: number): void {
    const untilMs = this.#clock.monotonic() + keptMs;
    for (const [key, variant] of this.#variants) {
      if (!living.has(key) && variant.untilMs === Number.POSITIVE_INFINITY) variant.untilMs = untilMs;
    }
    for (const [key, variant] of living) {
      if (!this.#variants.has(key)) this.#ofGroup = undefined;
      this.#variants.set(key, { ...this.#variants.get(key), ...variant, untilMs: Number.POSITIVE_INFINITY });
    }
  }

  /** Keeps a variant for at least `keptMs` if no connected member has it. */
  expect(variant: Variant, keptMs: number): void {
    const key = variant.data === undefined ? NOT_SUBSCRIBED : filterKey(variant.data);
    const known = this.#variants.get(key);
    const untilMs = Math.max(known?.untilMs ?? 0, this.#clock.monotonic() + keptMs);
    this.#variants.set(key, { ...(known ?? variant), untilMs });
    this.#ofGroup = undefined;
  }

  /** Forgets the variants whose time is up. Returns true if there were any. */
  expire(): boolean {
    const now = this.#clock.monotonic();
    const before = this.#variants.size;
    for (const [key, { untilMs }] of this.#variants) if (untilMs <= now) this.#variants.delete(key);
    if (this.#variants.size === before) return false;
    this.#ofGroup = undefined;
    return true;
  }

  skipped(topic: string, queueId: number, offsets: readonly number[]): void {
    if (this.skippedCount === 0) this.beforeSkip?.();
    const queue = `${queueId} ${topic}`;
    const countedTo = this.#countedTo.get(queue) ?? -1;
    this.skippedCount += offsets.filter((offset) => offset > countedTo).length;
    this.#countedTo.set(queue, Math.max(countedTo, offsets.at(-1)!));
  }
}
