// CHANGE_MESSAGE_INVISIBLETIME (200053) changes when a popped message is delivered again. It stores a new check point,
// then acknowledges the old one. A crash in between can duplicate the message, but can't lose it. RocketMQ calls this
// ChangeInvisibleTimeProcessor.

import type { Caller } from '../../../auth/index.ts';
import { errorText, setNewest } from '../../../common/index.ts';
import {
  isOrderHandle,
  lastErrorText,
  normalTopicOf,
  type PopCheckPoint,
  parseReceiptHandle,
  type ReceiptHandle,
} from '../../../message/index.ts';
import {
  type Channel,
  type ExtFields,
  type Request,
  RequestCode,
  type Responder,
  ResponseCode,
} from '../../../remoting/index.ts';
import { PutMessageStatus } from '../../../store/index.ts';
import { ConnectionAnswersPool, lacksOnlyReplicas } from '../../base/requests/connection-answers.ts';
import { answerLater, type HandlerRegistry, NO_REMARK_SET } from '../../base/requests/handler-registry.ts';
import { TurnAnswers } from '../../base/requests/turn-answers.ts';
import { messagesOf, selectLater } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { ChangeReason } from '../../state/offset/order-info.ts';
import { illegalQueue } from '../delivery/read-permissions.ts';
import { changeLiteInvisible, isAboutLite } from '../lite/ack-lite.ts';
import { expectOwnHandle, noReviveQueue } from './ack-message.ts';
import { whenKnown } from './adoption.ts';
import { changeOrderly } from './orderly-changes.ts';
import { MAX_AHEAD_MS } from './revive-put.ts';

type Context = Pick<
  BrokerContext,
  | 'clock'
  | 'config'
  | 'consumers'
  | 'groups'
  | 'lite'
  | 'logger'
  | 'offsets'
  | 'pop'
  | 'quotas'
  | 'revive'
  | 'rights'
  | 'store'
  | 'topics'
  | 'traffic'
>;

/** As in RocketMQ, the fields of ChangeInvisibleTimeResponseHeader are present even in a refusal. */
const NO_FIELDS: ExtFields = { popTime: 0, invisibleTime: 0, reviveQid: 0 };
const LEASE_LOST: ExtFields = { ...NO_FIELDS, gantryLeaseLost: true };
/** The broker remembers this many changes of leases, for consumers that repeat one because its answer was lost. */
const MAX_REPLACED = 10_000;

const notStored = (reason: string): string => `the check point cannot be stored: ${reason}`;

/** Names the message whose invisible time is to change. */
interface Change {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
  readonly offset: number;
  readonly invisibleTimeMs: number;
  readonly reason: ChangeReason;
  /** Whether the consumer wants to know if it still has the message (leases.ts). */
  readonly isLease: boolean;
  readonly channel: Channel;
  readonly caller: Caller | undefined;
  readonly handle: ReceiptHandle;
}

/** The answer to a change, and what it must wait for. */
interface Stored {
  readonly fields: ExtFields;
  readonly logEnd?: number;
  readonly synced?: Promise<void>;
}

export class ChangeInvisibleTimeProcessor {
  readonly #context: Context;
  readonly #answers: TurnAnswers;
  /** The handles that have replaced others, by `leaseKey`. */
  readonly #replaced = new Map<string, ReceiptHandle>();

  constructor(context: Context) {
    this.#context = context;
    const pool = new ConnectionAnswersPool((writer, old, status, reason) => {
      if (lacksOnlyReplicas(status)) return writer.response(ResponseCode.SUCCESS, old.opaque, null, old.toObject());
      writer.response(ResponseCode.SYSTEM_ERROR, old.opaque, notStored(reason), NO_FIELDS);
    });
    this.#answers = new TurnAnswers(context.store, pool, true, context.pop.revive.log);
  }

