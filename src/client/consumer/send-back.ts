// Tells the broker that a message could not be consumed (CONSUMER_SEND_MSG_BACK). The broker delivers it again later,
// or makes it a dead letter. RocketMQ calls this DefaultMQPushConsumerImpl#sendMessageBack.

import { checkArgument, errorText, GantryError, is } from '../../common/index.ts';
import { PropertyName, SysFlag, setLastError } from '../../message/index.ts';
import { dlqTopic, INNER_PRODUCER_GROUP, retryTopic } from '../../protocol/index.ts';
import { isLogicBroker, RequestCode } from '../../remoting/index.ts';
import { expectSuccess } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { type EncodedMessage, propertyText } from '../message/message-encoder.ts';
import type { ReceivedMessage, SendResult } from '../message/message-types.ts';
import { queueText } from '../message/queues.ts';
import { SendProtocol } from '../producer/send-protocol.ts';
import type { RetryPlan } from './retry-plan.ts';

const TIMEOUT_MS = 5000;
/** These bits say how the body is compressed. A copy keeps no others. */
const KEPT_FLAGS = SysFlag.COMPRESSED | SysFlag.COMPRESSION_MASK;
/** This client sets these properties when it receives a message. Unlike in RocketMQ, copies don't keep them. */
const NOTED_HERE = [PropertyName.MIN_OFFSET, PropertyName.MAX_OFFSET, PropertyName.CONSUME_START_TIME];
const UNKNOWN_HOST_PREFIX = '0.0.0.0:';
/** The default of a broker's `messageDelayLevel`, in seconds. */
const LEVEL_SECONDS = [1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200];

/** Returns the topic of messages that a group has given up on. */
export function deadLetterTopic(group: string): string {
  return dlqTopic(checkArgument('group', group, is.text));
}

export class SendBack {
  readonly #client: ClientInstance;
  readonly #group: string;
  readonly #maxReconsumeTimes: number;
  readonly #protocol: SendProtocol;

  constructor(client: ClientInstance, group: string, maxReconsumeTimes: number) {
    this.#client = client;
    this.#group = group;
    this.#maxReconsumeTimes = maxReconsumeTimes;
    this.#protocol = new SendProtocol(client, { group: INNER_PRODUCER_GROUP });
  }

  /**
   * Asks the broker to deliver a message again. If that fails, a copy is sent to the retry topic instead. With a
   * `delayLevel` of 0 the broker chooses the delay. What the plan says takes precedence.
   * @throws GantryError when the copy could not be sent either.
   */
  async sendBack(message: ReceivedMessage, delayLevel: number, plan: RetryPlan): Promise<void> {
    try {
      await this.#askBroker(message, levelOf(plan, delayLevel), plan);
    } catch (error) {
      this.#client.logger.warn(
        `message ${message.msgId} of ${queueText(message.queue)} could not be sent back, so ` +
          `the client sends it to the retry topic itself: ${errorText(error)}`,
      );
      await this.sendCopy(message, delayLevel, plan);
    }
  }

  /** Makes a message a dead letter. @throws as `sendBack` */
  giveUp(message: ReceivedMessage, lastError: string | undefined): Promise<void> {
    return this.sendBack(message, -1, { givesUp: true, delayMs: undefined, lastError });
  }

  async #askBroker(message: ReceivedMessage, delayLevel: number, plan: RetryPlan): Promise<void> {
    const { brokerName } = message.queue;
    // A message of a static topic stays at the broker that stored it, even if the queue has moved.
    const byHost = brokerName === '' || isLogicBroker(brokerName);
    const address = byHost ? dialable(message.storeHost) : await this.#client.masterAddress(message.queue);
    const response = await this.#client.invokeBroker(
      address,
      RequestCode.CONSUMER_SEND_MSG_BACK,
      {
        offset: message.physicalOffset,
        group: this.#group,
        delayLevel,
        originMsgId: message.msgId,
        originTopic: message.topic,
        unitMode: false,
        maxReconsumeTimes: this.#maxReconsumeTimes,
        bname: message.queue.brokerName,
        // A Java broker ignores these two.
        gantryDelayMs: plan.delayMs,
        gantryLastError: plan.lastError,
      },
      null,
      TIMEOUT_MS,
    );
    expectSuccess(`sending back message ${message.msgId}`, address, response);
  }

  /**
   * Sends a copy to the retry topic. The broker makes it a dead letter if it has no tries left. Ordered consumers
   * always call this method instead of `sendBack`. Unlike in RocketMQ, the copy obeys the delay level too.
   * @throws as SendProtocol.send, and if the copy is not durable
   */
  async sendCopy(message: ReceivedMessage, wantedLevel: number, plan: RetryPlan): Promise<void> {
    const delayLevel = levelOf(plan, wantedLevel);
    const properties = new Map(message.properties);
    for (const name of NOTED_HERE) properties.delete(name);
    properties.delete(PropertyName.TRAN_MSG);
    // These two are sent in the header instead.
    properties.delete(PropertyName.RECONSUME_TIME);
    properties.delete(PropertyName.MAX_RECONSUME_TIMES);
    properties.getOrInsert(PropertyName.ORIGIN_MESSAGE_ID, message.msgId);
    properties.set(PropertyName.RETRY_TOPIC, message.topic);
    properties.set(PropertyName.DELAY, String(delayLevel > 0 ? delayLevel : 3 + message.reconsumeTimes));
    setLastError(properties, plan.lastError);
    const result = await this.#protocol.send({
      ...copyOf(message, retryTopic(this.#group), properties),
      reconsumeTimes: message.reconsumeTimes + 1,
      maxReconsumeTimes: delayLevel < 0 ? 0 : this.#maxReconsumeTimes,
    });
    expectDurable(result);
  }
}

/** A delay in ms becomes the shortest default level that is long enough, or else the longest. -1 means giving up. */
function levelOf({ givesUp, delayMs }: RetryPlan, otherwise: number): number {
  if (givesUp) return -1;
  if (delayMs === undefined) return otherwise;
  return LEVEL_SECONDS.findIndex((seconds) => seconds * 1000 >= delayMs) + 1 || LEVEL_SECONDS.length;
}

/** Throws unless a copy is stored safely enough for the offset of its original to be committed. */
export function expectDurable({ msgId, status }: SendResult): void {
  // The master may be partitioned, and lose the copy, while the offset is committed at its successor.
  // SLAVE_NOT_AVAILABLE is accepted: it comes from a fixed master, and each further attempt would store another copy.
  if (status === 'FLUSH_SLAVE_TIMEOUT' || status === 'FLUSH_DISK_TIMEOUT') {
    throw new GantryError('RESPONSE', `message ${msgId} was sent again, but is not durable: ${status}`);
  }
}

/** Encodes a received message for another topic. */
export function copyOf(
  message: ReceivedMessage,
  topic: string,
  properties: ReadonlyMap<string, string>,
): EncodedMessage {
  return {
    topic,
    msgId: message.msgId,
    body: message.storedBody,
    sysFlag: message.sysFlag & KEPT_FLAGS,
    flag: message.flag,
    properties: propertyText(properties),
    batch: false,
    reply: false,
    reconsumeTimes: 0,
    maxReconsumeTimes: undefined,
  };
}

function dialable(host: string): string {
  if (host.startsWith(UNKNOWN_HOST_PREFIX)) throw new GantryError('NO_ROUTE', `the message names no broker (${host})`);
  return host;
}
