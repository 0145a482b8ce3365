// Static topics have a fixed number of logic queues, which can move from broker to broker. A logic queue consists of
// parts ("items"), each in a physical queue of one broker. New messages go to the newest part; the broker that has it
// is the leader. Each part covers the logic offsets from its `logicOffset` up to that of the next part. A broker keeps
// the complete list of parts for each logic queue that it leads or has led.
//
//   logic queue 0:   broker-a, queue 0, logic 0 to 57      broker-b, queue 3, from logic 20,000 (its queue offset 0)
//
// RocketMQ has this in TopicQueueMappingInfo, TopicQueueMappingDetail, LogicQueueMappingItem and
// TopicQueueMappingUtils.
//
// A static topic has a fixed number of logic queues. A logic queue keeps its number and its offsets when it moves from
// broker to broker. A mapping says which physical queue on which broker holds each range of its offsets.
//
// - A broker that no longer has the queue answers 501, and clients ask for the route again.
// - A new mapping that does not fit the present one is refused, and nothing is changed. RocketMQ changes the topic
//   before it refuses the mapping.
// - A pull can commit an offset, which is an offset of the logic queue. RocketMQ stores it as an offset of the physical
//   queue, so the group's position jumps. Gantry converts it.

import type { JsonObject, PrettyBean } from '../../../common/index.ts';
import {
  readBoolean,
  readInt32,
  readInteger,
  readIntegerMap,
  readList,
  readObject,
  readText,
  toInteger,
} from '../../base/json-fields.ts';

/** RocketMQ calls this MixAll.METADATA_SCOPE_GLOBAL. */
export const GLOBAL_SCOPE = '__global__';

/** One part of a logic queue. It is never modified. The name is RocketMQ's. */
export interface LogicQueueMappingItem {
  /** Later parts have higher numbers. */
  readonly gen: number;
  readonly queueId: number;
  readonly bname: string;
  /** The logic offset of its first message, or -1 if not decided yet. */
  readonly logicOffset: number;
  /** This queue offset corresponds to `logicOffset`. So far it is always 0. */
  readonly startOffset: number;
  /** The queue offset after its last message, or -1 if not decided yet. */
  readonly endOffset: number;
  /** These times are in ms since 1970. RocketMQ reserves them for later use. */
  readonly timeOfStart: number;
  readonly timeOfEnd: number;
}

/** What one broker knows of a static topic. It is never modified. The name is RocketMQ's. */
export interface TopicQueueMappingDetail {
  readonly topic: string;
  readonly scope: string;
  readonly totalQueues: number;
  /** The broker that this object belongs to. */
  readonly bname: string;
  /** This increases with each change of the mapping. */
  readonly epoch: number;
  readonly dirty: boolean;
  readonly currIdMap: ReadonlyMap<number, number>;
  /** The parts of each logic queue, oldest first. */
  readonly hostedQueues: ReadonlyMap<number, readonly LogicQueueMappingItem[]>;
}

// --- Offsets

/**
 * Translates any queue offset to a logic offset within the part; -1 if the part's start isn't decided. RocketMQ calls
 * this computeStaticQueueOffsetLoosely.
 */
export function looseLogicOffset(item: LogicQueueMappingItem, queueOffset: number): number {
  const { logicOffset, startOffset, endOffset } = item;
  if (logicOffset < 0) return -1;
  if (queueOffset < startOffset) return logicOffset;
  if (endOffset >= startOffset && endOffset < queueOffset) return logicOffset + (endOffset - startOffset);
  return logicOffset + (queueOffset - startOffset);
}

/**
 * Translates a queue offset to a logic offset, even beyond the part's end. RocketMQ calls this
 * computeStaticQueueOffsetStrictly.
 */
export function logicOffsetOf(item: LogicQueueMappingItem, queueOffset: number): number {
  return item.logicOffset + Math.max(0, queueOffset - item.startOffset);
}

/** RocketMQ calls this computePhysicalQueueOffset. */
export function queueOffsetOf(item: LogicQueueMappingItem, logicOffset: number): number {
  return logicOffset - item.logicOffset + item.startOffset;
}

