// Answers the requests of administrators about lite topics (200074 to 200079). They come from the mqadmin commands
// getBrokerLiteInfo, getParentTopicInfo, getLiteTopicInfo, getLiteClientInfo, getLiteGroupInfo and triggerLiteDispatch.
// RocketMQ calls this LiteManagerProcessor.

import { lightQueueOf } from '../../../protocol/index.ts';
import { type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { isLightQueue } from '../../../store/index.ts';
import { forEachInTurns } from '../../base/in-turns.ts';
import { answerJson, answerLater, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { SubscriptionGroupConfig } from '../../state/subscription/subscription-group-config.ts';
import type { TopicConfig } from '../../state/topic/topic-config.ts';
import { bindTopicOf, boundGroups, isLiteTopic, isWildcardGroup, liteExpiration, topicTtls } from './lite-metadata.ts';

type Context = Pick<BrokerContext, 'clock' | 'groups' | 'lite' | 'offsets' | 'store' | 'topics'>;

/** One response lists at most this many lite topics. */
const MAX_LISTED_TOPICS = 10_000;
const DEFAULT_NAMED = 1000;

export function registerLiteAdmin(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.GET_BROKER_LITE_INFO, (request) => getBrokerLiteInfo(context, request));
  registry.register(RequestCode.GET_PARENT_TOPIC_INFO, (request) => getParentTopicInfo(context, request));
  registry.register(RequestCode.GET_LITE_TOPIC_INFO, (request) => getLiteTopicInfo(context, request));
  registry.register(RequestCode.GET_LITE_CLIENT_INFO, (request) => getLiteClientInfo(context, request));
  registry.register(RequestCode.GET_LITE_GROUP_INFO, (request) => getLiteGroupInfo(context, request));
  registry.register(RequestCode.TRIGGER_LITE_DISPATCH, (request) => triggerLiteDispatch(context, request));
}

function getBrokerLiteInfo(context: Context, request: Request): void {
  const { clock, groups, lite, offsets, store, topics } = context;
  answerLater(request, async (responder) => {
    const tables = new Set<string>();
    let currentLmqNum = 0;
    await forEachInTurns(clock, store.queues(), ({ topic }) => {
      tables.add(topic);
      if (isLightQueue(topic)) currentLmqNum++;
    });
    let offsetTableSize = 0;
    await forEachInTurns(clock, offsets.entries(), ({ committed }) => {
      if (committed.size > 0) offsetTableSize++;
    });
    answerJson(responder, {
      cqTableSize: tables.size,
      currentLmqNum,
      eventMapSize: lite.events.size,
      groupMeta: boundGroups(groups),
      liteSubscriptionCount: lite.subscriptions.count,
      maxLmqNum: store.config.maxLmqConsumeQueueNum,
      offsetTableSize,
      orderInfoCount: lite.order.table.size,
      storeType: 'default',
      topicMeta: topicTtls(topics),
    });
  });
}

/** Returns the parent topic. Refuses the request if the topic is missing or its type is not LITE. */
function parentOf({ topics }: Context, name: string | undefined): TopicConfig {
  const topic = name === undefined ? undefined : topics.select(name);
  if (topic === undefined) refuse(ResponseCode.TOPIC_NOT_EXIST, `Topic [${name ?? null}] not exist.`);
  return isLiteTopic(topic) ? topic : refuse(ResponseCode.INVALID_PARAMETER, `Topic [${name}] type not match.`);
}

/** Returns the group. Refuses the request if the group is missing. */
function groupOf({ groups }: Context, name: string): SubscriptionGroupConfig {
  return groups.find(name) ?? refuse(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, `Group [${name}] not exist.`);
}

/** Returns the parent topic of a lite group. Refuses the request if the group is missing or is not a lite group. */
function boundTopicOf(context: Context, name: string): string {
  const topic = bindTopicOf(groupOf(context, name));
  return topic || refuse(ResponseCode.INVALID_PARAMETER, `Group [${name}] is not a LITE group.`);
}

function getParentTopicInfo(context: Context, request: Request): void {
  const { groups, lite } = context;
  const topic = parentOf(context, request.header.required('topic'));
  answerJson(request, {
    groups: boundGroups(groups).get(topic.topicName),
    liteTopicCount: lite.lifecycle.queuesOf(topic.topicName).length,
    lmqNum: lite.lifecycle.lightQueues,
    topic: topic.topicName,
    ttl: liteExpiration(topic),
  });
}

function getLiteTopicInfo(context: Context, request: Request): void {
  const { groups, lite, store } = context;
  const parent = parentOf(context, request.header.get('parentTopic'));
  const { topicName: parentTopic } = parent;
  const liteTopic = request.header.get('liteTopic') ?? '';
  const queue = lightQueueOf(parentTopic, liteTopic);
  answerLater(request, async (responder) => {
    await lite.sharding.know(parentTopic);
    const maxOffset = lite.endOf(queue);
    const lastUpdateTimestamp = maxOffset > 0 ? await store.messageStoreTimestamp(queue, 0, maxOffset - 1) : 0;
    const subscriber: object[] = [];
    for (const [group, clients] of lite.subscriptions.allSubscribers(queue)) {
      if (isWildcardGroup(groups.find(group))) subscriber.push({ clientId: '*', group });
      else for (const { clientId } of clients) subscriber.push({ clientId, group });
    }
    answerJson(responder, {
      liteTopic: liteTopic === '' ? undefined : liteTopic,
      parentTopic,
      shardingToBroker: lite.sharding.isOwn(parentTopic, queue),
      subscriber,
      topicOffset: {
        lastUpdateTimestamp,
        maxOffset,
        minOffset: maxOffset > 0 ? Math.max(0, store.minOffsetInQueue(queue, 0)) : 0,
      },
    });
  });
}

function getLiteClientInfo(context: Context, request: Request): void {
  const { lite } = context;
  const { header } = request;
  const parent = parentOf(context, header.get('parentTopic'));
  const name = header.required('group');
  const group = groupOf(context, name);
  if (bindTopicOf(group) !== parent.topicName) {
    const remark = `Subscription [${name}]-[${parent.topicName}] not match.`;
    refuse(ResponseCode.INVALID_PARAMETER, remark);
  }
  const clientId = header.required('clientId');
  const maxCount = header.intOr('maxCount', DEFAULT_NAMED);
  if (maxCount <= 0) refuse(ResponseCode.SYSTEM_ERROR, '[maxCount] field invalid');
  const queues = lite.subscriptions.of(clientId)?.queues;
  answerJson(request, {
    clientId,
    group: name,
    lastAccessTime: lite.events.lastAccess(clientId),
    lastConsumeTime: 0,
    liteTopicCount: queues?.size ?? -1,
    liteTopicSet: queues === undefined ? undefined : [...queues].slice(0, Math.min(maxCount, MAX_LISTED_TOPICS)),
    parentTopic: parent.topicName,
  });
}

function getLiteGroupInfo(context: Context, request: Request): void {
  const { header } = request;
  const group = header.required('group');
  const parentTopic = boundTopicOf(context, group);
  const liteTopic = header.get('liteTopic') ?? '';
  const topK = header.intOr('topK', 0);
  const common = { group, parentTopic, liteTopic: header.get('liteTopic') };
  answerLater(request, async (responder) => {
    answerJson(
      responder,
      liteTopic === ''
        ? { ...common, ...(await groupLag(context, group, parentTopic, topK)) }
        : { ...common, ...(await topicLag(context, group, lightQueueOf(parentTopic, liteTopic))) },
    );
  });
}

async function groupLag({ lite }: Context, group: string, parent: string, topK: number): Promise<object> {
  const byCount = await lite.lags.byCount(group, topK);
  const byTime = lite.lags.byTime(group, parent, topK);
  return {
    earliestUnconsumedTimestamp: byTime.oldest,
    lagCountTopK: byCount.lags,
    lagTimestampTopK: byTime.lags,
    totalLagCount: byCount.total,
  };
}

async function topicLag({ lite, offsets, store }: Context, group: string, queue: string): Promise<object> {
  const brokerOffset = lite.endOf(queue);
  const consumerOffset = offsets.query(group, queue, 0);
  if (brokerOffset <= 0) return { earliestUnconsumedTimestamp: -1, totalLagCount: -1 };
  if (consumerOffset < 0) return { earliestUnconsumedTimestamp: -1, totalLagCount: 0 };
  return {
    earliestUnconsumedTimestamp: await store.messageStoreTimestamp(queue, 0, consumerOffset),
    liteTopicOffsetWrapper: {
      brokerOffset,
      consumerOffset,
      lastTimestamp: consumerOffset > 0 ? await store.messageStoreTimestamp(queue, 0, consumerOffset - 1) : 0,
      pullOffset: 0,
    },
    totalLagCount: brokerOffset - consumerOffset,
  };
}

function triggerLiteDispatch(context: Context, request: Request): void {
  const { events } = context.lite;
  const group = request.header.required('group');
  boundTopicOf(context, group);
  const clientId = request.header.get('clientId') ?? '';
  if (clientId === '') events.fullForGroup(group);
  else events.fullForClient(clientId, group);
  request.respond(ResponseCode.SUCCESS);
}
