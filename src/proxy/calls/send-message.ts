// Serves SendMessage, for all types of messages. In RocketMQ, see SendMessageActivity and ProducerProcessor.

import { decodeOffsetMessageId, type MessageTypeName } from '../../message/index.ts';
import { AUTO_CREATE_TOPIC_KEY_TOPIC, isRetryOrDeadLetterTopic } from '../../protocol/index.ts';
import {
  type AnswerListener,
  type ExtFields,
  RequestCode,
  ResponseCode,
  sendStatusCode,
} from '../../remoting/index.ts';
import type { BrokerLink, Queue, TopicInfo } from '../brokers/brokers.ts';
import { queueToWrite } from '../brokers/queue-choice.ts';
import { expectType } from '../messages/message-type.ts';
import { topicName } from '../messages/names.ts';
import { checkBody, PropertiesWriter, sysFlagOf } from '../messages/sent-message.ts';
import { msOf } from '../messages/times.ts';
import { encodeTransactionId } from '../messages/transaction-id.ts';
import { Code, MessageType } from '../protocol/codes.ts';
import type { SendRequest, SentMessage } from '../protocol/hot-requests.ts';
import { OK, ProxyError, refusalOf, status, statusOf } from '../protocol/proxy-error.ts';
import type { Status } from '../protocol/types.ts';
import { WireWriter } from '../protocol/wire-writer.ts';
import { beginWithStatus, EntriesAnswer, endAnswer, type ResultEntry, writeStatus } from './answers.ts';
import type { Caller, ProxyDependencies } from './proxy-dependencies.ts';
import { lookUpTopic, topicOf } from './routes.ts';

/** A send waits for the broker until the client's deadline, within these bounds. Without one, it takes the first. */
const MIN_TIMEOUT_MS = 3_000;
const MAX_TIMEOUT_MS = 120_000;

const notSafe = (code: number, name: string): Status => status(code, `send message failed, sendStatus=${name}`);
/** The response codes which mean that the broker has stored the message, each with the status for the client. */
const STORED: ReadonlyMap<number, Status> = new Map([
  [ResponseCode.SUCCESS, OK],
  [ResponseCode.FLUSH_DISK_TIMEOUT, notSafe(Code.MASTER_PERSISTENCE_TIMEOUT, 'FLUSH_DISK_TIMEOUT')],
  [ResponseCode.FLUSH_SLAVE_TIMEOUT, notSafe(Code.SLAVE_PERSISTENCE_TIMEOUT, 'FLUSH_SLAVE_TIMEOUT')],
  [ResponseCode.SLAVE_NOT_AVAILABLE, notSafe(Code.HA_NOT_AVAILABLE, 'SLAVE_NOT_AVAILABLE')],
]);

/** Holds the encoded properties of the current request. It is reused, so `BrokerLink.call` copies what it keeps. */
const PROPERTIES = new WireWriter();

/**
 * Returns a promise only if the topic has to be looked up first. After the look-up, the function calls itself again
 * with the topic as `found`.
 */
export function sendMessage(
  deps: ProxyDependencies,
  caller: Caller,
  request: SendRequest,
  found?: TopicInfo,
): Promise<void> | undefined {
  const { messages } = request;
  if (messages.length === 0) throw new ProxyError(Code.MESSAGE_CORRUPTED, 'no message to send');
  const topic = topicName(messages[0]!.topic);
  const answer = new EntriesAnswer(caller.call, messages.length);
  // Validate all messages before any is stored.
  PROPERTIES.clear();
  const sends = messages.map((message, index) => new Send(deps, answer, index, message, topic));
  const info = found ?? deps.brokers.knownTopic(topic);
  // A topic that was waiting for a master may have one by now.
  if (info === undefined || (info.awaitsMaster && found === undefined)) {
    return lookUpTopic(deps, topic).then((result) => sendMessage(deps, caller, request, result));
  }
  if (info.messageType !== sends[0]!.type && isChecked(deps, topic)) expectType(info.messageType, sends[0]!.type);
  const leftMs = caller.call.deadline - deps.clock.monotonic();
  const timeoutMs = Number.isFinite(leftMs)
    ? Math.min(MAX_TIMEOUT_MS, Math.max(MIN_TIMEOUT_MS, Math.ceil(leftMs)))
    : MIN_TIMEOUT_MS;
  for (const send of sends) {
    const queue = queueToWrite(deps, topic, info.queues, send.queueKey);
    if (queue === undefined) send.failed(noQueue(topic, info));
    else send.start(caller.session.link, topic, queue, timeoutMs);
  }
  return undefined;
}

