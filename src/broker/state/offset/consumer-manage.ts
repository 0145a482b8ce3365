// Consumers use these requests to ask for the members of their group, their offsets, and the bounds of queues. RocketMQ
// has them in ConsumerManageProcessor and AdminBrokerProcessor.

import { attempt, RateLimitedWarning } from '../../../common/index.ts';
import { BEGAN_MS_AGO, isRetryTopic, lightQueueOf } from '../../../protocol/index.ts';
import { RequestCode, ResponseCode, toJsonBytes } from '../../../remoting/index.ts';
import { answerLater, type HeaderHandlerRegistry, type HeaderRequest } from '../../base/requests/handler-registry.ts';
import { isYoungQueue } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { ConsumerGroupInfo } from '../client/consumer-group-info.ts';
import type { Position } from './limit-checks.ts';
import { QueueHolds } from './queue-holds.ts';

type Context = Pick<
  BrokerContext,
  | 'beginnings'
  | 'broadcasts'
  | 'claims'
  | 'clock'
  | 'config'
  | 'consumers'
  | 'groups'
  | 'limits'
  | 'logger'
  | 'members'
  | 'moves'
  | 'offsets'
  | 'store'
  | 'topics'
>;

/** A Java client notices a new queue within 30 s, and takes it within 20 s more. */
const NEW_QUEUE_MS = 60_000;

export function registerConsumerManage(registry: HeaderHandlerRegistry, context: Context): void {
  const warnings = new RateLimitedWarning(context.clock, context.logger);
  registry.register(RequestCode.GET_CONSUMER_LIST_BY_GROUP, (request) => getConsumerList(context, request));
  registry.register(RequestCode.UPDATE_CONSUMER_OFFSET, (request) => updateConsumerOffset(context, warnings, request));
  const holds = new QueueHolds(context.clock);
  registry.register(RequestCode.QUERY_CONSUMER_OFFSET, (request) => {
    if (!holds.answers(request)) queryConsumerOffset(context, request);
  });
  registry.register(RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, (request) => searchOffset(context, request));
  registry.register(RequestCode.GET_MAX_OFFSET, (request) => maxOffset(context, request));
  registry.register(RequestCode.GET_MIN_OFFSET, (request) => {
    const offset = minOffset(context, request.header.required('topic'), request.header.int('queueId'));
    // As in RocketMQ, this answer has an empty remark, where the others have none.
    request.respond(ResponseCode.SUCCESS, '', { offset });
  });
  registry.register(RequestCode.GET_EARLIEST_MSG_STORETIME, (request) => {
    const topic = request.header.required('topic');
    const queueId = request.header.int('queueId');
    answerLater(request, async (responder) => {
      const timestamp = await context.store.earliestMessageTime(topic, queueId);
      responder.respond(ResponseCode.SUCCESS, null, { timestamp });
    });
  });
}

/** As in RocketMQ, the result is -1 for a batch queue that has never had a message, but 0 for any other such queue. */
function minOffset({ store, topics }: Context, topic: string, queueId: number): number {
  const isUnused = topics.select(topic)?.isBatchQueue === true && store.maxOffsetInQueue(topic, queueId) === 0;
  return isUnused ? -1 : store.minOffsetInQueue(topic, queueId);
}

function getConsumerList(context: Context, request: HeaderRequest): void {
  const group = request.header.required('consumerGroup');
  const consumerIdList = context.members.sharers(group);
  // As in RocketMQ, an unknown group gets an error. A client would take an empty list to mean that nobody consumes.
  if (consumerIdList.length === 0) {
    request.respond(ResponseCode.SYSTEM_ERROR, `no consumer for this group, ${group}`, {});
    return;
  }
  const gantryUnsharedTopic = context.consumers.unsharedTopic(group);
  const gantryIdShared = context.consumers.find(group)!.successorOf(request.channel) !== undefined || undefined;
  request.respond(ResponseCode.SUCCESS, null, { gantryUnsharedTopic, gantryIdShared }, toJsonBytes({ consumerIdList }));
}

