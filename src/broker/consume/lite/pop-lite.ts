// Handles POP_LITE_MESSAGE (200070): returns the next messages from those lite topics of a parent that have new
// messages for the client. RocketMQ calls this PopLiteMessageProcessor.
//
//   checks ─► events of the client ─► read each queue that is not blocked ─► record as delivered ─► response
//               │ no messages, and the client may wait ─► wait for an event or the deadline (LiteHold)
//
// Only acknowledgements move the group's offset, so unacknowledged messages are never lost.

import { type Clock, errorText, reportBroken } from '../../../common/index.ts';
import { POP_ORDER_REVIVE_QUEUE } from '../../../message/index.ts';
import { type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { GetMessageStatus, type GetResult } from '../../../store/index.ts';
import { Polling, sentAt } from '../../base/longpolling/waiting-request.ts';
import type { HandlerRegistry } from '../../base/requests/handler-registry.ts';
import { recordsOf, selectLater } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { tooManyWait } from '../../state/refusal-remarks.ts';
import { keepFirst } from '../delivery/keep-first.ts';
import { OVERTIME_MS, type ReadWay } from '../delivery/read-permissions.ts';
import { ReadRequest } from '../delivery/read-request.ts';
import { countToTake } from '../popped/open-message.ts';
import type { HeldPop } from './lite-hold.ts';
import { bindTopicOf, isLiteTopic } from './lite-metadata.ts';
import type { ClientGroup } from './lite-subscriptions.ts';

type Context = Pick<
  BrokerContext,
  | 'clock'
  | 'config'
  | 'delivery'
  | 'failStop'
  | 'groups'
  | 'lite'
  | 'logger'
  | 'offsets'
  | 'peerClock'
  | 'stats'
  | 'store'
>;

const LITE_POP: ReadWay = {
  code: RequestCode.POP_LITE_MESSAGE,
  kind: 'pop',
  isLite: true,
  unknownGroup: 'refuse',
  noFields: {},
  checkTopic(topic) {
    const { topicName } = topic;
    if (isLiteTopic(topic)) return undefined;
    return { code: ResponseCode.INVALID_PARAMETER, remark: `the topic [${topicName}] message type not match` };
  },
  checkGroup(group, { askedTopic }) {
    if (bindTopicOf(group) === askedTopic) return undefined;
    return { code: ResponseCode.INVALID_PARAMETER, remark: `subscription bind topic not match, ${group.groupName}` };
  },
};

/** A pop reads no more queues once its response has this many bytes. */
const MAX_POP_BYTES = 4 * 1024 * 1024;

/** The fields of the request. */
interface Wants extends ClientGroup {
  readonly topic: string;
  readonly maxMessages: number;
  readonly invisibleTime: number;
  readonly pollTime: number;
  readonly bornTime: number;
  readonly attemptId: string | undefined;
}

/** Messages from one queue. */
interface Taken {
  readonly bytes: Uint8Array;
  readonly counts: readonly number[];
}

export class PopLiteProcessor {
  readonly #context: Context;
  /**
   * Holds the queues that a pop is reading, by `queue@group`. A value is true if another pop wanted the same queue
   * meanwhile.
   */
  readonly #busy = new Map<string, boolean>();

  constructor(context: Context) {
    this.#context = context;
  }

  register(registry: HandlerRegistry): void {
    registry.register(RequestCode.POP_LITE_MESSAGE, (request) => this.#handle(request));
  }

  #handle(request: Request): void {
    const { header } = request;
    const now = this.#context.peerClock.now();
    const pop = new Pop(this, request, {
      clientId: header.required('clientId'),
      group: header.required('consumerGroup'),
      topic: header.required('topic'),
      maxMessages: header.int('maxMsgNum'),
      invisibleTime: header.long('invisibleTime'),
      pollTime: header.long('pollTime'),
      bornTime: sentAt(header.longOr('bornTime', 0), now),
      attemptId: header.get('attemptId'),
    });
    if (!this.#context.delivery.permits(request, LITE_POP, pop)) return;
    this.#context.delivery.accept(request, pop);
    this.#run(pop);
  }

  resume(pop: Pop): void {
    if (this.#context.delivery.readmits(pop)) this.#run(pop);
  }

  #run(pop: Pop): void {
    if (!this.#context.delivery.admits(pop)) return;
    this.#step(pop).catch((error: unknown) =>
      pop.refuse({ code: ResponseCode.SYSTEM_ERROR, remark: errorText(error) }),
    );
  }

  /** Answers a pop, or lets it wait. */
  async #step(pop: Pop): Promise<void> {
    const { clock, config, lite, peerClock } = this.#context;
    const { wants } = pop;
    const popTime = clock.now();
    const taken = await this.#take(pop, popTime);
    const body = Buffer.concat(taken.map(({ bytes }) => bytes));
    const counts = taken.flatMap((one) => one.counts);
    pop.settle(counts.length, body, 0, body.length);
    if (!pop.isWanted) {
      pop.forget();
      return;
    }
    const fields = { invisibleTime: wants.invisibleTime, popTime, reviveQid: POP_ORDER_REVIVE_QUEUE };
    if (taken.length > 0) {
      pop.answer(ResponseCode.SUCCESS, 'FOUND', { ...fields, orderCountInfo: counts.join(';') }, body);
      return;
    }
    pop.releaseMemory();
    if (pop.lackedBytes > 0) return pop.awaitRoom(pop.deadline - peerClock.now() + OVERTIME_MS);
    const polling = lite.hold.hold(pop, wants.pollTime);
    if (polling === Polling.HELD) pop.channel.meter?.waits(pop.opaque);
    if (polling !== Polling.HELD) {
      const code = polling === Polling.FULL ? ResponseCode.POLLING_FULL : ResponseCode.POLLING_TIMEOUT;
      const remark = polling === Polling.FULL ? tooManyWait(config) : 'NO_MESSAGE_IN_QUEUE';
      pop.answer(code, remark, { ...fields, orderCountInfo: '' });
    } else if (lite.events.hasNext(wants.clientId)) lite.hold.wake(wants.clientId);
    if (config.enableLitePopLog) {
      this.#context.logger.info(`lite pop of ${wants.clientId} waits: ${polling === Polling.HELD}`);
    }
  }

  /** Reads messages from the queues that have new messages for the client. RocketMQ calls this popByClientId. */
  async #take(pop: Pop, popTime: number): Promise<Taken[]> {
    const { clientId, group } = pop.wants;
    const maxMessages = pop.allowedMessages;
    const taken: Taken[] = [];
    pop.reserveLackingRoom();
    pop.isComplete = false;
    if (maxMessages <= 0) return taken;
    const done = new Set<string>();
    let left = maxMessages;
    let bytes = 0;
    this.#context.lite.events.asked(clientId);
    for (const queue of this.#newsOf(clientId)) {
      // Each queue is read only once, because a second read with this pop's `attemptId` would return the same messages.
      if (done.has(queue)) continue;
      const key = `${queue}@${group}`;
      if (this.#busy.has(key)) {
        this.#busy.set(key, true);
        continue;
      }
      this.#busy.set(key, false);
      let got: Taken | undefined;
      try {
        got = await this.#takeFrom(queue, pop, popTime, left, bytes);
      } catch (error) {
        if (reportBroken(this.#context.failStop, error)) throw error;
        this.#context.logger.error(`lite pop of ${key}: ${errorText(error)}`);
        this.#context.lite.events.failed(clientId, group);
      } finally {
        const again = this.#busy.get(key);
        this.#busy.delete(key);
        if (again === true) this.#context.lite.events.dispatch(group, queue);
      }
      if (got !== undefined) {
        done.add(queue);
        taken.push(got);
        left -= got.counts.length;
        bytes += got.bytes.length;
      }
      if (left <= 0 || bytes >= pop.maxBytes || pop.isComplete || !pop.isWanted) break;
    }
    return taken;
  }

  /**
   * Returns the queues that the client must read: those that were queued for it as having new messages or, if
   * enableLiteEventMode is off, all its subscriptions.
   */
  *#newsOf(clientId: string): Generator<string> {
    const { config, lite } = this.#context;
    if (!config.enableLiteEventMode) {
      for (const queue of lite.subscriptions.of(clientId)?.queues ?? []) if (lite.endOf(queue) > 0) yield queue;
      return;
    }
    for (;;) {
      const queue = lite.events.next(clientId);
      if (queue === undefined) return;
      yield queue;
    }
  }

  async #takeFrom(
    queue: string,
    pop: Pop,
    popTime: number,
    maxMessages: number,
    usedBytes: number,
  ): Promise<Taken | undefined> {
    const { attemptId, group, invisibleTime, topic } = pop.wants;
    const { delivery, lite, offsets, stats, store } = this.#context;
    const room = pop.maxBytes - usedBytes;
    const place = { group, topic: queue, queueId: 0 };
    // The lite topic may have been deleted since it was queued for this client to read.
    if (lite.endOf(queue) <= 0 || lite.order.isBlocked(place, attemptId, invisibleTime)) return undefined;
    const offset = await this.#offsetOf(queue, group);
    let result = await selectLater(store, queue, 0, offset, maxMessages, room);
    if (isElsewhere(result.status)) {
      this.#move(queue, group, offset, result.nextBeginOffset);
      result = await selectLater(store, queue, 0, result.nextBeginOffset, maxMessages, room);
    }
    if (result.status !== GetMessageStatus.FOUND) return undefined;
    const last = lite.order.lastPop(place);
    const maxRetries = this.#context.groups.find(group)?.retryMaxTimes ?? -1;
    const answer = { count: pop.allowedMessages - maxMessages, maxRetries, hasLastAttempt: false };
    keepFirst(
      result,
      countToTake(answer, result.count, (i) => last?.attemptsOf(result.queueOffsets[i]!, attemptId) ?? 0),
    );
    if (result.count === 0 || !pop.reserveRoom(result.totalBytes, usedBytes)) {
      pop.isComplete = true;
      lite.events.dispatch(group, queue);
      return undefined;
    }
    const body = await recordsOf(store, result);
    const got = [...result.queueOffsets.subarray(0, result.count)];
    // The queue was deleted during the read, and perhaps created again.
    if (lite.endOf(queue) < result.nextBeginOffset) return undefined;
    if (got.length === 0) {
      // All records were corrupt. The next pop continues after them.
      this.#move(queue, group, offset, result.nextBeginOffset);
      lite.events.dispatch(group, queue);
      return undefined;
    }
    // The client is gone, or its group's offset was reset: leave the messages to others.
    if (!pop.isWanted || offsets.hasReset(group, queue, 0)) {
      lite.events.dispatch(group, queue);
      return undefined;
    }
    lite.order.take({ ...place, offsets: got }, { attemptId, popTime, invisibleTimeMs: invisibleTime, isLease: false });
    const counts = lite.order.list(place).map(({ attempts }) => attempts - 1);
    pop.isComplete = answer.hasLastAttempt;
    stats.getFound++;
    const entry = offsets.of(group, queue);
    delivery.awaitsCommit(pop, entry, 0, result);
    delivery.count(entry, result, topic);
    await this.#noteLag(queue, group, topic, result, got.length === maxMessages);
    return { bytes: body, counts };
  }

  /** Returns the group's offset in a queue. RocketMQ calls this getPopOffset. */
  async #offsetOf(queue: string, group: string): Promise<number> {
    const { delivery, lite, offsets } = this.#context;
    const place = { group, topic: queue, queueId: 0 };
    if (offsets.query(group, queue, 0) < 0) {
      const first = await delivery.offsets.beginning(place, 'end');
      // Another request may have committed an offset during the `await` above.
      if (offsets.query(group, queue, 0) < 0 && lite.endOf(queue) > 0) {
        offsets.commit('getPopOffset', group, queue, 0, first);
      }
    }
    return delivery.offsets.ofPop(place, Math.max(0, offsets.query(group, queue, 0)), {
      restartAt(offset) {
        lite.order.remove(place);
        offsets.commit('ResetOffset', group, queue, 0, offset);
      },
    });
  }

  #move(queue: string, group: string, from: number, to: number): void {
    if (this.#context.lite.endOf(queue) <= 0) return;
    this.#context.logger.warn(`offset of ${queue}@${group} is corrected from ${from} to ${to}`);
    this.#context.offsets.commit('CorrectOffset', group, queue, 0, to);
  }

  async #noteLag(queue: string, group: string, topic: string, result: GetResult, isFull: boolean): Promise<void> {
    const { config, lite, store } = this.#context;
    if (!config.liteLagLatencyCollectEnable) return;
    const time = isFull ? await store.messageStoreTimestamp(queue, 0, result.nextBeginOffset) : -1;
    lite.lags.note(group, topic, queue, time > 0 ? time : undefined);
  }
}

