// POP_MESSAGE (200050) delivers a group's next messages, which must be acknowledged in time. RocketMQ calls this
// PopMessageProcessor.
//
//   checks ─► visit each queue (queue-visit.ts) ─► answer, when the check points are safe
//             │ retry topics come first or last
//             └ nothing is found, and the client may wait ─► the pop is held (pop-long-polling.ts)
//
// This path allocates one object for each pop and each queue visit, and none for a message.

import { isSlaveRole, newMap } from '../../../common/index.ts';
import { POP_ORDER_REVIVE_QUEUE } from '../../../message/index.ts';
import { isOrderedByKey, isSystemGroup, ORDER_ATTRIBUTE, ownRetryDelays } from '../../../protocol/index.ts';
import {
  AnswerBody,
  type Channel,
  type ExtFields,
  FrameWriter,
  type Request,
  RequestCode,
  ResponseCode,
} from '../../../remoting/index.ts';
import { GetResult, isInForce, PutMessageStatus } from '../../../store/index.ts';
import { reportFailure } from '../../base/longpolling/failed-request.ts';
import { Polling, sentAt } from '../../base/longpolling/waiting-request.ts';
import type { HandlerRegistry } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { MATCH_NONE } from '../../state/filter/member-filters.ts';
import { tooManyWait } from '../../state/refusal-remarks.ts';
import type { SubscriptionGroupConfig } from '../../state/subscription/subscription-group-config.ts';
import type { TopicConfig } from '../../state/topic/topic-config.ts';
import { OVERTIME_MS } from '../delivery/read-permissions.ts';
import { waitsForSpace } from '../unordered/last-space.ts';
import { KeyVisit } from './key-visit.ts';
import { INIT_MIN, MAX_OWN_BODY_BYTES, POP, Pop, type PopRunner, type PopStage } from './pop.ts';
import { PopFilters } from './pop-filters.ts';
import { isOrderedPop } from './pop-order.ts';
import { stagesOf } from './pop-stages.ts';
import { QueueVisit } from './queue-visit.ts';
import { RetryRecords } from './retry-records.ts';
import type { VisitContext, VisitDependencies } from './visit-dependencies.ts';

/** A pop waits at most this long for its check point, whatever the settings are. Its client would give up on it later. */
const MAX_SYNC_WAIT_MS = 5000;

type Context = VisitContext & Pick<BrokerContext, 'isGiven' | 'peerClock' | 'quotas' | 'random' | 'stats'>;

const SPARE_RESULTS = 32;
/** The number of body buffers kept for reuse. */
const SPARE_BODIES = 8;
const HUNDRED = 100;
/**
 * To choose the queue at which a pop begins, `#turnOf` compares two queues. It prefers the second if the first has been
 * popped further in the log by more than MIN_LEAD_BYTES and less than MAX_LEAD_BYTES. Queues that are further apart
 * could not share their reads from disk anyway.
 */
const MIN_LEAD_BYTES = 256 * 1024;
const MAX_LEAD_BYTES = 64 * 1024 * 1024;
/** The texts that the log shows for a pop that found nothing, indexed by the enum Polling. */
const WAITS = ['it waits', 'too many wait', 'its time is over', 'it does not wait'] as const;
/**
 * A pop that waited for the disk and found nothing may have missed a message that arrived meanwhile. So it checks the
 * queues up to this many times before it begins its long poll.
 */
const MAX_EMPTY_RUNS = 3;
/** The bytes reserved for a response header, not counting its variable strings. */
const HEADER_ROOM = 1024;

export class PopMessageProcessor implements PopRunner, VisitDependencies {
  readonly context: Context;
  readonly retries: RetryRecords = new RetryRecords();
  readonly #filters: PopFilters;
  readonly #results: GetResult[] = [];
  readonly #bodies: Buffer[] = [];
  /** Counts the pops, to spread their check points over the revive queues. RocketMQ calls this ckMessageNumber. */
  #pops = 0;
  #arrivals = 0;
  /**
   * For each connection and group, the serial number of the newest pop at the time when the consumer left the group, or
   * reported that it is busy or paused. Its pops up to that number must not wait for messages.
   */
  readonly #dismissed = new WeakMap<Channel, Map<string, number>>();

