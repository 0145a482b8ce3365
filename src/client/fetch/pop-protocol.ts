// Pops messages, acknowledges them and changes how long they stay invisible. RocketMQ calls this
// MQClientAPIImpl#processPopResponse.
//
// The receipt handle of a message is made from two fields of the answer:
//
//   startOffsetInfo   0 3 120;1 0 7          retry flag, queue id, first offset of the pop
//   orderCountInfo    0 qo3%121 2;0 0 1      earlier deliveries, of one offset or a whole queue (only for ordered pops)

import { endsWithin, GantryError, nextTurn } from '../../common/index.ts';
import {
  type BatchAck,
  decodeMessages,
  encodeBatchAcks,
  PropertyName,
  parseNumberInfo,
  parseReceiptHandle,
  type ReceiptHandle,
  realTopicOf,
  receiptHandleText,
  retryFlagOf,
  type StoredMessage,
} from '../../message/index.ts';
import { ANY_QUEUE } from '../../protocol/index.ts';
import {
  type ExtFields,
  isPopTooLate,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
} from '../../remoting/index.ts';
import { BrokerError, expectSuccess, isTemporary } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { ReceivedMessage } from '../message/message-types.ts';
import { type MessageQueue, queueText } from '../message/queues.ts';
import { type SubscriptionData, wantsTag } from '../message/subscription.ts';
import { unwrap } from './pull-protocol.ts';

/** RocketMQ calls this property PROPERTY_FIRST_POP_TIME. */
const FIRST_POP_TIME = '1ST_POP_TIME';
/** The answer may take this long after the broker has stopped waiting for messages. */
const ANSWER_MS = 10_000;
const LEASED_ANSWER_MS = 15_000;
/**
 * No broker refuses a pop as too old if its `bornTime` is this far in the future. For a pop that doesn't wait for
 * messages, `bornTime` has no other effect.
 */
const NEVER_LATE_MS = 365 * 24 * 3_600_000;
/**
 * A batch acknowledgement has one bit for each offset from the first offset of the pop on. A message at least this far
 * from that offset is acknowledged by a request of its own.
 */
const BATCH_SPAN = 0x1_0000;

export type PopStatus = 'FOUND' | 'NOTHING' | 'POLLING_FULL';

export type PopOrder = 'key' | 'queue';

export interface PopResult {
  status: PopStatus;
  messages: ReceivedMessage[];
  /** Messages whose tag is not wanted, but has the same hash as a wanted tag. The caller must acknowledge them. */
  unwanted: ReceivedMessage[];
  /** The order that a Gantry broker keeps, if the request has named one. */
  order?: PopOrder | undefined;
  /** Whether the group is set to be ordered. It is undefined unless the broker knows leases. */
  isGroupOrderly?: boolean | undefined;
  /** The group's retry settings. A Gantry broker sends them to a consumer that leases. */
  groupPolicy?: GroupPolicy | undefined;
}

export interface GroupPolicy {
  readonly retries: number;
  /**
   * The delays of the retries, of which the last is repeated. This is undefined if the group has no delays of its own.
   */
  readonly delaysMs: readonly number[] | undefined;
}

export interface PopRequest {
  /** With the queue id ANY_QUEUE, the pop takes from any queue of the topic on this broker. */
  queue: MessageQueue;
  subscription: SubscriptionData;
  maxMessages: number;
  /** The time in ms that the messages stay invisible to the group. */
  invisibleMs: number;
  /** The time in ms that the broker may wait for messages. */
  pollMs: number;
  /** Where a group without an offset begins: 0 at the first message, 1 after the last one. */
  initMode: 0 | 1;
  /** If true, nothing is popped from a queue that still has invisible messages. */
  inOrder: boolean;
  /** Asks a Gantry broker for one message of each key or queue at a time. */
  order?: PopOrder | undefined;
  /** Tells a Gantry broker that the messages are renewed for as long as they are worked on. */
  isLeased?: boolean;
  /** Makes the pop a mere notice that the consumer has no room. The broker then ends its long polls. */
  state?: 'busy' | 'paused';
}

type NotificationRequest = Pick<PopRequest, 'inOrder' | 'pollMs' | 'queue' | 'subscription'>;

