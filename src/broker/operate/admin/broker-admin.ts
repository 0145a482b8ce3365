// These admin requests concern the broker itself: its settings, its state and the units of its queues. RocketMQ has
// them in AdminBrokerProcessor.

import { javaStringHash, listText } from '../../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import { SCHEDULE_TOPIC } from '../../../protocol/index.ts';
import { type Request, RequestCode, ResponseCode, toJson, toJsonBytes } from '../../../remoting/index.ts';
import { GetMessageStatus } from '../../../store/index.ts';
import { forEachInTurns } from '../../base/in-turns.ts';
import { answerLater, type HandlerRegistry, refuse } from '../../base/requests/handler-registry.ts';
import { senderOf } from '../../base/requests/sender.ts';
import { messagesOf, selectLater } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { GroupSource, SnapshotSource } from '../diagnosis/index.ts';
import { checkQueueLayout, type DoubleWriteContext, registerDoubleWriteAdmin } from './double-write-admin.ts';
import { getRuntimeInfo } from './runtime-info.ts';

type Context = SnapshotSource &
  DoubleWriteContext &
  GroupSource &
  Pick<BrokerContext, 'filters' | 'claims' | 'logger' | 'rights' | 'settings' | 'unread' | 'recordEvent'>;

/** A response holds at most this many queue units. Unlike Gantry, RocketMQ has no limit. */
const MAX_UNITS = 1024;
const MAX_NAMED_SETTINGS = 12;

export function registerBrokerAdmin(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.GET_BROKER_CONFIG, (request) => {
    if (request.header.get('gantryNameServers') !== undefined) return getNameServers(context, request);
    const version = toJson(context.settings.dataVersion.fields());
    const key = request.header.get('gantryOriginOf');
    const gantryOrigin = key && context.settings.origin(key);
    const gantryWritten = request.header.get('gantryWritten') && context.settings.writtenNames().join(',');
    request.respond(
      ResponseCode.SUCCESS,
      null,
      { version, gantryOrigin, gantryWritten },
      Buffer.from(context.settings.text(), 'utf8'),
    );
  });
  registry.register(RequestCode.UPDATE_BROKER_CONFIG, (request) => {
    const from = `request of ${request.channel.remoteAddress}`;
    const unset = request.header.get('gantryUnset');
    const body = request.bodyCopy();
    if (unset !== undefined && body.length > 0) {
      return request.respond(ResponseCode.SYSTEM_ERROR, 'a request may either set or unset settings');
    }
    const { changes, remark } = context.settings.change(
      unset === undefined ? body : { unset },
      from,
      context.clock.now(),
      {
        accept: (keys, values) => checkQueueLayout(context, keys, values),
        keepsAddress: request.header.get('gantryNextStart') === 'true',
        meansEach: request.header.get('gantryMeansEach') === 'true',
      },
    );
    // A value may be a secret, so the history has only the names.
    const text = `Settings are ${unset === undefined ? 'changed' : 'unset'}: ${listText(
      changes.map(({ key }) => key),
      MAX_NAMED_SETTINGS,
    )}.`;
    if (changes.length > 0) context.recordEvent({ kind: 'change', text, by: senderOf(request) });
    if (changes.some(({ key }) => key === 'brokerPermission')) context.topics.touchAll();
    // Other brokers answer an unset with success too, so the client looks for the field.
    request.respond(ResponseCode.SUCCESS, remark, unset === undefined ? undefined : { gantryUnset: unset });
  });
  registerDoubleWriteAdmin(registry, context);
  registry.register(RequestCode.GET_BROKER_RUNTIME_INFO, (request) => getRuntimeInfo(context, request));
  registry.register(RequestCode.QUERY_CONSUME_QUEUE, (request) => queryConsumeQueue(context, request));
  registry.register(RequestCode.DELETE_EXPIRED_COMMITLOG, (request) => {
    context.store.retention.request();
    request.respond(ResponseCode.SUCCESS);
  });
  registry.register(RequestCode.CLEAN_EXPIRED_CONSUMEQUEUE, (request) => {
    answerLater(request, async (responder) => {
      // A removed queue would begin at 0 again, so a mark would give up or hide its next messages.
      await context.store.retention.removeExpiredQueues(
        (topic, queueId) => nobodySendsTo(context, topic, queueId) && context.claims.markOf(topic, queueId) <= 0,
      );
      responder.respond(ResponseCode.SUCCESS);
    });
  });
  registry.register(RequestCode.CLEAN_UNUSED_TOPIC, (request) => {
    answerLater(request, async (responder) => {
      const unused = new Set<string>();
      const { clock, store, topics } = context;
      await forEachInTurns(clock, store.queues(), ({ topic }) => {
        if (!topics.has(topic) && !topics.systemTopics.isSystem(topic)) unused.add(topic);
      });
      // A topic that was created during the search above must keep its queues.
      for (const topic of unused) if (topics.has(topic)) unused.delete(topic);
      for (const topic of unused) {
        context.logger.warn(`topic ${topic} is not known any more: its queues are removed`);
      }
      await context.store.deleteTopics([...unused]);
      responder.respond(ResponseCode.SUCCESS);
    });
  });
}

