// Takes messages for one pop from one queue. RocketMQ calls this popMsgFromQueue.
//
//   lock ─► find the start offset ─► select ─► copy ─► store the check point ─► move the offset ─► unlock
//           (a reset, the group's, or a new group's)   └ if that fails, take nothing
//
// A visit waits only for data from disk. If it has to wait, the queue stays locked until the data arrives and the pop
// continues.

import { type GantryError, viewOf } from '../../../common/index.ts';
import { MATCH_ALL } from '../../../filter/index.ts';
import {
  addItem,
  messageOffsetsItem,
  type PopCheckPoint,
  RecordOutcome,
  RecordView,
  readRecord,
  retryFlagOf,
  startOffsetItem,
  Verify,
} from '../../../message/index.ts';
import { MAX_ANSWER_BYTES } from '../../../remoting/index.ts';
import { GetMessageStatus, type GetRequest, type GetResult } from '../../../store/index.ts';
import { reportFailure } from '../../base/longpolling/failed-request.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { GuardedRead } from '../../state/filter/guarded-read.ts';
import { ownRetries } from '../../state/subscription/shared-retry-topics.ts';
import type { PoppedMessages } from '../delivery/read-offsets.ts';
import { INIT_MIN, type Pop, type PopStage } from './pop.ts';
import type { PopQueue } from './pop-queue.ts';
import type { RetryRecords } from './retry-records.ts';
import { MAX_UNACKNOWLEDGED } from './unstored-pops.ts';

export type VisitContext = Pick<
  BrokerContext,
  | 'config'
  | 'consumers'
  | 'delivery'
  | 'failStop'
  | 'findings'
  | 'groups'
  | 'logger'
  | 'offsets'
  | 'pop'
  | 'store'
  | 'traffic'
>;

/** What a visit needs from the pop processor. */
export interface VisitDependencies {
  readonly context: VisitContext;
  readonly retries: RetryRecords;
  takeResult(): GetResult;
  giveResult(result: GetResult): void;
  /** Is called when a visit that had to wait is finished. */
  goOn(pop: Pop): void;
}

export class QueueVisit implements PoppedMessages {
  readonly #deps: VisitDependencies;
  readonly #pop: Pop;
  readonly #stage: PopStage;
  readonly #queue: PopQueue;
  readonly #request: GetRequest;
  #result: GetResult | undefined;
  /** It is set while the members of the group differ in their filters. */
  #guard: GuardedRead | undefined = undefined;
  #step: () => boolean;
  #hasMoved = false;
  /**
   * True if the visit reads messages a second time, because their pop is kept in unstored-pops.ts and was not
   * acknowledged in time.
   */
  #isAgain = false;
  /** The `queue.generation` at which the visit started to read. */
  #generation: number | undefined;

  constructor(deps: VisitDependencies, pop: Pop, stage: PopStage, queue: PopQueue) {
    this.#deps = deps;
    this.#pop = pop;
    this.#stage = stage;
    this.#queue = queue;
    this.#step = this.#begin;
    const { topic, queueId } = queue;
    this.#request = { topic, queueId, offset: 0, maxMessages: 1, maxBytes: MAX_ANSWER_BYTES, filter: pop.wants.filter };
  }

  /**
   * Returns true if the visit is finished. Otherwise it continues later and calls `goOn`. The caller must have locked
   * the queue.
   */
  run(): boolean {
    try {
      // The topic was deleted or the offset reset during the wait: the data would be out of date.
      const isOver = this.#generation !== undefined && this.#generation !== this.#queue.generation;
      if (!isOver && !this.#step()) return false;
    } catch (error) {
      this.#failed(error);
    }
    this.#end();
    return true;
  }

  readonly #ready = (error?: GantryError): void => {
    if (error !== undefined) {
      // Retention has just deleted these messages: skip them.
      if (error.code !== 'REMOVED') this.#failed(error);
      this.#end();
    } else if (!this.run()) return;
    this.#deps.goOn(this.#pop);
  };