  constructor(context: Context) {
    this.context = context;
    this.#filters = new PopFilters(context.clock);
    context.consumers.differences.onChange((topic, group) => context.pop.waiting.notifyEachFilter(topic, group));
  }

  register(registry: HandlerRegistry): void {
    registry.register(RequestCode.POP_MESSAGE, (request) => this.#handle(request));
  }

  /**
   * Answers the waiting pops of a consumer that leaves its group. Its pops that are currently reading will not start to
   * wait either.
   */
  dismiss(channel: Channel, group: string): void {
    const { groups, pop, quotas } = this.context;
    if (!groups.has(group)) return;
    this.#dismissed.getOrInsertComputed(channel, newMap).set(group, this.#arrivals);
    const isDismissed = (request: unknown): boolean => request instanceof Pop && this.#isDismissed(request);
    pop.waiting.release(group, isDismissed);
    quotas.deliveries.answerAll(isDismissed);
  }

  #isDismissed({ channel, group, serial }: Pop): boolean {
    return serial <= (this.#dismissed.get(channel)?.get(group) ?? 0);
  }

  #handle(request: Request): void {
    const { header } = request;
    const group = header.name('consumerGroup');
    const topic = header.name('topic');
    const filter = this.#filters.of(topic, header.get('exp'), header.get('expType'), request.channel);
    const isOrder = isOrderedPop(header, this.context.groups, group);
    const isLease = header.bool('gantryLease', false);
    // A consumer that has left the order to its group runs its messages side by side, so it gets one of each key or queue.
    const ofGroup = isLease && !header.bool('order', false) ? 'key' : undefined;
    const order = isOrder ? (header.get('gantryOrder') ?? ofGroup) : undefined;
    if (order !== undefined && order !== 'key' && order !== 'queue') {
      request.respond(ResponseCode.INVALID_PARAMETER, 'gantryOrder must be key or queue', POP.noFields);
      return;
    }
    const pop = new Pop(this, request, {
      group,
      topic,
      // As in RocketMQ, a numeric field that is missing from the request counts as 0.
      queueId: Math.max(-1, header.intOr('queueId', 0)),
      maxMessages: header.intOr('maxMsgNums', 0),
      invisibleTimeMs: header.longOr('invisibleTime', 0),
      pollTimeMs: header.longOr('pollTime', 0),
      bornTime: sentAt(header.longOr('bornTime', 0), this.context.peerClock.now()),
      start:
        header.intOr('initMode', 0) === INIT_MIN ? 'first' : header.bool('gantryNewOnly', false) ? 'end' : 'default',
      isOrder,
      order,
      isLease,
      attemptId: header.get('attemptId'),
      filter: filter ?? MATCH_NONE,
    });
    if (this.context.config.enablePopLog) {
      this.#log(pop, `of ${pop.channel.remoteAddress} for ${pop.maxMessages} messages`);
    }
    if (!this.context.delivery.permits(request, POP, pop)) return;
    if (filter === undefined) {
      request.respond(ResponseCode.SUBSCRIPTION_PARSE_FAILED, "parse the consumer's subscription failed", POP.noFields);
      return;
    }
    const state = header.get('gantryState');
    if (state !== undefined) return this.#hasNoRoom(request, pop, state === 'busy');
    pop.serial = ++this.#arrivals;
    if (order === 'key') this.#orderByKey(this.context.delivery.permissions.group);
    this.context.delivery.accept(request, pop);
    this.#begin(pop);
  }