  register(registry: HandlerRegistry): void {
    registry.register(RequestCode.CHANGE_MESSAGE_INVISIBLETIME, (request) => this.#handle(request));
  }

  /** Is called at the end of each turn of the server. */
  endTurn(): void {
    this.#answers.endTurn();
  }

  #handle(request: Request): void {
    const { header } = request;
    const { offsets, pop, store, topics } = this.#context;
    const group = header.required('consumerGroup');
    const topic = header.required('topic');
    const queueId = header.int('queueId');
    const extraInfo = header.required('extraInfo');
    const offset = header.long('offset');
    const invisibleTimeMs = header.long('invisibleTime');
    const isLease = header.bool('gantryLease', false);
    const topicConfig = topics.select(topic);
    if (topicConfig === undefined) {
      request.respond(ResponseCode.TOPIC_NOT_EXIST, `topic[${topic}] not exist, apply first please!`, NO_FIELDS);
      return;
    }
    if (queueId < 0 || queueId >= topicConfig.readQueueNums) {
      const remark = illegalQueue(queueId, topicConfig, request.channel.remoteAddress);
      request.respond(ResponseCode.MESSAGE_ILLEGAL, remark, NO_FIELDS);
      return;
    }
    if (isAboutLite(header)) {
      changeLiteInvisible(this.#context, request);
      return;
    }
    if (offset < store.minOffsetInQueue(topic, queueId) || offset >= store.maxOffsetInQueue(topic, queueId)) {
      if (!isLease) request.respond(ResponseCode.NO_MESSAGE, NO_REMARK_SET, NO_FIELDS);
      else if (
        offset >= store.minOffsetInQueue(topic, queueId) &&
        offset < store.maxOffsetInQueue(topic, queueId, false)
      )
        request.respond(ResponseCode.SYSTEM_BUSY, 'this master has not confirmed the message yet', NO_FIELDS);
      else request.respond(ResponseCode.SUCCESS, NO_REMARK_SET, LEASE_LOST);
      return;
    }
    const handle = parseReceiptHandle(extraInfo, true);
    if (typeof handle === 'string') {
      request.respond(ResponseCode.SYSTEM_ERROR, handle);
      return;
    }
    expectOwnHandle(this.#context, handle);
    const { channel } = request;
    const caller = this.#context.rights.callerOf(request);
    const reason = this.#reasonOf(request, group);
    const change: Change = { group, topic, queueId, offset, invisibleTimeMs, reason, isLease, channel, caller, handle };
    if (isOrderHandle(handle)) {
      this.#changeInOrder(request.defer(), change);
      return;
    }
    if (!pop.isReviveQueue(handle.reviveQueueId)) {
      request.respond(ResponseCode.MESSAGE_ILLEGAL, noReviveQueue(handle.reviveQueueId), NO_FIELDS);
      return;
    }
    if (handle.popTime < offsets.starts.deletedMs(group)) {
      const remark = `subscription group [${group}] was deleted after this message was popped`;
      request.respond(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, remark, NO_FIELDS);
      return;
    }
    if (offsets.starts.isBeforeFirstPop({ group, topic, popTime: handle.popTime }, store.deletedBelow(topic)))
      answerLater(request, (responder) => this.#changeIfSameMessage(responder, change));
    else if (!isLease) this.#change(request, change);
    else {
      const key = leaseKey(change);
      const latest = this.#latest(change, key);
      if (this.#isOverdue(latest)) answerLater(request, (responder) => this.#changeLease(responder, change));
      else this.#change(request, latest, key);
    }
  }

  /**
   * Handles a pop that may be from a deleted topic of this name. A message that was stored after it is not the popped
   * one, and a check point would deliver it once more. message-reviver.ts has the same rule.
   */
  async #changeIfSameMessage(responder: Responder, change: Change): Promise<void> {
    const { store } = this.#context;
    const { handle, isLease, offset, queueId, topic } = change;
    const [message] = await messagesOf(store, await selectLater(store, topic, queueId, offset, 1, 1));
    if (message === undefined || message.storeTimestamp > handle.popTime) {
      if (isLease) responder.respond(ResponseCode.SUCCESS, NO_REMARK_SET, LEASE_LOST);
      else responder.respond(ResponseCode.NO_MESSAGE, NO_REMARK_SET, NO_FIELDS);
    } else if (isLease) await this.#changeLease(responder, change);
    else this.#answerWhenSafe(responder, this.#store(change, undefined));
  }

  /** Returns the change of a lease with the handle that has replaced its own, if one has. */
  #latest(asked: Change, key: string): Change {
    return { ...asked, handle: this.#replaced.get(key) ?? asked.handle };
  }

  #isOverdue({ handle }: Change): boolean {
    return this.#context.clock.now() >= handle.popTime + handle.invisibleTimeMs;
  }

  /** In the grace period, an overdue lease holds unless the former master has already made its retry. */
  async #changeLease(responder: Responder, asked: Change): Promise<void> {
    const { pop, revive } = this.#context;
    const key = leaseKey(asked);
    const change = this.#latest(asked, key);
    if (this.#isOverdue(change)) {
      const { invisibleTimeMs, popTime } = change.handle;
      const ck = checkPointOf(change, popTime, invisibleTimeMs);
      const holds = pop.leases.protects(popTime) && !(await revive.wasRevived(ck));
      if (!holds || !pop.leases.protects(popTime))
        return responder.respond(ResponseCode.SUCCESS, NO_REMARK_SET, LEASE_LOST);
    }
    this.#answerWhenSafe(responder, this.#store(this.#latest(change, key), key));
  }

  #change(request: Request, change: Change, leaseKey?: string): void {
    const stored = this.#store(change, leaseKey);
    if (stored?.logEnd === undefined) {
      this.#answerWhenSafe(request.defer(), stored);
      return;
    }
    if (request.oneway) return;
    request.takeOver();
    const writer = this.#answers.writerOf(request.channel, stored.logEnd);
    writer.response(ResponseCode.SUCCESS, request.opaque, NO_REMARK_SET, stored.fields);
  }