  /** The pop goes on with its other queues, unless the error is a broken invariant. */
  #failed(error: unknown): void {
    const { topic, group, queueId } = this.#queue;
    // A pop that finds nothing may run again immediately. This pop would only hit the same error, so mark its repeats
    // as used up.
    this.#pop.emptyRuns = Number.POSITIVE_INFINITY;
    reportFailure(
      this.#deps.context.logger,
      this.#deps.context.failStop,
      `a pop of ${group} from ${topic} queue ${queueId}`,
      error,
    );
  }

  #end(): void {
    if (this.#result !== undefined) this.#deps.giveResult(this.#result);
    this.#result = undefined;
    this.#queue.unlock();
  }

  // --- Find the start offset

  #begin(): boolean {
    const { offsets } = this.#deps.context.delivery;
    const queue = this.#queue;
    const { committed } = queue;
    const offset = offsets.ofPop(queue, committed < 0 ? -1 : Math.max(committed, queue.latest), this);
    return offset < 0 ? this.#findBeginning() : this.#beginAt(offset);
  }

  restartAt(offset: number): void {
    const queue = this.#queue;
    this.#deps.context.pop.order.clearBlock(queue.topic, queue.group, queue.queueId);
    queue.clear();
    queue.commit(offset);
    queue.forgetInFlight();
  }

  #findBeginning(): boolean {
    const beginning = this.#deps.context.delivery.offsets.beginning(this.#queue, this.#pop.wants.initMode === INIT_MIN);
    if (typeof beginning === 'number') return this.#beginNew(beginning);
    this.#generation = this.#queue.generation;
    beginning.then((offset) => {
      this.#step = () => this.#beginNew(offset);
      this.#ready();
    }, this.#ready);
    return false;
  }

  #beginNew(offset: number): boolean {
    this.#queue.commit(offset);
    return this.#beginAt(Math.max(offset, this.#queue.latest));
  }

  #beginAt(offset: number): boolean {
    const { context } = this.#deps;
    const pop = this.#pop;
    const queue = this.#queue;
    const { group, topic, queueId } = queue;
    const { attemptId, invisibleTimeMs, isOrder } = pop.wants;
    if (isOrder) {
      // Unlike in RocketMQ, the messages of a blocked queue are not added to `pop.rest`. That would wake other pops,
      // which would find the queue blocked too.
      if (context.pop.order.isBlocked(attemptId, topic, group, queueId, invisibleTimeMs)) return true;
      queue.forgetInFlight();
    }
    if (pop.isFull) {
      pop.rest += context.store.maxOffsetInQueue(topic, queueId) - offset;
      return true;
    }
    const request = this.#request;
    const due = isOrder ? undefined : context.pop.unstored.due(queue);
    const { room } = pop;
    this.#isAgain = due !== undefined;
    request.offset = due?.offset ?? offset;
    request.maxMessages = Math.min(room, due?.count ?? room);
    request.maxBytes = pop.maxAnswerBytes - pop.bodyBytes;
    request.filter = this.#isAgain ? MATCH_ALL : ownRetries(context, topic, group, pop.wants.filter);
    const difference = this.#isAgain ? undefined : context.consumers.differences.of(group, pop.topic);
    this.#guard = difference?.guardOf(pop.filter, (filter) => ownRetries(context, topic, group, filter));
    this.#generation = queue.generation;
    this.#step = this.#select;
    return this.#select();
  }

  // --- Read

  #resultOf(): GetResult {
    this.#result ??= this.#deps.takeResult();
    return this.#result;
  }

  #select(): boolean {
    const { context } = this.#deps;
    const queue = this.#queue;
    const request = this.#request;
    const result = this.#resultOf();
    const { store } = context;
    const guard = this.#guard;
    if (!(guard?.select(store, request, result, this.#ready) ?? store.select(request, result, this.#ready)))
      return false;
    if (guard?.isBlocked) return this.#leaveToOthers();
    const { status, nextBeginOffset } = result;
    const isLost =
      status === GetMessageStatus.OFFSET_TOO_SMALL ||
      status === GetMessageStatus.OFFSET_OVERFLOW_BADLY ||
      status === GetMessageStatus.OFFSET_FOUND_NULL;
    if (isLost && !this.#hasMoved && !this.#isAgain) {
      // The group's offset is outside the queue, so the read begins again at the nearest valid offset. The check
      // point will start there too. RocketMQ keeps the invalid offset as its start, so its offset differences can be
      // negative.
      this.#hasMoved = true;
      if (nextBeginOffset > request.offset && !this.#pop.wants.isOrder) {
        context.pop.queues.add(queue, request.offset, nextBeginOffset, 0);
      } else {
        queue.clear();
        queue.commit(nextBeginOffset);
        this.#generation = queue.generation;
      }
      request.offset = nextBeginOffset;
      return this.#select();
    }
    if (result.count === 0) return this.#nothing(result);
    if (!this.#pop.reserveRoom(result.totalBytes, this.#pop.bodyBytes)) {
      this.#pop.rest += result.maxOffset - request.offset;
      return true;
    }
    this.#step = this.#copy;
    this.#pop.reserve(result.totalBytes);
    return this.#copy();
  }

  /**
   * Wakes the other members' pops for a message that this pop doesn't want. That is done once for each message.
   * Otherwise two members would wake each other without end for a message that only a third one wants.
   */
  #leaveToOthers(): boolean {
    const queue = this.#queue;
    if (queue.offeredOffset === this.#request.offset) return true;
    queue.offeredOffset = this.#request.offset;
    this.#deps.context.pop.waiting.notifyEachFilter(this.#pop.topic, queue.group, this.#pop.filter);
    return true;
  }

  #copy(): boolean {
    const pop = this.#pop;
    const result = this.#result!;
    if (!this.#deps.context.store.copyRecords(result, pop.body, pop.bodyBytes, this.#ready)) return false;
    // All records were damaged.
    if (result.count === 0) return this.#nothing(result);
    // The client is gone; the messages would be hidden although nobody receives them.
    if (!pop.isWanted) return true;
    return this.#take(result);
  }

  /** Moves past messages that don't match or no longer exist. RocketMQ calls this addCkMock. */
  #nothing(result: GetResult): boolean {
    if (this.#isAgain) {
      // The message no longer exists, so nobody can acknowledge it.
      this.#deps.context.pop.unstored.ack(this.#queue, [this.#request.offset]);
      return true;
    }
    const { status, nextBeginOffset, maxOffset } = result;
    const isPassed =
      status === GetMessageStatus.NO_MATCHED_MESSAGE ||
      status === GetMessageStatus.OFFSET_FOUND_NULL ||
      status === GetMessageStatus.MESSAGE_WAS_REMOVING;
    if (isPassed && nextBeginOffset > this.#request.offset) {
      if (this.#pop.wants.isOrder) this.#queue.commit(nextBeginOffset);
      else this.#deps.context.pop.queues.add(this.#queue, this.#request.offset, nextBeginOffset, 0);
    }
    this.#pop.rest += maxOffset - nextBeginOffset;
    if (isPassed && maxOffset > nextBeginOffset) this.#pop.hasMore = true;
    return true;
  }

  // --- Take the messages

  #take(result: GetResult): boolean {
    const { context, retries } = this.#deps;
    const pop = this.#pop;
    const { isRetry } = this.#stage;
    const { group, topic, queueId } = this.#queue;
    const { offset } = this.#request;
    const { count, nextBeginOffset, maxOffset } = result;
    if (this.#isAgain) this.#takeAgain(result);
    else if (!(pop.wants.isOrder ? this.#takeInOrder(result) : this.#takeWithCheckPoint(result))) {
      pop.rest += count;
      return true;
    }
    pop.starts = addItem(pop.starts, startOffsetItem(topic, queueId, offset));
    pop.offsets = addItem(pop.offsets, messageOffsetsItem(topic, queueId, result.queueOffsets, count));
    pop.rest += maxOffset - nextBeginOffset;
    pop.count += count;
    pop.batched += result.batched;
    const start = pop.bodyBytes;
    pop.bodyBytes += result.totalBytes;
    if (isRetry && !context.config.popResponseReturnActualRetryTopic) {
      const { invisibleTimeMs, topic: asked } = pop.wants;
      const handle = `${offset} ${pop.popTime} ${invisibleTimeMs} ${pop.reviveQueueId} ${retryFlagOf(topic)} ${context.config.brokerName}`;
      const records = retries.recode(pop.body, start, pop.bodyBytes, asked, handle);
      pop.bodyBytes = start;
      const at = pop.reserve(records.length);
      pop.body.set(records, at);
      pop.bodyBytes += records.length;
    }
    // A batch that is stored as one record is acknowledged as one message, so it counts once here. RocketMQ counts each
    // of its members, so in RocketMQ the count keeps growing until it blocks the queue.
    if (!this.#isAgain) {
      context.pop.queues.notePopTime(pop.popTime);
      this.#queue.inFlight += count;
      const untilMs = pop.popTime + pop.wants.invisibleTimeMs;
      this.#queue.open.add(pop.popTime, result.queueOffsets[0]!, count, untilMs, pop.channel);
    }
    this.#queue.usedMs = pop.popTime;
    this.#queue.lastPosition = result.positions[count - 1]!;
    const entry = context.offsets.of(group, topic);
    if (pop.wants.isOrder) context.delivery.awaitsCommit(pop, entry, queueId, result);
    context.delivery.count(entry, result);
    return true;
  }

  /**
   * Makes messages invisible again when they are popped a second time from their own queue. It raises `reconsumeTimes`
   * in the answer's bytes, so the client sees the same count as if they had come through the retry topic.
   */
  #takeAgain({ count, queueOffsets, sizes }: GetResult): void {
    const { body, bodyBytes, popTime, wants } = this.#pop;
    const view = viewOf(body);
    const record = new RecordView();
    for (let i = 0, at = bodyBytes; i < count; at += sizes[i++]!) {
      const retries = this.#deps.context.pop.unstored.poppedAgain(
        this.#queue,
        queueOffsets[i]!,
        popTime + wants.invisibleTimeMs,
      );
      if (readRecord(body, view, at, at + sizes[i]!, Verify.STRUCTURE, record) !== RecordOutcome.RECORD) continue;
      view.setInt32(record.storeHostEnd, record.reconsumeTimes + retries);
    }
  }

  #takeInOrder(result: GetResult): boolean {
    const pop = this.#pop;
    const queue = this.#queue;
    const { attemptId, invisibleTimeMs } = pop.wants;
    const { group, topic, queueId } = queue;
    const counts = this.#deps.context.pop.order.popped(
      attemptId,
      topic,
      group,
      queueId,
      pop.popTime,
      invisibleTimeMs,
      offsetsOf(result, 0),
    );
    if (counts !== '') pop.orderCounts = addItem(pop.orderCounts, counts);
    queue.commit(this.#request.offset);
    return true;
  }

  /** Returns false if the check point could not be stored. */
  #takeWithCheckPoint(result: GetResult): boolean {
    const { config, offsets, pop: pops, store } = this.#deps.context;
    const pop = this.#pop;
    const queue = this.#queue;
    const { offset } = this.#request;
    const { count, nextBeginOffset } = result;
    // The next offset can fail to advance only in a damaged batch queue, because its units store their own offsets.
    if (nextBeginOffset <= offset) {
      pop.refused = `queue ${queue.queueId} of ${queue.topic} is corrupt at offset ${offset}`;
      return false;
    }
    // After a reset of the offset, two pops in the same millisecond could begin at the same offset. Their check points
    // would have the same key, so the second pop takes nothing. RocketMQ calls this a mergeKey conflict.
    if (queue.lastStart === offset && queue.lastPopTime === pop.popTime) return false;
    const ck: PopCheckPoint = {
      startOffset: offset,
      popTime: pop.popTime,
      invisibleTimeMs: pop.wants.invisibleTimeMs,
      bitMap: 0,
      num: count,
      queueId: queue.queueId,
      topic: queue.topic,
      group: queue.group,
      reviveOffset: 0,
      offsetDiffs: offsetsOf(result, offset),
      brokerName: config.brokerName,
      rePutTimes: undefined,
      suspend: false,
    };
    offsets.starts.poppedFrom(ck, store.deletedBelow(ck.topic));
    const { popRefusal } = pops.revive.log.sink;
    if (popRefusal !== undefined) {
      if (!pops.unstored.add(ck, queue, nextBeginOffset)) {
        pop.refused = `${popRefusal}, and ${MAX_UNACKNOWLEDGED} messages of this queue are not acknowledged`;
        return false;
      }
    } else if (!pops.buffer.add(ck, pop.reviveQueueId, queue, nextBeginOffset)) {
      if (!pops.revive.checkPoint(ck, pop.reviveQueueId, pop.wants)) {
        const lacksEscape = store.config.brokerRole === 'SLAVE' && !config.enableRemoteEscape;
        pop.refused = lacksEscape ? 'this slave acts as master, and enableRemoteEscape is false' : pops.revive.reason;
        return false;
      }
      pop.logEnd = pops.revive.logEnd;
      pops.revive.commit(queue, pops.queues.add(queue, offset, nextBeginOffset, -1));
    }
    queue.lastStart = offset;
    queue.lastPopTime = pop.popTime;
    this.#deps.context.traffic.checkPointed(pop.topic, queue.group, 1);
    return true;
  }
}

/** Returns the queue offsets of the messages found, minus `base`. */
function offsetsOf({ count, queueOffsets }: GetResult, base: number): number[] {
  const offsets = new Array<number>(count);
  for (let i = 0; i < count; i++) offsets[i] = queueOffsets[i]! - base;
  return offsets;
}
