// Finds out what a reset does to a broadcasting group. Each of its members keeps its own offsets, so the broker's
// offsets of the group say nothing, and only the members that hear of the reset are moved.

import { listText, shellWord } from '../../common/index.ts';
import { BROADCAST_SUFFIX } from '../../protocol/index.ts';
import type { AdminRequests } from './admin-requests.ts';
import type { ResetPlan, ResetSpec } from './reset.ts';

export interface BroadcastReset {
  /**
   * Which members are moved: the connected ones, only the first to pull because none is connected, or none because they
   * are Java's pull consumers.
   */
  readonly moved: 'connected' | 'first' | 'none';
  /** The client ids of the members that are known not to hear of the reset. */
  readonly unmoved: string[];
  /** The offset of the slowest member, by queue id, where it is known. */
  readonly offsets: ReadonlyMap<number, number>;
}

interface Place {
  readonly address: string;
  readonly brokerName: string;
  readonly queueIds: readonly number[];
}

/**
 * Returns undefined unless the group is known to broadcast, or to have done so. Ask each broker, because a new master may
 * not know the members until their next heartbeat.
 * @param suspectsNew Whether a group without members and offsets counts too. Broadcasting pull consumers leave no offsets.
 */
export async function reviewBroadcast(
  requests: AdminRequests,
  place: Place,
  { group, topic }: ResetSpec,
  suspectsNew = false,
): Promise<BroadcastReset | undefined> {
  const { address, brokerName } = place;
  const online = await requests.members(address, group);
  if (online !== undefined && online.messageModel !== 'BROADCASTING') return undefined;
  const offsets = await storedOffsets(requests, place, group + BROADCAST_SUFFIX, topic);
  if (online === undefined) {
    if (offsets.size === 0 && !suspectsNew) return undefined;
    const own = await storedOffsets(requests, place, group, topic);
    if (offsets.size === 0 && own.size > 0) return undefined;
    // The group may have changed its model. The offsets of the former one have stood still since.
    for (const [queueId, offset] of own) offsets.set(queueId, Math.max(offset, offsets.get(queueId) ?? 0));
    return { moved: 'first', unmoved: await absentMembers(requests, address, group, topic), offsets };
  }
  const told = await requests.memberOffsets(address, group, topic).catch(() => []);
  for (const [queue, offset] of told.sort(([, a], [, b]) => b - a)) {
    if (queue.brokerName === brokerName) offsets.set(queue.queueId, offset);
  }
  const absent = await absentMembers(requests, address, group, topic);
  if (online.consumeType !== 'CONSUME_ACTIVELY') return { moved: 'connected', unmoved: absent, offsets };
  const connected = online.connectionSet?.map(({ clientId }) => clientId) ?? [];
  return { moved: 'none', unmoved: [...connected, ...absent], offsets };
}

async function storedOffsets(
  requests: AdminRequests,
  { address, queueIds }: Place,
  consumerGroup: string,
  topic: string,
): Promise<Map<number, number>> {
  const offsets = new Map<number, number>();
  for (const queueId of queueIds) {
    const offset = await requests.storedOffset(consumerGroup, { address, topic, queueId });
    if (offset !== undefined) offsets.set(queueId, offset);
  }
  return offsets;
}

/** RocketMQ names none. */
async function absentMembers(
  requests: AdminRequests,
  address: string,
  group: string,
  topic: string,
): Promise<string[]> {
  const fields = { group, topic, gantryAbsent: true };
  const answer = requests.json<{ gantryAbsent?: string[] }>(address, 'INVOKE_BROKER_TO_GET_CONSUMER_STATUS', fields);
  return (await answer.catch(() => undefined))?.gantryAbsent ?? [];
}

/** With `hasTable`, the texts also explain the columns that `gantry reset` prints. */
export function broadcastRisks({ broadcasts, spec }: ResetPlan, hasTable = false): string[] {
  return broadcasts.map((broadcast) => broadcastText(spec.group, broadcast, hasTable));
}

function broadcastText(
  group: string,
  { brokerName, moved, offsets, unmoved }: ResetPlan['broadcasts'][number],
  hasTable: boolean,
): string {
  const counts = `FROM and the counts ${offsets.size > 0 ? 'are those of the slowest in each queue, as last known' : "don't apply, as no member's offsets are known"}`;
  const again = `To move them all, reset when "gantry groups show ${shellWord(group)} -b ${shellWord(brokerName)}" lists all members, which can take 30 s after a change of master`;
  const seek = `Java pull consumers are not moved at all: call seek() in each, with the ${hasTable ? 'offsets under TO' : 'new offsets'}`;
  const who =
    moved === 'first'
      ? `no member of ${group} is connected to ${brokerName}. If the group broadcasts, only the first member to pull is moved`
      : `${group} broadcasts: only its connected members are moved`;
  const names = unmoved.length > 0 ? ` The reset does not reach ${listText(unmoved)}.` : '';
  return `${who}${hasTable ? `, and ${counts}` : ''}.${names} ${moved === 'none' ? seek : again}`;
}
