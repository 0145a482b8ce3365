// Decides which stored check points must not redeliver messages from this broker's queues, for example because their
// topic or group was deleted.

import { normalTopicOf, type PopCheckPoint } from '../../../message/index.ts';
import type { ConsumptionTables, PutDependencies } from '../../state/dependencies.ts';

type Pop = Pick<PopCheckPoint, 'brokerName' | 'group' | 'popTime' | 'queueId' | 'topic'>;

export type PopTables = ConsumptionTables & Pick<PutDependencies, 'config' | 'store'>;

/**
 * Returns why a check point is no longer valid, or undefined. `physicalOffset` is the check point's position in the
 * log, and `startMs` is when this broker became master.
 */
export function whyDropped(deps: PopTables, ck: Pop, physicalOffset: number, startMs: number): string | undefined {
  if (isForeign(deps, ck)) return undefined;
  const normal = normalTopicOf(ck.topic, ck.group);
  if (!deps.topics.has(normal)) return `topic ${normal} is deleted`;
  if (deps.config.popReviveSkipIfGroupAbsent && !hasGroup(deps, ck, startMs)) return GROUP_DELETED;
  return deletionAfter(deps, ck, physicalOffset);
}

const GROUP_DELETED = 'the group is deleted';

/**
 * Returns a reason if the topic or the group of a check point was deleted after the pop. Unlike `whyDropped`, this
 * ignores a topic or group that is merely missing, since that may still be created.
 */
export function deletionAfter(deps: PopTables, ck: Pop, physicalOffset: number): string | undefined {
  const { config, offsets, store } = deps;
  if (config.popReviveSkipIfGroupAbsent && ck.popTime < offsets.starts.deletedMs(ck.group)) return GROUP_DELETED;
  return physicalOffset < store.deletedBelow(ck.topic) ? 'its topic was deleted and made again since' : undefined;
}

/**
 * Returns whether the group exists. With configManagerVersion=v2, a Java broker doesn't save a group that a client
 * has created. So for a pop from before this start, an offset of the group is taken as proof too.
 */
function hasGroup({ config, groups, offsets }: PopTables, ck: Pop, startMs: number): boolean {
  const { group, popTime, queueId, topic } = ck;
  if (groups.has(group)) return true;
  return config.configManagerVersion === 'v2' && popTime < startMs && offsets.query(group, topic, queueId) >= 0;
}

/**
 * Returns whether the popped messages are stored on another broker. Without enableSlaveActingMaster, no other broker
 * sends check points here. So a different broker name can only be an earlier name of this broker.
 */
export function isForeign({ config }: PopTables, { brokerName }: Pick<PopCheckPoint, 'brokerName'>): boolean {
  return config.enableSlaveActingMaster && (brokerName || config.brokerName) !== config.brokerName;
}

export function nameOf(ck: PopCheckPoint, offsets: readonly number[]): string {
  const some = `${offsets.slice(0, 4).join()}${offsets.length > 4 ? ',...' : ''}`;
  return `${offsets.length} messages of ${ck.topic} queue ${ck.queueId} (${some}) popped by ${ck.group}`;
}
