// Declares how servers treat each request, in one row for each code. A code without a row doesn't compile. A broker builds
// the guards of a handler from its row (src/broker/request-guards.ts). The rights are in src/auth/request-needs.ts.
//
// To add a request:
//
// 1. Add its code to `src/remoting/codes.ts`. The compiler then asks for its row in `src/remoting/request-table.ts`,
//    and for its rights in `src/auth/request-needs.ts`.
// 2. Register its handler, in a function that `src/broker/request-processors.ts` calls. The row brings the role guard,
//    the journal, the relay and the body limit.
//
//   GANTRY_SILENCE_GROUP: { ...change('events', OWN_EVENT), role: 'master' },
//   GANTRY_SILENCE_GROUP: group(UPDATE, 'group'),
//   registry.register(RequestCode.GANTRY_SILENCE_GROUP, (request) => silence(context, request));
//
// A request that acts on a message by its offset must prove which message it means. A request that reads a group's
// messages has the kind `pull`, `pop` or `look`, and a class that extends `ReadRequest`.
// `src/broker/consume/pop/peek-message.ts` is the shortest.

import { RequestCode } from './codes.ts';

export type RequestName = keyof typeof RequestCode;

export type RequestKind =
  /** Stores messages of a producer. */
  | 'send'
  /** These three read the messages of a group, on the shared path of delivery. A look takes none of them. */
  | 'pull'
  | 'pop'
  | 'look'
  /** Any other request of a producer or consumer. */
  | 'client'
  /** A tool changes a broker's primary state, makes it do something else, or asks it. */
  | 'change'
  | 'action'
  | 'query'
  /** Another server asks a broker. */
  | 'peer'
  /** A broker asks a client. */
  | 'callback'
  /** Anybody may ask this of a name server or a controller. Their other requests may need a signature. */
  | 'lookup'
  | 'registry'
  | 'unknown';

/** How a change is saved and replicated before it is answered. */
export interface Journaling {
  /**
   * What the request changes. `progress` includes the state that depends on the log. Only `definitions` and `progress`
   * fail while replicas are missing: a group must be set up before its slaves run, and one that has lost them may be
   * the one to drain, or to clear of its alarms.
   */
  readonly effect: 'adds' | 'definitions' | 'progress' | 'drain' | 'events';
  /** Tools send it to every member of a group, and not only to the master. */
  readonly isForEveryMember?: true;
  /**
   * It makes all its changes before its handler returns, and no entry of it depends on a later one. So it needn't collect
   * the changes of others, which would cost the square of the requests that a tool sends at once.
   */
  readonly changesAtOnce?: true;
  /** Its handler records a more telling event than the list of what has changed. */
  readonly hasOwnEvent?: true;
}

/** Requests of one sequence must reach the server in the order in which they were made. */
export type Sequence = 'sends' | 'locks' | 'offsets';

export interface RequestRow {
  readonly kind: RequestKind;
  /** The rule by which a broker that is not an online master refuses it (role-guard.ts). */
  readonly role: 'any' | 'send' | 'pull' | 'pop' | 'master' | 'reset';
  readonly journal: Journaling | undefined;
  /** Whether it is held during a handover, and then forwarded to the new master. */
  readonly isRelayed: boolean;
  /**
   * A proxy's remoting port passes it to the broker that its header names, passes it from a broker to the client, has
   * code of its own for it, or does not pass it on.
   */
  readonly proxy: 'to-broker' | 'to-client' | 'own' | 'no';
  /** A body that is parsed needs a limit, because parsing blocks the event loop. */
  readonly maxBodyBytes: number;
  /** The field of its header that says for how many ms the broker may hold it. */
  readonly waitField?: string;
  /** The fields of its header have names of one letter. */
  readonly hasShortHeader?: true;
  /** Its answer may exceed a frame of RocketMQ, because only Gantry asks for such an answer. */
  readonly hasLongAnswer?: true;
  /** It must not overtake requests of this sequence on a connection that was replaced (peer-link.ts). */
  readonly sequence?: Sequence;
  /**
   * It is sent again if its connection is replaced. The original may still arrive, even after later requests, and its
   * answer is dropped; peer-link.ts says why that is harmless for each such request. One that may be long is
   * repeated only once, since on a slow link each repetition would be replaced in its turn.
   */
  readonly repeats?: 'always' | 'once';
  readonly isForController?: true;
}