  /**
   * Handles a pop with which a consumer only reports that it is busy or paused. The consumer's waiting pops are
   * answered empty, because they would take messages that an idle consumer could process right away.
   */
  #hasNoRoom(request: Request, { channel, group, topic }: Pop, isBusy: boolean): void {
    const { clock, pop } = this.context;
    this.dismiss(channel, group);
    if (isBusy) pop.queues.of(topic, group, 0).busyMs = clock.now();
    request.respond(ResponseCode.POLLING_TIMEOUT, 'NO_MESSAGE_IN_QUEUE', POP.noFields);
  }

  /**
   * Switches an unordered group to ordering by sharding key, at a consumer's request. A group that is already ordered
   * stays as it is, because only an administrator may weaken its order.
   */
  #orderByKey(group: SubscriptionGroupConfig): void {
    const { groups, store } = this.context;
    if (group.consumeMessageOrderly || group.attributes.has('lite.bind.topic')) return;
    if (isSystemGroup(group.groupName) || isSlaveRole(store.config.brokerRole)) return;
    const ordered = { ...group, consumeMessageOrderly: true, attributes: new Map([[`+${ORDER_ATTRIBUTE}`, 'key']]) };
    this.context.unordered.updating(ordered);
    groups.update([ordered]);
  }

  /** Resumes a waiting pop. Permissions are checked again. */
  resume(pop: Pop): void {
    if (this.context.config.enablePopLog) this.#log(pop, 'looks again');
    if (this.#isDismissed(pop)) {
      pop.lackedBytes = 0;
      pop.settle();
      this.putOff(pop, true);
    } else if (this.context.delivery.readmits(pop)) this.#begin(pop);
  }

  /** Begins a pass over the queues, for a pop whose permissions have just been checked. */
  #begin(pop: Pop): void {
    const { clock, config, delivery, offsets, random, unordered } = this.context;
    const { group, topic } = delivery.permissions;
    const { isOrder } = pop.wants;
    if (pop.wants.isLease) pop.leasingGroup = this.context.groups.find(pop.group);
    pop.isByKey = isOrder && isOrderedByKey(this.context.groups.find(pop.group));
    pop.maxRetries = group.retryMaxTimes;
    if (!delivery.admits(pop)) return;
    unordered.popped(pop.group, topic, isOrder);
    offsets.starts.popped(pop.group, clock.now());
    const chance = random.int(HUNDRED);
    const byPriority =
      topic.attributes.get('message.type') === 'PRIORITY' && !isOrder && chance < priorityFactor(group);
    const reviveQueueId = isOrder ? POP_ORDER_REVIVE_QUEUE : this.#pops++ % config.reviveQueueNum;
    if (pop.body.length === 0) pop.body = this.#bodies.pop() ?? pop.body;
    // As in RocketMQ, each queue of a priority topic stands for one priority, and the highest one always comes first.
    const turn = byPriority ? 0 : this.#turnOf(pop, topic, chance);
    const firstQueue = byPriority ? undefined : this.#queueAt(0, turn, topic.readQueueNums);
    pop.begin(clock.now(), reviveQueueId, turn, stagesOf(this.context, pop, topic, chance, firstQueue));
    this.goOn(pop);
  }

  /**
   * Answers a pop without messages, because its quota is used up or its proxy has no memory for the messages. If the
   * pop had waited, a new message may have woken it, so another pop is woken for that message.
   */
  putOff(pop: Pop, hasWaited: boolean): void {
    const { roomFields } = pop;
    pop.answer(
      ResponseCode.POLLING_TIMEOUT,
      'NO_MESSAGE_IN_QUEUE',
      roomFields ? { ...fieldsOf(pop), ...roomFields } : { ...POP.noFields, gantryOrder: orderOf(pop) },
    );
    if (hasWaited) this.passOn(pop);
  }

  passOn({ group, queueId, topic }: Pop): void {
    this.context.pop.waiting.notify(topic, group, queueId);
  }

  /**
   * Chooses the queue at which a pop begins, and returns it as a value for `Pop.turn`. Normally the choice is random,
   * as in RocketMQ. That is costly for a backlog that is larger than the page cache. The messages of all queues are
   * mixed in the log, so if the queues drift apart, each of them reads the same blocks from disk again. So with such a
   * backlog, two queues are compared, and the pop begins at the one whose last popped message comes earlier in the log.
   */
  #turnOf(pop: Pop, topic: TopicConfig, chance: number): number {
    const { store } = this.context;
    const { queues } = this.context.pop;
    if (pop.queueId >= 0 || topic.readQueueNums < 2) return chance;
    const positionOf = (turn: number): number =>
      queues.of(pop.topic, pop.group, this.#queueAt(0, turn, topic.readQueueNums)).lastPosition;
    const other = this.#pops % HUNDRED;
    const otherPosition = positionOf(other);
    if (store.watermarks.wrote - otherPosition <= store.config.gantryReadCacheBytes) return chance;
    const lead = positionOf(chance) - otherPosition;
    return lead > MIN_LEAD_BYTES && lead < MAX_LEAD_BYTES ? other : chance;
  }

  /** Visits the remaining queues, and then answers the pop or lets it wait. */
  goOn(pop: Pop): void {
    try {
      this.#visitRest(pop);
    } catch (error) {
      const remark = reportFailure(
        this.context.logger,
        this.context.failStop,
        `a pop of ${pop.group} from ${pop.topic}`,
        error,
      );
      this.#refuse(pop, ResponseCode.SYSTEM_ERROR, remark);
    }
  }

  #visitRest(pop: Pop): void {
    const { stages } = pop;
    const { failStop } = this.context;
    while (pop.stage < stages.length && failStop.failure === undefined) {
      const stage = stages[pop.stage]!;
      const visits = stage.only >= 0 ? 1 : stage.queues;
      // As in RocketMQ, retry topics that come last are skipped once the pop has enough messages.
      const isEnough = stage.isLast === true ? pop.count > 0 : pop.isFull;
      const isSkipped =
        pop.visit === 0 && ((stage.isRetry && pop.stage > 0 && isEnough) || this.#isPrepared(pop, stage));
      if (pop.visit >= visits || isSkipped) {
        pop.stage++;
        pop.visit = 0;
        continue;
      }
      if (!this.#visit(pop, stage, this.#queueOf(pop, stage))) {
        pop.hasWaited = true;
        return;
      }
    }
    // Once an assertion has failed anywhere in the broker, pops are refused: they neither get messages nor wait.
    if (failStop.failure === undefined) this.#end(pop);
    else this.#refuse(pop, ResponseCode.SYSTEM_ERROR, failStop.failure.message);
  }

  #isPrepared({ group }: Pop, { keys, queues, topic }: PopStage): boolean {
    const { pop: pops } = this.context;
    return keys === 'prepare' && !pops.leases.awaitsUnknown && pops.keys.matchesOffsets(topic, group, queues);
  }

  #queueOf(pop: Pop, { only, queues }: PopStage): number {
    const visit = pop.visit++;
    return only >= 0 ? only : this.#queueAt(visit, pop.turn, queues);
  }

  /** As RocketMQ does, a pop visits the queues from the highest priority down, rotated by `turn`. */
  #queueAt(visit: number, turn: number, queues: number): number {
    return ((this.context.config.priorityOrderAsc ? queues - 1 - visit : visit) + turn) % queues;
  }

  /**
   * Takes messages from one queue for a pop. Returns false if that must wait for the disk or for a lock; `goOn` is then
   * called later.
   */
  #visit(pop: Pop, stage: PopStage, queueId: number): boolean {
    const { config, pop: pops, store } = this.context;
    const { topic } = stage;
    if (stage.keys === 'take') return KeyVisit.run(this, pop);
    const queue = pops.queues.of(topic, pop.group, queueId);
    const at = Math.max(queue.latest, queue.committed);
    if (at >= 0 && !pop.wants.isOrder && !queue.hasReset && pops.pending.handouts.dueAgain(queue) === undefined) {
      // Fast path: the queue need not be locked if it has no new messages, or if the pop already has enough.
      const left = store.maxOffsetInQueue(topic, queueId) - at;
      if (left === 0 || (left > 0 && pop.isFull)) {
        pop.rest += left;
        return true;
      }
    }
    const keys = stage.keys && pops.order.byKey.peek(queue);
    if (keys?.lowest === at && keys.isVerified && !queue.hasReset && !pops.leases.awaitsUnknown) return true;
    if (!queue.tryLock()) {
      if (pop.wants.isOrder) {
        // An ordered pop waits for the lock, whereas RocketMQ skips the queue. The lock may be held by an earlier
        // attempt of this same pop, whose answer the client has given up on. Skipping would leave the client waiting
        // for messages that were handed to that attempt.
        pop.visit--;
        queue.whenFree(() => this.goOn(pop));
        return false;
      }
      pop.rest += this.#behind(topic, queueId, queue.latest, queue.committed);
      queue.whenFree(() => this.#isFree(pop));
      return true;
    }
    const isTooMuch = config.enablePopMessageThreshold && queue.jobs.inFlight > config.popInflightMessageThreshold;
    if ((isTooMuch || waitsForSpace(store, queue.jobs)) && !queue.hasReset) {
      queue.unlock();
      pop.rest += this.#behind(topic, queueId, queue.latest, queue.committed);
      return true;
    }
    return new QueueVisit(this, pop, stage, queue).run();
  }

  /**
   * Called when a queue that a pop has skipped is unlocked. If the pop is still running, it will look again before it
   * waits. Otherwise one of the group's waiting pops is woken to read the queue.
   */
  #isFree(pop: Pop): void {
    pop.hasWaited = true;
    this.passOn(pop);
  }

  /** Returns the number of messages in a queue that the group has not popped yet. */
  #behind(topic: string, queueId: number, latest: number, committed: number): number {
    const { store } = this.context;
    const offset = Math.max(latest, committed);
    return store.maxOffsetInQueue(topic, queueId) - (offset < 0 ? store.minOffsetInQueue(topic, queueId) : offset);
  }

  takeResult(): GetResult {
    return this.#results.pop() ?? new GetResult();
  }

  giveResult(result: GetResult): void {
    if (this.#results.length < SPARE_RESULTS) this.#results.push(result);
  }

  // --- Answers

  #end(pop: Pop): void {
    const { pop: pops, stats } = this.context;
    pop.settle(pop.count, pop.body, 0, pop.bodyBytes);
    if (pop.count > 0) {
      stats.getFound++;
      if (pop.rest > 0) this.passOn(pop);
      this.#found(pop);
      return;
    }
    stats.getMissed++;
    pop.releaseMemory();
    if (pop.refused !== undefined) {
      // Unlike RocketMQ, we don't deliver messages without a check point, because they would never be redelivered.
      this.#refuse(pop, ResponseCode.SYSTEM_ERROR, `the check point of this pop cannot be stored: ${pop.refused}`);
      return;
    }
    if (!pop.isWanted) {
      this.#giveBody(pop);
      pop.forget();
      // Wake the next pop for the remaining messages.
      if (pop.rest > 0) this.passOn(pop);
      return;
    }
    if (pop.lackedBytes > 0) {
      this.#giveBody(pop);
      const leftMs = Math.min(pop.deadline - this.context.peerClock.now(), pop.pollTimeMs);
      pop.awaitRoom(leftMs + OVERTIME_MS);
      return;
    }
    if (pop.hasWaited && ++pop.emptyRuns < MAX_EMPTY_RUNS) {
      this.#giveBody(pop);
      this.resume(pop);
      return;
    }
    pop.hasMore ||= pop.isOutOfTime;
    pop.emptyRuns = 0;
    pop.diskWaitMs = 0;
    const mayWait = pop.wants.maxMessages > 0 && !this.#isDismissed(pop);
    const polling = mayWait ? pops.waiting.polling(pop, pop.pollTimeMs) : Polling.NOT_POLLING;
    if (this.context.config.enablePopLog) this.#log(pop, WAITS[polling]);
    if (polling === Polling.HELD) {
      pop.channel.meter?.waits(pop.opaque);
      this.#giveBody(pop);
      // A pop is woken immediately only if the filter has skipped messages and more follow. RocketMQ wakes one whenever
      // messages are left, which is a busy loop while a queue is locked or has too many unacknowledged messages.
      if (pop.hasMore) this.passOn(pop);
      return;
    }
    this.#giveBody(pop);
    if (polling === Polling.FULL) {
      pop.answer(ResponseCode.POLLING_FULL, tooManyWait(this.context.config), fieldsOf(pop));
    } else {
      pop.answer(ResponseCode.POLLING_TIMEOUT, 'NO_MESSAGE_IN_QUEUE', fieldsOf(pop));
    }
  }

  /** Answers a pop for which no memory has become free. */
  giveUp(pop: Pop): void {
    pop.answer(ResponseCode.POLLING_TIMEOUT, 'the broker has no memory for the messages now', fieldsOf(pop));
    this.passOn(pop);
  }

  #found(pop: Pop): void {
    const body = takeLongBody(pop);
    const send = preparedAnswer(pop, body);
    this.#giveBody(pop);
    if (pop.logEnd === 0) {
      send();
      body?.release();
      return;
    }
    const { clock, pop: pops, store } = this.context;
    let isAnswered = false;
    // The pop is in force by now. If a late sync refused it, its messages would stay hidden, and lose an attempt.
    const settle = (status: PutMessageStatus, reason: string): void => {
      if (isAnswered) return;
      isAnswered = true;
      timer?.cancel();
      if (isInForce(status)) send();
      else this.#refuse(pop, ResponseCode.SYSTEM_ERROR, `the check point of this pop cannot be stored: ${reason}`);
      body?.release();
    };
    const mayWaitTooLong = Math.max(store.config.syncFlushTimeout, store.config.slaveTimeout) > MAX_SYNC_WAIT_MS;
    const timer = mayWaitTooLong ? clock.after(MAX_SYNC_WAIT_MS, () => settle(PutMessageStatus.PUT_OK, '')) : undefined;
    pops.revive.log.park(pop.logEnd, 'synced', { settle });
  }

  #log({ group, queueId, topic }: Pop, what: string): void {
    this.context.logger.info(`pop of ${group} from ${topic} queue ${queueId}: ${what}`);
  }

  #refuse(pop: Pop, code: number, remark: string): void {
    this.#giveBody(pop);
    pop.refuse({ code, remark });
  }

  #giveBody(pop: Pop): void {
    const { body } = pop;
    pop.body = NO_BODY;
    if (body.length > MAX_OWN_BODY_BYTES) pop.channel.memory?.slabs.give(body);
    else if (body.length > 0 && this.#bodies.length < SPARE_BODIES) this.#bodies.push(body);
  }
}

