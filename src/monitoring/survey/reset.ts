// Moves a consumer group on one broker, in two steps: a plan that only reads, and the change.

import type { AdminRequests, QueueRange } from '../../client/index.ts';
import { GantryError } from '../../common/index.ts';
import { isLightQueue } from '../../protocol/index.ts';
import { MASTER_ID } from '../../remoting/index.ts';
import { movedTopics } from './moved-topics.ts';
import { type Routes, servingBrokers } from './routes.ts';

/** RocketMQ uses this time to mean the end of a queue. */
const QUEUE_END = -1;

export interface ResetSpec {
  readonly group: string;
  readonly topic: string;
  /** The time to move to, in ms since 1970, or `QUEUE_END`. It is ignored if `offset` is given. */
  readonly to?: number | undefined;
  /** Without this, all queues are moved. */
  readonly queue?: number | undefined;
  readonly offset?: number | undefined;
}

export interface Move extends QueueRange {
  readonly from: number;
  readonly to: number;
}

/**
 * Returns the moves, or none if the broker has no such queue. A group that this broker doesn't know is treated as being
 * at the beginning of each queue. The plan is made here, because a Java broker has no dry run and would move the group.
 */
export async function planReset(requests: AdminRequests, address: string, spec: ResetSpec): Promise<Move[]> {
  const { group, topic } = spec;
  const queues = (await requests.queuesAt(address, topic)).filter(({ queueId }) => queueId === (spec.queue ?? queueId));
  const isKnown = queues.length > 0 && (await hasGroup(requests, address, group));
  const offsets = isKnown ? await requests.consumerOffsets(address, group, topic) : undefined;
  const moves: Move[] = [];
  for (const queue of queues.filter(({ queueId }) => offsets?.has(queueId) ?? true)) {
    const from = Math.max(queue.minOffset, offsets?.get(queue.queueId) ?? 0);
    moves.push({ ...queue, from, to: await targetOf(requests, queue, spec) });
  }
  // A group continues in the newest part of a logic queue in which it has an offset, and a reset gives it one in each.
  const unread = moves.filter(({ to, maxOffset }) => spec.offset === undefined && to < maxOffset);
  const open = unread.length > 0 ? (await movedTopics(requests, address, topic)).get(topic) : undefined;
  if (open === undefined || unread.every(({ queueId }) => open.includes(queueId))) return moves;
  throw new GantryError(
    'RESPONSE',
    `a queue of the static topic ${topic} has moved from ${moves[0]!.brokerName}, and a reset cannot go back to the messages there: choose a later time, or read them with a new group`,
  );
}

/** A group that is named like a light queue is in no table. */
async function hasGroup(requests: AdminRequests, address: string, group: string): Promise<boolean> {
  return isLightQueue(group) || (await requests.groups(address)).has(group);
}

async function targetOf(requests: AdminRequests, queue: QueueRange, { offset, to }: ResetSpec): Promise<number> {
  const { address, brokerName, topic, queueId, minOffset, maxOffset } = queue;
  if (offset !== undefined) {
    if (offset >= minOffset && offset <= maxOffset) return offset;
    throw new GantryError('RESPONSE', `queue ${queueId} of ${brokerName} has the offsets ${minOffset} to ${maxOffset}`);
  }
  if (to === QUEUE_END) return maxOffset;
  // Without `lo`, the id would be taken for that of a logic queue in a static topic.
  const fields = { topic, queueId, timestamp: to, lo: false };
  const { ext } = await requests.ask(address, 'SEARCH_OFFSET_BY_TIMESTAMP', fields);
  return Number(ext['offset']);
}

/**
 * Carries out the plan for one broker, and returns the moves that were made. If the broker lacks the group, the group's
 * settings are first copied from the broker at the address `home`.
 */
export async function applyReset(
  requests: AdminRequests,
  plan: readonly Move[],
  spec: ResetSpec,
  home: string,
): Promise<Move[]> {
  const { address, queueId } = plan[0]!;
  const { group, topic, offset } = spec;
  const isOneQueue = (spec.queue ?? offset) !== undefined;
  // Without this setting, a broker would ignore the queue and move all of them.
  if (isOneQueue && (await requests.settings(address)).get('useServerSideResetOffset') !== 'true')
    throw new GantryError('RESPONSE', `${address} can move a single queue only with useServerSideResetOffset=true`);
  if (!(await hasGroup(requests, address, group))) await copyGroup(requests, group, home, address);
  const fields = {
    group,
    topic,
    timestamp: spec.to ?? QUEUE_END,
    isForce: true,
    queueId: isOneQueue ? queueId : -1,
    offset,
  };
  const rows = await requests.offsetTable<number>(address, 'INVOKE_BROKER_TO_RESET_OFFSET', fields);
  if (rows.length === 0)
    throw new GantryError('RESPONSE', `${address} resets only groups that are online (useServerSideResetOffset=false)`);
  const done = new Map(rows.map(([queue, to]) => [queue.queueId, to]));
  return plan.map((move) => ({ ...move, to: done.get(move.queueId) ?? move.from }));
}

async function copyGroup(requests: AdminRequests, group: string, from: string, to: string): Promise<void> {
  const config = (await requests.groups(from)).get(group) ?? {};
  // In a request, each attribute to be added has a plus sign before its name.
  const attributes = Object.entries(config['attributes'] ?? {}).map(([key, value]) => [`+${key}`, value]);
  const body = JSON.stringify({ ...config, groupName: group, attributes: Object.fromEntries(attributes) });
  await requests.ask(to, 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', null, { body });
}

/**
 * Prevents a reset that would leave out a broker and still look complete.
 * @throws GantryError if a broker group has the topic, but no master.
 */
export async function expectMasters(requests: AdminRequests, routes: Routes, topic: string): Promise<void> {
  for (const { address, brokerId, brokerName } of servingBrokers(routes.brokers)) {
    if (brokerId !== MASTER_ID && (await requests.queuesAt(address, topic)).length > 0)
      throw new GantryError(
        'RESPONSE',
        `${brokerName} has ${topic}, but no master now: wait for one, or name one broker`,
      );
  }
}