const MIB = 1024 * 1024;
/** 20,000 topics take 3 MiB. */
const MAX_LIST_BYTES = 4 * MIB;
/** Only the frame limits the body. */
const ANY_BODY = Number.POSITIVE_INFINITY;

function plain(kind: RequestKind): RequestRow {
  return { kind, role: 'any', journal: undefined, isRelayed: false, proxy: 'no', maxBodyBytes: MIB };
}

function change(effect: Journaling['effect'], ...traits: Array<Omit<Journaling, 'effect'>>): RequestRow {
  return { ...plain('change'), journal: Object.assign({ effect }, ...traits) };
}

const EVERY_MEMBER = { isForEveryMember: true } as const;
const AT_ONCE = { changesAtOnce: true } as const;
const OWN_EVENT = { hasOwnEvent: true } as const;

const CLIENT = plain('client');
/** It stores a message, or reads or changes the progress of a group. */
const AT_MASTER: RequestRow = { ...CLIENT, isRelayed: true, proxy: 'to-broker' };
const SEND: RequestRow = { ...AT_MASTER, kind: 'send', role: 'send', maxBodyBytes: ANY_BODY, sequence: 'sends' };
const PULL: RequestRow = {
  ...AT_MASTER,
  kind: 'pull',
  role: 'pull',
  maxBodyBytes: ANY_BODY,
  waitField: 'suspendTimeoutMillis',
  repeats: 'always',
};
const POP: RequestRow = { ...AT_MASTER, kind: 'pop', role: 'pop', maxBodyBytes: ANY_BODY, waitField: 'pollTime' };
const ACTION = plain('action');
const QUERY = plain('query');
const LONG_QUERY: RequestRow = { ...QUERY, hasLongAnswer: true };
const PEER = plain('peer');
const CALLBACK: RequestRow = { ...plain('callback'), proxy: 'to-client', maxBodyBytes: ANY_BODY };
const LOOKUP = plain('lookup');
const REGISTRY = plain('registry');
const UNKNOWN = plain('unknown');

