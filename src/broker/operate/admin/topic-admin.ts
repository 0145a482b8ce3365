// These admin requests create, change, delete and show topics. RocketMQ has them in AdminBrokerProcessor.

import { parseAttributes } from '../../../client/definitions/index.ts';
import { GantryError } from '../../../common/index.ts';
import { topicNameFault } from '../../../protocol/index.ts';
import { type Request, RequestCode, ResponseCode, toJson } from '../../../remoting/index.ts';
import { bytesInTurns, mapPieces } from '../../base/in-turns.ts';
import { readText } from '../../base/json-fields.ts';
import {
  answerJson,
  answerLater,
  type HandlerRegistry,
  NO_REMARK_SET,
  refuse,
} from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { bodyObject, objectsOf } from '../../state/client/request-bodies.ts';
import { detailFields, type TopicQueueMappingDetail } from '../../state/statictopic/topic-queue-mapping.ts';
import { queueNumsFault, TopicConfig, type TopicConfigFields } from '../../state/topic/topic-config.ts';
import type { TopicSpec } from '../../state/topic/topic-config-manager.ts';
import { readTopicConfig, topicFields } from '../../state/topic/topic-json.ts';
import { CreationLists, type ListRules } from './creation-lists.ts';
import { journalRemoval, removeTopic, type TopicRemovalContext, unregister } from './removal.ts';
import { discardStranded, type QueueRemovalContext, refuseIfStranding } from './removed-queues.ts';
import { TablePages } from './table-pages.ts';

type Context = TopicRemovalContext & QueueRemovalContext & Pick<BrokerContext, 'access' | 'reach'>;

export function registerTopicAdmin(registry: HandlerRegistry, context: Context): void {
  registry.register(RequestCode.UPDATE_AND_CREATE_TOPIC, (request) => updateTopic(context, request));
  const lists = new CreationLists(context, listRules(context));
  registry.register(RequestCode.UPDATE_AND_CREATE_TOPIC_LIST, (request) => {
    lists.handle(request, objectsOf(bodyObject(request.bodyCopy()), 'topicConfigList'));
  });
  registry.register(RequestCode.DELETE_TOPIC_IN_BROKER, (request) => deleteTopic(context, request));
  const pages = new TablePages(context, context.topics, 'topicSeq', 'maxTopicNum');
  registry.register(RequestCode.GET_ALL_TOPIC_CONFIG, (request) => getAllTopics(context, pages, request));
  registry.register(RequestCode.GET_TOPIC_CONFIG, (request) => getTopic(context, request));
  registry.register(RequestCode.GET_SYSTEM_TOPIC_LIST_FROM_BROKER, (request) => {
    const topicList = context.topics.systemTopics.names();
    answerJson(request, context.config.gantryTrialBroker ? { gantryTrial: true, topicList } : { topicList });
  });
}

/**
 * Returns why an administrator may not change a topic of this name, or undefined. `beside` are the request's other
 * topics.
 */
export function topicFault(
  context: Pick<Context, 'config' | 'topics'>,
  topic: string,
  beside: readonly string[] = [],
): string | undefined {
  return topicNameFault(topic) ?? context.topics.creationFault(topic, beside) ?? systemTopicFault(context, topic);
}

function systemTopicFault({ config, topics }: Pick<Context, 'config' | 'topics'>, topic: string): string | undefined {
  if (!config.validateSystemTopicWhenUpdateTopic || !topics.systemTopics.isSystem(topic)) return undefined;
  return `The topic[${topic}] is conflict with system topic. (validateSystemTopicWhenUpdateTopic is true)`;
}

export function queuesFault(topic: TopicConfig): string | undefined {
  return queueNumsFault('readQueueNums', topic.readQueueNums) ?? queueNumsFault('writeQueueNums', topic.writeQueueNums);
}

function attributeFault(context: Context, attributes: ReadonlyMap<string, string>): string | undefined {
  const refused = !context.config.enableMixedMessageType && attributes.get('+message.type') === 'MIXED';
  return refused ? 'MIXED message type is not supported. (enableMixedMessageType is false)' : undefined;
}

export function filterTypeIn(header: Request['header']): string {
  const type = header.required('topicFilterType');
  if (type === 'SINGLE_TAG' || type === 'MULTI_TAG') return type;
  throw new GantryError('HEADER', `topicFilterType "${type}" is neither SINGLE_TAG nor MULTI_TAG`);
}

export function queueFieldsIn(header: Request['header']): TopicConfigFields {
  return {
    readQueueNums: header.int('readQueueNums'),
    writeQueueNums: header.int('writeQueueNums'),
    perm: header.int('perm'),
    topicSysFlag: header.intOr('topicSysFlag', 0),
  };
}

function updateTopic(context: Context, request: Request): void {
  const { header } = request;
  const name = header.required('topic');
  refuseIfInvalid(topicFault(context, name));
  const topicFilterType = filterTypeIn(header);
  const attributes = parseAttributes(header.get('attributes'));
  refuseIfInvalid(attributeFault(context, attributes));
  const topic = new TopicConfig(name, {
    ...queueFieldsIn(header),
    topicFilterType,
    order: header.bool('order', false),
    attributes,
  });
  refuseIfInvalid(queuesFault(topic));
  const existing = context.topics.select(name);
  // A topic propagated from another broker never changes an existing one.
  const unwanted = existing !== undefined && header.bool('gantryOnlyIfAbsent', false);
  const discards = header.bool('gantryDiscard', false);
  if (!unwanted && !discards) refuseIfStranding(context, topic);
  if (!unwanted && discards) {
    // Nothing may be discarded for a change that is then refused.
    if (attributes.size > 0 && existing?.equals(topic) === false) context.topics.altered({ topic, attributes });
    discardStranded(context, topic);
  }
  if (!unwanted) context.topics.entryNamed(name);
  answerLater(request, async (responder) => {
    if (!unwanted && (existing === undefined || !existing.equals(topic))) {
      await context.topics.update([{ topic, attributes }]);
    } else await context.topics.durable(name);
    responder.respond(ResponseCode.SUCCESS, NO_REMARK_SET);
  });
}