const STATUS: ReadonlyMap<number, PopStatus> = new Map([
  [ResponseCode.SUCCESS, 'FOUND'],
  [ResponseCode.PULL_NOT_FOUND, 'NOTHING'],
  [ResponseCode.POLLING_TIMEOUT, 'NOTHING'],
  [ResponseCode.POLLING_FULL, 'POLLING_FULL'],
]);

export class PopProtocol {
  readonly #client: ClientInstance;
  readonly #group: string;
  /** Maps the unanswered pops to the addresses of their brokers. */
  readonly #open = new Map<Promise<unknown>, string>();
  /** The names of the brokers that don't know BATCH_ACK_MESSAGE. */
  readonly #withoutBatches = new Set<string>();
  /** The addresses of the proxies that don't pass NOTIFICATION. */
  readonly #withoutNotifications = new Set<string>();

  constructor(client: ClientInstance, group: string) {
    this.#client = client;
    this.#group = group;
  }

  /** @throws BrokerError for answers that are not pop results, GantryError NO_ROUTE and REMOTING_... */
  async pop(request: PopRequest): Promise<PopResult> {
    const { queue } = request;
    const address = await this.#client.masterAddress(queue);
    const now = this.#client.clock.now();
    let response = await this.#ask(address, request, now);
    if (isPopTooLate(response)) {
      // This answer must not be treated as an empty queue. That would hide the broker's messages for as long as the
      // broker is slow or its clock is ahead.
      this.#client.warn(`${address} finds pops too old to look at: it is overloaded, or its clock is ahead of ours`);
      response = await this.#ask(address, { ...request, pollMs: 0 }, now + NEVER_LATE_MS);
    }
    const status = STATUS.get(response.code);
    if (status === undefined) throw new BrokerError(`a pop from ${popText(queue)}`, address, response);
    const result = status === 'FOUND' ? this.#read(response, request) : { status, messages: [], unwanted: [] };
    const { gantryRetries: retries, gantryRetryDelaysMs: delays } = response.ext;
    return retries === undefined
      ? result
      : { ...result, groupPolicy: { retries: Number(retries), delaysMs: delays?.split(',').map(Number) } };
  }