/** Returns whether a read has found nothing at its offset, and names another offset at which to continue. */
function isElsewhere(status: GetMessageStatus): boolean {
  switch (status) {
    case GetMessageStatus.OFFSET_TOO_SMALL:
    case GetMessageStatus.OFFSET_OVERFLOW_BADLY:
    case GetMessageStatus.OFFSET_FOUND_NULL:
    case GetMessageStatus.NO_MATCHED_MESSAGE:
    case GetMessageStatus.MESSAGE_WAS_REMOVING:
    case GetMessageStatus.NO_MATCHED_LOGIC_QUEUE:
      return true;
    default:
      return false;
  }
}

class Pop extends ReadRequest implements HeldPop {
  /** Whether the answer that is being built must take no further messages. */
  isComplete = false;
  readonly queueId = -1;
  readonly wants: Wants;
  readonly #processor: PopLiteProcessor;

  constructor(processor: PopLiteProcessor, request: Request, wants: Wants) {
    super(request, LITE_POP);
    this.#processor = processor;
    this.wants = wants;
  }

  get clientId(): string {
    return this.wants.clientId;
  }

  get deadline(): number {
    return this.wants.bornTime + this.wants.pollTime;
  }

  get askedTopic(): string {
    return this.wants.topic;
  }

  get maxMessages(): number {
    return this.wants.maxMessages;
  }

  get maxBytes(): number {
    return Math.min(MAX_POP_BYTES, this.maxAnswerBytes);
  }

  leftMs(peerClock: Clock): number | undefined {
    return this.wants.pollTime > 0 ? this.deadline - peerClock.now() : undefined;
  }

  override giveUp(): void {
    const fields = { invisibleTime: this.wants.invisibleTime, popTime: 0, reviveQid: POP_ORDER_REVIVE_QUEUE };
    this.answer(ResponseCode.POLLING_TIMEOUT, 'the broker has no memory for the messages now', fields);
  }

  get group(): string {
    return this.wants.group;
  }

  putOff(): void {
    const fields = { invisibleTime: this.wants.invisibleTime, popTime: 0, reviveQid: POP_ORDER_REVIVE_QUEUE };
    this.answer(ResponseCode.POLLING_TIMEOUT, 'NO_MESSAGE_IN_QUEUE', {
      ...fields,
      orderCountInfo: '',
      ...this.roomFields,
    });
  }

  resume(): void {
    this.#processor.resume(this);
  }
}