function noQueue(topic: string, { awaitsMaster }: TopicInfo): ProxyError {
  if (!awaitsMaster) return new ProxyError(Code.FORBIDDEN, 'no writable queue');
  const text = `no broker takes messages of ${topic} now: its masters are unavailable, or their write permission was wiped`;
  return new ProxyError(Code.INTERNAL_SERVER_ERROR, text);
}

/** @throws ProxyError MESSAGE_PROPERTY_CONFLICT_WITH_TYPE */
export async function checkType(deps: ProxyDependencies, topic: string, type: MessageTypeName): Promise<void> {
  if (isChecked(deps, topic)) expectType((await topicOf(deps, topic)).messageType, type);
}

function isChecked({ config }: ProxyDependencies, topic: string): boolean {
  return config.enableTopicMessageTypeCheck && !isRetryOrDeadLetterTopic(topic);
}

/** Follows one message to its broker, and then writes its SendResultEntry. */
class Send implements AnswerListener, ResultEntry {
  readonly type: MessageTypeName;
  status: Status = OK;
  readonly #answer: EntriesAnswer;
  readonly #index: number;
  readonly #message: SentMessage;
  readonly #properties: Buffer;
  #brokerName = '';
  #queueOffset = 0;
  #transactionId: string | undefined;
  #recallHandle: string | undefined;

  /** @throws ProxyError if the message is invalid */
  constructor(
    { clock, config }: ProxyDependencies,
    answer: EntriesAnswer,
    index: number,
    message: SentMessage,
    topic: string,
  ) {
    if (message.topic?.name !== topic) throw new ProxyError(Code.MESSAGE_CORRUPTED, 'topic in message is not same');
    checkBody(config, message.body);
    const writer = new PropertiesWriter(config, clock, PROPERTIES);
    this.#properties = writer.write(message, topic, answer.call.peer.remoteAddress);
    this.type = writer.type;
    this.#answer = answer;
    this.#index = index;
    this.#message = message;
  }

  /** Messages with the same key go to the same queue. The key is empty if any queue will do. */
  get queueKey(): string {
    const { liteTopic, messageGroup } = this.#message;
    const key = messageGroup.length > 0 ? messageGroup : liteTopic;
    return key.length === 0 ? '' : key.toString();
  }

  start(link: BrokerLink, topic: string, { brokerName, queueId }: Queue, timeoutMs: number): void {
    const message = this.#message;
    this.#brokerName = brokerName;
    const ext = {
      a: topic,
      b: topic,
      c: AUTO_CREATE_TOPIC_KEY_TOPIC,
      d: 4,
      e: queueId,
      f: sysFlagOf(message),
      g: msOf(message.bornTimestamp),
      h: 0,
      i: this.#properties,
      j: 0,
      k: 'false',
      m: 'false',
      n: brokerName,
    };
    link.call({ brokerName, code: RequestCode.SEND_MESSAGE_V2, ext, body: message.body, timeoutMs }, this);
  }

  answered(code: number, remark: string | undefined, ext: ExtFields): void {
    const stored = STORED.get(sendStatusCode(code, ext));
    try {
      if (stored === undefined) throw refusalOf({ code, remark });
      if (stored === OK) this.#notePlace(ext);
    } catch (error) {
      this.failed(error);
      return;
    }
    this.status = stored;
    this.#answer.settle(this.#index, this, this.#answer.count === 1 ? stored : undefined);
  }

  /** If the request has only this message, the response has the status and no entry. */
  failed(error: unknown): void {
    this.status = statusOf(error);
    if (this.#answer.count === 1) endAnswer(this.#answer.call, beginWithStatus(this.status));
    else this.#answer.settle(this.#index, this);
  }

  writeTo(out: WireWriter): void {
    writeStatus(out, 1, this.status);
    if (this.status !== OK) return;
    out.text(2, this.#message.messageId);
    out.string(3, this.#transactionId);
    out.int(4, this.#queueOffset || undefined);
    out.string(5, this.#recallHandle);
  }

  /** @throws GantryError if the broker's id for a half message is invalid */
  #notePlace(ext: ExtFields): void {
    this.#queueOffset = Number(ext['queueOffset']);
    this.#recallHandle = ext['recallHandle']?.toString();
    this.#transactionId = ext['transactionId']?.toString();
    if (this.#message.messageType !== MessageType.TRANSACTION) return;
    this.#transactionId = encodeTransactionId({
      brokerName: this.#brokerName,
      messageId: this.#message.messageId.toString(),
      queueOffset: this.#queueOffset,
      commitLogOffset: decodeOffsetMessageId(String(ext['msgId'])).offset,
    });
  }
}
