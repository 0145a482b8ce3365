// Takes messages for one pop from one queue. RocketMQ calls this popMsgFromQueue.
//
//   lock ─► find the start offset ─► select ─► copy ─► store the check point ─► move the offset ─► unlock
//           (a reset, the group's, or a new group's)   └ if that fails, take nothing
//
// A visit waits only for data from disk. If it has to wait, the queue stays locked until the data arrives and the pop
// continues.

import { type GantryError, guarded } from '../../../common/index.ts';
import {
  addItem,
  messageOffsetsItem,
  offsetOrderCountItem,
  queueOrderCountItem,
  startOffsetItem,
} from '../../../message/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import { MAX_ANSWER_BYTES } from '../../../remoting/index.ts';
import { type Cursor, GetMessageStatus, type GetRequest, type GetResult } from '../../../store/index.ts';
import type { GuardedRead } from '../../state/filter/guarded-read.ts';
import { keepFirst } from '../delivery/keep-first.ts';
import type { PoppedMessages } from '../delivery/read-offsets.ts';
import { retryFilter } from '../delivery/retry-filter.ts';
import type { Handouts } from '../pending/handouts.ts';
import { countToTake } from '../popped/open-message.ts';
import type { PopQueue } from '../unordered/pop-queue.ts';
import { appendRecords, attemptsAt, raiseAttempts, recodeRetries, splitCopied } from './answer-records.ts';
import { isHeldByRetry } from './key-visit.ts';
import type { Pop, PopStage } from './pop.ts';
import type { VisitDependencies } from './visit-dependencies.ts';
import { reportVisitFailure } from './visit-dependencies.ts';

export class QueueVisit implements PoppedMessages {
  readonly #deps: VisitDependencies;
  readonly #handouts: Handouts;
  readonly #pop: Pop;
  readonly #stage: PopStage;
  readonly #queue: PopQueue;
  readonly #request: GetRequest;
  #cursor: Cursor | undefined;
  /**
   * Stops the read before a message that only other consumers of the group want. It is set only while their filters
   * differ.
   */
  #guard: GuardedRead | undefined = undefined;
  #step: () => boolean;
  #hasMoved = false;
  /**
   * True if the visit reads messages a second time, because they were not acknowledged in time and no check point could
   * be stored for them (unstored-pops.ts).
   */
  #isAgain = false;
  /**
   * The value of `queue.generation` when the read began. If it has changed since, the offset was reset or the topic
   * deleted, and the read is discarded.
   */
  #generation: number | undefined;

  constructor(deps: VisitDependencies, pop: Pop, stage: PopStage, queue: PopQueue) {
    this.#deps = deps;
    this.#handouts = deps.context.pop.pending.handouts;
    this.#pop = pop;
    this.#stage = stage;
    this.#queue = queue;
    this.#step = this.#begin;
    const { topic, queueId } = queue;
    this.#request = { topic, queueId, offset: 0, maxMessages: 1, maxBytes: MAX_ANSWER_BYTES, filter: pop.wants.filter };
  }

