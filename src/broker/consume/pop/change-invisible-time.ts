// CHANGE_MESSAGE_INVISIBLETIME (200053) changes when a popped message is delivered again. It stores a new check point,
// then acknowledges the old one. A crash in between can duplicate the message, but can't lose it. RocketMQ calls this
// ChangeInvisibleTimeProcessor.

import { errorText } from '../../../common/index.ts';
import { isOrderHandle, parseReceiptHandle, type ReceiptHandle } from '../../../message/index.ts';
import { type ExtFields, type Request, RequestCode, type Responder, ResponseCode } from '../../../remoting/index.ts';
import { ConnectionAnswersPool, lacksOnlyReplicas } from '../../base/requests/connection-answers.ts';
import { type HandlerRegistry, NO_REMARK_SET } from '../../base/requests/handler-registry.ts';
import { TurnAnswers } from '../../base/requests/turn-answers.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { illegalQueue } from '../delivery/read-permissions.ts';
import { changeLiteInvisible, isAboutLite } from '../lite/ack-lite.ts';
import { noReviveQueue } from './ack-message.ts';
import { MAX_AHEAD_MS } from './revive-put.ts';

type Context = Pick<
  BrokerContext,
  'clock' | 'config' | 'consumers' | 'groups' | 'lite' | 'logger' | 'offsets' | 'pop' | 'store' | 'topics' | 'traffic'
>;

/** As in RocketMQ, the fields of ChangeInvisibleTimeResponseHeader are present even in a refusal. */
const NO_FIELDS: ExtFields = { popTime: 0, invisibleTime: 0, reviveQid: 0 };

const notStored = (reason: string): string => `the check point cannot be stored: ${reason}`;

/** Names the message whose invisible time is to change. */
interface Change {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
  readonly offset: number;
  readonly invisibleTimeMs: number;
  readonly suspend: boolean;
  readonly handle: ReceiptHandle;
}

export class ChangeInvisibleTimeProcessor {
  readonly #context: Context;
  readonly #answers: TurnAnswers;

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
    const suspend = header.bool('suspend', false);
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
      request.respond(ResponseCode.NO_MESSAGE, NO_REMARK_SET, NO_FIELDS);
      return;
    }
    const handle = parseReceiptHandle(extraInfo, true);
    if (typeof handle === 'string') {
      request.respond(ResponseCode.SYSTEM_ERROR, handle);
      return;
    }
    const change: Change = { group, topic, queueId, offset, invisibleTimeMs, suspend, handle };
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
    this.#change(request, change);
  }

  #change(request: Request, change: Change): void {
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
    const fields = { popTime, invisibleTime: invisibleTimeMs, reviveQid: handle.reviveQueueId };
    if (pop.unstored.change(topic, group, queueId, offset, popTime + invisibleTimeMs)) {
      request.respond(ResponseCode.SUCCESS, NO_REMARK_SET, fields);
      return;
    }
    const ck = {
      startOffset: offset,
      popTime,
      invisibleTimeMs,
      bitMap: 0,
      num: 1,
      queueId,
      topic,
      group,
      reviveOffset: 0,
      offsetDiffs: [0],
      brokerName: handle.brokerName,
      rePutTimes: undefined,
      suspend: change.suspend,
    };
    // The new pop time is earlier than the old one if the clock was set back, or that of the last master was ahead.
    offsets.starts.popped(group, popTime);
    if (offsets.query(group, topic, queueId) >= 0) offsets.starts.poppedFrom(ck, store.deletedBelow(topic));
    if (!revive.checkPoint(ck, handle.reviveQueueId)) {
      request.respond(ResponseCode.SYSTEM_ERROR, notStored(revive.reason), NO_FIELDS);
      return;
    }
    if (config.enablePopLog)
      logger.info(`${group} has ${topic} queue ${queueId} offset ${offset} back at ${popTime + invisibleTimeMs}`);
    pop.queues.changed(handle.popTime, ck, request.channel, !change.suspend && this.#isFailure(request, group));
    const { logEnd } = revive;
    traffic.checkPointed(topic, group, 1);
    traffic.acknowledged(topic, group, 1);
    const replaced = revive.replace(handle, () => this.#ackOrigin(change));
    if (replaced !== undefined) {
      const responder = request.defer();
      replaced.then(
        () => responder.respond(ResponseCode.SUCCESS, NO_REMARK_SET, fields),
        (error) => responder.respond(ResponseCode.SYSTEM_ERROR, notStored(errorText(error)), NO_FIELDS),
      );
      return;
    }
    if (request.oneway) return;
    request.takeOver();
    const writer = this.#answers.writerOf(request.channel, Math.max(logEnd, revive.logEnd));
    writer.response(ResponseCode.SUCCESS, request.opaque, NO_REMARK_SET, fields);
  }

  /**
   * The same request reports a failure and asks for more time. Gantry's proxy says which it is. Among other clients,
   * push consumers use it only for failures.
   */
  #isFailure({ header }: Request, group: string): boolean {
    const isPush = this.#context.consumers.find(group)?.behaviour.consumeType === 'CONSUME_PASSIVELY';
    return header.bool('gantryFailed', isPush);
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
    const { clock, offsets, pop } = this.#context;
    const { group, handle, invisibleTimeMs, offset, queueId, topic } = change;
    const isPast = (): boolean => offset < offsets.query(group, topic, queueId);
    const answerUnchanged = (): void => responder.respond(ResponseCode.SUCCESS, NO_REMARK_SET, NO_FIELDS);
    if (isPast()) return answerUnchanged();
    pop.queues.whenFree(topic, group, queueId, () => {
      if (isPast()) return answerUnchanged();
      const visibleMs = clock.now() + invisibleTimeMs;
      pop.order.updateNextVisibleTime(topic, group, queueId, offset, handle.popTime, visibleMs);
      responder.respond(ResponseCode.SUCCESS, NO_REMARK_SET, {
        popTime: handle.popTime,
        invisibleTime: visibleMs - handle.popTime,
        reviveQid: handle.reviveQueueId,
      });
    });
  }
}
