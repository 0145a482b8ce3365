// Stores the records that the revive service produces: the retry of an unacknowledged message, or a new check point if
// that retry has to be tried again later. RocketMQ calls these reviveRetry and rePutCK. Unlike in RocketMQ, a message
// with a delay level is not delayed again.

import { errorText } from '../../../../common/index.ts';
import {
  type PopCheckPoint,
  PropertyName,
  parseProperties,
  popRetryTopic,
  propertiesTextInJavaOrder,
  rePutTimesOf,
  reviveTimeOf,
  type StoredMessage,
} from '../../../../message/index.ts';
import { isRetryTopic } from '../../../../protocol/index.ts';
import { PutMessageStatus, PutResult, putStatusName } from '../../../../store/index.ts';
import { type InternalMessage, toPutRequest } from '../../../base/internal-put.ts';
import { MessageState } from '../../popped/open-message.ts';
import { buildPopRetry, type EndedDelivery, FIRST_POP_TIME, popRetryTopicOf } from '../../popped/retry-message.ts';
import { makeRetryTopic, missingRetryQueues, retryQueueOf } from '../../popped/retry-topics.ts';
import { Job, Place, stateOf } from '../job.ts';
import type { ReviveState } from './revive-state.ts';

/** A put returns this instead of an offset if the store accepts nothing at the moment. */
export const LATER = -1;
/** A put returns this if the store will never accept this record. */
export const NEVER = -2;
/**
 * The seconds to wait after the first, second and each further failure to revive a message. RocketMQ calls them
 * ckRewriteIntervalsInSeconds.
 */
const INTERVALS_S = [10, 20, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200];
/** The capacity of the Java map in which RocketMQ puts the properties. It determines their order. */
const MAP_CAPACITY = 16;

export class RetryPut {
  readonly #state: ReviveState;
  readonly #result = new PutResult();

  constructor(state: ReviveState) {
    this.#state = state;
  }

