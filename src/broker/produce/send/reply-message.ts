// With SEND_REPLY_MESSAGE (324, 325), a consumer replies to a request message. The reply is pushed to the waiting
// client (PUSH_REPLY_MESSAGE_TO_CLIENT, 326), and stored too. RocketMQ calls this ReplyMessageProcessor.
//
//   reply ─► checks of a send ─► REPLY_TO_CLIENT's connection ─► 326, waited for
//         ─► stored (storeReplyMessageEnable) ─► answer

import { errorText } from '../../../common/index.ts';
import {
  createOffsetMessageId,
  hostText,
  PropertyName,
  parsePropertyBytes,
  propertiesTextInJavaOrder,
} from '../../../message/index.ts';
import { type ExtFields, type Request, RequestCode, type Responder, ResponseCode } from '../../../remoting/index.ts';
import { isStored, type PutResult } from '../../../store/index.ts';
import { applyDelayLevel, type InternalMessage, putInternal } from '../../base/internal-put.ts';
import { answerLater, type HandlerRegistry } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { SendHeader } from './send-header.ts';
import type { SendMessageProcessor } from './send-message.ts';

type Context = Pick<
  BrokerContext,
  | 'clock'
  | 'config'
  | 'logger'
  | 'producers'
  | 'random'
  | 'rights'
  | 'rights'
  | 'schedule'
  | 'stats'
  | 'store'
  | 'storeHost'
  | 'traffic'
>;

/** A client has this long to take its reply. */
const CLIENT_ANSWER_MS = 10_000;
/** A client with more than this many unread bytes gets no replies: they would fill the memory. */
const MAX_UNSENT_BYTES = 8 * 1024 * 1024;

export class ReplyMessageProcessor {
  readonly #context: Context;
  readonly #send: SendMessageProcessor;
  readonly #header = new SendHeader();

  constructor(context: Context, send: SendMessageProcessor) {
    this.#context = context;
    this.#send = send;
  }