/** RocketMQ calls this computeMaxStaticQueueOffset. */
function maxLogicOffset({ logicOffset, startOffset, endOffset }: LogicQueueMappingItem): number {
  return endOffset >= startOffset ? logicOffset + endOffset - startOffset : logicOffset;
}

/** RocketMQ calls this checkIfEndOffsetDecided. */
export function hasEnd(item: LogicQueueMappingItem): boolean {
  return item.endOffset > item.startOffset;
}

/**
 * Returns the end of a logic queue, judging only by its list of parts. RocketMQ calls this computeMaxOffsetFromMapping.
 */
export function maxOffsetFromMapping(items: readonly LogicQueueMappingItem[]): number {
  const last = items.at(-1);
  return last === undefined ? -1 : maxLogicOffset(last);
}

// --- Find a part

/**
 * Returns the part that contains a logic offset, else the first one. Parts without a known start are ignored. RocketMQ
 * calls this findLogicQueueMappingItem.
 */
export function findItem(
  items: readonly LogicQueueMappingItem[],
  logicOffset: number,
): LogicQueueMappingItem | undefined {
  return (
    items.findLast((item) => item.logicOffset >= 0 && logicOffset >= item.logicOffset) ??
    items.find((item) => item.logicOffset >= 0)
  );
}

/** Returns the part after another one, if its start is known. RocketMQ calls this findNext. */
export function findNext(
  items: readonly LogicQueueMappingItem[],
  current: LogicQueueMappingItem,
): LogicQueueMappingItem | undefined {
  const next = items[items.findIndex((item) => item.logicOffset >= 0 && item.gen === current.gen) + 1];
  return next === undefined || next.gen === current.gen || next.logicOffset < 0 ? undefined : next;
}

/** Tells whether the newest part is on this broker. RocketMQ calls this checkIfLeader. */
export function isLeader(items: readonly LogicQueueMappingItem[], detail: TopicQueueMappingDetail): boolean {
  return items.length > 0 && items.at(-1)!.bname === detail.bname;
}

/**
 * Returns the logic queues that this broker leads, with their physical queue ids, for the name servers. RocketMQ calls
 * this buildIdMap.
 */
export function leaderQueues(detail: TopicQueueMappingDetail): Map<number, number> {
  const queues = new Map<number, number>();
  for (const [id, items] of detail.hostedQueues) if (isLeader(items, detail)) queues.set(id, items.at(-1)!.queueId);
  return queues;
}

// --- Check a requested mapping

/**
 * Returns what is wrong with the parts of a logic queue, in RocketMQ's words, or undefined. RocketMQ calls this
 * checkLogicQueueMappingItemOffset.
 */
export function itemsFault(items: readonly LogicQueueMappingItem[]): string | undefined {
  let lastGen = -1;
  let lastOffset = -1;
  for (let i = items.length - 1; i >= 0; i--) {
    const item = items[i]!;
    if (item.startOffset < 0 || item.gen < 0 || item.queueId < 0) return 'The field is illegal, should not be negative';
    if (i < items.length - 1 && item.logicOffset < 0) return 'The non-latest item has negative logic offset';
    if (lastGen !== -1 && item.gen >= lastGen) return 'The gen does not increase monotonically';
    if (item.endOffset !== -1 && item.endOffset < item.startOffset) {
      return 'The endOffset is smaller than the start offset';
    }
    if (lastOffset !== -1 && item.logicOffset !== -1) {
      if (item.logicOffset >= lastOffset) return 'The base logic offset does not increase monotonically';
      if (maxLogicOffset(item) >= lastOffset) return 'The max logic offset does not increase monotonically';
    }
    lastGen = item.gen;
    lastOffset = item.logicOffset;
  }
  return undefined;
}

/**
 * Returns why the parts of a logic queue may not be replaced by others, or undefined. Broker, queue and start of a part
 * are fixed. Unlike Gantry, RocketMQ checks these fields only in an assertion, which is normally off.
 */
