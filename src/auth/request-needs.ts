// Says which permissions each remoting request needs. RocketMQ keeps this in DefaultAuthorizationContextBuilder and the
// annotations of its headers. A request without a rule needs Update on the cluster; unlike us, RocketMQ lets every user
// send it.

import { isRetryTopic, replyTopic, retryTopic, withoutRetryPrefix } from '../protocol/index.ts';
import { RequestCode } from '../remoting/index.ts';
import { type Fields, objectsIn, textIn, textsIn } from './fields.ts';
import type { Action, Need } from './model.ts';

/** The parts of a request from which a rule works out the permissions that it needs. */
export interface RequestFacts {
  readonly cluster: string;
  /** Returns a header field; empty if it is missing. */
  field(name: string): string;
  body(): Fields;
}

type Rule = (request: RequestFacts) => Need[];
type Actions = readonly Action[];

const PUB: Actions = ['Pub'];
const SUB: Actions = ['Sub'];
const GET: Actions = ['Get'];
const SUB_OR_GET: Actions = ['Sub', 'Get'];
const CREATE: Actions = ['Create'];
const UPDATE: Actions = ['Update'];

export function groupNeed(name: string, actions: Actions): Need {
  return { type: 'Group', name: withoutRetryPrefix(name), actions };
}

/** A retry topic belongs to its group. `group` is the group that the request names, if any. */
export function topicNeed(name: string, actions: Actions, group = ''): Need {
  if (!isRetryTopic(name)) return { type: 'Topic', name, actions };
  // Pop consumers have a retry topic for each topic: %RETRY%group_topic or %RETRY%group+topic.
  const end = retryTopic(group).length;
  const isPopRetry = group !== '' && name.startsWith(retryTopic(group)) && (name[end] === '_' || name[end] === '+');
  if (isPopRetry) return { type: 'Topic', name: name.slice(end + 1), actions };
  return groupNeed(
    name,
    actions.map((action) => (action === 'Pub' ? 'Sub' : action)),
  );
}

export function consumingNeeds(group: string, topics: readonly string[], actions: Actions = SUB): Need[] {
  return [...topics.map((name) => topicNeed(name, actions, group)), groupNeed(group, actions)];
}

const anyUser: Rule = () => [];

function cluster(actions: Actions): Rule {
  return (request) => [{ type: 'Cluster', name: request.cluster, actions }];
}

/** The brokers of a group send these all the time, so the audit log leaves them out. */
const ofMember: Rule = (request) => cluster(UPDATE)(request).map((need) => ({ ...need, isRoutine: true }));

function topic(actions: Actions, name = 'topic'): Rule {
  return ({ field }) => [topicNeed(field(name), actions)];
}

function group(actions: Actions, name = 'consumerGroup'): Rule {
  return ({ field }) => [groupNeed(field(name), actions)];
}

/** Returns a rule that needs the actions on the group, and also on the topic if the request names one. */
function groupAndTopic(actions: Actions, name = 'consumerGroup'): Rule {
  return ({ field }) => consumingNeeds(field(name), field('topic') === '' ? [] : [field('topic')], actions);
}

function ifGiven(name: string, rule: Rule): Rule {
  return (request) => (request.field(name) === '' ? [] : rule(request));
}

function all(...rules: Rule[]): Rule {
  return (request) => rules.flatMap((rule) => rule(request));
}

function each(name: string, separator: string, need: typeof groupNeed): Rule {
  return ({ field }) =>
    field(name)
      .split(separator)
      .flatMap((item) => (item === '' ? [] : [need(item, GET)]));
}

function inBody(list: string, needs: (item: Fields) => Need | Need[]): Rule {
  return ({ body }) => objectsIn(body(), list).flatMap(needs);
}

/**
 * Every user may send a reply to the cluster's reply topic. Replies are stored like other messages, so a reply to any
 * other topic needs Pub.
 */
function reply(name: string): Rule {
  return (request) => (request.field(name) === replyTopic(request.cluster) ? [] : topic(PUB, name)(request));
}

function topicsIn(json: Fields, list: string): string[] {
  return objectsIn(json, list).map((item) => textIn(item, 'topic'));
}

function pairIn(json: Fields, groupField: string, actions: Actions = SUB): Need[] {
  return consumingNeeds(textIn(json, groupField), [textIn(json, 'topic')], actions);
}

/**
 * Each field of an acknowledgement in a batch has a short and a long name. Both are checked, so it doesn't matter which
 * of them the handler reads.
 */
function batchAck(ack: Fields): Need[] {
  const given = (...names: string[]): string[] => names.map((name) => textIn(ack, name)).filter((text) => text !== '');
  return given('c', 'consumerGroup').flatMap((name) => consumingNeeds(name, given('t', 'topic')));
}