  /**
   * Waits up to `pollMs` for something to pop, and takes nothing. A server may refuse to wait.
   * @throws GantryError NO_ROUTE and REMOTING_...
   */
  async notification(request: NotificationRequest): Promise<'found' | 'empty' | 'refused'> {
    const address = await this.#client.masterAddress(request.queue);
    if (this.#withoutNotifications.has(address)) return 'refused';
    const header = this.#readHeader(request, this.#client.clock.now());
    const timeoutMs = request.pollMs + ANSWER_MS;
    const { code, ext } = await this.#client.invokeBroker(address, RequestCode.NOTIFICATION, header, null, timeoutMs);
    if (code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) this.#withoutNotifications.add(address);
    if (code !== ResponseCode.SUCCESS || ext['pollingFull'] === 'true') return 'refused';
    return ext['hasMsg'] === 'false' ? 'empty' : 'found';
  }

  /**
   * Leaves the group, and waits for the answers to open pops, so that their messages can be given back. A Gantry broker
   * ends long polls at that point, but an answer may still wait for its disk or the network. Other brokers are not
   * awaited.
   */
  async leaveGroup(): Promise<void> {
    const { clock } = this.#client;
    if (this.#open.size === 0) return await this.#client.removeConsumer(this.#group);
    const others = await this.#client.removePoppingConsumer(this.#group);
    const awaited = [...this.#open].filter(([, address]) => !others.includes(address)).map(([answer]) => answer);
    await endsWithin(clock, ANSWER_MS, Promise.allSettled(awaited));
    await nextTurn(clock);
  }

  /**
   * @throws BrokerError when the broker refuses (208: it has no such message), GantryError MESSAGE (it was not popped),
   * NO_ROUTE, REMOTING_...
   */
  async ack(message: ReceivedMessage, timeoutMs?: number): Promise<void> {
    const handle = handleOf(message);
    const header = this.#header(message, handle);
    const { address, response } = await this.#client.invokeMaster(
      queueOf(message, handle),
      RequestCode.ACK_MESSAGE,
      header,
      null,
      timeoutMs,
    );
    expectSuccess(`the acknowledgement of ${message.msgId}`, address, response);
  }

  /** Sends one request to each broker. @throws as `ack`; some messages may be acknowledged then. */
  async ackAll(messages: Iterable<ReceivedMessage>, timeoutMs?: number): Promise<void> {
    const batches = new Map<string, BatchAcks>();
    const alone: ReceivedMessage[] = [];
    const newBatch = (): BatchAcks => new BatchAcks(this.#group);
    for (const message of messages) {
      const handle = handleOf(message);
      if (handle.queueOffset - handle.startOffset >= BATCH_SPAN) alone.push(message);
      else batches.getOrInsertComputed(handle.brokerName, newBatch).add(message, handle);
    }
    await Promise.all([
      ...alone.map((message) => this.ack(message, timeoutMs)),
      ...Array.from(batches.values(), (batch) => this.#ackBatch(batch, timeoutMs)),
    ]);
  }

  /** Java's proxy and RocketMQ 5.1.0 refuse batches, so the messages of a refused batch are acknowledged one by one. */
  async #ackBatch(batch: BatchAcks, timeoutMs: number | undefined): Promise<void> {
    const { messages } = batch;
    const queue = queueOf(messages[0]!, handleOf(messages[0]!));
    const { brokerName } = queue;
    if (messages.length > 1 && !this.#withoutBatches.has(brokerName)) {
      const body = Buffer.from(encodeBatchAcks({ brokerName, acks: batch.list() }));
      const code = RequestCode.BATCH_ACK_MESSAGE;
      const { address, response } = await this.#client.invokeMaster(
        queue,
        code,
        { bname: brokerName },
        body,
        timeoutMs,
      );
      if (response.code === ResponseCode.SUCCESS) return;
      const refusal = new BrokerError(`the acknowledgement of ${messages.length} messages`, address, response);
      if (isTemporary(refusal)) throw refusal;
      if (response.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) this.#withoutBatches.add(brokerName);
    }
    await Promise.all(messages.map((message) => this.ack(message, timeoutMs)));
  }

  /** Sets how long a message stays invisible from now on. It gets a new handle. @throws as `ack` */
  async changeInvisibleTime(message: ReceivedMessage, invisibleMs: number): Promise<void> {
    await this.#change(message, invisibleMs, {});
  }

  /** Extends a lease. Returns whether it was lost before, or undefined if the broker does not say. @throws as `ack` */
  async renew(message: ReceivedMessage, invisibleMs: number, timeoutMs: number): Promise<boolean | undefined> {
    const fields = { gantryLease: true, gantryFailed: false };
    const isLost = (await this.#change(message, invisibleMs, fields, timeoutMs))['gantryLeaseLost'];
    return isLost === undefined ? undefined : isLost === 'true';
  }

  /** Reports a failed attempt. @throws as `ack` */
  async retryLater(
    message: ReceivedMessage,
    delayMs: number,
    lastError: string | undefined,
    timeoutMs: number,
  ): Promise<void> {
    await this.#change(
      message,
      delayMs,
      { gantryLease: true, gantryFailed: true, gantryLastError: lastError },
      timeoutMs,
    );
  }

  /**
   * Makes a message visible again. The request's field `suspend` tells the broker that this does not count
   * as a try.
   * @throws as `ack`
   */
  async giveBack(message: ReceivedMessage, timeoutMs?: number, afterMs = 1): Promise<void> {
    await this.#change(message, afterMs, { gantryLease: true, suspend: true }, timeoutMs);
  }

  async #change(
    message: ReceivedMessage,
    invisibleMs: number,
    fields: ExtFields,
    timeoutMs?: number,
  ): Promise<RemotingResponse['ext']> {
    const handle = handleOf(message);
    const header = { ...this.#header(message, handle), invisibleTime: invisibleMs, suspend: false, ...fields };
    const code = RequestCode.CHANGE_MESSAGE_INVISIBLETIME;
    const { address, response } = await this.#client.invokeMaster(
      queueOf(message, handle),
      code,
      header,
      null,
      timeoutMs,
    );
    const { ext } = expectSuccess(`the change of the invisible time of ${message.msgId}`, address, response);
    const popTime = Number(ext['popTime'] ?? 0);
    // The answer has no pop time if an ordered message was acknowledged already.
    if (popTime === 0) return ext;
    const invisibleTimeMs = Number(ext['invisibleTime'] ?? invisibleMs);
    const reviveQueueId = Number(ext['reviveQid'] ?? handle.reviveQueueId);
    const renewed = { ...handle, startOffset: handle.queueOffset, popTime, invisibleTimeMs, reviveQueueId };
    message.renew(receiptHandleText(renewed), popTime + invisibleTimeMs);
    return ext;
  }

  /** Returns the fields that pops and notifications share. */
  #readHeader({ inOrder, pollMs, queue, subscription }: NotificationRequest, bornTime: number): ExtFields {
    return {
      consumerGroup: this.#group,
      topic: queue.topic,
      queueId: queue.queueId,
      pollTime: pollMs,
      bornTime,
      expType: subscription.expressionType,
      exp: subscription.subString,
      order: inOrder,
      gantryOrderOfGroup: true,
      bname: queue.brokerName,
    };
  }

