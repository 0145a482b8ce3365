// Removes what a broker keeps for a topic or group beside its entry in the table. operate/admin/removal.ts has the whole
// deletion. A replay of the journal needs only this part.

import type { Clock } from '../../../../common/index.ts';
import { broadcastGroup, isRetryTopic } from '../../../../protocol/index.ts';
import type { MessageStore } from '../../../../store/index.ts';
import { forEachInTurns } from '../../../base/in-turns.ts';
import type { ConsumerOffsetManager } from '../../../state/offset/consumer-offset-manager.ts';
import { liteParts } from '../../../state/topic/lite-names.ts';
import type { Absent } from './journal.ts';

type ByGroup = { removeGroup(group: string): void };
type ByGroupAndTopic = ByGroup & { removeTopics(names: ReadonlySet<string>): Promise<void> | void };

export interface RemainsDependencies {
  readonly clock: Clock;
  readonly store: MessageStore;
  readonly offsets: ConsumerOffsetManager;
  readonly orders: ByGroupAndTopic;
  readonly subscriptions: ByGroupAndTopic;
  readonly broadcasts: ByGroup;
  readonly filters: ByGroup;
  readonly locks: ByGroup;
  readonly requestModes: ByGroup;
  readonly pop: { readonly queues: { forgetGroup(group: string): void } };
  readonly coldData: { removeThreshold(group: string): void };
  readonly unordered: { groupDeleted(group: string): void };
}

export function forgetGroup(deps: RemainsDependencies, group: string, forgetsOffsets: boolean): void {
  const { offsets } = deps;
  if (forgetsOffsets) for (const name of [group, broadcastGroup(group)]) offsets.starts.forgetStarts(name);
  deps.pop.queues.forgetGroup(group);
  deps.orders.removeGroup(group);
  deps.locks.removeGroup(group);
  deps.subscriptions.removeGroup(group);
  deps.filters.removeGroup(group);
  deps.coldData.removeThreshold(group);
  deps.unordered.groupDeleted(group);
  if (forgetsOffsets) deps.broadcasts.removeGroup(group);
  offsets.removeGroup(group, (topic) => forgetsOffsets || isRetryTopic(topic));
  deps.requestModes.removeGroup(group);
}

/** Repeats on a copy what the master had done before the record of the journal at the physical offset `position`. */
export async function removeRemains(deps: RemainsDependencies, absent: Absent, position: number): Promise<void> {
  const { clock, store } = deps;
  if (absent.of === 'groups') {
    return await forEachInTurns(clock, absent.names, (group) => forgetGroup(deps, group, absent.cleanOffset === true));
  }
  const parents = new Set(absent.names);
  const liteEnds = new Map<string, number>();
  await forEachInTurns(clock, store.replication.queues.topics(), (name) => {
    if (parents.has(liteParts(name)?.parent ?? '') && store.deletedBelow(name) < position) liteEnds.set(name, position);
  });
  await store.replication.queues.adoptDeletions(liteEnds, 0);
  const names = new Set([...parents, ...liteEnds.keys()]);
  for (const table of [deps.offsets, deps.orders, deps.subscriptions]) await table.removeTopics(names);
}