  /**
   * Runs the visit, and returns true if it is finished. Otherwise the visit has to wait, and calls `deps.goOn` when it
   * is done. The caller must have locked the queue.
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
      // REMOVED is not reported as a failure. It means that retention has just deleted these messages, so they are
      // skipped.
      if (error.code !== 'REMOVED') this.#failed(error);
      this.#end();
    } else if (!this.run()) return;
    this.#deps.goOn(this.#pop);
  };

  #failed(error: unknown): void {
    reportVisitFailure(this.#deps, this.#pop, `${this.#queue.topic} queue ${this.#queue.queueId}`, error);
  }

  #end(): void {
    if (this.#cursor !== undefined) this.#deps.giveResult(this.#cursor.result);
    this.#cursor = undefined;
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
    this.#handouts.restartAt(this.#queue, offset);
  }

  #findBeginning(): boolean {
    const beginning = this.#deps.context.delivery.offsets.beginning(this.#queue, this.#pop.wants.start);
    if (typeof beginning === 'number') return this.#beginNew(beginning);
    this.#generation = this.#queue.generation;
    beginning.then((offset) => {
      this.#step = () => this.#beginNew(offset);
      this.#ready();
    }, this.#ready);
    return false;
  }

  #beginNew(offset: number): boolean {
    this.#queue.isNew = true;
    this.#queue.commit(offset);
    return this.#beginAt(Math.max(offset, this.#queue.latest));
  }

  #beginAt(offset: number): boolean {
    const { context } = this.#deps;
    const pop = this.#pop;
    const queue = this.#queue;
    const { group, topic, queueId } = queue;
    const { isOrder, order } = pop.wants;
    if (isOrder && !this.#beginInOrder(offset)) return true;
    if (pop.isFull) {
      pop.rest += context.store.maxOffsetInQueue(topic, queueId) - offset;
      return true;
    }
    const request = this.#request;
    const due = isOrder ? undefined : this.#handouts.dueAgain(queue);
    const room = order === undefined ? pop.room : 1;
    this.#isAgain = due !== undefined;
    request.offset = due?.offset ?? offset;
    request.maxMessages = Math.min(room, due?.count ?? room);
    request.maxBytes = pop.maxAnswerBytes - pop.bodyBytes;
    request.filter = this.#isAgain ? MATCH_ALL : retryFilter(context, topic, group, pop.wants.filter);
    const difference = this.#isAgain ? undefined : context.consumers.differences.of(group, pop.topic);
    this.#guard = difference?.guardOf(pop.filter, (filter) => retryFilter(context, topic, group, filter));
    this.#generation = queue.generation;
    return this.#select();
  }

  /**
   * Prepares the queue for an ordered pop, and returns whether this visit should read it. After a group has switched
   * between ordering by queue and ordering by sharding key, messages that consumers received before the switch still
   * block the queue.
   */
  #beginInOrder(offset: number): boolean {
    const handouts = this.#handouts;
    const pop = this.#pop;
    const queue = this.#queue;
    const isByKey = this.#stage.keys !== undefined;
    const isBlocked =
      handouts.isBlockedByQueue(queue, pop.wants, isByKey) ||
      (!isByKey && isHeldByRetry(this.#deps.context, pop, queue.queueId));
    if (!isBlocked && isByKey) {
      handouts.enterOrderByKey(queue);
      return false;
    }
    if (!isBlocked && handouts.leaveOrderByKey(queue, offset)) return true;
    // Unlike in RocketMQ, the messages of a blocked queue are not added to `pop.rest`, the number of messages left to
    // pop. That would wake other pops, which would find the queue blocked too.
    pop.areKeysBlocked = true;
    return false;
  }

  // --- Read

  /**
   * Runs `step` when a call to the store has finished. Returns true if the visit is finished, and false if it has to
   * wait and continues later.
   */
  #continueAfter(call: Promise<void> | undefined, step: () => boolean): boolean {
    this.#step = step;
    if (call === undefined) return this.#step();
    const { clock, failStop } = this.#deps.context;
    const beganMs = clock.monotonic();
    const ready = guarded(failStop, (error?: GantryError) => {
      this.#pop.diskWaitMs += clock.monotonic() - beganMs;
      this.#ready(error);
    });
    call.then(() => ready(), ready);
    return false;
  }

