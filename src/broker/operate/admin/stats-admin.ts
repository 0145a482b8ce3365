// These admin requests report the sizes of queues and the progress of groups. RocketMQ has them in
// AdminBrokerProcessor.

import { GantryError, sumBy, TimeSlice } from '../../../common/index.ts';
import { popRetryTopics } from '../../../message/index.ts';
import type { MessageQueue } from '../../../protocol/index.ts';
import { retryTopic } from '../../../protocol/index.ts';
import { type Request, RequestCode, ResponseCode, toJson } from '../../../remoting/index.ts';
import { answerJson, answerLater, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { bindTopicOf } from '../../consume/lite/lite-metadata.ts';
import { messageQueue } from '../../state/client/message-queues.ts';
import { type GroupSource, snapshotsWithoutJobs } from '../diagnosis/group-snapshots.ts';
import { topicClaims } from '../retention/topic-claims.ts';
import { QueueSizes } from './queue-sizes.ts';

const MAX_COUNT_MS = 1000;

type Context = GroupSource & Pick<BrokerContext, 'brokerAddress' | 'limits' | 'mappings'>;

export function registerStatsAdmin(registry: HandlerRegistry, context: Context): void {
  const sizes = new QueueSizes(context);
  registry.register(RequestCode.GET_TOPIC_STATS_INFO, (request) => getTopicStats(context, sizes, request));
  registry.register(RequestCode.GET_CONSUME_STATS, (request) => getConsumeStats(context, request));
  registry.register(RequestCode.GET_BROKER_CONSUME_STATS, (request) => getBrokerConsumeStats(context, request));
  registry.register(RequestCode.QUERY_CONSUME_TIME_SPAN, (request) => getConsumeTimeSpan(context, request));
  registry.register(RequestCode.QUERY_TOPIC_CONSUME_BY_WHO, (request) => getGroupsOfTopic(context, request));
  registry.register(RequestCode.QUERY_TOPICS_BY_CONSUMER, (request) => {
    const group = request.header.required('group');
    const wantsClaims = request.header.bool('gantryClaims', false);
    const topicList = wantsClaims ? claimedTopics(context, group) : context.offsets.topicsOf(group);
    answerJson(request, { brokerAddr: context.brokerAddress, topicList });
  });
  registry.register(RequestCode.VIEW_BROKER_STATS_DATA, (request) => {
    const name = request.header.required('statsName');
    const key = request.header.required('statsKey');
    const view = context.traffic.view(name, key);
    if (view === undefined) request.respond(ResponseCode.SYSTEM_ERROR, `The stats <${name}> <${key}> not exist`);
    else answerJson(request, view);
  });
}

function getGroupsOfTopic(context: Context, request: Request): void {
  const { header } = request;
  const topic = header.required('topic');
  const groupList = new Set([...context.consumers.groupsOfTopic(topic), ...context.offsets.groupsOf(topic)]);
  if (!header.bool('gantryClaims', false)) return answerJson(request, { groupList });
  const beforeMs = header.longOr('gantryBeforeMs', Number.POSITIVE_INFINITY);
  answerLater(request, async (responder) => {
    answerJson(responder, { groupList, gantryClaims: await topicClaims(context, topic, beforeMs) });
  });
}

/** A group has a claim on its retries before it has an offset in their topic. */
function claimedTopics({ claims, groups, topics }: Context, group: string): string[] {
  const read = claims.topicsOf(group).concat(bindTopicOf(groups.find(group)) ?? []);
  const retries = [retryTopic(group), ...read.flatMap((topic) => popRetryTopics(topic, group))];
  return [...new Set([...read, ...retries])].filter((topic) => topics.has(topic));
}

/** With Gantry's own field `gantryBytes`, each queue has its size, or -1 if the request must be repeated for that. */
function getTopicStats(context: Context, sizes: QueueSizes, request: Request): void {
  const name = request.header.required('topic');
  const topic = context.topics.select(name);
  if (topic === undefined) refuse(ResponseCode.TOPIC_NOT_EXIST, `topic[${name}] not exist`);
  const { clock, store, config } = context;
  const wantsBytes = request.header.bool('gantryBytes', false);
  const untilMs = clock.monotonic() + MAX_COUNT_MS;
  answerLater(request, async (responder) => {
    const offsetTable = new Map<MessageQueue, object>();
    let gantryBytes = 0;
    for (let queueId = 0; queueId < Math.max(topic.readQueueNums, topic.writeQueueNums); queueId++) {
      const maxOffset = store.maxOffsetInQueue(name, queueId);
      const lastUpdateTimestamp = maxOffset > 0 ? await timeIfKnown(context, name, queueId, maxOffset - 1) : 0;
      if (wantsBytes && gantryBytes >= 0) gantryBytes = (await sizes.bytesOf(name, queueId, untilMs)) ?? -1;
      offsetTable.set(messageQueue(name, config.brokerName, queueId), {
        ...(wantsBytes && { gantryBytes }),
        lastUpdateTimestamp,
        maxOffset,
        minOffset: store.minOffsetInQueue(name, queueId),
      });
    }
    answerJson(responder, { offsetTable, topicPutTps: context.traffic.puts.tps(name) });
  });
}

/**
 * Returns the store time of a message, or -1 if the message is in a bucket that can't be reached. The offsets are still
 * worth showing then, and `gantry doctor` reports the bucket.
 */
function timeIfKnown({ store }: Context, topic: string, queueId: number, offset: number): Promise<number> {
  return store.messageStoreTimestamp(topic, queueId, offset).catch((error: unknown) => {
    if (error instanceof GantryError && error.code === 'BUCKET') return -1;
    throw error;
  });
}

/** The progress of a group in one queue. RocketMQ's class has the same name. */
interface OffsetWrapper {
  readonly brokerOffset: number;
  readonly consumerOffset: number;
  readonly lastTimestamp: number;
  readonly pullOffset: number;
}

async function offsetsOf(context: Context, group: string, topic: string, queueId: number): Promise<OffsetWrapper> {
  const queue = { group, topic, queueId };
  const committed = context.offsets.query(group, topic, queueId);
  if (committed < 0) await context.claims.findStart(queue).catch(() => {});
  // As in RocketMQ, a missing offset stays negative in a static topic. The group may be in another part of the logic
  // queue, and 0 would be mistaken for its offset.
  const consumerOffset = context.mappings.find(topic) === undefined ? context.claims.beginOf(queue) : committed;
  const time = consumerOffset > 0 ? await timeIfKnown(context, topic, queueId, consumerOffset - 1) : 0;
  return {
    brokerOffset: context.store.maxOffsetInQueue(topic, queueId),
    consumerOffset,
    lastTimestamp: Math.max(0, time),
    pullOffset: Math.max(consumerOffset, context.offsets.queryPull(group, topic, queueId)),
  };
}

/**
 * RocketMQ leaves out a topic that the connected members don't read. Gantry shows it for as long as the group has a claim
 * there, and leaves it out once the group is unsubscribed.
 */
function isShown({ consumers, subscriptions }: Context, group: string, topic: string): boolean {
  if (subscriptions.isSubscribed(group, topic)) return true;
  return !consumers.hasLeft(group, topic) && subscriptions.find(group, topic)?.mode !== 'ended';
}

function shownTopics(context: Context, group: string): string[] {
  const topics = new Set([...context.offsets.topicsOf(group), ...context.claims.topicsOf(group)]);
  return [...topics].filter((topic) => isShown(context, group, topic));
}

/** Returns the topics that a request about a group names, or else all of the group's. */
function topicsAskedFor(context: Context, request: Request, group: string): string[] {
  const list = (request.header.get('topicList') ?? '').split(';').filter((topic) => topic.trim() !== '');
  if (list.length > 0) return list;
  const one = request.header.get('topic') ?? '';
  return one.trim() === '' ? shownTopics(context, group) : [one].filter((topic) => isShown(context, group, topic));
}

function getConsumeStats(context: Context, request: Request): void {
  context.limits.progressAsked(request.channel);
  const group = request.header.required('consumerGroup');
  const topics = topicsAskedFor(context, request, group);
  const wantsLag = request.header.bool('gantryLag', false);
  const asked = request.header.get('topic');
  answerLater(request, async (responder) => {
    const offsetTable = new Map<MessageQueue, OffsetWrapper>();
    let consumeTps = 0;
    for (const topic of topics) {
      consumeTps += context.traffic.gets.tps(context.traffic.groupKey(topic, group));
      const queues = context.topics.select(topic)?.readQueueNums ?? 0;
      for (let queueId = 0; queueId < queues; queueId++) {
        const queue = messageQueue(topic, context.config.brokerName, queueId);
        offsetTable.set(queue, await offsetsOf(context, group, topic, queueId));
      }
    }
    const lag = wantsLag && (await lagOf(context, group, asked, [...offsetTable.values()]));
    answerJson(responder, { consumeTps, offsetTable, ...(typeof lag === 'number' && { gantryLag: lag }) });
  });
}

/** Returns the number of `gantry lag`, with the topic's retries, or undefined while they are not all counted. */
async function lagOf(
  context: Context,
  group: string,
  topic: string | undefined,
  queues: readonly OffsetWrapper[],
): Promise<number | undefined> {
  const [snapshot] = await snapshotsWithoutJobs(context, group);
  if (snapshot?.hasUncountedRetries) return undefined;
  if (topic === undefined) return snapshot?.lag ?? 0;
  const own = snapshot?.topics.filter((one) => one.topic === topic || one.retryOf === topic) ?? [];
  // A group that has not come to this broker yet will get every message.
  if (own.length === 0) return sumBy(queues, ({ brokerOffset, consumerOffset }) => brokerOffset - consumerOffset);
  // A group that pulls has one retry topic for all its topics.
  const pulled = snapshot?.topics.find((one) => one.topic === retryTopic(group) && !own.includes(one));
  return sumBy([...own, ...(pulled ? [pulled] : [])], ({ lag }) => lag);
}

function getBrokerConsumeStats(context: Context, request: Request): void {
  const orderOnly = request.header.bool('isOrder', false);
  const groups = [...context.groups.all()].map((group) => group.groupName);
  answerLater(request, async (responder) => {
    const stats: Buffer[] = [];
    let totalDiff = 0;
    let totalInflightDiff = 0;
    const slice = new TimeSlice(context.clock);
    for (const group of groups) {
      const ofGroup: object[] = [];
      for (const name of shownTopics(context, group)) {
        const topic = context.topics.select(name);
        if (topic === undefined || (orderOnly && !topic.order)) continue;
        const offsetTable = new Map<MessageQueue, OffsetWrapper>();
        for (let queueId = 0; queueId < topic.writeQueueNums; queueId++) {
          const position = await offsetsOf(context, group, name, queueId);
          // Unlike Gantry, RocketMQ leaves pullOffset at 0 here, so that its total of messages in flight comes out
          // negative.
          offsetTable.set(messageQueue(name, context.config.brokerName, queueId), position);
          totalDiff += position.brokerOffset - position.consumerOffset;
          totalInflightDiff += position.pullOffset - position.consumerOffset;
        }
        const consumeTps = context.traffic.gets.tps(context.traffic.groupKey(name, group));
        ofGroup.push({ consumeTps, offsetTable });
        if (slice.step()) await slice.next();
      }
      stats.push(Buffer.from(`${stats.length === 0 ? '' : ','}${toJson({ [group]: ofGroup })}`));
      if (slice.step()) await slice.next();
    }
    const head = `{"brokerAddr":${toJson(context.brokerAddress)},"consumeStatsList":[`;
    const end = `],"totalDiff":${totalDiff},"totalInflightDiff":${totalInflightDiff}}`;
    responder.respond(ResponseCode.SUCCESS, null, null, Buffer.concat([Buffer.from(head), ...stats, Buffer.from(end)]));
  });
}

function getConsumeTimeSpan(context: Context, request: Request): void {
  const name = request.header.required('topic');
  const group = request.header.required('group');
  const topic = context.topics.select(name);
  if (topic === undefined) refuse(ResponseCode.TOPIC_NOT_EXIST, `topic[${name}] not exist`);
  const { claims, store, offsets, clock, config } = context;
  answerLater(request, async (responder) => {
    const consumeTimeSpanSet: object[] = [];
    for (let queueId = 0; queueId < topic.writeQueueNums; queueId++) {
      const timeAt = (offset: number): Promise<number> => store.messageStoreTimestamp(name, queueId, offset);
      const minTimeStamp = await store.earliestMessageTime(name, queueId);
      const max = store.maxOffsetInQueue(name, queueId);
      const consumed = offsets.query(group, name, queueId);
      // For a group without an offset, RocketMQ reports the time since 1970 as its delay.
      const next = claims.beginOf({ group, topic: name, queueId });
      consumeTimeSpanSet.push({
        consumeTimeStamp: consumed > 0 ? await timeAt(consumed - 1) : minTimeStamp,
        delayTime: next < max ? clock.now() - (await timeAt(next)) : 0,
        maxTimeStamp: await timeAt(max - 1),
        messageQueue: messageQueue(name, config.brokerName, queueId),
        minTimeStamp,
      });
    }
    answerJson(responder, { consumeTimeSpanSet });
  });
}
