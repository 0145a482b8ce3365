// Chooses a queue for an encoded message, sends it, and tries another broker after a failure. RocketMQ calls this
// DefaultMQProducerImpl.

import { errorText, GantryError, pause, withDetail } from '../../common/index.ts';
import { AUTO_CREATE_TOPIC_KEY_TOPIC, DUPLICATE_FIELD, FIRST_ID_FIELD, isRetryTopic } from '../../protocol/index.ts';
import {
  cappedRoute,
  MASTER_ID,
  parseClusterInfo,
  parseJson,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
  type TopicRoute,
} from '../../remoting/index.ts';
import { type AbortSignalLike, throwIfAborted } from '../connection/abort.ts';
import {
  BrokerError,
  isFromSlave,
  isLinkDown,
  isMasterAway,
  isNetworkError,
  isNobodyServing,
  isQueueGone,
  isResponse,
} from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { type EncodedMessage, sendHeader } from '../message/message-encoder.ts';
import type { SendResult, SendStatus } from '../message/message-types.ts';
import { type MessageQueue, queueKey, queueText } from '../message/queues.ts';
import { BrokerFaults } from './broker-faults.ts';
import { expectIdTaken } from './id-routing.ts';
import type { MessageTrace } from './message-trace.ts';
import type { ProducerOptions } from './producer.ts';
import { isOverQuota, quotaPauseMs } from './quota-pause.ts';

const DELAY_PROPERTY = 'DELAY\u0001';

/** After these answers another try may succeed. RocketMQ calls this DefaultMQProducer.retryResponseCodes. */
const RETRY_CODES: ReadonlySet<number> = new Set([
  ResponseCode.TOPIC_NOT_EXIST,
  ResponseCode.SERVICE_NOT_AVAILABLE,
  ResponseCode.SYSTEM_ERROR,
  ResponseCode.SYSTEM_BUSY,
  ResponseCode.NO_PERMISSION,
  ResponseCode.NO_BUYER_ID,
  ResponseCode.NOT_IN_CURRENT_UNIT,
  ResponseCode.GO_AWAY,
  // Unlike RocketMQ, we also retry when a queue of a static topic has moved. A new route says where it is.
  ResponseCode.NOT_LEADER_FOR_QUEUE,
]);

const STATUS: ReadonlyMap<number, SendStatus> = new Map([
  [ResponseCode.SUCCESS, 'SEND_OK'],
  [ResponseCode.FLUSH_DISK_TIMEOUT, 'FLUSH_DISK_TIMEOUT'],
  [ResponseCode.FLUSH_SLAVE_TIMEOUT, 'FLUSH_SLAVE_TIMEOUT'],
  [ResponseCode.SLAVE_NOT_AVAILABLE, 'SLAVE_NOT_AVAILABLE'],
]);

/** An error lists at most this many earlier tries, each in at most this many characters. */
const MAX_TRIES_LISTED = 3;
const MAX_TRY_CHARACTERS = 300;
/** While the network or a broker is down, a send tries to connect at most this often. */
const RECONNECT_MS = 250;
/** Sends that have no route yet pause under this name. */
const UNKNOWN_BROKER = '';

/** Chooses one of the queues. The list is never empty. */
export type QueueSelector = (queues: readonly MessageQueue[]) => MessageQueue;

export class SendProtocol {
  /** Gets a note about each message that is stored. */
  readonly #trace: MessageTrace | undefined;
  readonly #client: ClientInstance;
  readonly #group: string;
  readonly #timeoutMs: number;
  readonly #retries: number;
  readonly #timeoutMsPerTry: number;
  readonly #retryNotStoreOK: boolean;
  readonly #faults: BrokerFaults | undefined;
  readonly #createTopicKey: string;
  readonly #defaultQueueNums: number;
  readonly #turns = new Map<string, number>();
  readonly #awaitsRestart: boolean;
  /** All sends to an unreachable broker share one pause, so that a new send does not overtake those that wait. */
  readonly #pauses = new Map<string, Promise<void>>();

