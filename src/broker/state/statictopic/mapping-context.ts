// Finds the logic queue of a static topic that a request refers to. (Static topics are explained in
// topic-queue-mapping.ts.) RocketMQ has this in TopicQueueMappingContext and
// TopicQueueMappingManager#buildTopicQueueMappingContext.

import { type HeaderView, ResponseCode } from '../../../remoting/index.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import {
  findItem,
  isLeader,
  type LogicQueueMappingItem,
  looseLogicOffset,
  type TopicQueueMappingDetail,
} from './topic-queue-mapping.ts';
import type { TopicQueueMappingManager } from './topic-queue-mapping-manager.ts';

export interface LogicQueue {
  readonly detail: TopicQueueMappingDetail;
  /** The queue id that clients use. */
  readonly globalId: number;
  /** Its parts, oldest first. The list is empty if this broker knows none. */
  readonly items: readonly LogicQueueMappingItem[];
  /** The newest part, if it is on this broker. Otherwise requests get NOT_LEADER_FOR_QUEUE. */
  readonly leader: LogicQueueMappingItem | undefined;
}

/**
 * Returns the static topic of a request. The result is undefined for an ordinary topic, and also if the request refers
 * to physical queues (`lo` is false).
 */
export function staticTopicOf(
  mappings: TopicQueueMappingManager,
  header: HeaderView,
): TopicQueueMappingDetail | undefined {
  if (mappings.size === 0) return undefined;
  const detail = mappings.find(header.get('topic') ?? '');
  return detail === undefined || !header.bool('lo', true) ? undefined : detail;
}

/** @param selectOne a negative id means any queue */
export function logicQueueOf(detail: TopicQueueMappingDetail, queueId: number, selectOne = false): LogicQueue {
  let globalId = queueId;
  // Unlike Gantry, RocketMQ takes the first queue of its table, even if this broker doesn't lead it.
  if (globalId < 0 && selectOne) globalId = firstLed(detail) ?? globalId;
  const items = detail.hostedQueues.get(globalId) ?? [];
  return { detail, globalId, items, leader: isLeader(items, detail) ? items.at(-1)! : undefined };
}

function firstLed(detail: TopicQueueMappingDetail): number | undefined {
  for (const [id, items] of detail.hostedQueues) if (isLeader(items, detail)) return id;
  return undefined;
}

/** Returns RocketMQ's text for NOT_LEADER_FOR_QUEUE. */
export function notLeaderText({ detail, globalId }: LogicQueue): string {
  return `${detail.topic}-${globalId} does not exit in request process of current broker ${detail.bname}`;
}

/**
 * Returns the part that contains a logic offset.
 * @throws GantryError RESPONSE if no part has a known start. Its response code is 1, as for RocketMQ's
 * NullPointerException.
 */
export function itemAt(queue: LogicQueue, logicOffset: number): LogicQueueMappingItem {
  const item = findItem(queue.items, logicOffset);
  if (item !== undefined) return item;
  refuse(ResponseCode.SYSTEM_ERROR, `${queue.detail.topic}-${queue.globalId} is being mapped: it has no offsets yet`);
}

/** Translates a physical queue and offset to those that clients use. They differ only in static topics. */
export function logicPlaceOf(
  detail: TopicQueueMappingDetail | undefined,
  queueId: number,
  queueOffset: number,
): { queueId: number; queueOffset: number } {
  for (const [globalId, items] of detail?.hostedQueues ?? []) {
    const item = items.find((one) => one.bname === detail!.bname && one.queueId === queueId);
    if (item !== undefined) return { queueId: globalId, queueOffset: looseLogicOffset(item, queueOffset) };
  }
  return { queueId, queueOffset };
}