const TABLE: ReadonlyArray<[Rule, ...Array<keyof typeof RequestCode>]> = [
  // Producers
  [topic(PUB), 'SEND_MESSAGE', 'RECALL_MESSAGE'],
  [topic(PUB, 'b'), 'SEND_MESSAGE_V2', 'SEND_BATCH_MESSAGE'],
  [ifGiven('topic', topic(PUB)), 'END_TRANSACTION'],
  [reply('topic'), 'SEND_REPLY_MESSAGE'],
  [reply('b'), 'SEND_REPLY_MESSAGE_V2'],
  [topic(['Pub', 'Sub', 'Get']), 'GET_ROUTEINFO_BY_TOPIC'],

  // Consumers
  [groupAndTopic(SUB), 'PULL_MESSAGE', 'LITE_PULL_MESSAGE', 'POP_MESSAGE', 'POP_LITE_MESSAGE', 'PEEK_MESSAGE'],
  [groupAndTopic(SUB), 'ACK_MESSAGE', 'ACK_LITE_MESSAGE', 'CHANGE_MESSAGE_INVISIBLETIME', 'NOTIFICATION'],
  [groupAndTopic(SUB), 'CONSUME_MESSAGE_DIRECTLY'],
  [groupAndTopic(SUB_OR_GET), 'QUERY_CONSUMER_OFFSET'],
  [groupAndTopic(['Sub', 'Update']), 'UPDATE_CONSUMER_OFFSET'],
  [group(SUB, 'group'), 'CONSUMER_SEND_MSG_BACK'],
  [group(SUB_OR_GET), 'GET_CONSUMER_LIST_BY_GROUP'],
  [ifGiven('consumerGroup', group(SUB)), 'UNREGISTER_CLIENT'],
  // Unlike RocketMQ, we accept Sub as well as Get here. Otherwise a consumer with only Sub could not find where to
  // start.
  [topic(SUB_OR_GET), 'GET_MAX_OFFSET', 'GET_MIN_OFFSET', 'SEARCH_OFFSET_BY_TIMESTAMP'],
  [
    inBody('consumerDataSet', (data) =>
      consumingNeeds(textIn(data, 'groupName'), topicsIn(data, 'subscriptionDataSet')),
    ),
    'HEART_BEAT',
  ],
  [
    ({ body }) => consumingNeeds(textIn(body(), 'consumerGroup'), topicsIn(body(), 'mqSet')),
    'LOCK_BATCH_MQ',
    'UNLOCK_BATCH_MQ',
  ],
  [({ body }) => pairIn(body(), 'consumerGroup'), 'QUERY_ASSIGNMENT'],
  [({ body }) => pairIn(body(), 'consumerGroup', ['Update', 'Sub']), 'SET_MESSAGE_REQUEST_MODE'],
  [inBody('subscriptionSet', (item) => pairIn(item, 'group')), 'LITE_SUBSCRIPTION_CTL'],
  [inBody('acks', batchAck), 'BATCH_ACK_MESSAGE'],
  [anyUser, 'CHECK_CLIENT_CONFIG'],

  // Topics
  [topic(CREATE), 'UPDATE_AND_CREATE_TOPIC'],
  [inBody('topicConfigList', (item) => topicNeed(textIn(item, 'topicName'), CREATE)), 'UPDATE_AND_CREATE_TOPIC_LIST'],
  [topic(['Delete']), 'DELETE_TOPIC_IN_BROKER'],
  [
    ({ body }) => textsIn(body(), 'topicList').map((name) => topicNeed(name, ['Delete'])),
    'DELETE_TOPIC_IN_BROKER_LIST',
  ],
  [topic(UPDATE), 'RESUME_CHECK_HALF_MESSAGE', 'GANTRY_CANCEL_MESSAGE'],
  [topic(SUB_OR_GET), 'QUERY_MESSAGE'],
  [ifGiven('topic', topic(GET)), 'VIEW_MESSAGE_BY_ID'],
  [topic(GET), 'GET_TOPIC_CONFIG', 'GET_TOPIC_STATS_INFO', 'GET_EARLIEST_MSG_STORETIME', 'QUERY_TOPIC_CONSUME_BY_WHO'],
  [topic(GET), 'CHECK_ROCKSDB_CQ_WRITE_PROGRESS', 'GET_PARENT_TOPIC_INFO'],
  [topic(GET, 'parentTopic'), 'GET_LITE_TOPIC_INFO'],
  [all(topic(GET), ifGiven('consumerGroup', group(GET))), 'QUERY_CONSUME_QUEUE'],

  // Groups
  [({ body }) => [groupNeed(textIn(body(), 'groupName'), CREATE)], 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP'],
  [
    inBody('groupConfigList', (item) => groupNeed(textIn(item, 'groupName'), CREATE)),
    'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST',
  ],
  [group(['Delete'], 'groupName'), 'DELETE_SUBSCRIPTIONGROUP'],
  [
    ({ body }) => textsIn(body(), 'groupNameList').map((name) => groupNeed(name, ['Delete'])),
    'DELETE_SUBSCRIPTION_GROUP_LIST',
  ],
  [groupAndTopic(UPDATE, 'group'), 'INVOKE_BROKER_TO_RESET_OFFSET', 'UPDATE_AND_GET_GROUP_FORBIDDEN'],
  [groupAndTopic(UPDATE, 'destGroup'), 'CLONE_GROUP_OFFSET'],
  [group(UPDATE, 'group'), 'TRIGGER_LITE_DISPATCH', 'GANTRY_SILENCE_GROUP'],
  [groupAndTopic(UPDATE, 'group'), 'GANTRY_DEAD_LETTER_MESSAGE'],
  [group(SUB_OR_GET, 'group'), 'GANTRY_GET_REPLAY_TARGET'],
  [group(['Sub'], 'group'), 'GANTRY_REPLAY_DEAD_LETTER'],
  [groupAndTopic(GET), 'GET_CONSUMER_CONNECTION_LIST', 'GET_CONSUMER_RUNNING_INFO', 'POLLING_INFO'],
  [groupAndTopic(GET, 'group'), 'INVOKE_BROKER_TO_GET_CONSUMER_STATUS', 'QUERY_CONSUME_TIME_SPAN'],
  [groupAndTopic(GET, 'group'), 'QUERY_SUBSCRIPTION_BY_CONSUMER', 'QUERY_TOPICS_BY_CONSUMER'],
  [group(GET, 'group'), 'GET_SUBSCRIPTIONGROUP_CONFIG', 'GET_LITE_CLIENT_INFO', 'GET_LITE_GROUP_INFO'],
  [all(groupAndTopic(GET), each('topicList', ';', topicNeed)), 'GET_CONSUME_STATS'],
  [all(groupAndTopic(GET, 'compareGroup'), each('filterGroups', ',', groupNeed)), 'QUERY_CORRECTION_OFFSET'],

  // The next rules are about the broker itself. Name servers tell everybody the names of topics and groups, so these
  // lists need no permission.
  [anyUser, 'GET_ALL_TOPIC_CONFIG', 'GET_ALL_SUBSCRIPTIONGROUP_CONFIG', 'GET_SYSTEM_TOPIC_LIST_FROM_BROKER'],
  // The handler checks the permissions for each topic, group and message that its answer names.
  [anyUser, 'GANTRY_DASHBOARD_PART', 'GANTRY_TRACE_MESSAGE'],
  [cluster(GET), 'GET_BROKER_CONFIG', 'GET_BROKER_RUNTIME_INFO', 'GET_BROKER_CONSUME_STATS', 'VIEW_BROKER_STATS_DATA'],
  [cluster(GET), 'GET_ALL_CONSUMER_OFFSET', 'GET_ALL_DELAY_OFFSET', 'GET_ALL_MESSAGE_REQUEST_MODE'],
  [cluster(GET), 'GET_ALL_PRODUCER_INFO', 'GET_PRODUCER_CONNECTION_LIST', 'GET_TIMER_CHECK_POINT', 'GET_TIMER_METRICS'],
  [cluster(GET), 'GET_BROKER_MEMBER_GROUP', 'GET_BROKER_HA_STATUS', 'GET_BROKER_EPOCH_CACHE', 'GET_BROKER_LITE_INFO'],
  [cluster(GET), 'GET_COLD_DATA_FLOW_CTR_INFO', 'EXPORT_ROCKSDB_CONFIG_TO_JSON'],
  [cluster(GET), 'AUTH_GET_USER', 'AUTH_LIST_USER', 'AUTH_GET_ACL', 'AUTH_LIST_ACL'],
  [cluster(GET), 'GANTRY_GET_DRAIN', 'GANTRY_GET_HANDOVER', 'GANTRY_GET_EVENTS', 'GANTRY_GET_QUOTAS'],
  [anyUser, 'GANTRY_IS_RELAYING'],
  // The broker that forwards a request has already checked the client's permissions.
  [ofMember, 'GANTRY_FORWARD'],
  [ofMember, 'GANTRY_GET_STATE_CHANGES', 'GANTRY_GET_LOG_TAIL', 'GANTRY_GET_LOG_RANGE', 'GANTRY_GET_COMPACTED'],
];

const RULES = new Map<number, Rule>(
  TABLE.flatMap(([rule, ...names]) => names.map((name) => [RequestCode[name], rule] as const)),
);

export function needsOf(code: number, request: RequestFacts): Need[] {
  return (RULES.get(code) ?? cluster(UPDATE))(request);
}