  /** With `awaitsRestart`, a send also waits within its time-out for servers that refuse connections. */
  constructor(client: ClientInstance, options: ProducerOptions, trace?: MessageTrace, awaitsRestart = false) {
    this.#awaitsRestart = awaitsRestart;
    this.#trace = trace;
    this.#client = client;
    this.#group = options.group;
    this.#timeoutMs = options.sendTimeoutMs ?? 3000;
    this.#retries = options.retryTimesWhenSendFailed ?? 2;
    this.#timeoutMsPerTry = positive(options.sendMsgMaxTimeoutPerRequest);
    this.#retryNotStoreOK = options.retryAnotherBrokerWhenNotStoreOK ?? false;
    this.#faults = options.sendLatencyEnable === true ? new BrokerFaults(client.clock) : undefined;
    this.#createTopicKey = options.createTopicKey ?? AUTO_CREATE_TOPIC_KEY_TOPIC;
    this.#defaultQueueNums = options.defaultTopicQueueNums ?? 4;
  }

  /**
   * Sends a message. With a selector, the send is repeated only if the request was never written to a connection.
   * Repeating a request that may have arrived could break the order of the queue.
   * @throws GantryError NO_ROUTE, REMOTING_...; BrokerError
   */
  async send(
    message: EncodedMessage,
    selector?: QueueSelector,
    timeoutMs: number = this.#timeoutMs,
    signal?: AbortSignalLike,
  ): Promise<SendResult> {
    const client = this.#client;
    const { clock } = client;
    const { topic } = message;
    const deadline = clock.monotonic() + timeoutMs;
    let queues = this.#knownQueues(topic, selector !== undefined) ?? (await this.#firstQueues(topic, deadline));
    let chosen = selector?.(queues);
    const tries = 1 + this.#retries;
    const failures: string[] = [];
    // The result of a try that was stored, but not as safely as asked.
    let stored: SendResult | undefined;
    let lastBroker: string | undefined;
    let refusals = 0;
    let unreachable = 0;
    for (let i = 1; ; i++) {
      const queue = chosen ?? this.#nextQueue(topic, queues, lastBroker);
      const paused = this.#pauses.get(queue.brokerName);
      if (paused !== undefined && (chosen !== undefined || unreachable > 0)) await paused;
      throwIfAborted(signal);
      const isLast = i >= tries || chosen !== undefined;
      lastBroker = queue.brokerName;
      const began = clock.monotonic();
      const left = deadline - began;
      const changes = client.masterChanges;
      try {
        if (left <= 0) {
          throw new GantryError('REMOTING_TIMEOUT', `the send took longer than ${Math.round(timeoutMs)} ms`);
        }
        const tryMs = isLast ? left : Math.min(left, this.#timeoutMsPerTry);
        const result = await this.#sendTo(queue, message, tryMs, chosen === undefined);
        this.#faults?.succeeded(queue.brokerName, clock.monotonic() - began);
        if (result.status === 'SEND_OK' || !this.#retryNotStoreOK || isLast) return result;
        stored = result;
      } catch (error) {
        if (isOverQuota(error)) {
          const ms = i < tries ? quotaPauseMs(client.random, refusals++, deadline - clock.monotonic()) : undefined;
          if (ms === undefined && stored !== undefined) return stored;
          if (ms === undefined) throw error;
          await pause(clock, ms);
          i--;
          continue;
        }
        this.#faults?.failed(queue.brokerName, error instanceof BrokerError);
        const rest = deadline - clock.monotonic();
        const mayPass = this.#awaitsRestart
          ? isLinkDown(error) || isNobodyServing(error)
          : i < tries && isLinkDown(error);
        if (mayPass && rest > 2 * RECONNECT_MS) {
          // Nothing was sent, so this does not count as an attempt, and only the send's own time-out ends the wait.
          unreachable++;
          if (clock.monotonic() - began < RECONNECT_MS) this.#pauseSendsTo(queue.brokerName);
          if (chosen === undefined) queues = this.#knownQueues(topic, false) ?? queues;
          i--;
          continue;
        }
        const others = rest > 0 && isQueueGone(error) ? await this.#queuesWithout(queue, queues) : [];
        const rechosen = others.length > 0 ? selector?.(others) : undefined;
        if (others.length > 0 && (rechosen === undefined || queueKey(rechosen) !== queueKey(queue))) {
          // Nothing was stored, so this does not count as an attempt. The loop still ends, since the list gets shorter
          // each time.
          queues = others;
          chosen = rechosen;
          i--;
          continue;
        }
        if (rest <= 0 || i >= tries || !(chosen === undefined ? mayRetry(error) : isKnownUnstored(error))) {
          if (stored !== undefined) return stored;
          throw withHistory(error, failures, i);
        }
        if (failures.push(errorText(error).slice(0, MAX_TRY_CHARACTERS)) > MAX_TRIES_LISTED) failures.shift();
        client.logger.debug(
          `sending ${message.msgId} to ${queueText(queue)} failed, trying again: ${errorText(error)}`,
        );
        if (isResponse(error, ResponseCode.NOT_LEADER_FOR_QUEUE)) await client.routes.refresh(topic);
        else if (isMasterAway(error) || isResponse(error, ResponseCode.SERVICE_NOT_AVAILABLE)) {
          const hasOthers = chosen === undefined && queues.some((other) => other.brokerName !== lastBroker);
          // Each try that is left gets the same share of the time.
          await client.awaitMaster(queue, changes, hasOthers ? 0 : rest / (tries - i + 1));
        }
        if (chosen === undefined && client.routes.publishQueues(topic).length > 0) {
          queues = client.routes.publishQueues(topic);
        }
      }
    }
  }

  #pauseSendsTo(brokerName: string): void {
    void this.#pauses.getOrInsertComputed(brokerName, async () => {
      await pause(this.#client.clock, RECONNECT_MS);
      this.#pauses.delete(brokerName);
    });
  }

