// Notes the filters of consumers that name theirs only in each pull, as pull consumers do, and those that assign their
// queues themselves. The filters of all others reach the group's history with their heartbeats (group-positions.ts).

import { BUILT_IN_GROUP, SUB_ALL } from '../../../protocol/index.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import type { ConsumerOffsetManager } from './consumer-offset-manager.ts';
import type { QueueOffsets, Subscription } from './group-history.ts';

interface Dependencies {
  readonly consumers: ConsumerManager;
  readonly offsets: ConsumerOffsetManager;
}

/** Is called before the pull reads from `offset` on. It does next to nothing while the filter stays the same. */
export function noteSentFilter(
  { consumers, offsets }: Dependencies,
  { group, offset, queueId, topic }: { group: string; topic: string; queueId: number; offset: number },
  expression: string | undefined,
  type: string | undefined,
): void {
  const entry = offsets.of(group, topic);
  const flow = entry.flowOf(queueId);
  const text = expression ?? SUB_ALL;
  if (flow.isSentNoted && flow.sentExpression === text && flow.sentType === type) return;
  [flow.sentExpression, flow.sentType] = [text, type];
  flow.isSentNoted = true;
  const members = consumers.find(group);
  if (BUILT_IN_GROUP.test(group) || members?.isBroadcasting || consumers.differences.of(group, topic)) return;
  if (members?.subscriptions.has(topic) && !members.hasPlaceholder(topic)) return;
  const filters = new Map<string, Subscription>();
  const positions: QueueOffsets = Object.fromEntries(entry.committed);
  for (const [id, { pulledTo, sentExpression: subString, sentType }] of entry.flows!) {
    if (subString !== undefined) filters.set(subString, { subString, expressionType: sentType ?? 'TAG' });
    positions[id] = id === queueId ? offset : Math.max(pulledTo, positions[id] ?? 0);
  }
  // No message waits for another member here, so with several filters it is unknown which one has applied.
  offsets.history.subscribed(entry.key, [...filters.values()], filters.size > 1, () => ({
    offsets: positions,
    isSeen: true,
  }));
}
