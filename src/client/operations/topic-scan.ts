// Reads the selected messages of a topic from its brokers, Gantry or Java, without a group of its own. It changes no
// offset, and ends where the queues ended when it began.
//
// The queues are merged by store time. Each keeps the messages of one pull. Beyond a limit for all queues together, a
// queue keeps only the time of its next message, and pulls it again when its turn has come.

import { errorText, firstReached, GantryError, sumBy } from '../../common/index.ts';
import {
  decodeMessages,
  hasContent,
  isInRange,
  type MessageSelection,
  type StoredMessage,
  unpacked,
} from '../../message/index.ts';
import { TOOLS_GROUP } from '../../protocol/index.ts';
import { type AbortSignalLike, throwIfAborted } from '../connection/abort.ts';
import type { AdminRequests, QueueRange } from './admin-requests.ts';

export interface ScanOptions {
  /** Ends the scan with the signal's reason, before its next request. */
  readonly signal?: AbortSignalLike | undefined;
  /** Is called after each pull, with the numbers of messages that are read and that are to be read. */
  readonly progress?: ((done: number, total: number) => void) | undefined;
  /** Is called with the reason if a message could not be unpacked. The message is then treated as it is stored. */
  readonly onPacked?: ((reason: string) => void) | undefined;
  readonly maxHeldBytes?: number;
}

export type ScannedMessage = StoredMessage & { brokerName: string };

/** A broker sends fewer if its settings say so. */
const PULL_MESSAGES = 1024;
const MAX_HELD_BYTES = 64 * 1024 * 1024;
const MAX_BATCH_BYTES = 1024 * 1024;
const SEARCHES_AT_ONCE = 32;

/** What is left to read of a queue. */
interface Rest {
  readonly queue: QueueRange;
  /** The offset of the next pull, and the offset at which the selection is expected to end. */
  next: number;
  end: number;
  /** The pulled records that are left, the next one last. */
  held: StoredMessage[];
  heldBytes: number;
  /** The store time of the next record. */
  nextMs: number;
}

/**
 * Yields the selected messages in batches, which may be empty. They are decompressed, and those of a queue keep their
 * order. `queues` come from `AdminRequests.queuesAt`. @throws GantryError if a broker refuses, or does not answer
 */
export async function* scanTopic(
  requests: AdminRequests,
  queues: readonly QueueRange[],
  wanted: MessageSelection,
  { maxHeldBytes = MAX_HELD_BYTES, onPacked, progress, signal }: ScanOptions = {},
): AsyncGenerator<ScannedMessage[], void> {
  const rests = await restsOf(requests, queues, wanted);
  const total = sumBy(rests, ({ end, next }) => Math.max(0, end - next));
  let [done, heldBytes] = [0, 0];
  const fill = async (rest: Rest): Promise<void> => {
    heldBytes -= rest.heldBytes;
    rest.heldBytes = 0;
    while (rest.held.length === 0 && rest.next < rest.end) {
      throwIfAborted(signal);
      await pullInto(requests, rest, wanted);
    }
    heldBytes += rest.heldBytes;
    rest.nextMs = rest.held.at(-1)?.storeTimestamp ?? Number.POSITIVE_INFINITY;
    progress?.(Math.min(done, total), total);
  };
  // The queues that have records left, the one with the earliest last.
  const line: Rest[] = [];
  const enqueue = (rest: Rest): void => {
    if (rest.held.length === 0) return;
    const place = placeIn(line, rest.nextMs);
    if (heldBytes > maxHeldBytes && place < line.length) {
      heldBytes -= rest.heldBytes;
      Object.assign(rest, { next: rest.held.at(-1)!.queueOffset, held: [], heldBytes: 0 });
    }
    line.splice(place, 0, rest);
  };
  for (const rest of rests.toReversed()) {
    await fill(rest);
    enqueue(rest);
  }
  let [batch, batchBytes]: [ScannedMessage[], number] = [[], 0];
  for (let rest = line.pop(); rest !== undefined; rest = line.pop()) {
    if (rest.held.length === 0) await fill(rest);
    const record = rest.held.pop();
    for (const message of record === undefined ? [] : membersOf(record, onPacked)) {
      done++;
      if (!isInRange(message, wanted) || !hasContent(message, wanted)) continue;
      batch.push(Object.assign(message, { brokerName: rest.queue.brokerName }));
      batchBytes += message.body.length;
    }
    if (rest.held.length === 0 || batchBytes > MAX_BATCH_BYTES) {
      yield batch;
      [batch, batchBytes] = [[], 0];
    }
    if (rest.held.length === 0) await fill(rest);
    else rest.nextMs = rest.held.at(-1)!.storeTimestamp;
    enqueue(rest);
  }
}