function listRules(context: Context): ListRules<TopicSpec> {
  const { topics } = context;
  const isChanged = ({ topic }: TopicSpec): boolean => !topics.select(topic.topicName)?.equals(topic);
  return {
    remark: NO_REMARK_SET,
    read(json, fresh) {
      const topic = readTopicConfig(json, readText(json, 'topicName') ?? '');
      const { attributes, topicName } = topic;
      refuseIfInvalid(
        topicFault(context, topicName, fresh) ?? attributeFault(context, attributes) ?? queuesFault(topic),
      );
      refuseIfStranding(context, topic);
      if (!topics.has(topicName)) fresh.push(topicName);
      const spec = { topic, attributes };
      if (attributes.size > 0 && isChanged(spec)) topics.altered(spec);
      return spec;
    },
    store(specs) {
      for (const { topic } of specs) topics.entryNamed(topic.topicName);
      // Unlike Gantry, RocketMQ reports success as soon as it meets an unchanged topic, and does not create the others.
      // The wait is for a save of the whole table, so it also covers the unchanged topics, which may not be on disk yet.
      return topics.update(specs.filter(isChanged));
    },
  };
}

/** Returns why an administrator may not delete a topic of this name, or undefined. */
export function deletionFault(context: Pick<Context, 'config' | 'topics'>, topic: string): string | undefined {
  if (topic.trim() === '') return 'The specified topic is blank.';
  return systemTopicFault(context, topic);
}

function deleteTopic(context: Context, request: Request): void {
  const topic = request.header.get('topic') ?? '';
  refuseIfInvalid(deletionFault(context, topic));
  const { access } = context;
  // A name server that requires signatures knows only super users, so the broker removes the route for all others.
  const removesRoute = access?.enabled === true && access.accounts.get(access.signerOf(request))?.isSuper === false;
  answerLater(request, async (responder) => {
    await journalRemoval(context, 'topics', [topic]);
    const whyKept = await removeTopic(context, topic);
    if (removesRoute && whyKept === undefined) await unregister(context, topic);
    responder.respond(ResponseCode.SUCCESS, whyKept ?? null);
  });
}

/** With the field `gantryOnlyStatic`, the answer has the mappings of static topics, and no topics. */
function getAllTopics({ clock, mappings, topics }: Context, pages: TablePages, request: Request): void {
  const page = pages.namesFor(request);
  const isOnlyStatic = request.header.bool('gantryOnlyStatic', false);
  const version = toJson(topics.dataVersion.fields());
  const mappingVersion = toJson(mappings.dataVersion.fields());
  const totalTopicNum = topics.size;
  answerLater(request, async (responder) => {
    const names = page && (await page);
    const chosen = names?.flatMap((name) => topics.select(name) ?? []) ?? (isOnlyStatic ? [] : [...topics.all()]);
    const details = names?.flatMap((name) => mappings.find(name) ?? []) ?? [...mappings.all()];
    const body = await bytesInTurns(clock, topicPieces(version, mappingVersion, chosen, details));
    responder.respond(ResponseCode.SUCCESS, null, { totalTopicNum }, body);
  });
}

/** Yields the JSON that RocketMQ calls TopicConfigAndMappingSerializeWrapper. */
function* topicPieces(
  dataVersion: string,
  mappingVersion: string,
  topics: readonly TopicConfig[],
  details: readonly TopicQueueMappingDetail[],
): Generator<string> {
  yield `{"dataVersion":${dataVersion},"mappingDataVersion":${mappingVersion},"topicConfigTable":`;
  yield* mapPieces(entriesOf(topics));
  yield ',"topicQueueMappingDetailMap":';
  yield* mapPieces(mappingsOf(details));
  yield ',"topicQueueMappingInfoMap":{}}';
}

function* entriesOf(topics: readonly TopicConfig[]): Generator<readonly [string, unknown]> {
  for (const topic of topics) yield [topic.topicName, topicFields(topic)];
}

function* mappingsOf(details: readonly TopicQueueMappingDetail[]): Generator<readonly [string, unknown]> {
  for (const detail of details) yield [detail.topic, detailFields(detail)];
}

function getTopic(context: Context, request: Request): void {
  const name = request.header.required('topic');
  const topic = context.topics.select(name);
  if (topic === undefined) refuse(ResponseCode.TOPIC_NOT_EXIST, `No topic in this broker. topic: ${name}`);
  const detail = request.header.bool('lo', false) ? context.mappings.find(name) : undefined;
  const fields =
    detail === undefined ? topicFields(topic) : { ...topicFields(topic), mappingDetail: detailFields(detail) };
  answerJson(request, fields);
}

/** Ends the handler with INVALID_PARAMETER if a check has found a fault. */
export function refuseIfInvalid(fault: string | undefined): void {
  if (fault !== undefined) refuse(ResponseCode.INVALID_PARAMETER, fault);
}