  /** A missing topic fails at once, unless the whole cluster is down or starting. */
  async #firstQueues(topic: string, deadline: number): Promise<readonly MessageQueue[]> {
    const { clock } = this.#client;
    for (let isUp = false; ;) {
      await this.#pauses.get(UNKNOWN_BROKER);
      try {
        return await this.queues(topic);
      } catch (error) {
        const hasTime = this.#awaitsRestart && deadline - clock.monotonic() > 2 * RECONNECT_MS;
        if (isUp || !hasTime || !isMasterAway(error)) throw error;
        isUp = !isNetworkError(error) && !(await this.#lacksBrokers());
        if (!isUp) this.#pauseSendsTo(UNKNOWN_BROKER);
      }
    }
  }

  async #lacksBrokers(): Promise<boolean> {
    const { code, body } = await this.#client.nameServers.invoke(RequestCode.GET_BROKER_CLUSTER_INFO, null, null);
    return code === ResponseCode.SUCCESS && Object.keys(parseClusterInfo(parseJson(body)).brokers).length === 0;
  }

  /**
   * Returns those of `queues` that are left after a broker has said that it has no queue `gone`. The name server may
   * not have heard of the change yet, so its answer alone is not enough.
   */
  async #queuesWithout(gone: MessageQueue, queues: readonly MessageQueue[]): Promise<MessageQueue[]> {
    const { routes } = this.#client;
    await routes.refresh(gone.topic);
    const routed = new Set(routes.keyedQueues(gone.topic).map(queueKey));
    const left = queues.filter(
      (queue) => routed.has(queueKey(queue)) && (queue.brokerName !== gone.brokerName || queue.queueId < gone.queueId),
    );
    return left.length < queues.length ? left : [];
  }

  /** @throws GantryError NO_ROUTE, REMOTING_CONNECT */
  async sendOneway(message: EncodedMessage, selector?: QueueSelector): Promise<void> {
    const queues = this.#knownQueues(message.topic, selector !== undefined) ?? (await this.queues(message.topic));
    const queue = selector === undefined ? this.#nextQueue(message.topic, queues, undefined) : selector(queues);
    const address = await this.#client.masterAddress(queue);
    const header = this.#header(queue, message);
    await this.#client.connections.sendOneway(
      address,
      this.#code(message),
      header,
      message.body,
      selector === undefined,
    );
  }

  /**
   * Returns the queues of a topic. If the topic does not exist, these are the queues that it will get when a send
   * creates it.
   * @throws GantryError NO_ROUTE, REMOTING_...
   */
  async queues(topic: string): Promise<readonly MessageQueue[]> {
    const { routes, nameServers } = this.#client;
    const known = routes.publishQueues(topic);
    if (known.length > 0) return known;
    await routes.require(topic);
    if (routes.get(topic) === undefined) {
      const route = await nameServers.topicRoute(this.#createTopicKey);
      if (route !== undefined) routes.put(topic, cappedRoute(route, this.#defaultQueueNums));
    }
    const queues = routes.publishQueues(topic);
    if (queues.length > 0) return queues;
    const reason = whyNoQueue(routes.get(topic));
    throw new GantryError(
      'NO_ROUTE',
      `no queue of ${topic} to send to: ${reason} (asked ${nameServers.addresses.join(';')})`,
    );
  }

  /**
   * Returns the queues to choose from. While no broker of the topic has a master, these are its earlier queues, so that
   * a send waits for the election.
   */
  #knownQueues(topic: string, isKeyed: boolean): readonly MessageQueue[] | undefined {
    const { routes } = this.#client;
    const writable = routes.publishQueues(topic);
    if (!isKeyed && writable.length > 0) return writable;
    const kept = routes.keyedQueues(topic);
    return kept.length > 0 ? kept : undefined;
  }

  /**
   * Returns the next queue, round robin. The broker `avoid` and brokers with faults are skipped if there are others.
   */
  #nextQueue(topic: string, queues: readonly MessageQueue[], avoid: string | undefined): MessageQueue {
    const turn = this.#turns.get(topic) ?? this.#client.random.int(queues.length);
    const faults = this.#faults;
    let step = -1;
    if (faults !== undefined) {
      step = stepTo(queues, turn, (name) => name !== avoid && faults.isAvailable(name));
      if (step < 0) step = stepTo(queues, turn, (name) => name !== avoid && faults.isReachable(name));
    } else if (avoid !== undefined) step = stepTo(queues, turn, (name) => name !== avoid);
    const chosen = turn + Math.max(step, 0);
    this.#turns.set(topic, (chosen + 1) % queues.length);
    return queues[chosen % queues.length]!;
  }

  async #sendTo(
    queue: MessageQueue,
    message: EncodedMessage,
    timeoutMs: number,
    mayOvertake: boolean,
  ): Promise<SendResult> {
    const { connections } = this.#client;
    const address = await this.#client.masterAddress(queue);
    const header = this.#header(queue, message);
    const since = this.#trace === undefined ? 0 : this.#client.clock.now();
    const response = await connections.invoke(
      address,
      this.#code(message),
      header,
      message.body,
      timeoutMs,
      mayOvertake,
    );
    this.#client.noteAnswer(address, response);
    const result = readSendResult(message, queue, address, response);
    if (result.msgId === message.msgId) this.#trace?.sent(message, address, response, result, since);
    return result;
  }

  #code(message: EncodedMessage): number {
    if (message.batch) return RequestCode.SEND_BATCH_MESSAGE;
    if (message.hasId) return RequestCode.GANTRY_SEND_ONCE;
    return message.reply ? RequestCode.SEND_REPLY_MESSAGE_V2 : RequestCode.SEND_MESSAGE_V2;
  }

  #header(queue: MessageQueue, message: EncodedMessage): ReturnType<typeof sendHeader> {
    const header = sendHeader(message, {
      producerGroup: this.#group,
      defaultTopic: this.#createTopicKey,
      defaultTopicQueueNums: this.#defaultQueueNums,
      queue,
      bornTimestamp: this.#client.clock.now(),
    });
    // A broker would otherwise shorten a level that it lacks. A retry does want the last level then.
    const isExact = message.properties.includes(DELAY_PROPERTY) && !isRetryTopic(message.topic);
    return isExact ? { ...header, gantryExactDelay: true } : header;
  }
}

