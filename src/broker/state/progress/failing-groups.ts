// Keeps the failures of each group in each topic, and reports a group that fails most of its messages. Such a group has
// next to no lag, because a send-back or a pop moves its offset, and each retry is a new message.
//
// A pop's success is its acknowledgement. A pull's success is not reported to the broker, so it is what the group has
// finished and not sent back. Nothing is counted for a group without failures.

import {
  type BaseDependencies,
  countOf,
  countText,
  type Findings,
  innerMap,
  removeInner,
  type StandingFinding,
  sumBy,
} from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { retryTopic } from '../../../protocol/index.ts';
import type { QueueFlow } from './queue-flow.ts';

/** A group is reported after this many different messages have failed, if the first was at least MIN_FAILING_MS ago. */
const MIN_MESSAGES = 3;
const MIN_FAILING_MS = 10_000;
/** So many failures in a minute can't be those of one or two messages, whose retries lie further apart. */
const MANY_FAILURES = 20;
/** A message is named from this many failures on, and a crash loop from this many consumers. */
export const MIN_REPEATS = 3;
/** Failures are counted in buckets. The rate is that of the minute before the last failure, and the time since. */
const BUCKET_MS = 10_000;
const WINDOW_MS = 60_000;
/** A group has recovered if it has finished a message, and failed none for this long. */
const RECOVERED_MS = 20_000;
/** Failures are forgotten, and the finding ends, this long after the last one. */
const KEPT_MS = 600_000;
const JUDGE_MS = 1000;

/** `left` means that the invisible time ran out after the consumer had disconnected. */
export type Failure = 'sent-back' | 'reported' | 'expired' | 'left';

export interface FailureState {
  /** The failed and the finished deliveries of about the last minute in which the group has failed. */
  readonly failures: number;
  readonly successes: number;
  /** Failures per second. It is 0 once there was none for a minute. */
  readonly rate: number;
  readonly how: Failure;
  /** Whether the group is reported for failing most of its messages. */
  readonly isFailing: boolean;
  /** The message that has failed most often, if it did so several times and is not a dead letter yet. */
  readonly repeated?: Repeated | undefined;
}

interface Repeated {
  readonly msgId: string;
  readonly times: number;
  readonly atMs: number;
}

interface Progress {
  readonly committed: ReadonlyMap<number, number>;
  readonly got: { readonly messages: number } | undefined;
  readonly flows: ReadonlyMap<number, QueueFlow> | undefined;
}

interface Dependencies extends BaseDependencies {
  readonly findings: Findings;
  readonly offsets: { find(group: string, topic: string): Progress | undefined };
}

/** Totals at one moment. `held` is what was delivered and not committed. */
type Totals = Record<'acknowledged' | 'committed' | 'delivered' | 'held', number>;

interface Failures {
  /** Wall-clock times. */
  readonly sinceMs: number;
  lastMs: number;
  judgedMs: number;
  how: Failure;
  acknowledged: number;
  /** The failures of first deliveries, each of which is another message. */
  messages: number;
  /** The consumers that have left with messages, since the last acknowledgement. */
  readonly leavers: Set<string>;
  buckets: Array<{ readonly atMs: number; readonly before: Totals; count: number }>;
  repeated?: Repeated | undefined;
  findingId?: string | undefined;
}

export class FailingGroups {
  readonly #deps: Dependencies;
  /** By group and topic. */
  readonly #groups = new Map<string, Map<string, Failures>>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /**
   * Counts a failed pop that began at `popTime`. `storedIn` is the topic or one of its retry topics. One consumer that
   * leaves with its messages is no failure, but several in a row are.
   */
  popFailed(storedIn: string, group: string, popTime: number, how: Failure, consumer = ''): void {
    const topic = normalTopicOf(storedIn, group);
    const failures = this.#of(topic, group, popTime, how);
    if (how === 'left' && failures.leavers.size < MIN_REPEATS) failures.leavers.add(consumer);
    if (how !== 'left' || failures.leavers.size >= MIN_REPEATS)
      this.#count(topic, group, failures, how, topic === storedIn);
  }