const REQUESTS: Readonly<Record<RequestName, RequestRow>> = {
  // Producers
  SEND_MESSAGE: SEND,
  SEND_MESSAGE_V2: { ...SEND, hasShortHeader: true },
  SEND_BATCH_MESSAGE: { ...SEND, hasShortHeader: true },
  GANTRY_SEND_ONCE: { ...SEND, hasShortHeader: true },
  SEND_REPLY_MESSAGE: { ...CLIENT, proxy: 'to-broker', maxBodyBytes: ANY_BODY },
  SEND_REPLY_MESSAGE_V2: { ...CLIENT, proxy: 'to-broker', maxBodyBytes: ANY_BODY, hasShortHeader: true },
  END_TRANSACTION: { ...AT_MASTER, role: 'master', maxBodyBytes: ANY_BODY },
  RECALL_MESSAGE: { ...AT_MASTER, role: 'master' },

  // Consumers
  PULL_MESSAGE: PULL,
  LITE_PULL_MESSAGE: PULL,
  POP_MESSAGE: POP,
  POP_LITE_MESSAGE: { ...POP, proxy: 'no' },
  PEEK_MESSAGE: { ...CLIENT, kind: 'look', proxy: 'to-broker' },
  NOTIFICATION: { ...AT_MASTER, kind: 'look', waitField: 'pollTime', repeats: 'always' },
  ACK_MESSAGE: { ...AT_MASTER, role: 'pop', maxBodyBytes: ANY_BODY },
  CHANGE_MESSAGE_INVISIBLETIME: { ...AT_MASTER, role: 'pop', maxBodyBytes: ANY_BODY },
  BATCH_ACK_MESSAGE: { ...AT_MASTER, role: 'pop', proxy: 'own' },
  CONSUMER_SEND_MSG_BACK: { ...AT_MASTER, role: 'send' },
  QUERY_CONSUMER_OFFSET: AT_MASTER,
  UPDATE_CONSUMER_OFFSET: { ...AT_MASTER, sequence: 'offsets' },
  LOCK_BATCH_MQ: { ...AT_MASTER, proxy: 'own', sequence: 'locks' },
  UNLOCK_BATCH_MQ: { ...AT_MASTER, proxy: 'own', sequence: 'locks' },
  GET_MAX_OFFSET: { ...CLIENT, proxy: 'to-broker' },
  GET_MIN_OFFSET: { ...CLIENT, proxy: 'to-broker' },
  SEARCH_OFFSET_BY_TIMESTAMP: { ...CLIENT, proxy: 'to-broker' },
  HEART_BEAT: { ...CLIENT, proxy: 'own' },
  UNREGISTER_CLIENT: { ...CLIENT, proxy: 'own' },
  CHECK_CLIENT_CONFIG: { ...CLIENT, proxy: 'own' },
  GET_CONSUMER_LIST_BY_GROUP: { ...CLIENT, proxy: 'own' },
  LITE_SUBSCRIPTION_CTL: { ...CLIENT, maxBodyBytes: MAX_LIST_BYTES },
  QUERY_ASSIGNMENT: { ...CLIENT, proxy: 'own' },
  POLLING_INFO: CLIENT,
  GANTRY_IS_RELAYING: CLIENT,

  // Changes that go into the journal
  UPDATE_AND_CREATE_TOPIC: change('adds', AT_ONCE),
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: change('adds', AT_ONCE),
  UPDATE_AND_CREATE_TOPIC_LIST: { ...change('adds', AT_ONCE), maxBodyBytes: MAX_LIST_BYTES },
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST: { ...change('adds', AT_ONCE), maxBodyBytes: MAX_LIST_BYTES },
  UPDATE_AND_CREATE_STATIC_TOPIC: change('adds'),
  RESUME_CHECK_HALF_MESSAGE: { ...change('adds', OWN_EVENT), role: 'master' },
  GANTRY_DRAIN: change('drain'),
  GANTRY_UNSUBSCRIBE: { ...change('definitions', OWN_EVENT), role: 'master' },
  GANTRY_SET_HANDLER_TIME: { ...change('definitions', OWN_EVENT, AT_ONCE), role: 'master' },
  GANTRY_SILENCE_GROUP: { ...change('events', OWN_EVENT), role: 'master' },
  GANTRY_ACKNOWLEDGE_LOSSES: { ...change('events', EVERY_MEMBER, OWN_EVENT), hasLongAnswer: true },
  UPDATE_AND_GET_GROUP_FORBIDDEN: change('definitions'),
  SET_MESSAGE_REQUEST_MODE: change('definitions'),
  GANTRY_SET_QUOTA: change('definitions', OWN_EVENT, AT_ONCE),
  GANTRY_DELETE_QUOTA: change('definitions', OWN_EVENT),
  GANTRY_CANCEL_MESSAGE: { ...change('definitions', OWN_EVENT), role: 'master' },
  UPDATE_BROKER_CONFIG: change('definitions', EVERY_MEMBER, OWN_EVENT),
  SWITCH_TIMER_ENGINE: change('definitions', EVERY_MEMBER),
  UPDATE_COLD_DATA_FLOW_CTR_CONFIG: change('definitions', EVERY_MEMBER),
  REMOVE_COLD_DATA_FLOW_CTR_CONFIG: change('definitions', EVERY_MEMBER),
  AUTH_CREATE_USER: change('definitions', EVERY_MEMBER),
  AUTH_UPDATE_USER: change('definitions', EVERY_MEMBER),
  AUTH_DELETE_USER: change('definitions', EVERY_MEMBER),
  AUTH_CREATE_ACL: change('definitions', EVERY_MEMBER),
  AUTH_UPDATE_ACL: change('definitions', EVERY_MEMBER),
  AUTH_DELETE_ACL: change('definitions', EVERY_MEMBER),
  GANTRY_UPDATE_ACCOUNTS: change('definitions', EVERY_MEMBER),
  INVOKE_BROKER_TO_RESET_OFFSET: { ...change('progress', OWN_EVENT), role: 'reset' },
  GANTRY_DEAD_LETTER_MESSAGE: { ...change('progress', OWN_EVENT), role: 'master' },
  CLONE_GROUP_OFFSET: change('progress'),
  DELETE_TOPIC_IN_BROKER: change('progress'),
  DELETE_TOPIC_IN_BROKER_LIST: change('progress'),
  DELETE_SUBSCRIPTIONGROUP: change('progress'),
  DELETE_SUBSCRIPTION_GROUP_LIST: change('progress'),
  CLEAN_UNUSED_TOPIC: change('progress', EVERY_MEMBER),

  // Actions that change no primary state, or only store a message
  GANTRY_CHANGE_JOBS: { ...change('progress', OWN_EVENT), role: 'master', hasLongAnswer: true },
  GANTRY_PURGE_TOPIC: { ...change('progress', OWN_EVENT), role: 'master' },
  GANTRY_PREVIEW_PURGE: { ...LONG_QUERY, role: 'master' },
  GANTRY_LIST_JOBS: { ...LONG_QUERY, role: 'master' },
  GANTRY_REPLAY_DEAD_LETTER: { ...ACTION, role: 'master' },
  CONSUME_MESSAGE_DIRECTLY: { ...ACTION, proxy: 'to-client' },
  CLEAN_EXPIRED_CONSUMEQUEUE: ACTION,
  DELETE_EXPIRED_COMMITLOG: ACTION,
  EXPORT_ROCKSDB_CONFIG_TO_JSON: ACTION,
  SET_COMMITLOG_READ_MODE: ACTION,
  RESET_MASTER_FLUSH_OFFSET: ACTION,
  POP_ROLLBACK: ACTION,
  TRIGGER_LITE_DISPATCH: ACTION,
  ADD_BROKER: ACTION,
  REMOVE_BROKER: ACTION,
  GANTRY_HAND_OVER: ACTION,

  // Queries of tools
  GET_CONSUMER_CONNECTION_LIST: { ...QUERY, proxy: 'own' },
  GET_CONSUMER_RUNNING_INFO: { ...QUERY, proxy: 'to-client' },
  GANTRY_DASHBOARD_PART: { ...LONG_QUERY, maxBodyBytes: 2 * MIB },
  GET_BROKER_RUNTIME_INFO: LONG_QUERY,
  GANTRY_TRACE_MESSAGE: LONG_QUERY,
  GANTRY_GET_EVENTS: LONG_QUERY,
  GANTRY_PREVIEW_RESET: LONG_QUERY,
  GANTRY_GET_REPLAY_TARGET: LONG_QUERY,
  GANTRY_GET_QUOTAS: LONG_QUERY,
  GANTRY_GET_DRAIN: LONG_QUERY,
  GANTRY_GET_HANDOVER: LONG_QUERY,
  QUERY_MESSAGE: QUERY,
  GET_ALL_TOPIC_CONFIG: QUERY,
  GET_BROKER_CONFIG: QUERY,
  GET_EARLIEST_MSG_STORETIME: QUERY,
  VIEW_MESSAGE_BY_ID: QUERY,
  GET_ALL_CONSUMER_OFFSET: QUERY,
  GET_ALL_DELAY_OFFSET: QUERY,
  GET_TIMER_CHECK_POINT: QUERY,
  GET_TIMER_METRICS: QUERY,
  GET_ALL_SUBSCRIPTIONGROUP_CONFIG: QUERY,
  GET_TOPIC_STATS_INFO: QUERY,
  GET_PRODUCER_CONNECTION_LIST: QUERY,
  GET_CONSUME_STATS: QUERY,
  INVOKE_BROKER_TO_GET_CONSUMER_STATUS: QUERY,
  QUERY_TOPIC_CONSUME_BY_WHO: QUERY,
  QUERY_CONSUME_TIME_SPAN: QUERY,
  GET_SYSTEM_TOPIC_LIST_FROM_BROKER: QUERY,
  QUERY_CORRECTION_OFFSET: QUERY,
  VIEW_BROKER_STATS_DATA: QUERY,
  GET_BROKER_CONSUME_STATS: QUERY,
  QUERY_CONSUME_QUEUE: QUERY,
  GET_ALL_PRODUCER_INFO: QUERY,
  QUERY_TOPICS_BY_CONSUMER: QUERY,
  QUERY_SUBSCRIPTION_BY_CONSUMER: QUERY,
  GET_TOPIC_CONFIG: QUERY,
  GET_SUBSCRIPTIONGROUP_CONFIG: QUERY,
  CHECK_ROCKSDB_CQ_WRITE_PROGRESS: QUERY,
  GET_ALL_MESSAGE_REQUEST_MODE: QUERY,
  GET_BROKER_HA_STATUS: QUERY,
  GET_BROKER_EPOCH_CACHE: QUERY,
  GET_COLD_DATA_FLOW_CTR_INFO: QUERY,
  AUTH_GET_USER: QUERY,
  AUTH_LIST_USER: QUERY,
  AUTH_GET_ACL: QUERY,
  AUTH_LIST_ACL: QUERY,
  GET_BROKER_LITE_INFO: QUERY,
  GET_PARENT_TOPIC_INFO: QUERY,
  GET_LITE_TOPIC_INFO: QUERY,
  GET_LITE_CLIENT_INFO: QUERY,
  GET_LITE_GROUP_INFO: QUERY,

  // From other servers to a broker
  NOTIFY_MIN_BROKER_ID_CHANGE: PEER,
  EXCHANGE_BROKER_HA_INFO: PEER,
  NOTIFY_BROKER_ROLE_CHANGED: { ...PEER, maxBodyBytes: 64 * 1024 },
  GANTRY_GET_STATE_CHANGES: { ...PEER, hasLongAnswer: true, repeats: 'always' },
  GANTRY_GET_LOG_TAIL: { ...PEER, hasLongAnswer: true },
  GANTRY_GET_LOG_RANGE: { ...PEER, hasLongAnswer: true },
  GANTRY_GET_COMPACTED: { ...PEER, hasLongAnswer: true },
  GANTRY_GET_KEPT_RANGE: { ...PEER, hasLongAnswer: true },
  GANTRY_TAKE_OVER: { ...PEER, hasLongAnswer: true, maxBodyBytes: MAX_LIST_BYTES },
  GANTRY_FORWARD: { ...PEER, hasLongAnswer: true, maxBodyBytes: ANY_BODY },

  // From a broker to its clients
  CHECK_TRANSACTION_STATE: CALLBACK,
  NOTIFY_CONSUMER_IDS_CHANGED: CALLBACK,
  NOTIFY_UNSUBSCRIBE_LITE: CALLBACK,
  RESET_CONSUMER_CLIENT_OFFSET: CALLBACK,
  GET_CONSUMER_STATUS_FROM_CLIENT: CALLBACK,
  PUSH_REPLY_MESSAGE_TO_CLIENT: CALLBACK,

  // Name servers and controllers
  GET_ROUTEINFO_BY_TOPIC: { ...LOOKUP, proxy: 'own', repeats: 'always' },
  GET_BROKER_CLUSTER_INFO: LOOKUP,
  GET_BROKER_MEMBER_GROUP: LOOKUP,
  GET_KV_CONFIG: LOOKUP,
  GET_KVLIST_BY_NAMESPACE: LOOKUP,
  GET_NAMESRV_CONFIG: { ...LOOKUP, repeats: 'always' },
  GET_ALL_TOPIC_LIST_FROM_NAMESERVER: LOOKUP,
  GET_SYSTEM_TOPIC_LIST_FROM_NS: LOOKUP,
  GET_TOPICS_BY_CLUSTER: LOOKUP,
  GET_UNIT_TOPIC_LIST: LOOKUP,
  GET_HAS_UNIT_SUB_TOPIC_LIST: LOOKUP,
  GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST: LOOKUP,
  CONTROLLER_GET_METADATA_INFO: { ...LOOKUP, repeats: 'always', isForController: true },
  CONTROLLER_GET_REPLICA_INFO: { ...LOOKUP, repeats: 'always', isForController: true },
  CONTROLLER_GET_SYNC_STATE_DATA: { ...LOOKUP, isForController: true },
  GET_CONTROLLER_CONFIG: { ...LOOKUP, isForController: true },
  REGISTER_BROKER: { ...REGISTRY, maxBodyBytes: ANY_BODY, repeats: 'once' },
  UNREGISTER_BROKER: REGISTRY,
  BROKER_HEARTBEAT: REGISTRY,
  QUERY_DATA_VERSION: { ...REGISTRY, repeats: 'always' },
  PUT_KV_CONFIG: REGISTRY,
  DELETE_KV_CONFIG: REGISTRY,
  WIPE_WRITE_PERM_OF_BROKER: REGISTRY,
  ADD_WRITE_PERM_OF_BROKER: REGISTRY,
  DELETE_TOPIC_IN_NAMESRV: REGISTRY,
  REGISTER_TOPIC_IN_NAMESRV: REGISTRY,
  UPDATE_NAMESRV_CONFIG: REGISTRY,
  CONTROLLER_ALTER_SYNC_STATE_SET: { ...REGISTRY, isForController: true },
  CONTROLLER_ELECT_MASTER: { ...REGISTRY, isForController: true },
  CONTROLLER_REGISTER_BROKER: { ...REGISTRY, isForController: true },
  CONTROLLER_GET_NEXT_BROKER_ID: { ...REGISTRY, isForController: true },
  CONTROLLER_APPLY_BROKER_ID: { ...REGISTRY, isForController: true },
  UPDATE_CONTROLLER_CONFIG: { ...REGISTRY, isForController: true },
  CLEAN_BROKER_DATA: { ...REGISTRY, isForController: true },
  GANTRY_SUPER_USERS: REGISTRY,

  // Codes of RocketMQ that no server of Gantry handles
  QUERY_BROKER_OFFSET: UNKNOWN,
  GET_TOPIC_CONFIG_LIST: UNKNOWN,
  GET_TOPIC_NAME_LIST: UNKNOWN,
  TRIGGER_DELETE_FILES: UNKNOWN,
  GET_CLIENT_CONFIG: UNKNOWN,
  SUSPEND_CONSUMER: UNKNOWN,
  RESUME_CONSUMER: UNKNOWN,
  RESET_CONSUMER_OFFSET_IN_CONSUMER: UNKNOWN,
  RESET_CONSUMER_OFFSET_IN_BROKER: UNKNOWN,
  ADJUST_CONSUMER_THREAD_POOL: UNKNOWN,
  WHO_CONSUME_THE_MESSAGE: UNKNOWN,
  REGISTER_FILTER_SERVER: UNKNOWN,
  REGISTER_MESSAGE_FILTER_CLASS: UNKNOWN,
  ACK_LITE_MESSAGE: UNKNOWN,
};

const NAMES = new Map<number, RequestName>(
  Object.entries(RequestCode).map(([name, code]) => [code, name as RequestName]),
);
const ROWS = new Map(Array.from(NAMES, ([code, name]) => [code, REQUESTS[name]]));

/** A code that a peer has made up has the kind `unknown`. */
export function requestRow(code: number): RequestRow {
  return ROWS.get(code) ?? UNKNOWN;
}

export function sequenceOf(code: number): Sequence | undefined {
  return requestRow(code).sequence;
}

export function requestName(code: number): RequestName | undefined {
  return NAMES.get(code);
}

export function requestCodes(isWanted: (row: RequestRow) => boolean): number[] {
  return [...ROWS.keys()].filter((code) => isWanted(requestRow(code)));
}