function updateConsumerOffset(context: Context, warnings: RateLimitedWarning, request: HeaderRequest): void {
  const { header } = request;
  const topic = header.required('topic');
  // As in RocketMQ, a missing group name counts as an unknown group.
  const group = header.get('consumerGroup') ?? 'null';
  if (!context.groups.has(group)) {
    request.respond(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, `Group ${group} not exist!`, {});
    return;
  }
  if (!context.topics.has(topic)) {
    request.respond(ResponseCode.TOPIC_NOT_EXIST, `Topic ${topic} not exist!`, {});
    return;
  }
  const queueId = attempt(() => header.int('queueId'));
  if (queueId === undefined) {
    request.respond(ResponseCode.INVALID_PARAMETER, `QueueId is null, topic is ${topic}`, {});
    return;
  }
  const commitOffset = attempt(() => header.long('commitOffset'));
  if (commitOffset === undefined) {
    request.respond(ResponseCode.INVALID_PARAMETER, `Offset is null, topic is ${topic}`, {});
    return;
  }
  const reason = whyNotStored(context, request, { group, topic, queueId, offset: commitOffset });
  if (reason !== undefined) {
    const remark = `offset ${commitOffset} of ${topic}@${group} queue ${queueId} is not stored: ${reason}`;
    warnings.warn(group, remark);
    const isExcused = context.offsets.hasReset(group, topic, queueId) && mayPrecedeReset(context, request, group);
    return request.respond(isExcused ? ResponseCode.SUCCESS : ResponseCode.SYSTEM_ERROR, remark, {});
  }
  context.beginnings.noteReading(group, topic, !header.bool('gantryOperator', false));
  context.offsets.commitOfClient(request.channel.remoteAddress, group, topic, queueId, commitOffset);
  request.respond(ResponseCode.SUCCESS, null, {});
}

/**
 * RocketMQ answers with success when a reset overrides a commit. Its tools rely on that: they commit an offset before they
 * reset a queue to it, and give up after an error. They are no members, and unlike clients they don't name the broker.
 */
function mayPrecedeReset({ consumers }: Context, { channel, header }: HeaderRequest, group: string): boolean {
  if (header.get('bname') !== undefined || header.bool('gantryOperator', false)) return false;
  return consumers.find(group)?.channels.has(channel) !== true;
}

function whyNotStored(context: Context, { channel, header }: HeaderRequest, position: Position): string | undefined {
  const { config, limits, moves, offsets } = context;
  const { group, offset, queueId, topic } = position;
  if (config.useServerSideResetOffset && offsets.hasReset(group, topic, queueId)) {
    const reset = offsets.query(group, topic, queueId);
    return reset === offset ? undefined : `the queue is reset to ${reset}, and no consumer has fetched that yet`;
  }
  // An operator means the offset as it is now, whatever the queue has lost.
  if (header.bool('gantryOperator', false) || limits.isTool(channel, position)) return undefined;
  const target = limits.atCommit(channel, position);
  if (target >= 0) {
    return `it may stem from messages that a restore or a failure has lost, or from a deleted topic; such commits are ignored until the group pulls from ${target}`;
  }
  if (moves.admits(channel, group, topic, queueId, offset)) return undefined;
  return 'the group was moved, and has not pulled that offset since';
}

function queryConsumerOffset(context: Context, request: HeaderRequest): void {
  const { beginnings, claims, clock, config, consumers, limits, offsets, store } = context;
  const { channel, header } = request;
  const topic = header.required('topic');
  const queueId = header.int('queueId');
  const group = header.required('consumerGroup');
  const sinceMs = header.get(BEGAN_MS_AGO) === undefined ? undefined : beginnings.sinceMs(group, topic);
  const began = sinceMs === undefined ? {} : { [BEGAN_MS_AGO]: Math.max(0, clock.now() - sinceMs) };
  const offset = offsets.query(group, topic, queueId);
  limits.offsetAsked(group, topic, queueId);
  if (offset >= 0) {
    request.respond(ResponseCode.SUCCESS, null, { offset, ...began });
    return;
  }
  limits.asked(channel, group, topic, queueId);
  // A client that begins at a time declines the 0 of a young queue, but must get all of a queue that was added later.
  const beginsByTime = header.bool('gantryByTime', false);
  if (!beginsByTime && !header.bool('setZeroIfNotFound', true)) {
    request.respond(ResponseCode.QUERY_NOT_FOUND, 'Not found, do not set to zero, maybe this group boot first', began);
    return;
  }
  const end = store.maxOffsetInQueue(topic, queueId);
  const isMember = consumers.find(group)?.channels.has(channel) === true;
  const beginsAtEnd = isMember && !consumers.find(group)!.isBroadcasting && pushesFromEnd(consumers.find(group)!);
  const saysNewOnly = header.bool('gantryNewOnly', false);
  const wantsNewOnly = !isRetryTopic(topic) && (saysNewOnly || beginsAtEnd);
  const from = consumers.find(group)?.behaviour.consumeFromWhere;
  const namesTime = beginsByTime || from === 'CONSUME_FROM_TIMESTAMP';
  const takesKept = !saysNewOnly && !namesTime && config.gantryYoungQueueFromZero;
  answerLater(request, async (responder) => {
    const first = await beginnings.firstOffset(group, topic, queueId, consumers.find(group) !== undefined, takesKept);
    const min = store.minOffsetInQueue(topic, queueId);
    // In two cases the broker chooses the offset instead of leaving that to the client. Either all messages of the
    // queue were stored after the group began, so it gets them all. Or this is a retry topic, and the messages before
    // `first` belong to a deleted group of the same name.
    const isDecided = first !== undefined && end > min && (first <= min || isRetryTopic(topic));
    if (isDecided) return responder.respond(ResponseCode.SUCCESS, null, { offset: Math.max(first, min) });
    // As in RocketMQ, a new group gets all of a queue whose first message is recent.
    const mayBeYoung = config.gantryYoungQueueFromZero && store.minOffsetInLog(topic, queueId) === 0 && end > 0;
    if (mayBeYoung && !beginsByTime && (await isYoungQueue(store, topic, queueId))) {
      return responder.respond(ResponseCode.SUCCESS, null, { offset: 0 });
    }
    // A client that is told "not found" asks for the end of the queue next, and would skip what has come until then.
    if (isMember && end === 0 && config.gantryYoungQueueFromZero) {
      return responder.respond(ResponseCode.SUCCESS, null, { offset: 0 });
    }
    // This client would skip what is kept for it, if the topic's last group has given up the messages before.
    const skipsKept =
      from === 'CONSUME_FROM_LAST_OFFSET' && end > min && first === claims.firstKept({ topic, queueId });
    if (wantsNewOnly || skipsKept)
      return responder.respond(ResponseCode.SUCCESS, null, { offset: Math.max(first ?? end, min) });
    // The client decides: it may want all messages or those since a time, or keep its offsets elsewhere.
    responder.respond(
      ResponseCode.QUERY_NOT_FOUND,
      'Not found, V3_0_6_SNAPSHOT maybe this group consumer boot first',
      {},
    );
  });
}