export function changeFault(
  before: readonly LogicQueueMappingItem[],
  after: readonly LogicQueueMappingItem[],
  sameEpoch: boolean,
): string | undefined {
  if (before.length === 0) return undefined;
  if (after.length === 0) return 'The new item list is null or empty';
  const byGen = new Map(after.map((item) => [item.gen, item]));
  for (const item of before) {
    const same = byGen.get(item.gen);
    if (same === undefined) continue;
    const moved = item.bname !== same.bname || item.queueId !== same.queueId || item.startOffset !== same.startOffset;
    if (moved || (item.logicOffset !== -1 && item.logicOffset !== same.logicOffset)) {
      return `The item of gen ${item.gen} is another one than before, its broker, queue and beginning are fixed`;
    }
  }
  const oldLeader = before.at(-1)!;
  const newLeader = after.at(-1)!;
  const differs =
    newLeader.gen !== oldLeader.gen ||
    newLeader.bname !== oldLeader.bname ||
    newLeader.queueId !== oldLeader.queueId ||
    newLeader.startOffset !== oldLeader.startOffset;
  return sameEpoch && differs ? 'The new leader is different but epoch equal' : undefined;
}

// --- JSON

/** Returns the form for name servers, which RocketMQ calls TopicQueueMappingInfo. */
export function infoFields(detail: TopicQueueMappingDetail): PrettyBean {
  const { bname, epoch, topic, totalQueues } = detail;
  // As in RocketMQ, this copy always has the default scope, and `dirty` is false.
  return { bname, currIdMap: leaderQueues(detail), dirty: false, epoch, scope: GLOBAL_SCOPE, topic, totalQueues };
}

export function detailFields(detail: TopicQueueMappingDetail): PrettyBean {
  const hostedQueues = new Map([...detail.hostedQueues].map(([id, items]) => [id, items.map(itemFields)]));
  const { bname, currIdMap, dirty, epoch, scope, topic, totalQueues } = detail;
  return { bname, currIdMap, dirty, epoch, hostedQueues, scope, topic, totalQueues };
}

function itemFields(item: LogicQueueMappingItem): PrettyBean {
  const { bname, endOffset, gen, logicOffset, queueId, startOffset, timeOfEnd, timeOfStart } = item;
  return { bname, endOffset, gen, logicOffset, queueId, startOffset, timeOfEnd, timeOfStart };
}

/**
 * Reads a mapping from a JSON object, with RocketMQ's defaults for missing fields.
 * @throws GantryError CONFIG_FILE if a field has the wrong type
 */
export function readDetail(json: JsonObject): TopicQueueMappingDetail {
  const hostedQueues = new Map<number, readonly LogicQueueMappingItem[]>();
  const hosted = readObject(json, 'hostedQueues') ?? {};
  for (const key of Object.keys(hosted)) {
    const items = readList(hosted, key) ?? [];
    hostedQueues.set(
      toInteger(key, `hostedQueues.${key}`),
      items.map((item) => readItem(readObject({ [key]: item } as JsonObject, key) ?? {})),
    );
  }
  return {
    topic: readText(json, 'topic') ?? '',
    scope: readText(json, 'scope') ?? GLOBAL_SCOPE,
    totalQueues: readInt32(json, 'totalQueues') ?? 0,
    bname: readText(json, 'bname') ?? '',
    epoch: readInteger(json, 'epoch') ?? 0,
    dirty: readBoolean(json, 'dirty') ?? false,
    currIdMap: readIntegerMap(json, 'currIdMap'),
    hostedQueues,
  };
}

function readItem(json: JsonObject): LogicQueueMappingItem {
  return {
    gen: readInt32(json, 'gen') ?? 0,
    queueId: readInt32(json, 'queueId') ?? 0,
    bname: readText(json, 'bname') ?? '',
    logicOffset: readInteger(json, 'logicOffset') ?? 0,
    startOffset: readInteger(json, 'startOffset') ?? 0,
    endOffset: readInteger(json, 'endOffset') ?? -1,
    timeOfStart: readInteger(json, 'timeOfStart') ?? -1,
    timeOfEnd: readInteger(json, 'timeOfEnd') ?? -1,
  };
}