/**
 * Detaches a large body from its pop, so that the socket can send the buffer without copying it. Returns undefined if
 * the body is small or the connection can't do that.
 */
function takeLongBody(pop: Pop): AnswerBody | undefined {
  const { local, memory } = pop.channel;
  if (pop.body.length <= MAX_OWN_BODY_BYTES || memory === undefined || local !== undefined) return undefined;
  const body = new AnswerBody(memory, pop.body, pop.bodyBytes);
  pop.body = NO_BODY;
  pop.releaseMemory();
  return body;
}

/**
 * Builds the response of a pop, and returns the function that sends it. The body is `long` if that is given, and
 * otherwise a copy of the pop's buffer.
 */
function preparedAnswer(pop: Pop, long: AnswerBody | undefined): () => void {
  if (long !== undefined) {
    const head = new FrameWriter();
    head.begin(ResponseCode.SUCCESS, pop.opaque);
    head.fields(fieldsOf(pop));
    head.endHeader('FOUND');
    head.endFrame(long.bytes.length);
    return () => pop.sendWithBody(head.take().bytes, long);
  }
  const found = pop.body.subarray(0, pop.bodyBytes);
  if (pop.channel.local !== undefined) {
    const body = Buffer.from(found);
    return () => pop.answer(ResponseCode.SUCCESS, 'FOUND', fieldsOf(pop), body);
  }
  const writer = new FrameWriter(pop.channel.slabs);
  writer.ensure(HEADER_ROOM + pop.offsets.length + pop.starts.length + pop.bodyBytes);
  writer.response(ResponseCode.SUCCESS, pop.opaque, 'FOUND', fieldsOf(pop), found);
  const { bytes, slab } = writer.take();
  return () => pop.send(bytes, slab);
}

