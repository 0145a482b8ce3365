// Tracks the groups whose members differ in their subscriptions, as they do during a rolling deployment. Reads
// skip no message that a member wants (filter/guarded-read.ts), unless the user has set gantrySubscriptionGracePeriodMs
// and that time is over. They then count such messages, and a finding names the group. A group whose members agree has
// no entry here.

import {
  type Clock,
  countOf,
  durationText,
  type Findings,
  newMap,
  type RecordEvent,
  removeInner,
  shellWord,
  type Timer,
} from '../../../common/index.ts';
import type { SubscriptionData } from '../../../protocol/filter/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import { filterKey } from '../filter/member-filters.ts';
import type { ConsumerGroupInfo } from './consumer-group-info.ts';
import {
  type DifferenceSettings,
  gracePeriodMs,
  SubscriptionDifference,
  type Variant,
} from './subscription-difference.ts';

const CHECK_MS = 1000;
/** The subscription of a member whose connection has broken counts for this long, so that it can connect again. */
export const RECONNECT_MS = 5000;
/** The finding about skipped messages ends this long after the last one. */
const SKIPPED_MS = 600_000;
const MAX_NAMED_VARIANTS = 4;
const MAX_NAMED_CHARS = 200;

/** The subscription of members that have `keptMs` more to return. */
export interface AwaitedVariant extends Variant {
  readonly data: SubscriptionData;
  readonly keptMs: number;
}

/** What was last reported of a difference. */
interface Reported {
  isProtecting: boolean;
  skippedCount: number;
  variantCount: number;
}

export class SubscriptionDifferences {
  readonly #config: DifferenceSettings;
  readonly #clock: Clock;
  readonly #findings: Findings;
  readonly #recordEvent: RecordEvent;
  readonly #groups = new Map<string, Map<string, SubscriptionDifference>>();
  readonly #reported = new WeakMap<SubscriptionDifference, Reported>();
  readonly #listeners: Array<(topic: string, group: string, left?: Variant) => void> = [];
  #compared: ((topic: string, group: string) => void) | undefined;
  #awaited: ((group: string, topic: string) => AwaitedVariant[]) | undefined;
  #timer: Timer | undefined;

  constructor(config: DifferenceSettings, clock: Clock, findings: Findings, recordEvent: RecordEvent) {
    this.#config = config;
    this.#clock = clock;
    this.#findings = findings;
    this.#recordEvent = recordEvent;
  }

