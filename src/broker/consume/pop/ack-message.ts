// ACK_MESSAGE (200051) and BATCH_ACK_MESSAGE (200151) acknowledge popped messages. RocketMQ calls this
// AckMessageProcessor.
//
//   ACK        ─► checks ─► is collected until the turn ends ─► one record for each check point ─► answers wait for it
//   BATCH_ACK  ─► one record for each check point ─► the answer waits for them
//
// An acknowledgement that can't be stored is refused. This is unlike RocketMQ, which answers SUCCESS and delivers the
// message again.

import {
  type BatchAck,
  decodeBatchAcks,
  isOrderHandle,
  POP_ORDER_REVIVE_QUEUE,
  parseReceiptHandle,
  realTopicOf,
} from '../../../message/index.ts';
import { type Request, RequestCode, type Responder, ResponseCode } from '../../../remoting/index.ts';
import { PutMessageStatus } from '../../../store/index.ts';
import { ackCode, ConnectionAnswersPool, lacksOnlyReplicas } from '../../base/requests/connection-answers.ts';
import type { HandlerRegistry } from '../../base/requests/handler-registry.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import { TurnAnswers } from '../../base/requests/turn-answers.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { illegalQueue } from '../delivery/read-permissions.ts';
import { ackLite, isAboutLite } from '../lite/ack-lite.ts';
import { AckBatches, type AckedPop, handleStartOf, isOfSamePop } from './ack-batches.ts';
import { ackKeyNow, ackOrderly, OrderlyBatch } from './orderly-acks.ts';

type Context = Pick<
  BrokerContext,
  'clock' | 'config' | 'groups' | 'lite' | 'logger' | 'offsets' | 'pop' | 'store' | 'topics' | 'traffic'
>;

/** One record names at most this many messages, because readers reject records above 64 KiB. */
const MAX_OFFSETS = 1024;

export class AckMessageProcessor {
  readonly #context: Context;
  readonly #answers: TurnAnswers;
  readonly #turn: AckBatches;
  /** The pop in order by key that was last acknowledged in this turn. Its other handles need not be parsed. */
  #keyPop: (AckedPop & { readonly popTime: number }) | undefined = undefined;

  constructor(context: Context) {
    this.#context = context;
    const pool = new ConnectionAnswersPool((writer, old, status, reason) => {
      if (lacksOnlyReplicas(status)) return writer.response(ResponseCode.SUCCESS, old.opaque, null, old.toObject());
      writer.response(ackCode(status), old.opaque, `the acknowledgement cannot be stored: ${reason}`);
    });
    this.#answers = new TurnAnswers(context.store, pool, true, context.pop.revive.log);
    this.#turn = new AckBatches(context, this.#answers);
  }

