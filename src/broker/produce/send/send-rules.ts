// The broker changes a message before storing it. Every message that a client sends goes through these steps, in this
// order:
//
//   which messages     what happens
//   all                MSG_REGION and TRACE_ON are set
//   to a retry topic   after too many deliveries the message goes to the group's dead-letter topic
//   all                UNIQ_KEY is set, if the client gave none
//   LITE_TOPIC         the name of its light queue is set
//   PRIORITY           the priority chooses the queue
//   all                CLUSTER is set
//   TRAN_MSG           the half message of a transaction goes to RMQ_SYS_TRANS_HALF_TOPIC
//   DELAY, TIMER_...   a delayed message goes to the schedule topic or the timer's topic
//
// Most messages need only the common steps, which allocate nothing. RocketMQ has this in SendMessageProcessor and
// HookUtils.

import {
  messageTypeIn,
  type NameBytes,
  nameBytes,
  PropertyBytes,
  PropertyName,
  type PropertyTable,
  parsePropertyBytes,
  propertiesTextInJavaOrder,
  recallHandleOf,
  SysFlag,
  type UniqueIds,
} from '../../../message/index.ts';
import { dlqTopic, RETRY_GROUP_TOPIC_PREFIX, retryTopic } from '../../../protocol/index.ts';
import { PeerVersion, type Request, ResponseCode } from '../../../remoting/index.ts';
import type { PutRequest } from '../../../store/index.ts';
import { applyDelayLevel, delayLevelOf, parseDelayLevel } from '../../base/internal-put.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { byMissingGroup } from '../../state/refusal-remarks.ts';
import { parsePriority } from '../../state/topic/message-type.ts';
import { Perm } from '../../state/topic/topic-config.ts';
import { applyTimer } from '../timer/timer-put.ts';
import { HalfSends } from './half-sends.ts';
import type { HeldSends } from './held-sends.ts';
import { lightRefusal, nameLightQueue } from './light-sends.ts';
import type { SendHeader } from './send-header.ts';
import { type Refusal, refuse, refuseStatus } from './send-outcome.ts';
import type { SendTopic } from './send-topics.ts';

export type SendRulesContext = Pick<
  BrokerContext,
  | 'clock'
  | 'config'
  | 'failing'
  | 'definitions'
  | 'groups'
  | 'locks'
  | 'offsets'
  | 'random'
  | 'rights'
  | 'schedule'
  | 'settings'
  | 'stats'
  | 'store'
  | 'timer'
  | 'topics'
>;

const {
  DELAY,
  RETRY_TOPIC,
  ORIGIN_GROUP,
  POP_CK,
  CRC32,
  INNER_NUM,
  INNER_MULTI_DISPATCH,
  LITE_TOPIC,
  PRIORITY,
  MSG_REGION,
  TRACE_ON,
  CLUSTER,
  UNIQ_KEY,
} = PropertyBytes;
const TIMER_PROPERTIES = [PropertyName.TIMER_DELAY_SEC, PropertyName.TIMER_DELAY_MS, PropertyName.TIMER_DELIVER_MS].map(
  nameBytes,
);

/** A message with one of these properties needs more than the common steps, or is refused. */
const SPECIAL: readonly NameBytes[] = [
  DELAY,
  ...TIMER_PROPERTIES,
  PropertyBytes.TIMER_DEL_UNIQKEY,
  PropertyBytes.TRAN_MSG,
  POP_CK,
  INNER_NUM,
  INNER_MULTI_DISPATCH,
  LITE_TOPIC,
  PRIORITY,
  CRC32,
];

