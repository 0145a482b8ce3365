// Keeps the failures of each group in each topic, and reports a group that fails most of its messages. Such a group has
// next to no lag, because a send-back or a pop moves its offset, and each retry is a new message.
//
// A pop's success is its acknowledgement. A pull's success is not reported to the broker, so it is what the group has
// finished and not sent back. Successes are counted all the time (successes.ts).
//
// An ordered group tries nothing behind a failed message, so an outage may cause only one failure for each key or queue.
// Such a group is also judged by the messages that its failures hold back.
//
// A new master has counted nothing yet, so it begins with what the tables of jobs tell (`inherit`).

import {
  type BaseDependencies,
  countOf,
  countText,
  type Findings,
  newMap,
  removeInner,
  type StandingFinding,
  sumBy,
} from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { isRetryTopic, retryTopic } from '../../../protocol/index.ts';
import type { QueueFlow } from './queue-flow.ts';
import type { Successes } from './successes.ts';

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
/** Failures are forgotten this long after the last one, unless the group is reported. Only a success ends that. */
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

/** What the failed messages of an ordered group hold back in a topic. */
export interface Blockage {
  /** The number of keys or queues whose first message has failed, and waits for its retry. */
  readonly heads: number;
  /** The number of unfinished messages of those keys or queues. */
  readonly messages: number;
  /** Whether every queue of the topic is blocked, so that no new message can run either. */
  readonly isTotal: boolean;
}

interface Progress {
  readonly successes: Successes;
  readonly flows: ReadonlyMap<number, QueueFlow> | undefined;
}

interface Dependencies extends BaseDependencies {
  readonly findings: Findings;
  readonly offsets: { find(group: string, topic: string): Progress | undefined };
  /** Returns false if nobody wants to hear of the group's failures in the topic, or if another broker serves it. */
  isWatched(group: string, topic: string): boolean;
  /** Returns undefined unless the group pops the topic in order, and all of its open keys or queues have failed. */
  blockageOf(group: string, topic: string): Blockage | undefined;
}

interface Bucket {
  readonly atMs: number;
  /** The group's successes at that time: all of them, and those of the minute or two before. */
  readonly total: number;
  readonly recent: number;
  count: number;
}