  #answerWhenSafe(responder: Responder, stored: Stored | undefined): void {
    const { revive } = this.#context.pop;
    const fail = (reason: string): void => responder.respond(ResponseCode.SYSTEM_ERROR, notStored(reason), NO_FIELDS);
    if (stored === undefined) return fail(revive.reason);
    const succeed = (): void => responder.respond(ResponseCode.SUCCESS, NO_REMARK_SET, stored.fields);
    const settle = (status: PutMessageStatus, reason: string): void =>
      status === PutMessageStatus.PUT_OK || lacksOnlyReplicas(status) ? succeed() : fail(reason);
    if (stored.synced !== undefined) stored.synced.then(succeed, (error) => fail(errorText(error)));
    else if (stored.logEnd === undefined) succeed();
    else revive.log.park(stored.logEnd, true, { settle });
  }

  /** Returns undefined if the store refuses the new check point. */
  #store(change: Change, leaseKey: string | undefined): Stored | undefined {
    const { clock, config, logger, offsets, pop, store, traffic } = this.#context;
    const { group, handle, invisibleTimeMs, offset, queueId, topic } = change;
    const { revive } = pop;
    const now = clock.now();
    // The new check point needs a pop time that differs from the old one's. Otherwise one acknowledgement would end
    // both.
    const aheadMs = handle.popTime - now;
    let popTime = aheadMs >= 0 && aheadMs < MAX_AHEAD_MS ? handle.popTime + 1 : now;
    // In kvStore, the deadline is part of a row's key. If it stayed the same, deleting the old row would delete the new
    // one too, so it is moved by 1 ms. RocketMQ loses the message in this case.
    if (config.popConsumerKVServiceEnable && popTime + invisibleTimeMs === handle.popTime + handle.invisibleTimeMs)
      popTime++;
    const fields = {
      popTime,
      invisibleTime: invisibleTimeMs,
      reviveQid: handle.reviveQueueId,
      gantryLeaseLost: change.isLease ? false : undefined,
    };
    if (pop.unstored.change(topic, group, queueId, offset, popTime + invisibleTimeMs)) return { fields };
    const { kind, lastError } = change.reason;
    const ck = checkPointOf(change, popTime, invisibleTimeMs);
    ck.suspend = kind === 'unseen';
    ck.isLease = change.isLease && kind === 'renewal';
    ck.lastError = change.isLease && kind === 'failure' ? (lastError ?? '') : lastError;
    // The new pop time is earlier than the old one if the clock was set back, or that of the last master was ahead.
    offsets.starts.popped(group, popTime);
    if (offsets.query(group, topic, queueId) >= 0) offsets.starts.poppedFrom(ck, store.deletedBelow(topic));
    if (!revive.checkPoint(ck, handle.reviveQueueId)) return undefined;
    if (config.enablePopLog)
      logger.info(`${group} has ${topic} queue ${queueId} offset ${offset} back at ${popTime + invisibleTimeMs}`);
    if (leaseKey !== undefined && this.#context.groups.has(group))
      setNewest(this.#replaced, leaseKey, { ...handle, startOffset: offset, popTime, invisibleTimeMs }, MAX_REPLACED);
    const isFirstChange = pop.queues.changed(handle.popTime, ck, change.channel, kind === 'failure');
    if (isFirstChange && kind === 'unseen') this.#refund(change);
    const { logEnd } = revive;
    traffic.checkPointed(topic, group, 1);
    traffic.acknowledged(topic, group, 1);
    const synced = revive.replace(handle, () => this.#ackOrigin(change));
    return synced === undefined ? { fields, logEnd: Math.max(logEnd, revive.logEnd) } : { fields, synced };
  }

  /**
   * The same request reports a failure and asks for more time. Gantry's proxy says which it is. Among other clients,
   * push consumers use it only for failures.
   */
  #reasonOf({ header }: Request, group: string): ChangeReason {
    if (header.bool('suspend', false)) return { kind: 'unseen' };
    const isPush = this.#context.consumers.find(group)?.behaviour.consumeType === 'CONSUME_PASSIVELY';
    if (!header.bool('gantryFailed', isPush)) return { kind: 'renewal' };
    const error = header.get('gantryLastError');
    // The copy lets go of a long text, which a slice would keep in memory.
    return { kind: 'failure', lastError: error ? Buffer.from(lastErrorText(error)).toString() : undefined };
  }

  #refund({ caller, group, topic }: Change): void {
    this.#context.quotas.deliveries.refund({ caller, group }, normalTopicOf(topic, group));
  }

  /**
   * Acknowledges the old pop. A failure is only logged; both check points then redeliver the message. RocketMQ calls
   * this ackOrigin.
   */
  #ackOrigin({ group, handle, offset, queueId, topic }: Change): void {
    const { logger, pop } = this.#context;
    const { brokerName, invisibleTimeMs, popTime, reviveQueueId, startOffset } = handle;
    const ack = { ackOffset: offset, startOffset, group, topic, queueId, popTime, brokerName };
    if (pop.buffer.ack(ack, [offset])) return;
    if (pop.revive.ack(ack, reviveQueueId, popTime + invisibleTimeMs)) return;
    logger.error(`the old invisible time of ${topic} queue ${queueId} offset ${offset} stays: ${pop.revive.reason}`);
  }

  /** As in RocketMQ, the pop time of an ordered pop does not change, and the invisible time is counted from it. */
  #changeInOrder(responder: Responder, change: Change): void {
    const { clock, offsets } = this.#context;
    const { group, handle, invisibleTimeMs, isLease, offset, queueId, reason, topic } = change;
    const { popTime, reviveQueueId } = handle;
    const delivery = { group, topic, queueId, offset, popTime };
    const answer = (fields: ExtFields): void => responder.respond(ResponseCode.SUCCESS, NO_REMARK_SET, fields);
    whenKnown(this.#context, delivery, isLease, () => {
      const visibleMs = clock.now() + invisibleTimeMs;
      const outcome = changeOrderly(this.#context, delivery, visibleMs, reason);
      if (outcome === 'stale' && isLease) return answer(LEASE_LOST);
      if (offset < offsets.query(group, topic, queueId)) return answer(NO_FIELDS);
      if (outcome === 'changed' && reason.kind === 'unseen') this.#refund(change);
      const gantryLeaseLost = isLease ? false : undefined;
      answer({ popTime, invisibleTime: visibleMs - popTime, reviveQid: reviveQueueId, gantryLeaseLost });
    });
  }
}

function leaseKey({ group, handle, offset, queueId, topic }: Change): string {
  return `${topic}@${group}@${queueId}@${offset}@${handle.popTime}`;
}

function checkPointOf(change: Change, popTime: number, invisibleTimeMs: number): PopCheckPoint {
  return {
    startOffset: change.offset,
    popTime,
    invisibleTimeMs,
    bitMap: 0,
    num: 1,
    queueId: change.queueId,
    topic: change.topic,
    group: change.group,
    reviveOffset: 0,
    offsetDiffs: [0],
    brokerName: change.handle.brokerName,
    rePutTimes: undefined,
    suspend: false,
  };
}