/** @throws BrokerError when the message was not stored. */
export function readSendResult(
  message: EncodedMessage,
  queue: MessageQueue,
  address: string,
  response: RemotingResponse,
): SendResult {
  const status = STATUS.get(response.code);
  if (status === undefined && message.hasId) expectIdTaken(`sending to ${queueText(queue)}`, address, response);
  if (status === undefined) throw new BrokerError(`sending to ${queueText(queue)}`, address, response);
  const queueId = Number(response.ext['queueId'] ?? queue.queueId);
  const msgId = response.ext[FIRST_ID_FIELD] ?? message.msgId;
  // If an earlier try of this very send has stored the message, its sender is still the first to use the id.
  const isDuplicate = response.ext[DUPLICATE_FIELD] !== undefined && !(message.hasId && msgId === message.msgId);
  return {
    status,
    msgId,
    offsetMsgId: response.ext['msgId'] ?? '',
    queue: { topic: queue.topic, brokerName: queue.brokerName, queueId },
    queueOffset: Number(response.ext['queueOffset'] ?? -1),
    transactionId: response.ext['transactionId'],
    recallHandle: response.ext['recallHandle'],
    isDuplicate,
  };
}

/** As in RocketMQ, -1 means no limit. */
function positive(limit = -1): number {
  return limit < 0 ? Number.POSITIVE_INFINITY : limit;
}