  /**
   * Stores a retry of each message. Returns where the last retry ends in the log, or LATER if the store accepts nothing
   * at the moment, or NEVER if it rejects the record.
   */
  revive(ck: PopCheckPoint, messages: readonly StoredMessage[]): number {
    const { checkPoints, late, queues, store } = this.#state.deps;
    const isReported = stateOf(ck) === MessageState.FAILED;
    let end = NEVER;
    for (const message of messages) {
      const topic = this.retryTopicOf(ck, message);
      if (!this.isReady(topic, ck.group)) return LATER;
      const retry = buildPopRetry(this.#state.deps, topic, message, this.#deliveryOf(ck, message));
      // This precedes the put, because a queue that is made later would know nothing of this retry.
      const queue = queues.of(topic, ck.group, retry.queueId);
      end = this.#put(retry);
      if (end < 0) return end;
      if (!isReported) queue.suspectBelow = store.watermarks.wrote;
      const isOwnRecord = checkPoints.log.sink === store && message.topic === ck.topic && messages.length === 1;
      if (ck.isLease && isOwnRecord) late.revived(ck, message.queueOffset, this.#result.wroteOffset);
    }
    return end;
  }

  #deliveryOf({ group, lastError, popTime, suspend }: PopCheckPoint, message: StoredMessage): EndedDelivery {
    const countsUnseen = this.#state.deps.late.ofRetry(message.physicalOffset) === 'unseen';
    return { group, popTime, attempts: suspend ? 0 : 1, lastError, countsUnseen };
  }

  /** Returns whether the retry of this message was already stored before the last restart. @throws GantryError IO. */
  async isDone(ck: PopCheckPoint, message: StoredMessage): Promise<boolean> {
    const { earlier, deps } = this.#state;
    const topic = this.retryTopicOf(ck, message);
    const queues = deps.topics.select(topic)?.writeQueueNums ?? 0;
    if (queues === 0) return false;
    const tries = message.reconsumeTimes + (ck.suspend ? 0 : 1);
    return await earlier.has(
      topic,
      retryQueueOf(deps, topic, ck.group, message.queueId),
      message,
      tries,
      reviveTimeOf(ck),
    );
  }

  /** Returns the topic for the retry of a message. As in RocketMQ, a message from a retry topic stays in that topic. */
  retryTopicOf(ck: PopCheckPoint, message?: StoredMessage): string {
    if (isRetryTopic(ck.topic)) return ck.topic;
    const { deps } = this.#state;
    if (message === undefined) return popRetryTopic(ck.topic, ck.group, deps.config.enableRetryTopicV2);
    return popRetryTopicOf(deps, ck.topic, message, this.#deliveryOf(ck, message));
  }

  /**
   * Stores the check point again for some of its messages, so that the revive queue can move past the old record.
   * Returns where the new record ends in the log, or LATER if the store accepts nothing at the moment, or NEVER if it
   * rejects the record. `failed` is true if reviving failed; the next try is then delayed by the next entry of
   * INTERVALS_S.
   */
  putAgain(ck: PopCheckPoint, messages: readonly number[], reviveQueueId: number, failed: boolean): number {
    const now = this.#state.deps.clock.now();
    const times = rePutTimesOf(ck);
    const startOffset = messages.reduce((a, b) => Math.min(a, b), Number.MAX_SAFE_INTEGER);
    const waitMs = INTERVALS_S[Math.min(times, INTERVALS_S.length - 1)]! * 1000;
    // The wait is counted from now. RocketMQ adds it to the old deadline, and so tries several times in a row if that
    // deadline is long past.
    const invisibleTimeMs = failed ? Math.max(ck.invisibleTimeMs, now - ck.popTime) + waitMs : ck.invisibleTimeMs;
    const again: PopCheckPoint = {
      ...ck,
      bitMap: 0,
      // Acknowledgements refer to a check point by its start offset. So the start offset stays the same while
      // acknowledgements may still come.
      startOffset: failed ? startOffset : ck.startOffset,
      num: messages.length,
      offsetDiffs: messages.map((offset) => offset - (failed ? startOffset : ck.startOffset)),
      invisibleTimeMs,
      rePutTimes: failed ? String(times + 1) : ck.rePutTimes,
      reviveOffset: 0,
    };
    const { checkPoints, jobs } = this.#state.deps;
    if (checkPoints.checkPointAgain(again, reviveQueueId)) {
      jobs.postponed(ck, messages, new Job(again, reviveQueueId, Place.CHECK_POINT, checkPoints.recordEnd));
      return checkPoints.recordEnd;
    }
    const { status } = checkPoints.result;
    const isLater = status !== PutMessageStatus.WHEEL_TIMER_MSG_ILLEGAL && status !== PutMessageStatus.MESSAGE_ILLEGAL;
    if (isLater) this.#state.warnings.warn('later', `revive waits: ${putStatusName(status)} ${checkPoints.reason}`);
    return isLater ? LATER : NEVER;
  }

  /**
   * Returns whether reviving this check point has failed as often as RocketMQ allows, so that its remaining messages
   * must be dropped.
   */
  isExhausted(ck: PopCheckPoint): boolean {
    return this.#state.deps.config.skipWhenCKRePutReachMaxTimes && rePutTimesOf(ck) >= INTERVALS_S.length;
  }

  #put(message: InternalMessage): number {
    const { warnings, deps } = this.#state;
    const request = toPutRequest(message, deps.storeHost);
    request.isOwn = true;
    request.properties = Buffer.from(propertiesTextInJavaOrder(inJavaOrder(message.properties), MAP_CAPACITY), 'utf8');
    request.propertiesEnd = request.properties.length;
    const result = this.#result;
    deps.checkPoints.log.put(request, result);
    switch (result.status) {
      case PutMessageStatus.PUT_OK:
        return result.wroteOffset + result.wroteBytes;
      case PutMessageStatus.MESSAGE_ILLEGAL:
      case PutMessageStatus.PROPERTIES_SIZE_EXCEEDED:
        warnings.warn(`never ${message.topic}`, `revive: ${message.topic} cannot take a message: ${result.reason}`);
        return NEVER;
      default:
        warnings.warn('later', `revive waits: ${putStatusName(result.status)} ${result.reason}`);
        return LATER;
    }
  }

  /** Returns whether the retry topic exists, is on disk and has the required number of queues. */
  isReady(topic: string, group: string): boolean {
    return !this.#state.deps.topics.isUnsaved(topic) && missingRetryQueues(this.#state.deps, topic, group) === 0;
  }

  /** Creates a retry topic or adds its missing queues. Returns false if that is not possible at the moment. */
  async makeReady(topic: string, group: string): Promise<boolean> {
    try {
      await makeRetryTopic(this.#state.deps, topic, group);
    } catch (error) {
      this.#state.warnings.warn('topic', `revive waits, ${topic} cannot be made: ${errorText(error)}`);
      return false;
    }
    return true;
  }
}

/**
 * Returns the properties in the order in which RocketMQ inserts them into its map: the tag, then the others as a
 * decoded message has them, then the two that reviving adds. The order of insertion affects the stored bytes.
 */
function inJavaOrder(properties: ReadonlyMap<string, string>): Map<string, string> {
  const ordered = new Map<string, string>();
  const tag = properties.get(PropertyName.TAGS);
  if (tag !== undefined) ordered.set(PropertyName.TAGS, tag);
  const own = new Map(properties);
  const last = [FIRST_POP_TIME, PropertyName.ORIGIN_GROUP].map((name) => [name, own.get(name)] as const);
  for (const [name] of last) own.delete(name);
  for (const [name, value] of parseProperties(propertiesTextInJavaOrder(own))) ordered.set(name, value);
  for (const [name, value] of last) if (value !== undefined) ordered.set(name, value);
  return ordered;
}
