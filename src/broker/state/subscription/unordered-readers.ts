// Warns of groups that read a FIFO topic without keeping its order. Whether messages are consumed in order is a setting
// of the group, not of the topic. A group that was created automatically for its first consumer is not orderly, so
// messages that should be handled one after the other may reach it simultaneously. RocketMQ gives no warning.

import { type BaseDependencies, type Findings, setNewest } from '../../../common/index.ts';
import { topicTypeOf } from '../../../message/index.ts';
import { isOrderedByKey, isRetryTopic } from '../../../protocol/index.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import type { RebalanceLockManager } from '../client/rebalance-lock-manager.ts';
import type { TopicConfig } from '../topic/topic-config.ts';
import type { SubscriptionGroupManager } from './subscription-group-manager.ts';

const ID = 'fifo-topic-read-without-order';
/** The finding ends this long after the last such read. */
const FINDING_MS = 300_000;
/**
 * The finding is renewed this often. A push consumer must also have pulled without a lock for this long before it is
 * reported. An orderly client renews its locks more often than that, every 20 s.
 */
const RENEW_MS = 30_000;
const MAX_READERS = 1000;

interface Dependencies extends BaseDependencies {
  readonly findings: Findings;
  readonly consumers: ConsumerManager;
  readonly groups: Pick<SubscriptionGroupManager, 'find'>;
  readonly locks: RebalanceLockManager;
}

export class UnorderedReaders {
  readonly #deps: Dependencies;
  /** When each `topic@group` was last noted, on the monotonic clock. */
  readonly #notedMs = new Map<string, number>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  popped(group: string, topic: TopicConfig, isOrder: boolean): void {
    if (!isFifo(topic)) return;
    const subject = `${topic.topicName}@${group}`;
    if (isOrder) return this.#end(subject);
    if (this.#note(subject) < RENEW_MS) return;
    this.#deps.findings.raise({
      id: ID,
      subject,
      severity: 'warning',
      text: `Group ${group} is not orderly, so it may handle the messages of the FIFO topic ${topic.topicName} out of order.`,
      advice: `Run "gantry groups set ${group} --orderly true", and start its consumers again.`,
      forMs: FINDING_MS,
    });
  }

  /**
   * A push consumer keeps the order by locking its queues. If it doesn't lock them, that is its programmer's choice, so
   * the finding is only a note.
   */
  pulled(group: string, topic: TopicConfig): void {
    if (isOrderedByKey(this.#deps.groups.find(group))) this.#pulledByKey(group, topic);
    if (!isFifo(topic)) return;
    const { consumers, locks, findings } = this.#deps;
    const info = consumers.find(group);
    if (info?.behaviour.consumeType !== 'CONSUME_PASSIVELY' || info.isBroadcasting) return;
    const subject = `${topic.topicName}@${group}`;
    if (locks.hasLiveLock(group)) return this.#end(subject);
    // A broker that has just started has no locks yet, so a single pull without a lock proves nothing.
    const sinceMs = this.#note(subject);
    if (sinceMs < RENEW_MS || sinceMs === Number.POSITIVE_INFINITY) return;
    findings.raise({
      id: ID,
      subject,
      severity: 'note',
      text: `Group ${group} locks no queues, so it may handle the messages of the FIFO topic ${topic.topicName} out of order.`,
      advice: 'If the order matters, give its consumers an orderly listener (MessageListenerOrderly in Java).',
      forMs: FINDING_MS,
    });
  }

  #pulledByKey(group: string, { topicName }: TopicConfig): void {
    if (isRetryTopic(topicName) || this.#note(`@${group}`) < RENEW_MS) return;
    this.#deps.findings.raise({
      id: 'key-order-pulled',
      subject: group,
      severity: 'note',
      text: `Group ${group} is ordered by key, but a member pulls ${topicName}, and so gets at most order by queue.`,
      advice: 'Use consumers that pop, such as gRPC clients, for all its members.',
      forMs: FINDING_MS,
    });
  }

  groupDeleted(group: string): void {
    this.#deps.findings.clear('key-order-pulled', group);
    for (const subject of this.#notedMs.keys()) if (subject.endsWith(`@${group}`)) this.#end(subject);
  }

  /** Returns the ms since the reader was last noted, and notes it anew if that is at least RENEW_MS ago. */
  #note(subject: string): number {
    const now = this.#deps.clock.monotonic();
    const sinceMs = now - (this.#notedMs.get(subject) ?? Number.NEGATIVE_INFINITY);
    if (sinceMs < RENEW_MS) return sinceMs;
    setNewest(this.#notedMs, subject, now, MAX_READERS);
    return sinceMs;
  }

  #end(subject: string): void {
    if (this.#notedMs.delete(subject)) this.#deps.findings.clear(ID, subject);
  }
}

function isFifo(topic: TopicConfig): boolean {
  return topicTypeOf(topic.attributes) === 'FIFO';
}