  #select(): boolean {
    this.#cursor ??= this.#deps.context.store.cursor(this.#deps.takeResult());
    const cursor = this.#cursor;
    const request = this.#request;
    const selecting = this.#guard === undefined ? cursor.select(request) : this.#guard.select(cursor, request);
    return this.#continueAfter(selecting, this.#selected);
  }

  #selected(): boolean {
    const { context } = this.#deps;
    const queue = this.#queue;
    const request = this.#request;
    const { result } = this.#cursor!;
    if (this.#guard?.isBlocked) return this.#leaveToOthers();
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
    this.#pop.reserve(result.totalBytes);
    return this.#continueAfter(this.#cursor!.copy(this.#pop.body, this.#pop.bodyBytes), this.#copied);
  }

  /**
   * Wakes the other members' pops for a message that this pop doesn't want. That is done once for each message.
   * Otherwise two members would wake each other without end for a message that only a third member wants.
   */
  #leaveToOthers(): boolean {
    const queue = this.#queue;
    if (queue.offeredOffset === this.#request.offset) return true;
    queue.offeredOffset = this.#request.offset;
    this.#deps.context.pop.waiting.notifyEachFilter(this.#pop.topic, queue.group, this.#pop.filter);
    return true;
  }

  #copied(): boolean {
    const pop = this.#pop;
    const { result } = this.#cursor!;
    splitCopied(pop, result, this.#request);
    // Nothing is left if all records were corrupt, or were batches without a message at or after the wanted offset.
    if (result.count === 0) return this.#nothing(result);
    // The client is gone, so nothing is taken. Otherwise the messages would become invisible although nobody receives
    // them.
    if (!pop.isWanted) return true;
    if (this.#stage.isRetry && !this.#isAgain && !this.#applyLateResults(result)) return true;
    if (pop.wants.isOrder || this.#stage.isRetry) this.#separateLastAttempt(result);
    if (result.count > 0) return this.#take(result);
    pop.rest += result.maxOffset - this.#request.offset;
    return true;
  }

  /**
   * A consumer may report a result after its lease (an invisible time that it keeps renewing) has expired and a retry
   * has been stored. This applies such results to the retries that were just read. If the first retries belong to
   * messages that have succeeded after all, it moves the group's offset past them and returns false, and the pop reads
   * again.
   */
  #applyLateResults(result: GetResult): boolean {
    const { queues } = this.#deps.context.pop;
    const pop = this.#pop;
    const { positions, sizes } = result;
    const isFirstDone = this.#handouts.lateResultOf(positions[0]!) === 'done';
    for (let i = 0, at = pop.bodyBytes; i < result.count; at += sizes[i++]!) {
      const reported = this.#handouts.lateResultOf(positions[i]!);
      if ((reported === 'done') !== isFirstDone) keepFirst(result, i);
      else if (reported === 'unseen') raiseAttempts(pop.body, at, sizes[i]!, -1);
    }
    if (!isFirstDone) return true;
    queues.add(this.#queue, this.#request.offset, result.nextBeginOffset, 0);
    pop.hasMore = true;
    return false;
  }

  /**
   * An unordered retry that follows a reported failure is not separated. Its message has not crashed the consumer, and
   * the consumers that report failures run their handlers side by side anyway. Each pop waits for a sync, so the last
   * attempts after an outage would otherwise need one sync each.
   */
  #separateLastAttempt(result: GetResult): void {
    const pop = this.#pop;
    const { attemptId, isOrder } = pop.wants;
    const { positions, queueOffsets, sizes } = result;
    const last = this.#handouts.lastByQueue(this.#queue);
    let end = pop.bodyBytes;
    const attemptsOf = (i: number): number | undefined => {
      end += sizes[i]!;
      if (isOrder) return last?.attemptsOf(queueOffsets[i]!, attemptId) ?? 0;
      const isSuspect = this.#isAgain || positions[i]! < this.#queue.suspectBelow;
      return isSuspect ? attemptsAt(pop.body, end - sizes[i]!, sizes[i]!) : undefined;
    };
    keepFirst(result, countToTake(pop, result.count, attemptsOf));
  }

  /**
   * Handles a read that has found nothing. The group's offset moves past messages that don't match the filter or no
   * longer exist. RocketMQ calls this addCkMock.
   */
  #nothing(result: GetResult): boolean {
    if (this.#isAgain) {
      this.#handouts.giveUp(this.#queue, this.#request.offset);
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
    const { context } = this.#deps;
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
    const start = pop.bodyBytes;
    const ordered = pop.wants.isOrder ? this.#handouts.lastByQueue(this.#queue) : undefined;
    appendRecords(pop, result, ordered?.messages);
    if (isRetry) recodeRetries(this.#deps, pop, start, topic, offset);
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
    const { body, bodyBytes, handout } = this.#pop;
    for (let i = 0, at = bodyBytes; i < count; at += sizes[i++]!) {
      raiseAttempts(body, at, sizes[i]!, this.#handouts.takeAgain(this.#queue, queueOffsets[i]!, handout));
    }
  }

  /**
   * Records a pop that is ordered by queue. The answer tells the client how often each message was delivered before,
   * and the lowest of these counts.
   */
  #takeInOrder(result: GetResult): boolean {
    const pop = this.#pop;
    const { topic, queueId } = this.#queue;
    // Only a pop that takes at most one message of each queue is recorded as a lease (a pop that its consumer keeps
    // renewing). After a failover, adoption.ts concludes from a lease that all earlier messages are finished.
    const isLease = pop.wants.isLease && pop.wants.order !== undefined;
    this.#handouts.takeByQueue(this.#queue, offsetsOf(result, 0), { ...pop.handout, isLease });
    let least = Number.MAX_SAFE_INTEGER;
    for (const { attempts, offset } of this.#handouts.lastByQueue(this.#queue)!.unfinished) {
      if (attempts > 1) {
        pop.orderCounts = addItem(pop.orderCounts, offsetOrderCountItem(topic, queueId, offset, attempts - 1));
      }
      least = Math.min(least, attempts - 1);
    }
    pop.orderCounts = addItem(pop.orderCounts, queueOrderCountItem(topic, queueId, least));
    this.#queue.commit(this.#request.offset);
    return true;
  }

  /** Records an unordered pop. Returns false if its check point could not be stored. */
  #takeWithCheckPoint(result: GetResult): boolean {
    const pop = this.#pop;
    const queue = this.#queue;
    const start = this.#request.offset;
    // After a reset of the offset, two pops in the same millisecond could begin at the same offset. Their check points
    // would have the same key, so the second pop takes nothing. RocketMQ calls this a mergeKey conflict.
    if (queue.lastStart === start && queue.lastPopTime === pop.popTime) return false;
    const taken = { pop, queue, start, next: result.nextBeginOffset, distances: offsetsOf(result, start) };
    const refusal = this.#handouts.take(taken, pop.handout);
    pop.refused ??= refusal;
    return refusal === undefined;
  }
}

/** Returns the queue offsets of the messages found, minus `base`. */
function offsetsOf({ count, queueOffsets }: GetResult, base: number): number[] {
  const offsets = new Array<number>(count);
  for (let i = 0; i < count; i++) offsets[i] = queueOffsets[i]! - base;
  return offsets;
}