  /** Counts a message that a consumer has returned, after it had failed `earlier` times before. */
  sentBack(topic: string, group: string, earlier: number): void {
    const failures = this.#of(topic, group, this.#deps.clock.now(), 'sent-back');
    this.#count(topic, group, failures, 'sent-back', earlier === 0);
  }

  /** Counts a popped message that has become a dead letter. The acknowledgement that follows is no success. */
  gaveUp(topic: string, group: string, earlier: number): void {
    const failures = this.#of(topic, group, this.#deps.clock.now(), 'reported');
    this.#count(topic, group, failures, 'reported', earlier === 0);
    failures.acknowledged--;
  }

  /** Notes that a message has failed `times` in all. With 0 it is a dead letter, and is not named any more. */
  repeats(topic: string, group: string, msgId: string, times: number): void {
    const failures = this.#groups.get(group)?.get(topic);
    if (failures === undefined) return;
    const [known, atMs] = [failures.repeated, this.#deps.clock.now()];
    if (times === 0 && known?.msgId === msgId) failures.repeated = undefined;
    else if (times >= MIN_REPEATS && (known === undefined || times >= known.times || known.atMs < atMs - KEPT_MS))
      failures.repeated = { msgId, times, atMs };
  }

  acknowledged(storedIn: string, group: string, count: number): void {
    const topics = this.#groups.size === 0 ? undefined : this.#groups.get(group);
    if (topics === undefined) return;
    const topic = normalTopicOf(storedIn, group);
    const failures = topics.get(topic);
    if (failures === undefined) return;
    failures.acknowledged += count;
    if (failures.leavers.size > 0) failures.leavers.clear();
    if (failures.findingId === NONE_ACKNOWLEDGED) this.#judge(topic, group, failures);
  }

  /** Returns undefined if the group has not failed in the topic lately. */
  stateOf(topic: string, group: string): FailureState | undefined {
    const failures = this.#groups.get(group)?.get(topic);
    if (failures === undefined || failures.buckets.length === 0) return undefined;
    const { buckets, findingId, how, repeated } = failures;
    const now = this.#deps.clock.now();
    const recent = buckets.filter(({ atMs }) => atMs >= now - WINDOW_MS);
    const seconds = Math.max(BUCKET_MS, Math.min(WINDOW_MS, now - buckets[0]!.atMs)) / 1000;
    return {
      failures: sumBy(buckets, ({ count }) => count),
      successes: this.#successes(topic, group, failures, buckets),
      rate: sumBy(recent, ({ count }) => count) / seconds,
      how,
      isFailing: findingId !== undefined,
      repeated: repeated !== undefined && repeated.atMs >= now - KEPT_MS ? repeated : undefined,
    };
  }

  /** Brings the findings up to date, and forgets the groups that have not failed for a while. */
  sweep(): void {
    const before = this.#deps.clock.now() - KEPT_MS;
    for (const [group, topics] of this.#groups) {
      for (const [topic, failures] of topics) {
        if (failures.lastMs >= before) this.#judge(topic, group, failures);
        else {
          removeInner(this.#groups, group, topic);
          this.#report(topic, group, failures, undefined);
        }
      }
    }
  }

  #of(topic: string, group: string, sinceMs: number, how: Failure): Failures {
    const topics = innerMap(this.#groups, group);
    const counts = { lastMs: 0, judgedMs: 0, acknowledged: 0, messages: 0 };
    const failures = topics.get(topic) ?? { ...counts, sinceMs, how, leavers: new Set(), buckets: [] };
    topics.set(topic, failures);
    failures.lastMs = this.#deps.clock.now();
    return failures;
  }

  #count(topic: string, group: string, failures: Failures, how: Failure, isFirst: boolean): void {
    const now = failures.lastMs;
    if (now - (failures.buckets.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY) >= BUCKET_MS) {
      failures.buckets = failures.buckets.filter(({ atMs }) => atMs >= now - WINDOW_MS);
      failures.buckets.push({ atMs: now, before: this.#totals(topic, group, failures), count: 0 });
    }
    failures.buckets.at(-1)!.count++;
    failures.how = how;
    if (isFirst) failures.messages++;
    const isNews = isFirst && failures.messages === MIN_MESSAGES;
    if (isNews || now - failures.judgedMs >= JUDGE_MS) this.#judge(topic, group, failures);
  }

  #totals(topic: string, group: string, { acknowledged }: Failures): Totals {
    const entries = [topic, retryTopic(group)].flatMap((name) => this.#deps.offsets.find(group, name) ?? []);
    const flows = entries.flatMap((entry) => [...(entry.flows?.values() ?? [])]);
    return {
      acknowledged,
      committed: sumBy(entries, ({ committed }) => sumBy(committed.values(), (offset) => offset)),
      delivered: sumBy(entries, ({ got }) => got?.messages ?? 0),
      held: sumBy(flows, ({ deliveredTo, head }) => Math.max(0, deliveredTo - head)),
    };
  }

  /** Offsets also pass filtered messages, and deliveries include prefetched ones, so each is a limit for the other. */
  #successes(topic: string, group: string, failures: Failures, buckets: Failures['buckets']): number {
    const [{ before }, now] = [buckets[0]!, this.#totals(topic, group, failures)];
    if (failures.how !== 'sent-back') return Math.max(0, now.acknowledged - before.acknowledged);
    const finished = Math.min(now.committed - before.committed, now.delivered - before.delivered + before.held);
    return Math.max(0, finished - sumBy(buckets, ({ count }) => count));
  }

  #judge(topic: string, group: string, failures: Failures): void {
    const { buckets, how, lastMs, messages, sinceMs } = failures;
    const now = this.#deps.clock.now();
    failures.judgedMs = now;
    if (buckets.length === 0) return;
    const failed = sumBy(buckets, ({ count }) => count);
    const successes = this.#successes(topic, group, failures, buckets);
    const hasRecovered = now - lastMs >= RECOVERED_MS && this.#successes(topic, group, failures, buckets.slice(-1)) > 0;
    const areSeveral = messages >= MIN_MESSAGES || failed >= MANY_FAILURES || how === 'left';
    const areMost = successes === 0 || (failed >= MIN_MESSAGES && failed > successes);
    const isBad = areSeveral && areMost && !hasRecovered && now - sinceMs >= MIN_FAILING_MS;
    this.#report(topic, group, failures, isBad ? findingOf(topic, group, how, failed, successes) : undefined);
  }

  #report(topic: string, group: string, failures: Failures, finding: StandingFinding | undefined): void {
    const [{ findings }, subject] = [this.#deps, `${topic}@${group}`];
    if (failures.findingId !== undefined && failures.findingId !== finding?.id)
      findings.clear(failures.findingId, subject);
    failures.findingId = finding?.id;
    if (finding !== undefined) findings.raise({ ...finding, subject, forMs: KEPT_MS });
  }
}

const NONE_ACKNOWLEDGED = 'messages-not-acknowledged';
const LISTENER_ADVICE = "Look for the listener's errors in the consumer's log.";
const CAUSES: Readonly<Record<Failure, readonly [cause: string, advice: string]>> = {
  'sent-back': ['its listener fails, and sends them back for a retry or as dead letters', LISTENER_ADVICE],
  reported: ['its listener reports failures', LISTENER_ADVICE],
  expired: [
    'their invisible time runs out',
    'Acknowledge each message when it is handled, or receive it with a longer invisible time.',
  ],
  left: [
    'one consumer after the other receives them and disconnects, as in a crash loop',
    "Look in the consumer's log for why it ends.",
  ],
};

function findingOf(topic: string, group: string, how: Failure, failed: number, successes: number): StandingFinding {
  const [cause, advice] = CAUSES[how];
  if (how !== 'sent-back' && successes === 0) {
    const text = `Group ${group} acknowledges no messages of ${topic}: ${cause} (${countOf(failed, 'time')} in a row).`;
    return { id: NONE_ACKNOWLEDGED, severity: 'warning', text, advice };
  }
  const share = `${countText(failed)} of its last ${countText(failed + successes)} deliveries`;
  const text = `Group ${group} has failed ${share} of ${topic}: ${cause}.`;
  return { id: 'messages-failing', severity: 'warning', text, advice };
}
