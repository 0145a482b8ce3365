// Says which permissions each remoting request needs. RocketMQ keeps this in DefaultAuthorizationContextBuilder and the
// annotations of its headers. A request code without a rule doesn't compile. An unknown code needs Update on the
// cluster; unlike us, RocketMQ lets every user send a request for which it has no rule.

import type { ConsumerData } from '../protocol/heartbeat/index.ts';
import {
  groupOfOwner,
  holdsOtherTopics,
  isRetryTopic,
  ROCKSDB_TRANS_HALF_TOPIC,
  replyTopic,
  retryTopic,
  TRANS_HALF_TOPIC,
  withoutRetryPrefix,
} from '../protocol/index.ts';
import { type RequestName, requestName } from '../remoting/index.ts';
import { type Fields, heartbeatIn, objectsIn, textIn, textsIn } from './fields.ts';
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
/**
 * A change of a group's jobs or messages needs this on their topic. The most specific rule that mentions any of these
 * actions decides, so a user who may read the topic passes, unless Update on it is denied.
 */
export const CHANGE_JOBS: Actions = ['Sub', 'Get', 'Update'];

export function groupNeed(name: string, actions: Actions): Need {
  return { type: 'Group', name: withoutRetryPrefix(name), actions };
}

/** A retry topic belongs to its group. `group` is the group that the request names, if any. */
export function topicNeed(name: string, actions: Actions, group = ''): Need {
  if (!isRetryTopic(name)) {
    const isConsumed = actions.length === 1 && actions[0] === 'Sub';
    return isConsumed && holdsOtherTopics(name)
      ? { type: 'Topic', name, actions, showsOtherTopics: true }
      : { type: 'Topic', name, actions };
  }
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

/** The offsets of broadcasting members are stored under the name `GROUP@broadcast`, and belong to the group itself. */
const offsetQuery: Rule = ({ field }) => {
  const group = groupOfOwner(field('consumerGroup'));
  return consumingNeeds(group, field('topic') === '' ? [] : [field('topic')], SUB_OR_GET);
};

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

/**
 * The answer to a check repeats the check's topic, which is that of the half messages, and older clients name none. The
 * broker always checks Pub on the message's real topic, once it has read the message.
 */
const transactionEnd: Rule = (request) =>
  ['', TRANS_HALF_TOPIC, ROCKSDB_TRANS_HALF_TOPIC].includes(request.field('topic')) ? [] : topic(PUB)(request);

function topicsIn(json: Fields, list: string): string[] {
  return objectsIn(json, list).map((item) => textIn(item, 'topic'));
}

function memberNeeds({ groupName, subscriptions }: ConsumerData): Need[] {
  const topics = subscriptions.map((subscription) => subscription.topic);
  return consumingNeeds(groupName, topics);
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

const clusterUpdate = cluster(UPDATE);

const RULES: Readonly<Record<RequestName, Rule>> = {
  // Producers
  SEND_MESSAGE: topic(PUB),
  RECALL_MESSAGE: topic(PUB),
  SEND_MESSAGE_V2: topic(PUB, 'b'),
  SEND_BATCH_MESSAGE: topic(PUB, 'b'),
  GANTRY_SEND_ONCE: topic(PUB, 'b'),
  END_TRANSACTION: transactionEnd,
  SEND_REPLY_MESSAGE: reply('topic'),
  SEND_REPLY_MESSAGE_V2: reply('b'),
  GET_ROUTEINFO_BY_TOPIC: topic(['Pub', 'Sub', 'Get']),

  // Consumers
  PULL_MESSAGE: groupAndTopic(SUB),
  LITE_PULL_MESSAGE: groupAndTopic(SUB),
  POP_MESSAGE: groupAndTopic(SUB),
  POP_LITE_MESSAGE: groupAndTopic(SUB),
  PEEK_MESSAGE: groupAndTopic(SUB),
  ACK_MESSAGE: groupAndTopic(SUB),
  ACK_LITE_MESSAGE: groupAndTopic(SUB),
  CHANGE_MESSAGE_INVISIBLETIME: groupAndTopic(SUB),
  NOTIFICATION: groupAndTopic(SUB),
  CONSUME_MESSAGE_DIRECTLY: groupAndTopic(SUB),
  QUERY_CONSUMER_OFFSET: offsetQuery,
  UPDATE_CONSUMER_OFFSET: groupAndTopic(['Sub', 'Update']),
  CONSUMER_SEND_MSG_BACK: group(SUB, 'group'),
  GET_CONSUMER_LIST_BY_GROUP: group(SUB_OR_GET),
  UNREGISTER_CLIENT: ifGiven('consumerGroup', group(SUB)),
  // Unlike RocketMQ, we accept Sub as well as Get here. Otherwise a consumer with only Sub could not find where to
  // start.
  GET_MAX_OFFSET: topic(SUB_OR_GET),
  GET_MIN_OFFSET: topic(SUB_OR_GET),
  SEARCH_OFFSET_BY_TIMESTAMP: topic(SUB_OR_GET),
  HEART_BEAT: ({ body }) => heartbeatIn(body()).consumers.flatMap(memberNeeds),
  LOCK_BATCH_MQ: ({ body }) => consumingNeeds(textIn(body(), 'consumerGroup'), topicsIn(body(), 'mqSet')),
  UNLOCK_BATCH_MQ: ({ body }) => consumingNeeds(textIn(body(), 'consumerGroup'), topicsIn(body(), 'mqSet')),
  QUERY_ASSIGNMENT: ({ body }) => pairIn(body(), 'consumerGroup'),
  SET_MESSAGE_REQUEST_MODE: ({ body }) => pairIn(body(), 'consumerGroup', ['Update', 'Sub']),
  LITE_SUBSCRIPTION_CTL: inBody('subscriptionSet', (item) => pairIn(item, 'group')),
  BATCH_ACK_MESSAGE: inBody('acks', batchAck),
  CHECK_CLIENT_CONFIG: anyUser,

  // Topics
  UPDATE_AND_CREATE_TOPIC: topic(CREATE),
  UPDATE_AND_CREATE_TOPIC_LIST: inBody('topicConfigList', (item) => topicNeed(textIn(item, 'topicName'), CREATE)),
  DELETE_TOPIC_IN_BROKER: topic(['Delete']),
  DELETE_TOPIC_IN_BROKER_LIST: ({ body }) => textsIn(body(), 'topicList').map((name) => topicNeed(name, ['Delete'])),
  RESUME_CHECK_HALF_MESSAGE: topic(UPDATE),
  GANTRY_PURGE_TOPIC: topic(['Delete']),
  GANTRY_PREVIEW_PURGE: topic(['Get', 'Delete']),
  GANTRY_CANCEL_MESSAGE: topic(UPDATE),
  QUERY_MESSAGE: topic(SUB_OR_GET),
  VIEW_MESSAGE_BY_ID: ifGiven('topic', topic(GET)),
  GET_TOPIC_CONFIG: topic(GET),
  GET_TOPIC_STATS_INFO: topic(GET),
  GET_EARLIEST_MSG_STORETIME: topic(GET),
  QUERY_TOPIC_CONSUME_BY_WHO: topic(GET),
  CHECK_ROCKSDB_CQ_WRITE_PROGRESS: topic(GET),
  GET_PARENT_TOPIC_INFO: topic(GET),
  GET_LITE_TOPIC_INFO: topic(GET, 'parentTopic'),
  QUERY_CONSUME_QUEUE: all(topic(GET), ifGiven('consumerGroup', group(GET))),

  // Groups
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: ({ body }) => [groupNeed(textIn(body(), 'groupName'), CREATE)],
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST: inBody('groupConfigList', (item) =>
    groupNeed(textIn(item, 'groupName'), CREATE),
  ),
  DELETE_SUBSCRIPTIONGROUP: group(['Delete'], 'groupName'),
  DELETE_SUBSCRIPTION_GROUP_LIST: ({ body }) =>
    textsIn(body(), 'groupNameList').map((name) => groupNeed(name, ['Delete'])),
  INVOKE_BROKER_TO_RESET_OFFSET: groupAndTopic(UPDATE, 'group'),
  UPDATE_AND_GET_GROUP_FORBIDDEN: groupAndTopic(UPDATE, 'group'),
  CLONE_GROUP_OFFSET: groupAndTopic(UPDATE, 'destGroup'),
  TRIGGER_LITE_DISPATCH: group(UPDATE, 'group'),
  GANTRY_UNSUBSCRIBE: all(group(UPDATE, 'group'), topic(CHANGE_JOBS)),
  GANTRY_SET_HANDLER_TIME: group(UPDATE, 'group'),
  GANTRY_SILENCE_GROUP: group(UPDATE, 'group'),
  GANTRY_DEAD_LETTER_MESSAGE: groupAndTopic(UPDATE, 'group'),
  GANTRY_CHANGE_JOBS: group(UPDATE, 'group'),
  GANTRY_LIST_JOBS: group(['Get', 'Update'], 'group'),
  GANTRY_PREVIEW_RESET: groupAndTopic(['Get', 'Update'], 'group'),
  GANTRY_GET_REPLAY_TARGET: group(SUB_OR_GET, 'group'),
  GANTRY_REPLAY_DEAD_LETTER: group(['Sub'], 'group'),
  GET_CONSUMER_CONNECTION_LIST: groupAndTopic(GET),
  GET_CONSUMER_RUNNING_INFO: groupAndTopic(GET),
  POLLING_INFO: groupAndTopic(GET),
  INVOKE_BROKER_TO_GET_CONSUMER_STATUS: groupAndTopic(GET, 'group'),
  QUERY_CONSUME_TIME_SPAN: groupAndTopic(GET, 'group'),
  QUERY_SUBSCRIPTION_BY_CONSUMER: groupAndTopic(GET, 'group'),
  QUERY_TOPICS_BY_CONSUMER: groupAndTopic(GET, 'group'),
  GET_SUBSCRIPTIONGROUP_CONFIG: group(GET, 'group'),
  GET_LITE_CLIENT_INFO: group(GET, 'group'),
  GET_LITE_GROUP_INFO: group(GET, 'group'),
  GET_CONSUME_STATS: all(groupAndTopic(GET), each('topicList', ';', topicNeed)),
  QUERY_CORRECTION_OFFSET: all(groupAndTopic(GET, 'compareGroup'), each('filterGroups', ',', groupNeed)),

  // The next rules are about the broker itself. Name servers tell everybody the names of topics and groups, so these
  // lists need no permission.
  GET_ALL_TOPIC_CONFIG: anyUser,
  GET_ALL_SUBSCRIPTIONGROUP_CONFIG: anyUser,
  GET_SYSTEM_TOPIC_LIST_FROM_BROKER: anyUser,
  // The handler checks the permissions for each topic, group and message that its answer names.
  GANTRY_DASHBOARD_PART: anyUser,
  GANTRY_TRACE_MESSAGE: anyUser,
  // With this field the handler checks the same permission, but logs no refusal: tools send it without being asked to.
  GET_BROKER_CONFIG: (request) => (request.field('gantryNameServers') === '' ? cluster(GET)(request) : []),
  GET_BROKER_RUNTIME_INFO: cluster(GET),
  GET_BROKER_CONSUME_STATS: cluster(GET),
  VIEW_BROKER_STATS_DATA: cluster(GET),
  GET_ALL_CONSUMER_OFFSET: cluster(GET),
  GET_ALL_DELAY_OFFSET: cluster(GET),
  GET_ALL_MESSAGE_REQUEST_MODE: cluster(GET),
  GET_ALL_PRODUCER_INFO: cluster(GET),
  GET_PRODUCER_CONNECTION_LIST: cluster(GET),
  GET_TIMER_CHECK_POINT: cluster(GET),
  GET_TIMER_METRICS: cluster(GET),
  GET_BROKER_MEMBER_GROUP: cluster(GET),
  GET_BROKER_HA_STATUS: cluster(GET),
  GET_BROKER_EPOCH_CACHE: cluster(GET),
  GET_BROKER_LITE_INFO: cluster(GET),
  GET_COLD_DATA_FLOW_CTR_INFO: cluster(GET),
  EXPORT_ROCKSDB_CONFIG_TO_JSON: cluster(GET),
  AUTH_GET_USER: cluster(GET),
  AUTH_LIST_USER: cluster(GET),
  AUTH_GET_ACL: cluster(GET),
  AUTH_LIST_ACL: cluster(GET),
  GANTRY_GET_DRAIN: cluster(GET),
  GANTRY_GET_HANDOVER: cluster(GET),
  GANTRY_GET_EVENTS: cluster(GET),
  GANTRY_GET_QUOTAS: cluster(GET),
  GANTRY_IS_RELAYING: anyUser,
  // The broker that forwards a request has already checked the client's permissions.
  GANTRY_FORWARD: ofMember,
  GANTRY_GET_STATE_CHANGES: ofMember,
  GANTRY_GET_LOG_TAIL: ofMember,
  GANTRY_GET_LOG_RANGE: ofMember,
  GANTRY_GET_COMPACTED: ofMember,
  GANTRY_GET_KEPT_RANGE: ofMember,

  // Changes of the broker itself, and requests that are not meant for a broker
  QUERY_BROKER_OFFSET: clusterUpdate,
  GET_TOPIC_CONFIG_LIST: clusterUpdate,
  GET_TOPIC_NAME_LIST: clusterUpdate,
  UPDATE_BROKER_CONFIG: clusterUpdate,
  TRIGGER_DELETE_FILES: clusterUpdate,
  CHECK_TRANSACTION_STATE: clusterUpdate,
  NOTIFY_CONSUMER_IDS_CHANGED: clusterUpdate,
  GET_CLIENT_CONFIG: clusterUpdate,
  PUT_KV_CONFIG: clusterUpdate,
  GET_KV_CONFIG: clusterUpdate,
  DELETE_KV_CONFIG: clusterUpdate,
  REGISTER_BROKER: clusterUpdate,
  UNREGISTER_BROKER: clusterUpdate,
  GET_BROKER_CLUSTER_INFO: clusterUpdate,
  WIPE_WRITE_PERM_OF_BROKER: clusterUpdate,
  GET_ALL_TOPIC_LIST_FROM_NAMESERVER: clusterUpdate,
  SUSPEND_CONSUMER: clusterUpdate,
  RESUME_CONSUMER: clusterUpdate,
  RESET_CONSUMER_OFFSET_IN_CONSUMER: clusterUpdate,
  RESET_CONSUMER_OFFSET_IN_BROKER: clusterUpdate,
  ADJUST_CONSUMER_THREAD_POOL: clusterUpdate,
  WHO_CONSUME_THE_MESSAGE: clusterUpdate,
  DELETE_TOPIC_IN_NAMESRV: clusterUpdate,
  REGISTER_TOPIC_IN_NAMESRV: clusterUpdate,
  GET_KVLIST_BY_NAMESPACE: clusterUpdate,
  RESET_CONSUMER_CLIENT_OFFSET: clusterUpdate,
  GET_CONSUMER_STATUS_FROM_CLIENT: clusterUpdate,
  GET_TOPICS_BY_CLUSTER: clusterUpdate,
  REGISTER_FILTER_SERVER: clusterUpdate,
  REGISTER_MESSAGE_FILTER_CLASS: clusterUpdate,
  GET_SYSTEM_TOPIC_LIST_FROM_NS: clusterUpdate,
  CLEAN_EXPIRED_CONSUMEQUEUE: clusterUpdate,
  GET_UNIT_TOPIC_LIST: clusterUpdate,
  GET_HAS_UNIT_SUB_TOPIC_LIST: clusterUpdate,
  GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST: clusterUpdate,
  CLEAN_UNUSED_TOPIC: clusterUpdate,
  UPDATE_NAMESRV_CONFIG: clusterUpdate,
  GET_NAMESRV_CONFIG: clusterUpdate,
  QUERY_DATA_VERSION: clusterUpdate,
  PUSH_REPLY_MESSAGE_TO_CLIENT: clusterUpdate,
  ADD_WRITE_PERM_OF_BROKER: clusterUpdate,
  DELETE_EXPIRED_COMMITLOG: clusterUpdate,
  UPDATE_AND_CREATE_STATIC_TOPIC: clusterUpdate,
  ADD_BROKER: clusterUpdate,
  REMOVE_BROKER: clusterUpdate,
  BROKER_HEARTBEAT: clusterUpdate,
  NOTIFY_MIN_BROKER_ID_CHANGE: clusterUpdate,
  EXCHANGE_BROKER_HA_INFO: clusterUpdate,
  RESET_MASTER_FLUSH_OFFSET: clusterUpdate,
  CONTROLLER_ALTER_SYNC_STATE_SET: clusterUpdate,
  CONTROLLER_ELECT_MASTER: clusterUpdate,
  CONTROLLER_REGISTER_BROKER: clusterUpdate,
  CONTROLLER_GET_REPLICA_INFO: clusterUpdate,
  CONTROLLER_GET_METADATA_INFO: clusterUpdate,
  CONTROLLER_GET_SYNC_STATE_DATA: clusterUpdate,
  NOTIFY_BROKER_ROLE_CHANGED: clusterUpdate,
  UPDATE_CONTROLLER_CONFIG: clusterUpdate,
  GET_CONTROLLER_CONFIG: clusterUpdate,
  CLEAN_BROKER_DATA: clusterUpdate,
  CONTROLLER_GET_NEXT_BROKER_ID: clusterUpdate,
  CONTROLLER_APPLY_BROKER_ID: clusterUpdate,
  UPDATE_COLD_DATA_FLOW_CTR_CONFIG: clusterUpdate,
  REMOVE_COLD_DATA_FLOW_CTR_CONFIG: clusterUpdate,
  SET_COMMITLOG_READ_MODE: clusterUpdate,
  AUTH_CREATE_USER: clusterUpdate,
  AUTH_UPDATE_USER: clusterUpdate,
  AUTH_DELETE_USER: clusterUpdate,
  AUTH_CREATE_ACL: clusterUpdate,
  AUTH_UPDATE_ACL: clusterUpdate,
  AUTH_DELETE_ACL: clusterUpdate,
  GANTRY_UPDATE_ACCOUNTS: clusterUpdate,
  SWITCH_TIMER_ENGINE: clusterUpdate,
  GANTRY_ACKNOWLEDGE_LOSSES: clusterUpdate,
  POP_ROLLBACK: clusterUpdate,
  NOTIFY_UNSUBSCRIBE_LITE: clusterUpdate,
  GANTRY_SET_QUOTA: clusterUpdate,
  GANTRY_DELETE_QUOTA: clusterUpdate,
  GANTRY_SUPER_USERS: clusterUpdate,
  GANTRY_DRAIN: clusterUpdate,
  GANTRY_HAND_OVER: clusterUpdate,
  GANTRY_TAKE_OVER: clusterUpdate,
};

export function needsOf(code: number, request: RequestFacts): Need[] {
  const name = requestName(code);
  return (name === undefined ? clusterUpdate : RULES[name])(request);
}
