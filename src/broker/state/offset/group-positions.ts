// Works out how far the members of a group have been served, and notes that in the group's history (group-history.ts)
// when their filters change or the group is reset.

import { popRetryTopics } from '../../../message/index.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import type { FilterChange } from '../client/saved-clients.ts';
import type { ConsumerOffsetManager } from './consumer-offset-manager.ts';
import { placeOf, type QueueOffsets } from './group-history.ts';

interface Dependencies {
  readonly consumers: ConsumerManager;
  readonly offsets: ConsumerOffsetManager;
}

/** Returns who has pulled a queue, and how far. That counts only while the client is connected, and not after a reset. */
export function lastPull(
  { consumers, offsets }: Dependencies,
  group: string,
  topic: string,
  queueId: number,
): { address: string; offset: number } | undefined {
  const entry = offsets.find(group, topic);
  const address = entry?.pullers?.get(queueId);
  const isMember = [...(consumers.find(group)?.channels.keys() ?? [])].some((one) => one.remoteAddress === address);
  if (!isMember || offsets.hasReset(group, topic, queueId)) return undefined;
  return { address: address!, offset: entry!.pulled.get(queueId)! };
}

/** Returns the offset of the next message that a group gets from a queue. */
function positionOf(deps: Dependencies, group: string, topic: string, queueId: number): number {
  return Math.max(0, deps.offsets.query(group, topic, queueId), lastPull(deps, group, topic, queueId)?.offset ?? 0);
}

/** It must be called before the offsets change. `targets` has the new offset of each queue that is reset. */
export function noteReset(
  deps: Dependencies,
  group: string,
  topic: string,
  targets: ReadonlyMap<number, number>,
): void {
  const from: QueueOffsets = {};
  const to: QueueOffsets = {};
  const unfinished: QueueOffsets = {};
  for (const [queueId, offset] of targets) {
    const [, queue] = placeOf(group, topic, queueId);
    const committed = Math.max(0, deps.offsets.query(group, topic, queueId));
    const flow = deps.offsets.find(group, topic)?.flows?.get(queueId);
    // A consumer that has left, or an ordered pop, may have handled messages beyond the committed offset too.
    const position = Math.max(positionOf(deps, group, topic, queueId), flow?.isWaiting ? flow.deliveredTo : 0);
    [from[queue], to[queue]] = [position, offset];
    if (position > committed) unfinished[queue] = committed;
  }
  const hasUnfinished = Object.keys(unfinished).length > 0;
  deps.offsets.history.reset(placeOf(group, topic, 0)[0], from, to, hasUnfinished ? unfinished : undefined);
}

export function noteFilters(
  deps: Dependencies & { readonly config: { readonly slaveReadEnable: boolean } },
  group: string,
  topic: string,
  { isLate, isTakeover, left }: FilterChange = {},
): void {
  const { consumers, offsets } = deps;
  const difference = consumers.differences.of(group, topic);
  // The group's next pulls may decide its filters (sent-filters.ts).
  for (const flow of offsets.find(group, topic)?.flows?.values() ?? []) flow.isSentNoted = false;
  if (difference === undefined && consumers.find(group)?.hasPlaceholder(topic)) return;
  const variants = difference?.variants ?? consumers.find(group)?.variantsOf(topic);
  const filters = (variants?.size ? [...variants.values()] : [left]).flatMap((one) =>
    one?.data ? { subString: one.data.subString, expressionType: one.data.expressionType } : [],
  );
  if (filters.length === 0 || consumers.find(group)?.isBroadcasting) return;
  const isUnprotected = difference?.isProtecting === false;
  offsets.history.subscribed(`${topic}@${group}`, filters, isUnprotected, () => {
    if (isLate && isUnprotected) return undefined;
    const positions: QueueOffsets = {};
    for (const name of [topic, ...popRetryTopics(topic, group)]) {
      const { committed, pulled } = offsets.find(group, name) ?? {};
      for (const id of [...(committed?.keys() ?? []), ...(pulled?.keys() ?? [])]) {
        positions[placeOf(group, name, id)[1]] = positionOf(deps, group, name, id);
      }
    }
    const mayUseSlaves = deps.config.slaveReadEnable && offsets.find(group, topic)?.pullers !== undefined;
    return { offsets: positions, isSeen: !mayUseSlaves && !isTakeover };
  });
}
