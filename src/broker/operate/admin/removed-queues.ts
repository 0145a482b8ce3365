// Looks after the messages in the queues that a change takes away from a topic's consumers. Delayed, timed and
// uncommitted messages need no care here, because they go to a remaining queue (state/topic/destination.ts).

import { countOf, countText, listText, shellWord, sumBy } from '../../../common/index.ts';
import { BUILT_IN_GROUP, RELEASED_MARK, REPLAY_GROUP_PREFIX } from '../../../protocol/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { TopicConfig } from '../../state/topic/topic-config.ts';
import type { Claim } from '../../state/unconsumed/claims.ts';

export type QueueRemovalContext = Pick<BrokerContext, 'claims' | 'logger' | 'offsets' | 'pop' | 'store' | 'topics'>;

type Stranded = Omit<Claim, 'first'> & { readonly queueId: number };

/** Ends the handler with ILLEGAL_OPERATION if messages wait in the queues that consumers would no longer read. */
export function refuseIfStranding(context: QueueRemovalContext, wanted: TopicConfig): void {
  const { offsets, pop, topics } = context;
  const { topicName: topic, readQueueNums: first } = wanted;
  const queueIds = usedQueuesBeyond(context, wanted);
  if (queueIds.length === 0) return;
  const waiting = queueIds.flatMap((queueId) => waitingIn(context, topic, queueId));
  const set = `gantry topics set ${shellWord(topic)}`;
  const orDiscard = `To give the messages up, run "${set} --queues ${first} --discard".`;
  if (waiting.length > 0) {
    const groups = [...new Set(waiting.map(({ group }) => group))].map((group) => {
      const count = sumBy(waiting, (one) => (one.group === group ? one.count : 0));
      return `${countText(count)} ${group === '' ? 'that no group has read' : `for ${group}`}`;
    });
    refuse(
      ResponseCode.ILLEGAL_OPERATION,
      `${topic} keeps its ${topics.select(topic)!.readQueueNums} read queues, because messages wait in the queues ` +
        `from ${first} on: ${listText(groups)}. Run "${set} --write-queues ${first}", and lower the read queues ` +
        `when "gantry lag --topic ${shellWord(topic)}" shows 0. ${orDiscard}`,
    );
  }
  const uncounted = offsets.groupsOf(topic).find((group) => pop.pending.queries.isCounting(group));
  if (uncounted === undefined) return;
  refuse(
    ResponseCode.ILLEGAL_OPERATION,
    `${topic} keeps its read queues, because the broker does not know yet whether ${uncounted} has unfinished jobs ` +
      `in the queues from ${first} on. Try again later. ${orDiscard}`,
  );
}

/**
 * Moves the groups past the messages in the queues that consumers will no longer read. Otherwise those messages would
 * hold their files of the log for ever.
 */
export function discardStranded(context: QueueRemovalContext, wanted: TopicConfig): void {
  const { logger, offsets, store } = context;
  const topic = wanted.topicName;
  const waiting = usedQueuesBeyond(context, wanted).flatMap((queueId) => waitingIn(context, topic, queueId));
  for (const { group, kind, queueId } of waiting) {
    const end = store.maxOffsetInQueue(topic, queueId, false);
    if (kind === 'group') offsets.assignReset(group, topic, queueId, end);
    else {
      const marker = kind === 'dead-letters' ? REPLAY_GROUP_PREFIX + group : RELEASED_MARK;
      offsets.commit('', marker, topic, queueId, end);
      offsets.reportAsChange(marker, topic);
    }
  }
  const count = sumBy(waiting, (one) => one.count);
  if (count === 0) return;
  logger.warn(`${topic} loses its queues from ${wanted.readQueueNums} on; discarded: ${countOf(count, 'message')}`);
}

function usedQueuesBeyond({ store, topics }: QueueRemovalContext, wanted: TopicConfig): number[] {
  const topic = wanted.topicName;
  const before = topics.select(topic)?.readQueueNums ?? 0;
  if (wanted.readQueueNums >= before) return [];
  return store.queueIdsOf(topic).filter((queueId) => queueId >= wanted.readQueueNums && queueId < before);
}

/** Returns the unread messages and the unfinished jobs of a queue. A group may appear twice. */
function waitingIn(context: QueueRemovalContext, topic: string, queueId: number): Stranded[] {
  const { claims, offsets, pop, store, topics } = context;
  // A message that is stored but not in its queue yet may have been acknowledged already.
  const to = store.maxOffsetInQueue(topic, queueId, false);
  // A compacted topic keeps the last message of each key for every later reader.
  const unread: Array<Omit<Stranded, 'queueId'>> = topics.select(topic)?.isCompacted
    ? [{ kind: 'topic', group: '', count: to - store.minOffsetInQueue(topic, queueId) }]
    : claims.on({ topic, queueId, from: 0, to }).filter(({ kind }) => kind !== 'keep');
  const jobs = offsets
    .groupsOf(topic)
    .filter((group) => !BUILT_IN_GROUP.test(group))
    .map((group) => {
      const unreadFrom = Math.max(0, offsets.query(group, topic, queueId));
      const { count } = pop.pending.queries.outstanding({ group, topic, queueId }, unreadFrom).popped;
      return { kind: 'group' as const, group, count };
    });
  return [...unread, ...jobs].filter(({ count }) => count > 0).map((one) => ({ ...one, queueId }));
}