/** Returns the index behind all queues whose next record is not older. */
function placeIn(line: readonly Rest[], ms: number): number {
  return firstReached(0, line.length, (at) => line[at]!.nextMs < ms);
}

function membersOf(record: StoredMessage, onPacked: ScanOptions['onPacked']): StoredMessage[] {
  try {
    return unpacked(record);
  } catch (error) {
    onPacked?.(errorText(error));
    return [record];
  }
}

/** The id of a static topic's queue would be taken for that of a logic queue without `lo`. */
function fieldsOf({ brokerName, queueId, topic }: QueueRange) {
  return { topic, queueId, bname: brokerName, lo: false };
}

async function restsOf(requests: AdminRequests, all: readonly QueueRange[], wanted: MessageSelection): Promise<Rest[]> {
  const { offset = 0, since, until } = wanted;
  const restOf = async (queue: QueueRange): Promise<Rest> => {
    const search = async (timestamp: number, boundaryType: string): Promise<number> => {
      const fields = { ...fieldsOf(queue), timestamp: Math.max(0, timestamp), boundaryType };
      return Number((await requests.ask(queue.address, 'SEARCH_OFFSET_BY_TIMESTAMP', fields)).ext['offset']);
    };
    // RocketMQ 4 finds the message that is nearest in time. So both ends have a margin, and each message is checked.
    const next = Math.max(queue.minOffset, offset, since === undefined ? 0 : await search(since - 1, 'LOWER'));
    const end = Math.min(lastEndOf(queue, wanted), until === undefined ? Infinity : (await search(until, 'UPPER')) + 1);
    return { queue, next, end, held: [], heldBytes: 0, nextMs: 0 };
  };
  const queues = all.filter((one) => one.queueId === (wanted.queue ?? one.queueId) && one.minOffset < one.maxOffset);
  const rests: Rest[] = [];
  for (let at = 0; at < queues.length; at += SEARCHES_AT_ONCE) {
    rests.push(...(await Promise.all(queues.slice(at, at + SEARCHES_AT_ONCE).map(restOf))));
  }
  return rests;
}

function lastEndOf({ maxOffset }: QueueRange, { endOffset = maxOffset }: MessageSelection): number {
  return Math.min(maxOffset, endOffset);
}

async function pullInto(requests: AdminRequests, rest: Rest, wanted: MessageSelection): Promise<void> {
  const { queue } = rest;
  const end = lastEndOf(queue, wanted);
  const maxMsgNums = Math.min(PULL_MESSAGES, end - rest.next);
  const fields = { ...fieldsOf(queue), consumerGroup: TOOLS_GROUP, queueOffset: rest.next, maxMsgNums };
  const { next, records } = await requests.pull(queue.address, fields);
  if (next <= rest.next) {
    const place = `${queue.topic} queue ${queue.queueId} of ${queue.brokerName}`;
    throw new GantryError(
      'RESPONSE',
      `${place} gives no message at the offset ${rest.next}, although it had one there`,
    );
  }
  rest.held = decodeMessages(records)
    .filter(({ queueOffset }) => queueOffset < end)
    .reverse();
  rest.heldBytes = records.length;
  rest.next = next;
  // The search by time may have stopped among messages of the same time.
  if (next >= rest.end && (rest.held[0]?.storeTimestamp ?? Infinity) < (wanted.until ?? 0))
    rest.end = Math.min(end, next + 1);
}