/** Returns the distance from `turn` to the first queue with a suitable broker, or -1. */
function stepTo(queues: readonly MessageQueue[], turn: number, passes: (brokerName: string) => boolean): number {
  for (let step = 0; step < queues.length; step++) {
    if (passes(queues[(turn + step) % queues.length]!.brokerName)) return step;
  }
  return -1;
}

function mayRetry(error: unknown): boolean {
  if (error instanceof BrokerError) return RETRY_CODES.has(error.responseCode ?? -1);
  return isMasterAway(error);
}

function isKnownUnstored(error: unknown): boolean {
  if (isFromSlave(error)) return true;
  return error instanceof GantryError && (error.code === 'REMOTING_CONNECT' || error.code === 'NO_ROUTE');
}

function whyNoQueue(route: TopicRoute | undefined): string {
  if (route === undefined) {
    return 'no broker has the topic, and none creates topics on demand (autoCreateTopicEnable); create it first. If it exists, its brokers are not registered with the name server now';
  }
  const without = route.brokerDatas.filter(({ brokerAddrs }) => brokerAddrs[MASTER_ID] === undefined);
  if (without.length === 0) return 'the topic exists, but no broker of it is a writable master now';
  return `the topic exists, but ${without.map(({ brokerName }) => brokerName).join(' and ')} has no master now`;
}

/**
 * Returns a new error that also lists the earlier tries. The given error is left unchanged, since many sends may share
 * it.
 */
function withHistory(error: unknown, failures: readonly string[], tries: number): unknown {
  if (failures.length === 0 || !(error instanceof GantryError)) return error;
  const others = failures.filter((text) => text !== error.message);
  const note = others.length === 0 ? ` (try ${tries})` : ` (try ${tries}; before: ${others.join('; ')})`;
  if (error instanceof BrokerError) return error.withNote(note);
  return withDetail(new GantryError(error.code, `${error.message}${note}`, { cause: error.cause }), error.detail);
}