export class SendRules {
  /** Whether the last message needed more than the common steps. */
  isSpecial = false;
  /** UNIQ_KEY has this index in the table of the last message. */
  uniqKey = 0;
  /** The generator that made the last message's UNIQ_KEY, or undefined if the client sent one. */
  ids: UniqueIds | undefined = undefined;
  /**
   * The response names this queue. As in RocketMQ, that is the requested one even if the message became a dead letter.
   */
  queueId = 0;
  /** The topic in which consumers will find the last message, even if it first waits in a system topic. */
  topic = '';
  /** The response gets these fields in addition to the message's position. */
  more: Record<string, string> | undefined = undefined;
  readonly #context: SendRulesContext;
  readonly #uniqueIds: UniqueIds;
  readonly #unsaved: HeldSends;
  readonly #halves: HalfSends;
  #regionPair: Uint8Array;
  #tracePair: Uint8Array;
  readonly #clusterPair: Uint8Array;
  /** Holds UNIQ_KEY and a generated id. It is reused for each message that arrives without an id. */
  readonly #idPair: Uint8Array;
  /** The entry is 1 at the low hash byte of each special name. One lookup rules out nearly every other property. */
  readonly #specialBytes = new Uint8Array(256);

  constructor(context: SendRulesContext, uniqueIds: UniqueIds, unsaved: HeldSends) {
    const { config } = context;
    this.#context = context;
    this.#uniqueIds = uniqueIds;
    this.#unsaved = unsaved;
    this.#halves = new HalfSends(context);
    [this.#regionPair, this.#tracePair] = tracePairs(context);
    context.settings.onChange(['regionId', 'traceOn'], () => {
      [this.#regionPair, this.#tracePair] = tracePairs(context);
    });
    this.#clusterPair = Buffer.from(`${PropertyName.CLUSTER}\u0001${config.brokerClusterName}`);
    this.#idPair = Buffer.from(`${PropertyName.UNIQ_KEY}\u0001${' '.repeat(uniqueIds.length)}`);
    for (const { hash } of SPECIAL) this.#specialBytes[hash & 0xff] = 1;
  }

  /**
   * Runs all steps on `put` and its properties in `table`. Returns false if the send was refused, or is held until its
   * topic is saved.
   */
  apply(request: Request, header: SendHeader, topic: SendTopic, put: PutRequest, table: PropertyTable): boolean {
    const special = topic.isRetry || (put.sysFlag & SysFlag.INNER_BATCH) !== 0 || this.#hasSpecialName(table);
    this.isSpecial = special;
    this.queueId = put.queueId;
    this.more = undefined;
    put.propertyTable = table;
    put.batch = false;
    put.plain = true;
    let half = false;
    if (special) {
      half = this.#halves.isHalf(table, topic.isRetry, header.reconsumeTimes);
      const refusal = this.#refusalOf(table, topic.name, put.sysFlag, half);
      if (refusal !== undefined) {
        refuse(this.#context, request, refusal.code, refusal.remark);
        return false;
      }
      table.removeNamed(POP_CK);
      if (this.#context.store.config.enabledAppendPropCRC) table.removeNamed(CRC32);
    }
    this.#setOrigin(table);
    if (topic.isRetry && !this.#buryIfDead(request, header, topic.name, put, table)) return false;
    this.#identify(table, request.now);
    if (special) {
      nameLightQueue(table, put.topic);
      this.#applyPriority(topic, put, table);
    }
    table.putPair(CLUSTER, this.#clusterPair);
    this.topic = put.topic;
    if (half) this.#halves.toHalfTopic(put, table);
    else if (special && !this.#delay(request, put, table)) return false;
    if (special) {
      // Steps above may have removed entries.
      this.uniqKey = table.find(UNIQ_KEY);
      // The store completes messages for light queues and inner batches itself.
      put.plain = (put.sysFlag & SysFlag.INNER_BATCH) === 0 && table.find(INNER_MULTI_DISPATCH) < 0;
    }
    return true;
  }

  /** Does the same as `apply` for a batch of `count` messages that is stored as one record; consumers split it. */
  applyToInnerBatch(put: PutRequest, table: PropertyTable, count: number): void {
    this.queueId = put.queueId;
    this.topic = put.topic;
    this.more = { batchUniqId: table.get(UNIQ_KEY)! };
    put.propertyTable = table;
    put.batch = false;
    put.plain = false;
    put.sysFlag |= SysFlag.NEED_UNWRAP | SysFlag.INNER_BATCH;
    table.removeNamed(POP_CK);
    this.#setOrigin(table);
    table.putPair(CLUSTER, this.#clusterPair);
    table.put(INNER_NUM, Buffer.from(String(count)));
  }

  #hasSpecialName(table: PropertyTable): boolean {
    for (let i = 0; i < table.count; i++) {
      if (this.#specialBytes[table.hashAt(i) & 0xff] === 0) continue;
      for (const name of SPECIAL) if (table.hashAt(i) === name.hash) return true;
    }
    return false;
  }

  /** Returns a refusal if the message would be stored differently from what its sender intends. */
  #refusalOf(table: PropertyTable, topic: string, sysFlag: number, half: boolean): Refusal | undefined {
    const refusal = half ? this.#halves.refusalOf(table) : undefined;
    if (refusal !== undefined) return refusal;
    const delay = table.get(DELAY);
    if (parseDelayLevel(delay) === undefined) return badDelayLevel(delay);
    if (table.find(INNER_NUM) >= 0 && (sysFlag & SysFlag.INNER_BATCH) === 0) {
      return { code: ResponseCode.MESSAGE_ILLEGAL, remark: 'the property INNER_NUM needs the inner-batch flag' };
    }
    return lightRefusal(this.#context, topic, table);
  }

  #setOrigin(table: PropertyTable): void {
    table.putPair(MSG_REGION, this.#regionPair);
    table.putPair(TRACE_ON, this.#tracePair);
  }

  #identify(table: PropertyTable, now: number): void {
    this.uniqKey = table.find(UNIQ_KEY);
    this.ids = undefined;
    if (this.uniqKey >= 0) return;
    this.uniqKey = table.count;
    this.ids = this.#uniqueIds;
    const pair = this.#idPair;
    this.#uniqueIds.writeNext(now, pair, pair.length - this.#uniqueIds.length);
    table.putPair(UNIQ_KEY, pair);
  }

  /**
   * Redirects a client's send from a retry topic to the dead-letter topic, if the message has failed too often or its
   * group consumes in order. Returns false if the send was answered or is held. RocketMQ calls this handleRetryAndDLQ.
   */
  #buryIfDead(request: Request, header: SendHeader, topic: string, put: PutRequest, table: PropertyTable): boolean {
    const { groups, topics, locks } = this.#context;
    const groupName = topic.slice(RETRY_GROUP_TOPIC_PREFIX.length);
    // The topic may be %RETRY%group_topic, the retry topic of pops. The message is then stored as it is. Unlike Gantry,
    // RocketMQ treats such a name as the retry topic of a new group `group_topic`.
    const popsIt = (reader: string): boolean => topic.startsWith(`${retryTopic(reader)}_`);
    const readers = groups.has(groupName) ? [] : this.#context.offsets.groupsOf(topic);
    // A slave that acts as master sends the retries of pops here. They must not become dead letters of another group
    // that shares the retry topic.
    const named = table.get(ORIGIN_GROUP);
    const popping = named !== undefined && popsIt(named) ? named : readers.find(popsIt);
    if (popping !== undefined) return this.#mayAddJob(request, topic, popping);
    if (this.#context.definitions.holdsForGroup(request, groupName)) return false;
    const group = groups.findOrCreate(groupName);
    if (group === undefined) {
      const remark = byMissingGroup(`subscription group not exist, ${groupName}`, groupName);
      refuse(this.#context, request, ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, remark);
      return false;
    }
    const ownMax = request.header.version >= PeerVersion.V3_4_9 ? header.maxReconsumeTimes : undefined;
    const max = ownMax ?? group.retryMaxTimes;
    const failedIn = header.reconsumeTimes > 0 ? table.get(RETRY_TOPIC) : undefined;
    const isOrdered = locks.hasLiveLock(groupName);
    // An ordered consumer retries by itself, and sends each message only once, when it gives up.
    if (failedIn !== undefined) {
      this.#context.failing.sentBack(failedIn, groupName, isOrdered ? 0 : header.reconsumeTimes - 1);
    }
    if (header.reconsumeTimes <= max && !isOrdered) return true;
    const deadLetters = dlqTopic(groupName);
    topics.createInSendBack(deadLetters, 1, Perm.READ | Perm.WRITE, false, 0);
    if (topics.isUnsaved(deadLetters)) {
      this.#unsaved.hold(deadLetters, request);
      return false;
    }
    redirect(put, deadLetters, 0);
    this.#context.stats.events?.deadLettered(table.get(RETRY_TOPIC) ?? topic, groupName);
    table.put(DELAY, Buffer.from('-1'));
    return true;
  }

  /**
   * A message in the retry topic of a group's pops is delivered as a message of the original topic, so its sender needs
   * a right to that topic. Returns false if the send was refused.
   */
  #mayAddJob(request: Request, retry: string, group: string): boolean {
    const { rights } = this.#context;
    const refusal = rights.refusalOf(rights.callerOf(request), request.code, retry, ['Pub', 'Sub'], group);
    if (refusal !== undefined) refuse(this.#context, request, ResponseCode.NO_PERMISSION, refusal);
    return refusal === undefined;
  }

  /** As in RocketMQ, the priority chooses the queue whatever the topic's type is. */
  #applyPriority(topic: SendTopic, put: PutRequest, table: PropertyTable): void {
    const priority = parsePriority(table.get(PRIORITY));
    if (priority < 0) return;
    if (messageTypeIn(table) !== 'PRIORITY') {
      table.removeNamed(PRIORITY);
      return;
    }
    put.queueId = Math.max(0, Math.min(priority, topic.config!.writeQueueNums - 1));
    this.queueId = put.queueId;
  }

  /** Redirects a delayed message to the topic where it waits. Returns false if it was refused. */
  #delay(request: Request, put: PutRequest, table: PropertyTable): boolean {
    if (table.find(DELAY) < 0 && TIMER_PROPERTIES.every((name) => table.find(name) < 0)) return true;
    const context = this.#context;
    // The message becomes an object here, since the same functions delay the broker's own messages.
    const text = new Uint8Array(table.bytes());
    const properties = parsePropertyBytes(text, 0, table.write(text, 0));
    const message = { topic: put.topic, queueId: put.queueId, sysFlag: put.sysFlag, properties };
    const refusal = applyTimer(context, message);
    if (refusal !== undefined) {
      refuseStatus(context, request, refusal.status, refusal.reason);
      return false;
    }
    const { maxDelayLevel } = context.schedule;
    // Stock clients count on getting the last level, as when they derive it from the number of attempts.
    if (delayLevelOf(properties) > maxDelayLevel && request.header.bool('gantryExactDelay', false)) {
      const remark = `the delay level is ${delayLevelOf(properties)}, but messageDelayLevel has only ${maxDelayLevel}; give a time instead`;
      request.respond(ResponseCode.MESSAGE_ILLEGAL, remark);
      return false;
    }
    applyDelayLevel(message, maxDelayLevel);
    if (message.topic === put.topic) return true;
    redirect(put, message.topic, message.queueId);
    const recallHandle = recallHandleOf(properties, context.config.brokerName);
    if (recallHandle !== undefined) this.more = { recallHandle };
    const changed = Buffer.from(propertiesTextInJavaOrder(properties), 'utf8');
    table.read(changed, 0, changed.length);
    return true;
  }
}

/** An invalid delay level gets a system error, as in RocketMQ, where it causes a NumberFormatException. */
export function badDelayLevel(text: string | undefined): Refusal {
  return { code: ResponseCode.SYSTEM_ERROR, remark: `the delay level (property DELAY) is no number: "${text}"` };
}

function redirect(put: PutRequest, topic: string, queueId: number): void {
  put.topic = topic;
  put.topicBytes = Buffer.from(topic, 'utf8');
  put.queues = undefined;
  put.queueId = queueId;
}

function tracePairs({ config }: SendRulesContext): [region: Uint8Array, traceOn: Uint8Array] {
  return [
    Buffer.from(`${PropertyName.MSG_REGION}\u0001${config.regionId}`),
    Buffer.from(`${PropertyName.TRACE_ON}\u0001${config.traceOn}`),
  ];
}