/** The heartbeat of a pull consumer says nothing: most name the last offset, and then seek to where they like. */
function pushesFromEnd({ behaviour }: ConsumerGroupInfo): boolean {
  const { consumeFromWhere, consumeType } = behaviour;
  return consumeType === 'CONSUME_PASSIVELY' && consumeFromWhere === 'CONSUME_FROM_LAST_OFFSET';
}

/**
 * Java's broadcasting push consumer begins a queue at the offset that this request returns, and would skip what was sent
 * until it noticed a new queue. Nothing tells how long it has waited for that, so it gets all of a young queue, as a
 * clustering group does.
 */
function maxOffset({ broadcasts, clock, config, consumers, limits, store }: Context, request: HeaderRequest): void {
  const { channel, header } = request;
  const topic = header.required('topic');
  const queueId = header.int('queueId');
  const offset = store.maxOffsetInQueue(topic, queueId);
  limits.asked(channel, '', topic, queueId);
  // Gantry's client calls itself JAVA too, but finds its start by itself. Only Java 5 sends this field.
  const isJava = header.get('committed') !== undefined;
  const isBeginning = consumers.groupsOn(channel).some((info) => {
    const member = info.channels.get(channel);
    if (!isJava || member === undefined || !info.isBroadcasting || !pushesFromEnd(info)) return false;
    return info.subscriptions.has(topic) && !broadcasts.hasPulled(topic, info.groupName, queueId, member.clientId);
  });
  if (!isBeginning || !config.gantryYoungQueueFromZero || offset === 0 || store.minOffsetInQueue(topic, queueId) > 0) {
    return request.respond(ResponseCode.SUCCESS, null, { offset });
  }
  answerLater(request, async (responder) => {
    const firstMs = await store.earliestMessageTime(topic, queueId);
    responder.respond(ResponseCode.SUCCESS, null, { offset: clock.now() - firstMs < NEW_QUEUE_MS ? 0 : offset });
  });
}

function searchOffset(context: Context, request: HeaderRequest): void {
  const { header } = request;
  const parent = header.required('topic');
  const lite = header.get('liteTopic') ?? '';
  const topic = lite.trim() === '' ? parent : lightQueueOf(parent, lite);
  const queueId = header.int('queueId');
  const timestamp = header.long('timestamp');
  const boundary = header.get('boundaryType')?.toUpperCase() === 'UPPER' ? 'UPPER' : 'LOWER';
  context.limits.asked(request.channel, '', topic, queueId);
  answerLater(request, async (responder) => {
    const offset = await context.store.offsetInQueueByTime(topic, queueId, timestamp, boundary);
    responder.respond(ResponseCode.SUCCESS, null, { offset });
  });
}