function fieldsOf(pop: Pop): ExtFields {
  return {
    popTime: pop.popTime,
    invisibleTime: pop.wants.invisibleTimeMs,
    reviveQid: pop.reviveQueueId,
    restNum: pop.rest,
    startOffsetInfo: pop.starts,
    msgOffsetInfo: pop.offsets,
    orderCountInfo: pop.wants.isOrder ? pop.orderCounts : undefined,
    gantryOrder: orderOf(pop),
    gantryOrderly: pop.leasingGroup?.consumeMessageOrderly,
    gantryRetries: pop.leasingGroup?.retryMaxTimes,
    gantryRetryDelaysMs: pop.leasingGroup && ownRetryDelays(pop.leasingGroup)?.join(),
  };
}

/**
 * Returns whether the pop was ordered by sharding key or by queue. Only a client that has asked for a particular order
 * is told.
 */
function orderOf({ isByKey, wants }: Pop): string | undefined {
  return wants.order && (isByKey ? 'key' : 'queue');
}

/**
 * Returns the percentage of a priority topic's pops that follow the priorities. RocketMQ calls this
 * SubscriptionGroupConfig#getPriorityFactor.
 */
function priorityFactor({ attributes }: SubscriptionGroupConfig): number {
  return Number(attributes.get('priority.factor') ?? HUNDRED);
}

const NO_BODY = Buffer.alloc(0);