  register(registry: HandlerRegistry): void {
    registry.register(RequestCode.SEND_REPLY_MESSAGE, (request) => this.#handle(request, false));
    registry.register(RequestCode.SEND_REPLY_MESSAGE_V2, (request) => this.#handle(request, true));
  }

  #handle(request: Request, v2: boolean): void {
    const header = this.#header;
    header.read(request.header, v2);
    header.readProperties();
    const topic = this.#send.topicOf(request, header);
    if (topic === undefined) return;
    const { rights } = this.#context;
    if (topic.isRetry) rights.expect(rights.callerOf(request), request.code, topic.name, ['Pub']);
    let { queueId } = header;
    if (queueId < 0) queueId = this.#context.random.int(Math.max(1, topic.config!.writeQueueNums));
    const { regionId, traceOn } = this.#context.config;
    const properties = parsePropertyBytes(header.properties, header.propertiesStart, header.propertiesEnd);
    properties.set(PropertyName.MSG_REGION, regionId).set(PropertyName.TRACE_ON, String(traceOn));
    const message: InternalMessage = {
      topic: topic.name,
      queueId,
      flag: header.flag,
      // As in RocketMQ, the reply's own flags go to the client and are not stored.
      sysFlag: 0,
      bornTimestamp: header.bornTimestamp,
      bornHost: request.channel.remoteHost,
      reconsumeTimes: header.reconsumeTimes,
      preparedTransactionOffset: 0,
      body: request.bodyCopy(),
      properties,
      waitStoreMsgOK: true,
    };
    const push: ExtFields = {
      bornHost: request.channel.remoteAddress,
      bornTimestamp: header.bornTimestamp,
      defaultTopic: header.defaultTopic,
      defaultTopicQueueNums: header.defaultTopicQueueNums,
      flag: header.flag,
      producerGroup: header.producerGroup,
      queueId: header.queueId,
      reconsumeTimes: header.reconsumeTimes,
      storeHost: hostText(this.#context.storeHost),
      storeTimestamp: this.#context.clock.now(),
      sysFlag: header.sysFlag,
      topic: topic.name,
      unitMode: header.unitMode,
    };
    answerLater(request, async (responder) => this.#deliver(responder, message, push));
  }

  async #deliver(responder: Responder, message: InternalMessage, push: ExtFields): Promise<void> {
    const { config } = this.#context;
    const fault = await this.#push(message, push);
    const code = fault === null ? ResponseCode.SUCCESS : ResponseCode.SYSTEM_ERROR;
    const ext: ExtFields = { MSG_REGION: config.regionId, TRACE_ON: config.traceOn };
    // As in RocketMQ, the position is given as zeros, since a client cannot read an answer without one.
    if (fault === null) Object.assign(ext, { msgId: '0', queueId: message.queueId, queueOffset: 0 });
    if (!config.storeReplyMessageEnable) {
      responder.respond(code, fault, ext);
      return;
    }
    const { queueId } = message;
    this.#store(message, (stored) => {
      if (stored !== undefined) {
        const msgId = createOffsetMessageId(this.#context.storeHost, stored.wroteOffset);
        Object.assign(ext, { msgId, queueId, queueOffset: stored.queueOffset });
      }
      responder.respond(code, fault, ext);
    });
  }

  /** Pushes the reply to the waiting client. Returns the reason for a failure, or null. */
  async #push(message: InternalMessage, fields: ExtFields): Promise<string | null> {
    const { clock, logger, producers, rights } = this.#context;
    const clientId = message.properties.get(PropertyName.REPLY_TO_CLIENT);
    if (clientId === undefined) return `reply message properties[${PropertyName.REPLY_TO_CLIENT}] is null`;
    const correlationId = message.properties.get(PropertyName.CORRELATION_ID);
    const channel = producers.replies.find(rights, clientId, correlationId) ?? producers.findChannel(clientId);
    if (typeof channel === 'string') return `push reply message to ${clientId} fail. (${channel})`;
    if (channel === undefined) return `push reply message fail, channel of <${clientId}> not found.`;
    if (channel.unsentBytes > MAX_UNSENT_BYTES) {
      return `push reply message to ${clientId} fail. (it has left ${channel.unsentBytes} bytes unread)`;
    }
    // Only the client's copy gets PUSH_REPLY_TIME. The message is stored as it arrived.
    const properties = new Map(message.properties).set(PropertyName.PUSH_REPLY_TIME, String(clock.now()));
    const ext = { ...fields, properties: propertiesTextInJavaOrder(properties) };
    try {
      const answer = await channel.invoke(
        RequestCode.PUSH_REPLY_MESSAGE_TO_CLIENT,
        ext,
        message.body,
        CLIENT_ANSWER_MS,
      );
      if (answer.code === ResponseCode.SUCCESS) return null;
      logger.warn(`client ${clientId} refused a reply with code ${answer.code}: ${answer.remark ?? ''}`);
      return `push reply message to ${clientId} fail. (code ${answer.code}: ${answer.remark ?? ''})`;
    } catch (error) {
      logger.warn(`client ${clientId} did not take a reply: ${errorText(error)}`);
      return `push reply message to ${clientId} fail. (${errorText(error)})`;
    }
  }

  /**
   * Stores the reply. `done` gets its position, or undefined on failure. As in RocketMQ, the reply succeeds either way.
   */
  #store(message: InternalMessage, done: (stored: PutResult | undefined) => void): void {
    const { logger, schedule, stats, store, storeHost, traffic } = this.#context;
    applyDelayLevel(message, schedule.maxDelayLevel);
    putInternal(store, { ...message, isNew: true }, storeHost, (status, result, reason) => {
      if (!isStored(status)) {
        stats.putFailed++;
        logger.warn(`a reply to ${message.topic} is not stored: ${reason}`);
        done(undefined);
        return;
      }
      stats.stored(traffic.puts.of(message.topic), result);
      stats.events?.stored(message.topic, 'normal', result);
      done(result);
    });
  }
}
