// Reports groups that pop the messages of a topic and acknowledge none. Such a group has next to no lag, because each
// pop moves its offset, and each retry is a new message.

import { type Clock, clearFinding, countOf, type Logger, raiseFinding, removeInner } from '../../common/index.ts';
import { normalTopicOf } from '../../message/index.ts';

const ID = 'messages-not-acknowledged';
/** A group is reported after this many failures in a row, if the first was at least MIN_FAILING_MS ago. */
const MIN_FAILURES = 3;
const MIN_FAILING_MS = 10_000;
/** Failures are forgotten, and the finding ends, this long after the last one. */
const KEPT_MS = 600_000;

interface Failures {
  /** Wall-clock times. */
  readonly sinceMs: number;
  lastMs: number;
  count: number;
}

export class FailingGroups {
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** The failures since the last acknowledgement, by group and topic. */
  readonly #groups = new Map<string, Map<string, Failures>>();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Counts a delivery that began at `popTime`. `storedIn` is the topic or one of its retry topics. */
  failed(storedIn: string, group: string, popTime: number, how: 'reported' | 'expired'): void {
    const now = this.#clock.now();
    const topic = normalTopicOf(storedIn, group);
    const topics = this.#groups.get(group) ?? new Map<string, Failures>();
    const failures = topics.get(topic) ?? { sinceMs: popTime, lastMs: now, count: 0 };
    this.#groups.set(group, topics.set(topic, failures));
    failures.lastMs = now;
    if (++failures.count < MIN_FAILURES || now - failures.sinceMs < MIN_FAILING_MS) return;
    const [what, advice] =
      how === 'reported'
        ? ['its listener reports failures', "Look for the listener's errors in the consumer's log."]
        : [
            'their invisible time runs out',
            'Acknowledge each message when it is handled, or receive it with a longer invisible time.',
          ];
    raiseFinding(this.#logger, {
      id: ID,
      subject: `${topic}@${group}`,
      severity: 'warning',
      text: `Group ${group} acknowledges no messages of ${topic}: ${what} (${countOf(failures.count, 'time')} in a row).`,
      advice,
      forMs: KEPT_MS,
    });
  }

  acknowledged(storedIn: string, group: string): void {
    if (this.#groups.size > 0 && this.#groups.has(group)) this.#forget(normalTopicOf(storedIn, group), group);
  }

  /** Forgets the groups that have not failed for a while. */
  sweep(): void {
    const before = this.#clock.now() - KEPT_MS;
    for (const [group, topics] of this.#groups) {
      for (const [topic, { lastMs }] of topics) if (lastMs < before) this.#forget(topic, group);
    }
  }

  #forget(topic: string, group: string): void {
    if (removeInner(this.#groups, group, topic)) clearFinding(this.#logger, ID, `${topic}@${group}`);
  }
}
