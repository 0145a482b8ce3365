// Moves the groups that are behind a purge to the new beginning of their queues. The marks hide the messages from every
// further read, but only a reset makes a consumer drop those that it holds, and RocketMQ's tools read only the offsets.

import { TimeSlice } from '../../../common/index.ts';
import { isBroadcast } from '../../../protocol/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { messageQueue } from '../../state/client/message-queues.ts';
import { lastPull } from '../../state/offset/group-positions.ts';
import { moveForward } from '../../state/offset/move-forward.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { tellMembers } from '../admin/reset-offset.ts';

export type GroupsContext = Pick<
  BrokerContext,
  'clock' | 'config' | 'consumers' | 'limits' | 'offsets' | 'peerClock' | 'pop' | 'purges' | 'store'
>;

/** Call this when the jobs of the purged messages have ended. */
export async function moveGroups(context: GroupsContext, topics: Iterable<string>): Promise<void> {
  const { clock, consumers, offsets, purges, store } = context;
  const slice = new TimeSlice(clock);
  const moves: Array<Promise<boolean>> = [];
  for (const topic of topics) {
    const ends = store.queueIdsOf(topic).map((queueId) => [queueId, purges.endOf(topic, queueId)] as const);
    for (const { group } of [...offsets.inTopic(topic)]) {
      if (slice.step(ends.length)) await slice.next();
      if (isBroadcast(group)) continue;
      if (consumers.find(group)?.isBroadcasting) {
        moveBroadcasters(context, group, topic, ends);
        continue;
      }
      const targets = new Map(ends.filter(([queueId, end]) => isBehind(context, { group, topic, queueId }, end)));
      if (targets.size > 0) moves.push(moveForward(context, group, topic, targets));
    }
  }
  await Promise.all(moves);
}

function isBehind(context: GroupsContext, queue: GroupQueue, end: number): boolean {
  const { group, queueId, topic } = queue;
  const offset = context.offsets.query(group, topic, queueId);
  if (Math.max(0, offset) >= end) return false;
  // A reader without an offset gets one only if it is a member that may hold purged messages.
  if (offset < 0 && lastPull(context, group, topic, queueId) === undefined) return false;
  // A reset would forget the jobs of later messages, and deliver the finished ones again. Such a group is moved by its pops.
  return (context.pop.pending.queries.of(queue)?.readTo ?? 0) <= end;
}

/** Each member has offsets of its own, so only the end of a queue is sure to move none of them back. */
function moveBroadcasters(
  { config, consumers, limits, store }: GroupsContext,
  group: string,
  topic: string,
  ends: ReadonlyArray<readonly [queueId: number, end: number]>,
): void {
  const emptied = ends.filter(([queueId, end]) => end > 0 && end >= store.maxOffsetInQueue(topic, queueId));
  if (emptied.length === 0) return;
  for (const [queueId] of emptied) limits.membersWereReset(group, topic, queueId);
  const offsetTable = new Map(emptied.map(([queueId, end]) => [messageQueue(topic, config.brokerName, queueId), end]));
  tellMembers([...consumers.find(group)!.channels.values()], { topic, group, timestamp: -1 }, offsetTable);
}