  register(registry: HandlerRegistry): void {
    registry.register(RequestCode.ACK_MESSAGE, (request) => this.#ack(request));
    registry.register(RequestCode.BATCH_ACK_MESSAGE, (request) => this.#batchAck(request));
  }

  /**
   * Is called at the end of each event-loop turn. It stores that turn's acknowledgements, and lets their answers wait
   * for the log.
   */
  endTurn(): void {
    this.#keyPop = undefined;
    this.#turn.end();
    this.#answers.endTurn();
  }

  #ack(request: Request): void {
    const { header } = request;
    const known = this.#turn.match(header);
    if (known !== undefined) {
      const offset = header.long('offset');
      const { maxOffset, minOffset, queueId, topic } = known;
      if (offset < minOffset || offset > maxOffset) refuseOffset(request, topic, queueId, offset, minOffset, maxOffset);
      else this.#turn.add(known, request, offset);
      return;
    }
    if (this.#ackNextKey(request)) return;
    const { pop, store, topics, traffic } = this.#context;
    const group = header.required('consumerGroup');
    const topic = header.required('topic');
    const queueId = header.int('queueId');
    const extraInfo = header.required('extraInfo');
    const offset = header.long('offset');
    const topicConfig = topics.select(topic);
    if (topicConfig === undefined) {
      request.respond(ResponseCode.TOPIC_NOT_EXIST, `topic[${topic}] not exist, apply first please!`);
      return;
    }
    if (queueId < 0 || queueId >= topicConfig.readQueueNums) {
      const remark = illegalQueue(queueId, topicConfig, request.channel.remoteAddress);
      request.respond(ResponseCode.MESSAGE_ILLEGAL, remark);
      return;
    }
    if (isAboutLite(header)) {
      ackLite(this.#context, request);
      return;
    }
    const min = store.minOffsetInQueue(topic, queueId);
    const max = store.maxOffsetInQueue(topic, queueId);
    if (offset < min || offset > max) {
      refuseOffset(request, topic, queueId, offset, min, max);
      return;
    }
    const handle = parseReceiptHandle(extraInfo);
    if (typeof handle === 'string') {
      request.respond(ResponseCode.SYSTEM_ERROR, handle);
      return;
    }
    expectOwnHandle(this.#context, handle);
    const { invisibleTimeMs, popTime, reviveQueueId } = handle;
    if (isOrderHandle(handle)) {
      if (ackKeyNow(this.#context, topic, group, queueId, offset, popTime)) {
        this.#keyPop = { group, topic, queueId, popTime, handleStart: handleStartOf(extraInfo) };
        request.respond(ResponseCode.SUCCESS);
        return;
      }
      const { channel } = request;
      const responder = request.defer();
      const ack = { group, topic, queueId, offset, popTime, invisibleTimeMs };
      ackOrderly(this.#context, ack, channel.remoteAddress, (fault) => answerOrderly(responder, fault));
      return;
    }
    if (!pop.isReviveQueue(reviveQueueId)) {
      // We refuse an acknowledgement for an unknown revive queue. RocketMQ stores it in a queue that nobody reads.
      request.respond(ResponseCode.MESSAGE_ILLEGAL, noReviveQueue(reviveQueueId));
      return;
    }
    const { brokerName, startOffset } = handle;
    const ack = { ackOffset: offset, startOffset, group, topic, queueId, popTime, brokerName };
    if (pop.ackInMemory(ack, [offset])) {
      traffic.acknowledged(topic, group, 1);
      pop.queues.landed(topic, group, queueId, popTime, 1);
      request.respond(ResponseCode.SUCCESS);
      return;
    }
    this.#turn.add(this.#turn.begin(request, group, topic, queueId, handle), request, offset);
  }

  /** Returns false if the request needs the full checks. */
  #ackNextKey(request: Request): boolean {
    const { header } = request;
    const last = this.#keyPop;
    if (last === undefined || !isOfSamePop(header, last)) return false;
    if (!ackKeyNow(this.#context, last.topic, last.group, last.queueId, header.long('offset'), last.popTime))
      return false;
    request.respond(ResponseCode.SUCCESS);
    return true;
  }

  #batchAck(request: Request): void {
    const body = decodeBatchAcks(Buffer.from(request.bodyCopy()).toString('utf8'));
    if (typeof body === 'string') {
      request.respond(ResponseCode.SYSTEM_ERROR, body);
      return;
    }
    const { acks, brokerName } = body;
    if (acks.length === 0) {
      request.respond(ResponseCode.NO_MESSAGE);
      return;
    }
    expectOwnHandle(this.#context, body);
    const odd = acks.find((ack) => realTopicOf(ack.topic, ack.group, ack.retryFlag) === undefined);
    if (odd !== undefined) {
      request.respond(ResponseCode.SYSTEM_ERROR, 'getRetry fail, format is wrong');
      return;
    }
    const { revive } = this.#context.pop;
    let logEnd = 0;
    const orderly = new OrderlyBatch();
    for (const ack of acks) {
      if (ack.reviveQueueId === POP_ORDER_REVIVE_QUEUE) {
        this.#ackOrderly(ack, request.channel.remoteAddress, orderly);
        continue;
      }
      const stored = this.#store(ack, brokerName);
      if (stored === undefined) continue;
      if (!stored) {
        // The acknowledgements that were already stored stay valid.
        request.respond(ackCode(revive.result.status), `an acknowledgement cannot be stored: ${revive.reason}`);
        return;
      }
      logEnd = revive.logEnd;
    }
    if (request.oneway || (logEnd === 0 && orderly.hasSucceeded)) request.respond(ResponseCode.SUCCESS);
    else if (!orderly.hasSucceeded) this.#answerAfter(orderly, logEnd, request.defer());
    else {
      request.takeOver();
      this.#answers.writerOf(request.channel, logEnd).response(ResponseCode.SUCCESS, request.opaque);
    }
  }

  /**
   * Answers a batch when the outcome of its ordered messages is known, as RocketMQ does. The answer also waits for the
   * records of the batch's other messages, which end at `logEnd`. If there are none, `logEnd` is 0.
   */
  #answerAfter(orderly: OrderlyBatch, logEnd: number, responder: Responder): void {
    const settle = (status: PutMessageStatus, reason: string): void => {
      const isSafe = status === PutMessageStatus.PUT_OK || lacksOnlyReplicas(status);
      if (isSafe) orderly.whenDone(() => answerOrderly(responder, orderly.fault));
      else responder.respond(ackCode(status), `an acknowledgement cannot be stored: ${reason}`);
    };
    if (logEnd === 0) settle(PutMessageStatus.PUT_OK, '');
    else this.#context.pop.revive.log.park(logEnd, true, { settle });
  }

  /**
   * Returns the topic and offsets of one check point's messages, or undefined if the queue or all messages are missing.
   */
  #offsetsOf(ack: BatchAck): { topic: string; offsets: number[] } | undefined {
    const { store, topics } = this.#context;
    const topic = realTopicOf(ack.topic, ack.group, ack.retryFlag)!;
    const config = topics.select(topic);
    // Unlike RocketMQ, we don't create a queue that is missing.
    if (config === undefined || ack.queueId < 0 || ack.queueId >= config.readQueueNums) return undefined;
    const min = store.minOffsetInQueue(topic, ack.queueId);
    const max = store.maxOffsetInQueue(topic, ack.queueId);
    const offsets = ack.bits.map((bit) => ack.startOffset + bit).filter((offset) => offset >= min && offset <= max);
    return offsets.length === 0 ? undefined : { topic, offsets };
  }

  /**
   * Stores the acknowledgements of one check point. Returns whether that worked, or undefined if they name no existing
   * message or revive queue.
   */
  #store(ack: BatchAck, brokerName: string | undefined): boolean | undefined {
    const { pop, traffic } = this.#context;
    const { group, popTime, queueId, reviveQueueId, startOffset } = ack;
    const of = this.#offsetsOf(ack);
    if (of === undefined || !pop.isReviveQueue(reviveQueueId)) return undefined;
    const { offsets: ackOffsets, topic } = of;
    const record = { ackOffset: -1, ackOffsets, startOffset, group, topic, queueId, popTime, brokerName };
    const reviveTime = popTime + ack.invisibleTimeMs;
    if (!pop.ackInMemory(record, ackOffsets)) {
      for (let at = 0; at < ackOffsets.length; at += MAX_OFFSETS) {
        record.ackOffsets = ackOffsets.slice(at, at + MAX_OFFSETS);
        if (!pop.revive.batchAck(record, reviveQueueId, reviveTime)) return false;
      }
    }
    traffic.acknowledged(topic, group, ackOffsets.length);
    pop.queues.landed(topic, group, queueId, popTime, ackOffsets.length);
    return true;
  }

  #ackOrderly(ack: BatchAck, peer: string, orderly: OrderlyBatch): void {
    const { group, invisibleTimeMs, popTime, queueId } = ack;
    const of = this.#offsetsOf(ack);
    for (const offset of of?.offsets ?? []) {
      orderly.add(this.#context, { group, topic: of!.topic, queueId, offset, popTime, invisibleTimeMs }, peer);
    }
  }
}

function answerOrderly(responder: Responder, fault: string | undefined): void {
  responder.respond(fault === undefined ? ResponseCode.SUCCESS : ResponseCode.MESSAGE_ILLEGAL, fault ?? null);
}

function refuseOffset(
  request: Request,
  topic: string,
  queueId: number,
  offset: number,
  min: number,
  max: number,
): void {
  const remark = `offset is illegal, key:${topic}@${queueId}, commit:${offset}, store:${min}~${max}`;
  request.respond(ResponseCode.NO_MESSAGE, remark);
}

/** Unlike RocketMQ, we refuse the handle of another broker. Its offset would name a different message here. */
export function expectOwnHandle(
  { config }: Pick<Context, 'config'>,
  { brokerName }: { brokerName?: string | undefined },
): void {
  if (brokerName && brokerName !== config.brokerName)
    refuse(ResponseCode.MESSAGE_ILLEGAL, `the receipt handle is from ${brokerName}, but this is ${config.brokerName}`);
}

export function noReviveQueue(reviveQueueId: number): string {
  return `reviveQueueId[${reviveQueueId}] is illegal: no receipt handle of this broker has it`;
}
