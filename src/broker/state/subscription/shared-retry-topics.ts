// RocketMQ's names for retry topics are ambiguous. `%RETRY%pay_order_events` holds the retries of the pops of group
// `pay` on topic `order_events`, those of group `pay_order` on topic `events`, and those of the pulls of group
// `pay_order_events`.
//
// The names are kept, since clients build them, and since a Java broker reads no other retry topic by default. Instead,
// each group reads only its own records, and skips the others. This is unlike RocketMQ, where each group gets them all.

import type { Findings, Logger } from '../../../common/index.ts';
import { nameBytes, PropertyBytes, PropertyTable } from '../../../message/index.ts';
import { isRetryTopic, RETRY_GROUP_TOPIC_PREFIX, retryTopic } from '../../../protocol/index.ts';
import type { RecordFilter, TagFilter } from '../../../store/index.ts';
import type { SubscriptionGroupManager } from './subscription-group-manager.ts';

const { ORIGIN_GROUP, REAL_TOPIC } = PropertyBytes;
const FIRST_POP_TIME = nameBytes('1ST_POP_TIME');
const FINDING_MS = 3_600_000;
const properties = new PropertyTable();

export interface OwnRetriesDependencies {
  readonly groups: SubscriptionGroupManager;
  readonly logger: Logger;
  readonly findings: Findings;
}

/** Whether a topic's name is that of a retry topic of the group, in one of the two forms that can be ambiguous. */
export function mayBeRetryTopicOf(topic: string, group: string): boolean {
  const own = retryTopic(group);
  return topic.startsWith(own) && (topic.length === own.length || topic[own.length] === '_');
}

/**
 * Narrows the filter of a pull or pop to the group's own records. Other topics, and readers such as tools, keep their
 * filter.
 */
export function ownRetries(deps: OwnRetriesDependencies, topic: string, group: string, filter: TagFilter): TagFilter {
  const isAmbiguous = isRetryTopic(topic) && topic.includes('_');
  return isAmbiguous && mayBeRetryTopicOf(topic, group) ? new OwnRetries(deps, topic, group, filter) : filter;
}

class OwnRetries implements TagFilter, RecordFilter {
  readonly all: boolean;
  readonly codes: ReadonlySet<number>;
  readonly record: RecordFilter = this;
  readonly #deps: OwnRetriesDependencies;
  readonly #topic: string;
  readonly #group: string;
  readonly #wanted: RecordFilter | undefined;
  #hasWarned = false;

  constructor(deps: OwnRetriesDependencies, topic: string, group: string, { all, codes, record }: TagFilter) {
    this.all = all;
    this.codes = codes;
    this.#deps = deps;
    this.#topic = topic;
    this.#group = group;
    this.#wanted = record;
  }

  mayMatch(storeTimestamp: number, bytes: Uint8Array, at: number, length: number): boolean {
    return this.#wanted?.mayMatch(storeTimestamp, bytes, at, length) ?? true;
  }

  matches(bytes: Uint8Array, start: number, end: number): boolean {
    properties.read(bytes, start, end);
    const owner = this.#owner() ?? this.#group;
    if (owner === this.#group) return this.#wanted?.matches(bytes, start, end) ?? true;
    if (!this.#hasWarned) this.#warn(owner);
    return false;
  }

  /**
   * Returns the group to which the current record belongs. The retry of a pop names its group in ORIGIN_GROUP. The
   * retry of a pull names none, but it has waited in a delay level, so its REAL_TOPIC is this retry topic. It belongs
   * to the group whose name is the topic's name without the prefix. The result is undefined if the owner is
   * unknown, as for the retry of a pop that an old Java broker has stored without ORIGIN_GROUP.
   */
  #owner(): string | undefined {
    const named = properties.get(ORIGIN_GROUP);
    if (named !== undefined && mayBeRetryTopicOf(this.#topic, named)) return named;
    const pulling = this.#topic.slice(RETRY_GROUP_TOPIC_PREFIX.length);
    if (properties.get(REAL_TOPIC) === this.#topic) return pulling;
    return properties.find(FIRST_POP_TIME) < 0 && this.#deps.groups.has(pulling) ? pulling : undefined;
  }

  #warn(owner: string): void {
    this.#hasWarned = true;
    const [one, other] = [owner, this.#group].sort();
    this.#deps.findings.raise({
      id: 'retry-topic-shared',
      subject: this.#topic,
      severity: 'note',
      text: `The groups ${one} and ${other} share the retry topic ${this.#topic}. Each gets only its own messages here, but a Java broker would mix them.`,
      advice: 'Set enableRetryTopicV2=true before a Java broker serves these groups.',
      forMs: FINDING_MS,
    });
  }
}