  start(): void {
    this.#timer = this.#clock.every(CHECK_MS, () => {
      for (const topics of this.#groups.values()) for (const difference of topics.values()) this.#check(difference);
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Returns the differences of a group by topic, or undefined if its members agree. */
  ofGroup(group: string): ReadonlyMap<string, SubscriptionDifference> | undefined {
    return this.#groups.size === 0 ? undefined : this.#groups.get(group);
  }

  of(group: string, topic: string): SubscriptionDifference | undefined {
    return this.ofGroup(group)?.get(topic);
  }

  /**
   * `listener` is called when a difference begins or ends, its subscriptions change, or its protection ends. At the end,
   * `left` is the subscription that remains. Its member need not be connected yet.
   */
  onChange(listener: (topic: string, group: string, left?: Variant) => void): void {
    this.#listeners.push(listener);
  }

  /** `listener` is called for each topic of a group, whenever its members or their subscriptions may have changed, or skipping begins. */
  onCompare(listener: (topic: string, group: string) => void): void {
    this.#compared = listener;
  }

  /** Names the source of the subscriptions that count although their members are not connected yet. */
  alsoCompare(awaited: (group: string, topic: string) => AwaitedVariant[]): void {
    this.#awaited = awaited;
  }

  /** Compares the members of a group after a change. A subscription that none of them has now is kept for `keptMs`. */
  compare(info: ConsumerGroupInfo, keptMs: number): void {
    const group = info.groupName;
    for (const topic of new Set([...info.subscriptions.keys(), ...(this.#groups.get(group)?.keys() ?? [])])) {
      // Clients subscribe to their retry topic by themselves, or not at all.
      if (isRetryTopic(topic)) continue;
      const living = info.variantsOf(topic);
      const awaited = info.hasPlaceholder(topic) ? [] : (this.#awaited?.(group, topic) ?? []);
      const differs = living.size > 1 || awaited.some(({ data }) => !living.has(filterKey(data)));
      const difference = this.of(group, topic) ?? (differs ? this.#add(group, topic) : undefined);
      if (difference !== undefined) {
        difference.isBroadcasting = info.isBroadcasting;
        difference.update(living, keptMs);
        for (const variant of awaited) difference.expect(variant, variant.keptMs);
        this.#check(difference);
      }
      this.#compared?.(topic, group);
    }
  }

  /** Begins all grace periods again at a change of role, since another master may see a difference end and begin. */
  renew(): void {
    for (const topics of this.#groups.values()) {
      for (const { group, topic } of topics.values()) this.restore(group, topic, 0, [], 0);
    }
  }

  /** Adds a difference that an earlier master has saved. It began `ageMs` ago, and its members have `keptMs` to return. */
  restore(group: string, topic: string, ageMs: number, variants: readonly Variant[], keptMs: number): void {
    const difference = this.of(group, topic) ?? this.#add(group, topic);
    difference.sinceMs = this.#clock.monotonic() - ageMs;
    for (const variant of variants) difference.expect(variant, keptMs);
    // The next check reports it as new.
    this.#reported.delete(difference);
  }

  #add(group: string, topic: string): SubscriptionDifference {
    const difference = new SubscriptionDifference(group, topic, this.#clock.monotonic(), this.#clock, this.#config);
    difference.beforeSkip = () => this.#compared?.(topic, group);
    this.#groups.getOrInsertComputed(group, newMap).set(topic, difference);
    return difference;
  }

  #check(difference: SubscriptionDifference): void {
    const { group, topic, isProtecting, skippedCount } = difference;
    const before = this.#reported.get(difference);
    const newlySkipped = skippedCount - (before?.skippedCount ?? 0);
    if (newlySkipped > 0) this.#reportSkipped(difference, newlySkipped);
    const hasShrunk = difference.expire();
    const variantCount = difference.variants.size;
    this.#reported.set(difference, { isProtecting, skippedCount, variantCount });
    if (!hasShrunk && isProtecting === before?.isProtecting && variantCount === before.variantCount) return;
    if (variantCount < 2) this.#remove(difference);
    else this.#reportDifference(difference);
    const [left] = variantCount < 2 ? difference.variants.values() : [];
    for (const listener of this.#listeners) listener(topic, group, left);
  }

  #remove({ group, topic }: SubscriptionDifference): void {
    removeInner(this.#groups, group, topic);
    this.#findings.clear('subscriptions-differ', `${topic}@${group}`);
  }

  #reportDifference(difference: SubscriptionDifference): void {
    const { group, topic } = difference;
    if (difference.isBroadcasting) return;
    const subject = `${topic}@${group}`;
    // A finding that is merely updated is not logged again.
    this.#findings.withdraw('subscriptions-differ', subject);
    this.#findings.raise({
      id: 'subscriptions-differ',
      subject,
      severity: 'note',
      text: `The members of group ${group} differ in their subscriptions to ${topic}: ${variantsText(difference)}. ${this.#effectOf(difference)}`,
      advice:
        'Finish the rollout so that all members subscribe alike, or give each subscription a ' +
        `group of its own. "gantry groups show ${shellWord(group)}" lists the members.`,
    });
  }

  #effectOf({ isProtecting }: SubscriptionDifference): string {
    const ms = gracePeriodMs(this.#config);
    const keeps = 'broker keeps each message for a member whose subscription matches it';
    if (ms === Number.POSITIVE_INFINITY) return `The ${keeps}, which can hold up the rest of its queue.`;
    const period = `${durationText(ms)} (gantrySubscriptionGracePeriodMs)`;
    return isProtecting
      ? `For up to ${period}, the ${keeps}.`
      : `The grace period of ${period} is over, so one member can now skip messages that another member subscribes to.`;
  }

  #reportSkipped(difference: SubscriptionDifference, count: number): void {
    const { group, topic, skippedCount } = difference;
    const text = 'One member wanted them, but the subscriptions of the members differed.';
    this.#recordEvent({ kind: 'skipped', topic, group, count, text });
    this.#findings.raise({
      id: 'messages-skipped',
      subject: `${topic}@${group}`,
      severity: 'warning',
      text:
        `Group ${group} has skipped ${countOf(skippedCount, 'message')} of ${topic} that one of its members ` +
        `subscribes to, because the members' subscriptions differ: ${variantsText(difference)}.`,
      advice: `Give all members the same subscription, or each subscription a group of its own. "gantry reset" delivers the messages again.`,
      forMs: SKIPPED_MS,
    });
  }
}

function variantsText({ variants }: SubscriptionDifference): string {
  const textOf = ({ clientId, data }: Variant): string =>
    `${clientId} has ${data === undefined ? 'none' : JSON.stringify(data.subString.slice(0, MAX_NAMED_CHARS))}`;
  const named = [...variants.values()].slice(0, MAX_NAMED_VARIANTS).map(textOf).join(', ');
  return variants.size > MAX_NAMED_VARIANTS ? `${named}, and ${variants.size - MAX_NAMED_VARIANTS} more` : named;
}
