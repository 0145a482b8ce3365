// Works out which part of a logic queue a pull reads, and translates the response to logic offsets. At the end of an
// older part, the client is sent to the next one. RocketMQ has this in PullMessageProcessor.

import { type ExtFields, ResponseCode } from '../../../remoting/index.ts';
import { itemAt, type LogicQueue } from './mapping-context.ts';
import {
  findItem,
  findNext,
  hasEnd,
  type LogicQueueMappingItem,
  logicOffsetOf,
  maxOffsetFromMapping,
  queueOffsetOf,
} from './topic-queue-mapping.ts';

/** The offsets in a pull response. */
export interface QueuePlace {
  nextBeginOffset: number;
  minOffset: number;
  maxOffset: number;
}

/** The same place in logic offsets, with the response code. */
export interface LogicPlace extends QueuePlace {
  code: number;
}

export class MappedPull {
  readonly queue: LogicQueue;
  /** The part of the logic queue that is read. */
  readonly item: LogicQueueMappingItem;
  /** The requested offset, in the logic queue and in the physical queue. */
  readonly logicOffset: number;
  readonly queueOffset: number;

  /** @throws GantryError RESPONSE (responseCode 1) if no part has a known start */
  constructor(queue: LogicQueue, logicOffset: number) {
    this.queue = queue;
    this.logicOffset = logicOffset;
    this.item = itemAt(queue, logicOffset);
    this.queueOffset = queueOffsetOf(this.item, logicOffset);
  }

  get isHere(): boolean {
    return this.item.bname === this.queue.detail.bname;
  }

  /** Returns the difference that clients add to the offsets of messages. RocketMQ calls this computeOffsetDelta. */
  get offsetDelta(): number {
    return this.item.logicOffset - this.item.startOffset;
  }

  /** Returns the response fields that make a client repeat the request. */
  samePlace(): ExtFields {
    const { logicOffset } = this;
    return {
      maxOffset: logicOffset,
      minOffset: logicOffset,
      nextBeginOffset: logicOffset,
      offsetDelta: 0,
      suggestWhichBrokerId: 0,
    };
  }

  /** Returns how many messages may be requested at most. */
  limit(maxMessages: number): number {
    const { item } = this;
    return hasEnd(item) ? Math.min(item.endOffset - item.startOffset, maxMessages) : maxMessages;
  }

  /** Translates an offset to commit. Returns undefined if the offset's part is on another broker. */
  committed(logicOffset: number): { queueId: number; offset: number } | undefined {
    const item = findItem(this.queue.items, logicOffset);
    if (item === undefined || item.bname !== this.queue.detail.bname) return undefined;
    return { queueId: item.queueId, offset: queueOffsetOf(item, logicOffset) };
  }

  /**
   * Translates the offsets of a response to logic offsets. `answered` is the response code for the physical queue. If
   * the pull has found no message, the code may change too. A client at the end of an older part is sent on to the next
   * part, and a client before the first message of a part is sent to that message.
   */
  placeOf(answered: number, place: QueuePlace): LogicPlace {
    const { items, leader } = this.queue;
    let { item } = this;
    let code = answered;
    let { nextBeginOffset, minOffset, maxOffset } = place;
    const { queueOffset } = this;
    if (code !== ResponseCode.SUCCESS) {
      if (queueOffset < minOffset) {
        const isEarliest = findItem(items, 0)!.gen === item.gen;
        code = isEarliest ? ResponseCode.PULL_OFFSET_MOVED : ResponseCode.PULL_RETRY_IMMEDIATELY;
        nextBeginOffset = minOffset;
      } else if (leader!.gen === item.gen) {
        // Unlike Gantry, RocketMQ also tries to move on from the newest part, so a client beyond its end waits there
        // instead of being sent back.
        if (queueOffset > maxOffset && code === ResponseCode.PULL_OFFSET_MOVED) nextBeginOffset = maxOffset;
      } else if (queueOffset >= maxOffset) {
        const next = findNext(items, item);
        // If there is no next part yet, its start isn't decided.
        code = next === undefined ? ResponseCode.PULL_NOT_FOUND : ResponseCode.PULL_RETRY_IMMEDIATELY;
        if (next !== undefined) {
          item = next;
          nextBeginOffset = next.startOffset;
          minOffset = next.startOffset;
          maxOffset = next.startOffset;
        }
      }
    }
    if (hasEnd(item)) nextBeginOffset = Math.min(nextBeginOffset, roomOf(items, item));
    return {
      code,
      nextBeginOffset: logicOffsetOf(item, nextBeginOffset),
      minOffset: logicOffsetOf(item, Math.max(item.startOffset, minOffset)),
      maxOffset: Math.max(logicOffsetOf(item, maxOffset), maxOffsetFromMapping(items)),
    };
  }
}

/**
 * Returns the queue offset up to which a part that has ended may be read. That offset can be past the part's
 * `endOffset`, because messages may have arrived while the end was being decided. Unlike Gantry, RocketMQ sends the
 * client back to `endOffset`, and so delivers these messages again and again.
 */
function roomOf(items: readonly LogicQueueMappingItem[], item: LogicQueueMappingItem): number {
  const next = findNext(items, item);
  if (next === undefined) return item.endOffset;
  // A later part may use the same physical queue again.
  const again = items.find((one) => one.gen > item.gen && one.bname === item.bname && one.queueId === item.queueId);
  const room = queueOffsetOf(item, next.logicOffset);
  return again === undefined ? room : Math.max(item.endOffset, Math.min(room, again.startOffset));
}