  #ask(address: string, request: PopRequest, bornTime: number): Promise<RemotingResponse> {
    const header = {
      ...this.#readHeader(request, bornTime),
      maxMsgNums: request.maxMessages,
      invisibleTime: request.invisibleMs,
      initMode: request.initMode,
      gantryNewOnly: request.initMode === 1 || undefined,
      gantryOrder: request.order,
      gantryState: request.state,
      gantryLease: request.isLeased || undefined,
    };
    // A pop with leases waits longer for its answer. If it timed out, its messages would lose an attempt, whereas the
    // leases in a late answer can still be renewed.
    const answerMs = request.isLeased ? LEASED_ANSWER_MS : ANSWER_MS;
    const answer = this.#client.invokeBroker(address, RequestCode.POP_MESSAGE, header, null, request.pollMs + answerMs);
    this.#open.set(answer, address);
    return answer.finally(() => this.#open.delete(answer));
  }

  #header({ topic, receiptHandle }: ReceivedMessage, handle: Handle): Record<string, string | number> {
    return {
      consumerGroup: this.#group,
      topic: realTopicOf(topic, this.#group, handle.retryFlag)!,
      queueId: handle.queueId,
      extraInfo: receiptHandle!,
      offset: handle.queueOffset,
      bname: handle.brokerName,
    };
  }

  #read(response: RemotingResponse, request: PopRequest): PopResult {
    const order = response.ext['gantryOrder'] as PopOrder | undefined;
    const orderly = response.ext['gantryOrderly'];
    const isGroupOrderly = orderly === undefined ? undefined : orderly === 'true';
    const result: PopResult = { status: 'FOUND', messages: [], unwanted: [], order, isGroupOrderly };
    const reader = new PopAnswer(response, request);
    let bytes = 0;
    for (const record of decodeMessages(response.body)) {
      bytes += record.storeSize;
      for (const stored of unwrap(record, this.#client.logger)) {
        const message = reader.message(stored);
        if (message === undefined) continue;
        const wanted = wantsTag(request.subscription, stored.properties.get(PropertyName.TAGS));
        (wanted ? result.messages : result.unwanted).push(message);
      }
    }
    if (bytes < response.body.length || reader.withoutHandle > 0) {
      this.#client.logger.error(
        `an answer to a pop from ${popText(request.queue)} cannot be used from byte ${bytes} of ${response.body.length} on, and ` +
          `${reader.withoutHandle} messages of it have no place in its header; they will come again after ${request.invisibleMs} ms`,
      );
    }
    return result;
  }
}

/** Makes the handles of messages from the header of their answer. */
class PopAnswer {
  readonly #request: PopRequest;
  readonly #popTime: number;
  readonly #invisibleTime: number;
  readonly #reviveQueueId: number;
  readonly #starts: ReadonlyMap<string, number>;
  readonly #counts: ReadonlyMap<string, number>;
  /** Counts the messages for which the header gives no handle. */
  withoutHandle = 0;

