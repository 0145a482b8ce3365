// Works out how far the members of a group have been served, and notes that in the group's history (group-history.ts)
// when their filters change or the group is reset.

import type { ConsumerManager } from '../client/consumer-manager.ts';
import type { ConsumerOffsetManager } from './consumer-offset-manager.ts';
import type { QueueOffsets } from './group-history.ts';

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

/** Returns the offset of the next message that a group gets, for each queue that it has read. */
function positions(deps: Dependencies, group: string, topic: string): QueueOffsets {
  const entry = deps.offsets.find(group, topic);
  const next = (id: number) => Math.max(entry!.committed.get(id) ?? 0, lastPull(deps, group, topic, id)?.offset ?? 0);
  return Object.fromEntries(
    [...(entry?.committed.keys() ?? []), ...(entry?.pulled.keys() ?? [])].map((id) => [id, next(id)]),
  );
}

/** It must be called before the offsets change. `to` has the new offset of each queue that is reset. */
export function noteReset(deps: Dependencies, group: string, topic: string, to: ReadonlyMap<number, number>): void {
  const before = positions(deps, group, topic);
  const from = Object.fromEntries(Array.from(to.keys(), (queueId) => [queueId, before[queueId] ?? 0]));
  deps.offsets.history.reset(`${topic}@${group}`, from, Object.fromEntries(to));
}

export function noteFilters(deps: Dependencies, group: string, topic: string): void {
  const { consumers, offsets } = deps;
  const difference = consumers.differences.of(group, topic);
  const filters = [...(difference?.variants.values() ?? [consumers.subscription(group, topic)])].flatMap((one) =>
    one?.data ? { subString: one.data.subString, expressionType: one.data.expressionType } : [],
  );
  if (filters.length === 0 || consumers.find(group)?.isBroadcasting) return;
  const isUnprotected = difference?.isProtecting === false;
  offsets.history.subscribed(`${topic}@${group}`, filters, isUnprotected, () => positions(deps, group, topic));
}