interface Failures {
  /** Wall-clock times. */
  sinceMs: number;
  lastMs: number;
  judgedMs: number;
  acknowledgedMs: number;
  how: Failure;
  /** The group's successes at its last failure. */
  totalAtLast: number;
  /** The failures of first deliveries, each of which is another message. */
  messages: number;
  /** The consumers that have left with messages, since the last acknowledgement. */
  readonly leavers: Set<string>;
  buckets: Bucket[];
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
    if (how !== 'left' || failures.leavers.size >= MIN_REPEATS) {
      this.#count(topic, group, failures, how, topic === storedIn);
    }
  }

  /**
   * Counts the reported failure of an ordered message. Its further attempts count only if nothing else is known, as after a
   * restart: they may follow each other so fast that one bad message would look like many.
   */
  orderedPopFailed(storedIn: string, group: string, popTime: number, attempts: number): void {
    const topic = normalTopicOf(storedIn, group);
    const isFirst = attempts === 1 && topic === storedIn;
    if (!isFirst && this.#groups.get(group)?.has(topic)) return;
    this.#count(topic, group, this.#of(topic, group, popTime, 'reported'), 'reported', isFirst);
  }

  /** Counts a message that a consumer has returned, after it had failed `earlier` times before. */
  sentBack(
    topic: string,
    group: string,
    earlier: number,
    storedIn: string = earlier === 0 ? topic : retryTopic(group),
  ): void {
    this.#returned(storedIn, group);
    const failures = this.#of(topic, group, this.#deps.clock.now(), 'sent-back');
    this.#count(topic, group, failures, 'sent-back', earlier === 0);
  }

  /** Counts a popped message that has become a dead letter. The acknowledgement that follows is no success. */
  gaveUp(topic: string, group: string, earlier: number): void {
    const failures = this.#of(topic, group, this.#deps.clock.now(), 'reported');
    this.#count(topic, group, failures, 'reported', earlier === 0);
    this.#returned(topic, group);
  }

  /**
   * Counts what has become of a group's last messages before this broker became master. Those failures count as old, so
   * they add nothing to the rate, and the group's next success shows that it has recovered.
   */
  inherit(topic: string, group: string, failed: number, finished: number): void {
    if (!this.#deps.isWatched(group, topic)) return;
    const atMs = this.#deps.clock.now() - WINDOW_MS - BUCKET_MS;
    const known = this.#groups.get(group)?.get(topic);
    const failures = known ?? this.#of(topic, group, atMs, 'reported');
    const total = this.#successesSince(topic, group, 0);
    if (known === undefined) Object.assign(failures, { lastMs: atMs, totalAtLast: total });
    failures.sinceMs = Math.min(failures.sinceMs, atMs);
    failures.messages += failed;
    // If most of the last messages have succeeded, any number before them may have too. And the group has at least one
    // failed job, although that may be older than its last messages.
    const recent = finished > failed ? Number.POSITIVE_INFINITY : 0;
    failures.buckets.unshift({ atMs, total: total - finished, recent, count: Math.max(1, failed) });
    this.#judge(topic, group, failures);
    if (failures.findingId !== undefined) return;
    if (known === undefined) removeInner(this.#groups, group, topic);
    else failures.buckets.shift();
  }

  #returned(topic: string, group: string): void {
    const entry = this.#deps.offsets.find(group, topic);
    if (entry !== undefined) entry.successes.returned++;
  }

  /** Notes that a message has failed `times` in all. With 0 it is a dead letter, and is not named any more. */
  repeats(topic: string, group: string, msgId: string, times: number): void {
    const failures = this.#groups.get(group)?.get(topic);
    if (failures === undefined) return;
    const known = failures.repeated;
    const atMs = this.#deps.clock.now();
    if (times === 0 && known?.msgId === msgId) {
      failures.repeated = undefined;
    } else if (times >= MIN_REPEATS && (known === undefined || times >= known.times || known.atMs < atMs - KEPT_MS)) {
      failures.repeated = { msgId, times, atMs };
    }
  }

  acknowledged(storedIn: string, group: string, count: number): void {
    const { clock, offsets } = this.#deps;
    const topic = isRetryTopic(storedIn) ? normalTopicOf(storedIn, group) : storedIn;
    offsets.find(group, topic)?.successes.finished(count, clock.monotonic());
    const failures = this.#groups.get(group)?.get(topic);
    if (failures === undefined) return;
    failures.acknowledgedMs = clock.now();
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
      successes: this.#successesSince(topic, group, buckets[0]!.total),
      rate: sumBy(recent, ({ count }) => count) / seconds,
      how,
      isFailing: findingId !== undefined,
      repeated: repeated !== undefined && repeated.atMs >= now - KEPT_MS ? repeated : undefined,
    };
  }

  /** Brings the findings up to date, and forgets the groups that have not failed for a while. */
  sweep(): void {
    const { clock, findings, offsets } = this.#deps;
    const before = clock.now() - KEPT_MS;
    for (const [group, topics] of this.#groups) {
      for (const [topic, failures] of topics) {
        const isWatched = offsets.find(group, topic) !== undefined && this.#deps.isWatched(group, topic);
        if (isWatched && (failures.lastMs >= before || failures.findingId !== undefined)) {
          this.#judge(topic, group, failures);
        } else {
          removeInner(this.#groups, group, topic);
          if (failures.findingId !== undefined) findings.withdraw(failures.findingId, `${topic}@${group}`);
        }
      }
    }
  }

  #of(topic: string, group: string, sinceMs: number, how: Failure): Failures {
    const topics = this.#groups.getOrInsertComputed(group, newMap);
    const counts = { lastMs: 0, judgedMs: 0, acknowledgedMs: 0, totalAtLast: 0, messages: 0 };
    const failures = topics.get(topic) ?? { ...counts, sinceMs, how, leavers: new Set(), buckets: [] };
    topics.set(topic, failures);
    failures.lastMs = this.#deps.clock.now();
    return failures;
  }

  #count(topic: string, group: string, failures: Failures, how: Failure, isFirst: boolean): void {
    const now = failures.lastMs;
    const total = this.#successesSince(topic, group, 0);
    if (now - (failures.buckets.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY) >= BUCKET_MS) {
      failures.buckets = failures.buckets.filter(({ atMs }) => atMs >= now - WINDOW_MS);
      if (failures.buckets.length === 0 && failures.messages > 0 && total > failures.totalAtLast) {
        // The earlier failures were followed by successes, so this one begins a new series.
        failures.messages = 0;
        failures.sinceMs = now;
      }
      const recent = sumBy(this.#entries(topic, group), ({ successes }) =>
        successes.recent(this.#deps.clock.monotonic()),
      );
      failures.buckets.push({ atMs: now, total, recent, count: 0 });
    }
    failures.totalAtLast = total;
    failures.buckets.at(-1)!.count++;
    failures.how = how;
    if (isFirst) failures.messages++;
    const isNews = isFirst && failures.messages === MIN_MESSAGES;
    if (isNews || now - failures.judgedMs >= JUDGE_MS) this.#judge(topic, group, failures);
  }

  #entries(topic: string, group: string): Progress[] {
    return [topic, retryTopic(group)].flatMap((name) => this.#deps.offsets.find(group, name) ?? []);
  }

  #successesSince(topic: string, group: string, total: number): number {
    const { offsets } = this.#deps;
    const retried = offsets.find(group, retryTopic(group))?.successes.total ?? 0;
    return Math.max(0, (offsets.find(group, topic)?.successes.total ?? 0) + retried - total);
  }

  /** A consumer may send a message back, end before its commit, and send the same message back again. */
  #dropRepeatedReturns(topic: string, group: string): void {
    for (const { flows, successes } of this.#entries(topic, group)) {
      successes.returned = Math.min(
        successes.returned,
        sumBy(flows?.values() ?? [], ({ held }) => held),
      );
    }
  }

  #judge(topic: string, group: string, failures: Failures): void {
    const { buckets, how, lastMs, messages, sinceMs } = failures;
    const now = this.#deps.clock.now();
    failures.judgedMs = now;
    if (buckets.length === 0) return;
    const failed = sumBy(buckets, ({ count }) => count);
    if (this.#isHalted(topic, group, failures)) {
      this.#report(topic, group, failures, findingOf(topic, group, how, failed, 0));
      return;
    }
    if (how === 'sent-back') this.#dropRepeatedReturns(topic, group);
    const isReported = failures.findingId !== undefined;
    // A few failures are weighed against the successes before them too. Many speak for themselves.
    const earlier = failed >= MANY_FAILURES || isReported || how === 'left' ? 0 : buckets[0]!.recent;
    const successes = earlier + this.#successesSince(topic, group, buckets[0]!.total);
    const hasRecovered = now - lastMs >= RECOVERED_MS && this.#successesSince(topic, group, failures.totalAtLast) > 0;
    const areSeveral = isReported || messages >= MIN_MESSAGES || failed >= MANY_FAILURES || how === 'left';
    const areMost = successes === 0 || (failed >= MIN_MESSAGES && failed > successes);
    const isBad = areSeveral && areMost && !hasRecovered && now - sinceMs >= MIN_FAILING_MS;
    this.#report(topic, group, failures, isBad ? findingOf(topic, group, how, failed, successes) : undefined);
  }

  /**
   * Whether failures have brought an ordered group to a halt. Handlers that were running at the last failure may still
   * succeed, so only a later success shows that the group goes on.
   */
  #isHalted(topic: string, group: string, { acknowledgedMs, buckets, how, lastMs }: Failures): boolean {
    const hasGoneOn = acknowledgedMs >= lastMs + MIN_FAILING_MS;
    const isQuiet = this.#deps.clock.now() - Math.max(acknowledgedMs, lastMs) >= MIN_FAILING_MS;
    const blockage = how === 'reported' && isQuiet && !hasGoneOn ? this.#deps.blockageOf(group, topic) : undefined;
    if (blockage === undefined) return false;
    const areSeveral = blockage.heads >= MIN_MESSAGES;
    const holdsMany = blockage.messages >= MANY_FAILURES;
    if (blockage.isTotal) return areSeveral || holdsMany;
    // The other keys or queues may be healthy, and merely have nothing to do.
    const successes = buckets[0]!.recent + this.#successesSince(topic, group, buckets[0]!.total);
    return areSeveral && holdsMany && blockage.messages > successes;
  }

  #report(topic: string, group: string, failures: Failures, finding: StandingFinding | undefined): void {
    const { findings } = this.#deps;
    const subject = `${topic}@${group}`;
    if (failures.findingId !== undefined && failures.findingId !== finding?.id) {
      if (finding === undefined) findings.clear(failures.findingId, subject);
      else findings.withdraw(failures.findingId, subject);
    }
    failures.findingId = finding?.id;
    if (finding !== undefined) findings.raise({ ...finding, subject });
  }
}

const NONE_ACKNOWLEDGED = 'messages-not-acknowledged';
const LISTENER_ADVICE = "Look for the listener's errors in the consumer's log.";
const CAUSES: Readonly<Record<Failure, readonly [cause: string, advice: string]>> = {
  'sent-back': ['its listener fails, and sends them back for a retry or as dead letters', LISTENER_ADVICE],
  reported: ['its listener reports failures', `${LISTENER_ADVICE} "gantry jobs list" shows the jobs that wait.`],
  expired: [
    "the messages' invisible time runs out before they are acknowledged",
    'Acknowledge each message when it is handled, or receive it with a longer invisible time.',
  ],
  left: [
    'one consumer after the other receives them and disconnects, as in a crash loop',
    "Look in the consumer's log for why the process exits.",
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