/** Whether a queue's topic is unknown, or its id is beyond the topic's current queues. */
function nobodySendsTo({ topics }: Context, topic: string, queueId: number): boolean {
  if (topics.systemTopics.isSystem(topic)) return false;
  const config = topics.select(topic);
  // A compacted topic keeps its queues. If one were removed, its offsets would restart at 0, although the compaction
  // log still holds messages with the old offsets.
  if (config?.isCompacted) return false;
  return config === undefined || queueId >= Math.max(config.readQueueNums, config.writeQueueNums);
}

function queryConsumeQueue(context: Context, request: Request): void {
  const { header } = request;
  const topic = header.required('topic');
  const queueId = header.intOr('queueId', 0);
  const index = header.longOr('index', 0);
  const count = Math.min(MAX_UNITS, header.intOr('count', 0));
  const group = header.get('consumerGroup');
  const { store } = context;
  const min = store.minOffsetInQueue(topic, queueId);
  const max = store.maxOffsetInQueue(topic, queueId);
  if (!store.hasQueue(topic, queueId)) refuse(ResponseCode.SYSTEM_ERROR, `${queueId}@${topic} is not exist!`);
  const subscription = group === undefined ? undefined : context.consumers.subscription(group, topic)?.data;
  const offline = group === undefined ? undefined : `${group}@${topic} is not online!`;
  const body = {
    filterData: subscription === undefined ? offline : context.filters.describe(topic, group!),
    maxQueueIndex: max,
    minQueueIndex: min,
    queueData: [] as object[],
    subscriptionData: subscription,
  };
  answerLater(request, async (responder) => {
    let at = Math.max(index, min);
    while (at < Math.min(max, index + count)) {
      const result = await selectLater(store, topic, queueId, at, 32, 1024 * 1024);
      if (result.status !== GetMessageStatus.FOUND) break;
      for (const message of await messagesOf(store, result)) {
        if (message.queueOffset < index + count) body.queueData.push(unitOf(context, message));
      }
      at = result.nextBeginOffset;
    }
    responder.respond(ResponseCode.SUCCESS, 'not set any response code', null, toJsonBytes(body));
  });
}

/**
 * Returns the unit that a record has in its queue: place, size, and the hash of its tag or, in a schedule queue, the
 * due time.
 */
function unitOf(context: Context, message: StoredMessage): object {
  const tag = message.properties.get(PropertyName.TAGS) ?? '';
  const tagsCode =
    message.topic === SCHEDULE_TOPIC
      ? message.storeTimestamp + context.schedule.delayOf(message.queueId + 1)
      : javaStringHash(tag);
  return { eval: false, physicOffset: message.physicalOffset, physicSize: message.storeSize, tagsCode };
}

/** Answers with the setting `namesrvAddr` alone, or with nothing if the caller may not read settings. */
function getNameServers({ config, rights, settings }: Context, request: Request): void {
  const isAllowed = rights.mayInspect(rights.callerOf(request), config.brokerClusterName);
  const line = isAllowed ? /^namesrvAddr=.*/m.exec(settings.text())?.[0] : undefined;
  request.respond(ResponseCode.SUCCESS, null, null, Buffer.from(line ?? ''));
}
