// A consumer returns a message that failed. A delayed copy goes to the group's retry topic, or after too
// many tries to its dead-letter topic. RocketMQ calls this AbstractSendMessageProcessor#consumerSendMsgBack.
//
// The Go client takes any answer to a send-back for success, even a refusal, and would then drop the message. So the
// broker sends no refusal to a Go client. The request times out instead, and the client keeps the message.

import { normalTopicOf, PropertyName, type StoredMessage, setLastError } from '../../../message/index.ts';
import { dlqTopic, retryTopic, SCHEDULE_TOPIC, TIMER_TOPIC } from '../../../protocol/index.ts';
import { PeerVersion, type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { PutMessageStatus, PutResult, putStatusName } from '../../../store/index.ts';
import type { OpenRecord } from '../../base/batch-members.ts';
import { noteFirstQueue } from '../../base/first-queue.ts';
import { applyDelayLevel, copyOf, type InternalMessage, toPutRequest } from '../../base/internal-put.ts';
import { isMoreThanOffset, mayBePlaceholder, namesOtherMessage } from '../../base/message-identity.ts';
import { openRecordAt } from '../../base/open-records.ts';
import { answerLater, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { byBrokerPermission, byMissingGroup, byTopicPermission } from '../../state/refusal-remarks.ts';
import { mayBeRetryTopicOf } from '../../state/subscription/shared-retry-topics.ts';
import { isWriteable, Perm, TopicSysFlag } from '../../state/topic/topic-config.ts';
import { delayRetry, type RetryDelayContext } from './retry-delay.ts';
import { SentBackBatches } from './sent-back-batches.ts';

type Context = RetryDelayContext &
  Pick<
    BrokerContext,
    | 'config'
    | 'failing'
    | 'groups'
    | 'logger'
    | 'offsets'
    | 'pop'
    | 'purges'
    | 'random'
    | 'retryCopies'
    | 'rights'
    | 'schedule'
    | 'stats'
    | 'store'
    | 'definitions'
    | 'storeHost'
    | 'topics'
    | 'traffic'
  >;

const DLQ_QUEUES = 1;
const ALL = { offset: 0, maxMessages: Number.POSITIVE_INFINITY };

export function registerSendBack(registry: HandlerRegistry, context: Context): void {
  const batches = new SentBackBatches(context);
  registry.register(RequestCode.CONSUMER_SEND_MSG_BACK, (request) => sendBack(context, batches, request));
}

/** The request's fields, read before the first await. */
interface Spec {
  readonly group: string;
  readonly offset: number;
  readonly delayLevel: number;
  /** Only Gantry's client sends these two. The delay takes precedence over a positive level. */
  readonly delayMs: number | undefined;
  readonly lastError: string | undefined;
  readonly maxReconsumeTimes: number;
  /** Taken from the request, and used only to count dead letters. */
  readonly owner: string | null;
  readonly originTopic: string | null;
}

function sendBack(context: Context, batches: SentBackBatches, request: Request): void {
  const { header } = request;
  const name = header.required('group');
  const offset = header.long('offset');
  const delayLevel = header.int('delayLevel');
  const ownMax = header.intOr('maxReconsumeTimes', Number.NaN);
  const originId = header.get('originMsgId');
  if (context.definitions.holdsForGroup(request, name)) return;
  const group = context.groups.findOrCreate(name);
  if (group === undefined) {
    refuse(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, byMissingGroup(`subscription group not exist, ${name}`, name));
  }
  if (!isWriteable(context.config.brokerPermission)) {
    const text = `the broker[${context.config.brokerIP1}] sending message is forbidden`;
    refuse(ResponseCode.NO_PERMISSION, byBrokerPermission(text, context.config));
  }
  if (group.retryQueueNums <= 0) {
    request.respond(ResponseCode.SUCCESS);
    return;
  }
  const retry = retryTopic(name);
  const sysFlag = header.bool('unitMode', false) ? TopicSysFlag.UNIT_SUB : 0;
  const topic = context.topics.createInSendBack(retry, group.retryQueueNums, Perm.READ | Perm.WRITE, false, sysFlag);
  if (!isWriteable(topic.perm)) {
    refuse(ResponseCode.NO_PERMISSION, byTopicPermission(`the topic[${retry}] sending message is forbidden`, topic));
  }
  const spec: Spec = {
    group: name,
    offset,
    delayLevel,
    delayMs: header.get('gantryDelayMs') === undefined ? undefined : header.long('gantryDelayMs'),
    lastError: header.get('gantryLastError'),
    maxReconsumeTimes: header.version >= PeerVersion.V3_4_9 && !Number.isNaN(ownMax) ? ownMax : group.retryMaxTimes,
    owner: header.get('Owner') ?? null,
    originTopic: header.get('originTopic') ?? null,
  };
  // Pick only a queue that the retry topic really has. RocketMQ goes by the group's retryQueueNums even if the topic
  // was created earlier with fewer queues, and nobody reads the extra ones.
  const queueId = context.random.int(Math.max(1, Math.min(group.retryQueueNums, topic.readQueueNums)));
  const caller = context.rights.callerOf(request);
  answerLater(request, async (responder) => {
    if (caller !== undefined) {
      await context.rights.expectAt(caller, RequestCode.CONSUMER_SEND_MSG_BACK, offset, 'Sub', name);
    }
    const store = async (messages: readonly StoredMessage[]): Promise<void> => {
      await Promise.all(messages.map((message) => storeCopy(context, message, spec, queueId)));
    };
    const record = await openRecordAt(context.store, offset);
    const [first] = record.members({ offset: 0, maxMessages: 1 });
    const named = first === undefined ? [] : messagesNamed(record, first, originId);
    if (named.length > 0) await store(named);
    else if (first !== undefined && record.isBatch) await batches.once(spec, first, () => store(record.members(ALL)));
    else refuse(ResponseCode.SYSTEM_ERROR, `look message by offset failed, ${offset}`);
    responder.respond(ResponseCode.SUCCESS);
  });
}

/**
 * Returns the messages of a record that a send-back names. A wrong send-back costs only duplicates, so doubtful cases
 * pass. The members of a batch share its physical offset, so only the id tells them apart. If it names no member, the
 * result is empty, and the send-back stands for the whole batch.
 */
function messagesNamed(record: OpenRecord, first: StoredMessage, id: string | undefined): StoredMessage[] {
  if (!record.isBatch) return !namesOtherMessage(first, id) || mayBePlaceholder(first, id) ? [first] : [];
  return isMoreThanOffset(first, id) ? record.membersWith(id).filter((one) => !namesOtherMessage(one, id)) : [];
}

/** Refuses the request if the copy is not stored safely. A purged message gets no copy. */
async function storeCopy(context: Context, message: StoredMessage, spec: Spec, queueId: number): Promise<void> {
  if (context.purges.covers(message)) return;
  const { group } = spec;
  const copy = makeCopy(context, message, spec, queueId);
  for (const name of [retryTopic(group), copy.topic]) await context.topics.durable(name);
  // The members of a batch share their physical offset.
  const original = `${spec.offset} ${message.queueOffset}`;
  const failure = { group, messageId: message.messageId, body: copy.body, original };
  const [status, reason] = await new Promise<[PutMessageStatus, string, PutResult]>((resolve) =>
    context.retryCopies.store(
      failure,
      () => append(context, message, copy, spec),
      (...outcome) => resolve(outcome),
    ),
  );
  if (status === PutMessageStatus.PUT_OK) return;
  context.logger.warn(`message ${message.messageId} of group ${group} is not taken back: ${reason}`);
  refuse(ResponseCode.SYSTEM_ERROR, putStatusName(status));
}

function append(context: Context, message: StoredMessage, copy: InternalMessage, spec: Spec): PutResult {
  const result = new PutResult();
  context.store.put(toPutRequest(copy, context.storeHost), result);
  if (result.status !== PutMessageStatus.PUT_OK) return result;
  if (copy.topic === TIMER_TOPIC) context.timer.noted();
  count(context, spec, message, copy, result);
  noteFailure(context, spec.group, message, copy.topic === dlqTopic(spec.group));
  return result;
}

/**
 * Adds a stored copy to the statistics. As in RocketMQ, a delayed copy counts as a send to the schedule topic, and any
 * other counts only in the broker's totals.
 */
function count(
  { stats, traffic }: Context,
  { group, owner, originTopic }: Spec,
  message: StoredMessage,
  copy: InternalMessage,
  result: PutResult,
): void {
  if (copy.topic === SCHEDULE_TOPIC) {
    stats.stored(traffic.puts.of(copy.topic), result);
    traffic.delayed(copy.queueId, result.wroteBytes);
  } else {
    stats.putMessages++;
    stats.putBytes += result.wroteBytes;
    if (copy.topic === dlqTopic(group)) {
      traffic.deadLettered(owner, originTopic, group);
      stats.events?.deadLettered(originTopic ?? message.topic, group);
    }
  }
  traffic.sendBacks.add(traffic.groupKey(message.properties.get(PropertyName.RETRY_TOPIC) ?? message.topic, group));
}

function noteFailure({ failing, pop }: Context, group: string, message: StoredMessage, isDead: boolean): void {
  const { messageId, properties, queueId, reconsumeTimes } = message;
  const topic = normalTopicOf(properties.get(PropertyName.RETRY_TOPIC) ?? message.topic, group);
  if (pop.pending.queries.hasPopped({ topic: message.topic, group, queueId }))
    failing.gaveUp(topic, group, reconsumeTimes);
  else failing.sentBack(topic, group, reconsumeTimes, message.topic);
  failing.repeats(topic, group, messageId, isDead ? 0 : reconsumeTimes + 1);
}

/**
 * Returns the copy to store: directly in the dead-letter topic, or delayed on its way to the retry topic.
 */
function makeCopy(context: Context, message: StoredMessage, spec: Spec, queueId: number): InternalMessage {
  const copy = copyOf(message);
  copy.isRetry = true;
  const { properties } = copy;
  properties.getOrInsert(PropertyName.RETRY_TOPIC, message.topic);
  properties.set(PropertyName.WAIT, 'false');
  setLastError(properties, spec.lastError);
  const dead = message.reconsumeTimes >= spec.maxReconsumeTimes || spec.delayLevel < 0;
  const level = spec.delayLevel === 0 ? 3 + message.reconsumeTimes : spec.delayLevel;
  properties.set(PropertyName.DELAY, dead ? '0' : String(level));
  copy.reconsumeTimes = message.reconsumeTimes + 1;
  copy.preparedTransactionOffset = 0;
  const origin = properties.get(PropertyName.ORIGIN_MESSAGE_ID);
  if (origin === undefined || origin.trim() === '') {
    properties.set(PropertyName.ORIGIN_MESSAGE_ID, message.offsetMessageId);
  }
  if (!dead) {
    copy.topic = retryTopic(spec.group);
    // A producer may have copied the properties of another group's retry into its message. If ORIGIN_GROUP stayed, that
    // group would get this copy.
    const named = properties.get(PropertyName.ORIGIN_GROUP);
    if (named !== undefined && mayBeRetryTopicOf(copy.topic, named)) {
      properties.set(PropertyName.ORIGIN_GROUP, spec.group);
    }
    copy.queueId = queueId;
    if (spec.delayMs === undefined) {
      applyDelayLevel(copy, context.schedule.maxDelayLevel);
    } else if (delayRetry(context, copy, spec.delayMs) < spec.delayMs) {
      context.logger.warn(
        `a retry of ${spec.group} waits only for the longest delay level: the timer refuses ${spec.delayMs} ms`,
      );
    }
    return copy;
  }
  const isOrdered = properties.has(PropertyName.SHARDING_KEY) || context.groups.find(spec.group)?.consumeMessageOrderly;
  if (isOrdered) noteFirstQueue(properties, message);
  copy.topic = dlqTopic(spec.group);
  copy.queueId = 0;
  context.topics.createInSendBack(copy.topic, DLQ_QUEUES, Perm.READ | Perm.WRITE, false, 0);
  context.logger.info(
    `message ${message.messageId} goes to ${copy.topic}, because group ${spec.group} has given up on it`,
    { topic: properties.get(PropertyName.RETRY_TOPIC) },
  );
  return copy;
}
