// Keeps retention from deleting messages that a group has yet to consume, and open dead letters, unless the user has
// written a limit. A topic without a group counts as having one that has not begun.

import { sumBy } from '../../../common/index.ts';
import {
  BUILT_IN_GROUP,
  DLQ_GROUP_TOPIC_PREFIX,
  isDeadLetterTopic,
  isInternalTopic,
  isLightQueue,
} from '../../../protocol/index.ts';
import type { MessageStore, QueueMove, Removal, RetentionFloor } from '../../../store/index.ts';
import type { ConsumptionTables } from '../dependencies.ts';
import type { Subscriptions } from './subscriptions.ts';
import type { Unconsumed, UnconsumedMessages } from './unconsumed-messages.ts';

/** Stands for the group that a topic does not have yet. */
export const NO_GROUP = '';
/** The offsets of this group say where a topic ended when its last group was deleted. */
const DELETED_GROUP = 'CID_RMQ_SYS_DELETED';

interface Dependencies extends Pick<ConsumptionTables, 'groups' | 'offsets' | 'topics'> {
  readonly store: MessageStore;
  readonly subscriptions: Subscriptions;
  readonly unconsumed: UnconsumedMessages;
}

export class UnreadHolds implements RetentionFloor {
  readonly name = 'consumer groups';
  moveOutOf: (removal: Removal) => void = () => {};
  readonly #deps: Dependencies;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  needed({ forced, moves }: Removal): number {
    return forced ? 0 : sumBy(moves, (move) => sumBy(this.holdersOf(move), ({ count }) => count));
  }

  /** Counts the messages of a queue that some group has yet to consume. */
  unreadIn(topic: string, queueId: number): number {
    const to = this.#deps.store.maxOffsetInQueue(topic, queueId);
    return sumBy(this.holdersOf({ topic, queueId, from: 0, to }), ({ count }) => count);
  }

  /** Returns who waits for the messages of a range. Dead letters that no application reads wait for their own group. */
  holdersOf({ from: start, queueId, to, topic }: QueueMove): Array<Unconsumed & { group: string; isDead?: true }> {
    const { groups, offsets, store, topics, unconsumed } = this.#deps;
    const config = topics.select(topic);
    // A topic that an embedded Store has written is in no table, but was never deleted either.
    if (config === undefined && store.deletedBelow(topic) > 0) return [];
    if (config?.isCompacted || isInternalTopic(topic) || isLightQueue(topic)) return [];
    // What a topic's own retention time has hidden is gone already.
    const from = Math.max(start, store.minOffsetInQueue(topic, queueId));
    const readers = this.#readersOf(topic);
    if (readers.length > 0) {
      return readers.map((group) => ({ group, ...unconsumed.between({ group, topic, queueId }, from, to) }));
    }
    if (isDeadLetterTopic(topic)) {
      const group = topic.slice(DLQ_GROUP_TOPIC_PREFIX.length);
      return groups.has(group) ? [{ group, isDead: true, ...unconsumed.deadLetters(group, queueId, from, to) }] : [];
    }
    const passed = [DELETED_GROUP].map((group) => offsets.query(group, topic, queueId));
    const first = Math.min(to, Math.max(from, ...passed));
    return topics.systemTopics.isSystem(topic) ? [] : [{ group: NO_GROUP, first, count: to - first }];
  }

  /** Without this, deleting the only group of a topic would free nothing, since the topic would then hold it all. */
  beforeDeletionOf(group: string): void {
    const { offsets, store } = this.#deps;
    for (const topic of offsets.topicsOf(group)) {
      if (this.#readersOf(topic).some((other) => other !== group)) continue;
      for (const id of store.queueIdsOf(topic)) {
        offsets.commit('', DELETED_GROUP, topic, id, store.maxOffsetInQueue(topic, id));
      }
    }
  }

  /** A broadcasting group, or one that keeps its offsets elsewhere, may have only a subscription after a restart. */
  #readersOf(topic: string): string[] {
    const { offsets, subscriptions } = this.#deps;
    const subscribers = [...subscriptions.groups()].filter((group) => subscriptions.find(group, topic) !== undefined);
    return [...new Set([...offsets.readersOf(topic), ...subscribers])].filter((group) => !BUILT_IN_GROUP.test(group));
  }
}