  constructor({ ext }: RemotingResponse, request: PopRequest) {
    this.#request = request;
    this.#popTime = Number(ext['popTime'] ?? 0);
    this.#invisibleTime = Number(ext['invisibleTime'] ?? request.invisibleMs);
    this.#reviveQueueId = Number(ext['reviveQid'] ?? 0);
    this.#starts = parseNumberInfo(ext['startOffsetInfo']) ?? new Map();
    this.#counts = parseNumberInfo(ext['orderCountInfo']) ?? new Map();
  }

  message(stored: StoredMessage): ReceivedMessage | undefined {
    const { topic, brokerName } = this.#request.queue;
    const { queueId, queueOffset } = stored;
    const retryFlag = retryFlagOf(stored.topic);
    const where = `${retryFlag}@${queueId}`;
    // For a message from a retry topic, the broker itself writes the handle into the properties. But a handle with
    // another pop time is stale: it was stored with the message, because a program has sent a popped message again.
    let handle = stored.properties.get(PropertyName.POP_CK);
    const startOffset = this.#starts.get(where);
    if (startOffset !== undefined && handle?.split(' ')[1] !== String(this.#popTime)) {
      handle = receiptHandleText({
        startOffset,
        popTime: this.#popTime,
        invisibleTimeMs: this.#invisibleTime,
        reviveQueueId: this.#reviveQueueId,
        retryFlag,
        brokerName,
        queueId,
        queueOffset,
      });
      stored.properties.set(PropertyName.POP_CK, handle);
    }
    if (handle === undefined) {
      this.withoutHandle++;
      return undefined;
    }
    if (!stored.properties.has(FIRST_POP_TIME)) stored.properties.set(FIRST_POP_TIME, String(this.#popTime));
    const count = this.#counts.get(`${retryFlag}@qo${queueId}%${queueOffset}`) ?? this.#counts.get(where) ?? 0;
    if (count > 0) stored.reconsumeTimes = count;
    const visibleAt = this.#popTime + this.#invisibleTime;
    return new ReceivedMessage(stored, { queue: { topic, brokerName, queueId }, topic, handle, visibleAt });
  }
}

type Handle = ReceiptHandle & { queueOffset: number };

/** @throws GantryError MESSAGE when the message was not popped. */
function handleOf({ receiptHandle, msgId }: ReceivedMessage): Handle {
  const handle = typeof receiptHandle !== 'string' ? 'it was not popped' : parseReceiptHandle(receiptHandle);
  if (typeof handle === 'string') throw new GantryError('MESSAGE', `message ${msgId} has no receipt handle: ${handle}`);
  const { queueId, queueOffset = -1, startOffset, retryFlag } = handle;
  if (queueId < 0 || queueOffset < startOffset || realTopicOf('', '', retryFlag) === undefined) {
    throw new GantryError('MESSAGE', `message ${msgId} has a receipt handle that names no message: ${receiptHandle}`);
  }
  return handle as Handle;
}

/** Collects the acknowledgements for one broker, with one entry for each pop. */
class BatchAcks {
  readonly messages: ReceivedMessage[] = [];
  readonly #group: string;
  readonly #pops = new Map<string, BatchAck>();

  constructor(group: string) {
    this.#group = group;
  }

  add(message: ReceivedMessage, handle: Handle): void {
    const { topic } = message;
    const { retryFlag, startOffset, queueId, reviveQueueId, popTime, invisibleTimeMs } = handle;
    const key = `${topic} ${retryFlag} ${queueId} ${startOffset} ${popTime}`;
    let ack = this.#pops.get(key);
    if (ack === undefined) {
      const group = this.#group;
      ack = { group, topic, retryFlag, startOffset, queueId, reviveQueueId, popTime, invisibleTimeMs, bits: [] };
      this.#pops.set(key, ack);
    }
    this.messages.push(message);
    ack.bits.push(handle.queueOffset - startOffset);
  }

  list(): BatchAck[] {
    return [...this.#pops.values()];
  }
}

function queueOf({ topic }: ReceivedMessage, { brokerName, queueId }: Handle): MessageQueue {
  return { topic, brokerName, queueId };
}

export function popText(queue: MessageQueue): string {
  return queue.queueId === ANY_QUEUE ? `${queue.topic} on ${queue.brokerName}` : queueText(queue);
}
