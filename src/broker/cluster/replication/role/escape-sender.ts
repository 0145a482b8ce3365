// Sends a message from an acting master to the master of another broker group. RocketMQ calls this EscapeBridge.

import { GantryError, javaStringHash } from '../../../../common/index.ts';
import {
  normalTopicOf,
  PropertyName,
  propertiesTextInJavaOrder,
  reviveTopic,
  SysFlag,
} from '../../../../message/index.ts';
import {
  AUTO_CREATE_TOPIC_KEY_TOPIC,
  isRetryTopic,
  TIMER_TOPIC,
  TRANS_HALF_TOPIC,
} from '../../../../protocol/index.ts';
import { RequestCode, ResponseCode, type TopicRoute, writableMasters } from '../../../../remoting/index.ts';
import type { InternalMessage } from '../../../base/internal-put.ts';
import { refused, topicRoute } from '../../../base/name-servers.ts';
import { timerPrecision } from '../../../produce/timer/timer-put.ts';
import type { Member } from './member.ts';

export type EscapeDependencies = Pick<Member, 'config' | 'peerClock' | 'reach'>;

export type EscapedMessage = Pick<
  InternalMessage,
  'topic' | 'flag' | 'sysFlag' | 'bornTimestamp' | 'reconsumeTimes' | 'body'
> & { readonly properties: ReadonlyMap<string, string> };

interface Target {
  readonly brokerName: string;
  readonly address: string;
  readonly queues: number;
}

const SEND_TIMEOUT_MS = 3000;
const ROUTE_KEPT_MS = 1000;

export class EscapeSender {
  readonly #deps: EscapeDependencies;
  readonly #routes = new Map<string, Promise<Target[]>>();
  #routesUntil = 0;
  #turn = 0;

  constructor(deps: EscapeDependencies) {
    this.#deps = deps;
  }

  /** Resolves when another broker has stored the message. @throws GantryError RESPONSE, REMOTING_... */
  async send(stored: EscapedMessage): Promise<void> {
    const { config } = this.#deps;
    const message = this.#asSent(stored);
    const targets = await this.targetsOf(message.topic, message.properties.get(PropertyName.ORIGIN_GROUP));
    // A check point and its acknowledgements must end up in the same queue. Other messages rotate among the masters.
    const isPopRecord = message.topic === reviveTopic(config.brokerClusterName);
    const turn = isPopRecord ? javaStringHash(config.brokerName) >>> 0 : this.#turn++;
    const tries = isPopRecord ? 1 : targets.length;
    for (let i = 0; ; i++) {
      const target = targets[(turn + i) % targets.length]!;
      try {
        return await this.#sendTo(target, Math.floor(turn / targets.length) % target.queues, message);
      } catch (error) {
        if (i + 1 >= tries) throw error;
      }
    }
  }

  async #sendTo({ address, brokerName, queues }: Target, queueId: number, message: EscapedMessage): Promise<void> {
    const { config, reach } = this.#deps;
    const { topic, flag, sysFlag, bornTimestamp, reconsumeTimes, body, properties } = message;
    const header = {
      producerGroup:
        properties.get(PropertyName.PGROUP) ?? `InnerProducerGroup_${config.brokerName}_${config.brokerId}`,
      topic,
      defaultTopic: AUTO_CREATE_TOPIC_KEY_TOPIC,
      defaultTopicQueueNums: queues,
      queueId,
      sysFlag,
      bornTimestamp,
      flag,
      properties: propertiesTextInJavaOrder(properties),
      reconsumeTimes,
      // The receiving broker must not make the message a dead letter just because it was moved.
      maxReconsumeTimes: reconsumeTimes + 1,
      bname: brokerName,
      // No quota holds for a message that has been accepted already.
      gantryEscaped: true,
    };
    const response = await reach.invoke(address, RequestCode.SEND_MESSAGE, header, body, SEND_TIMEOUT_MS);
    // A message that is stored, but not synced or replicated, can still be lost there. So it is sent again.
    // SLAVE_NOT_AVAILABLE is accepted: it can last for hours, and each further attempt would store another copy.
    if (response.code !== ResponseCode.SUCCESS && response.code !== ResponseCode.SLAVE_NOT_AVAILABLE) {
      throw refused(response, `${brokerName} refuses a message of ${topic}: `);
    }
  }

  /**
   * Returns the masters that can take a message of a topic.
   * @throws GantryError RESPONSE if there is none, REMOTING_...
   */
  async targetsOf(topic: string, group?: string): Promise<Target[]> {
    let targets = await this.#route(topic);
    // A broker creates a retry topic with the first send. So the retries of a pop can go to any broker that has their
    // original topic.
    if (targets.length === 0 && group !== undefined && isRetryTopic(topic)) {
      targets = (await this.#route(normalTopicOf(topic, group))).map((target) => ({ ...target, queues: 1 }));
    }
    if (targets.length === 0) throw new GantryError('RESPONSE', `no other master has the topic ${topic}`);
    return targets;
  }

  /** Turns a message of a system topic back into what its producer has sent. */
  #asSent(message: EscapedMessage): EscapedMessage {
    const properties = new Map(message.properties);
    let { topic, sysFlag } = message;
    if (topic === TIMER_TOPIC) {
      const slotEnd = Number(properties.get(PropertyName.TIMER_OUT_MS)) + timerPrecision(this.#deps.config);
      properties.set(PropertyName.TIMER_DELIVER_MS, String(slotEnd));
      properties.delete(PropertyName.TIMER_OUT_MS);
      properties.delete(PropertyName.TIMER_DELAY_MS);
      properties.delete(PropertyName.TIMER_DELAY_SEC);
    }
    if (topic === TRANS_HALF_TOPIC) {
      sysFlag |= SysFlag.TRANSACTION_PREPARED;
      properties.set(PropertyName.TRAN_MSG, 'true');
      properties.delete(PropertyName.TRAN_PREPARED_QUEUE_OFFSET);
    } else properties.delete(PropertyName.TRAN_MSG);
    if (topic === TIMER_TOPIC || topic === TRANS_HALF_TOPIC) {
      topic = properties.get(PropertyName.REAL_TOPIC) ?? topic;
    }
    properties.delete(PropertyName.DELAY);
    properties.delete(PropertyName.CRC32);
    return { ...message, topic, sysFlag, properties };
  }

  #route(topic: string): Promise<Target[]> {
    const { config, peerClock, reach } = this.#deps;
    if (peerClock.monotonic() >= this.#routesUntil) {
      this.#routes.clear();
      this.#routesUntil = peerClock.monotonic() + ROUTE_KEPT_MS;
    }
    const find = async (): Promise<Target[]> => mastersIn(await topicRoute(reach, topic), config.brokerName);
    return this.#routes.getOrInsertComputed(topic, find);
  }
}

function mastersIn(route: TopicRoute | undefined, ownName: string): Target[] {
  return writableMasters(route).flatMap(({ address, brokerName, writeQueueNums: queues }) =>
    brokerName === ownName || queues === 0 ? [] : { brokerName, address, queues },
  );
}
