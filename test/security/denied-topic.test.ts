// Sends every remoting request, gRPC call and request of the dashboard in the name of an operator who is denied one
// topic, and aims each at every marked record of that topic. No answer may contain a mark, and nothing of the topic may
// change. A new request needs an entry here, which says what it does when an administrator sends it.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, type TestContext, test } from 'node:test';
import { FakeClock } from '../../src/common/index.ts';
import { receiptHandleText, type StoredMessage } from '../../src/message/index.ts';
import type { Reads, Writes } from '../../src/monitoring/dashboard/api.ts';
import { type ApiClient, serve, serveInFront } from '../../src/monitoring/dashboard/dashboard.test.support.ts';
import { serveParts } from '../../src/monitoring/dashboard/index.ts';
import { RawClient } from '../../src/proxy/grpc-client.test.support.ts';
import { GrpcProxy, localBrokers } from '../../src/proxy/index.ts';
import {
  type Credentials,
  type ExtFields,
  RequestCode,
  type RequestName,
  ResponseCode,
  requestRow,
} from '../../src/remoting/index.ts';
import { ACL_CONF, ADMIN, type Ask, ok, settingsOf, signed } from './configured-cluster.ts';
import {
  ALLOWED,
  DENIED,
  type DeniedTopicBroker,
  deniedTopicBroker,
  GROUPS,
  MARK,
  SUPPORT,
} from './denied-topic-broker.ts';

/** `shows`: an administrator gets a mark. `changes`: it can change the topic, so the operator must meet a refusal. */
type Effect = 'shows' | 'changes' | 'neither';

/** A record, and the names that a request claims for it. */
interface Aim {
  readonly record: StoredMessage;
  readonly group: string;
  readonly topic: string | undefined;
}

function entries(effect: Effect, names: string): Array<[string, Effect]> {
  return names
    .trim()
    .split(/\s+/)
    .map((name) => [name, effect]);
}

const REQUESTS = new Map([
  ...entries(
    'shows',
    `
    PULL_MESSAGE LITE_PULL_MESSAGE POP_MESSAGE PEEK_MESSAGE QUERY_MESSAGE VIEW_MESSAGE_BY_ID GET_BROKER_RUNTIME_INFO
    GANTRY_LIST_JOBS GANTRY_TRACE_MESSAGE GANTRY_DASHBOARD_PART`,
  ),
  ...entries(
    'changes',
    `
    SEND_MESSAGE SEND_MESSAGE_V2 SEND_BATCH_MESSAGE SEND_REPLY_MESSAGE SEND_REPLY_MESSAGE_V2 END_TRANSACTION
    RECALL_MESSAGE POP_LITE_MESSAGE ACK_MESSAGE BATCH_ACK_MESSAGE CHANGE_MESSAGE_INVISIBLETIME CONSUMER_SEND_MSG_BACK
    UPDATE_CONSUMER_OFFSET INVOKE_BROKER_TO_RESET_OFFSET CLONE_GROUP_OFFSET RESUME_CHECK_HALF_MESSAGE
    CONSUME_MESSAGE_DIRECTLY GANTRY_DEAD_LETTER_MESSAGE GANTRY_CANCEL_MESSAGE GANTRY_CHANGE_JOBS GANTRY_UNSUBSCRIBE
    HEART_BEAT LOCK_BATCH_MQ UNLOCK_BATCH_MQ LITE_SUBSCRIPTION_CTL SET_MESSAGE_REQUEST_MODE
    UPDATE_AND_GET_GROUP_FORBIDDEN UPDATE_AND_CREATE_TOPIC UPDATE_AND_CREATE_TOPIC_LIST DELETE_TOPIC_IN_BROKER
    DELETE_TOPIC_IN_BROKER_LIST GANTRY_SEND_ONCE GANTRY_PURGE_TOPIC`,
  ),
  // These need a right that reaches every topic on purpose: Create or Delete on a group, or Update on the cluster.
  ...entries(
    'changes',
    `
    UPDATE_AND_CREATE_SUBSCRIPTIONGROUP UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST DELETE_SUBSCRIPTIONGROUP
    DELETE_SUBSCRIPTION_GROUP_LIST UPDATE_BROKER_CONFIG UPDATE_AND_CREATE_STATIC_TOPIC CLEAN_UNUSED_TOPIC
    UPDATE_COLD_DATA_FLOW_CTR_CONFIG REMOVE_COLD_DATA_FLOW_CTR_CONFIG AUTH_CREATE_USER AUTH_UPDATE_USER
    AUTH_DELETE_USER AUTH_CREATE_ACL AUTH_UPDATE_ACL AUTH_DELETE_ACL SWITCH_TIMER_ENGINE GANTRY_ACKNOWLEDGE_LOSSES
    GANTRY_SET_QUOTA GANTRY_DELETE_QUOTA GANTRY_DRAIN CLEAN_EXPIRED_CONSUMEQUEUE DELETE_EXPIRED_COMMITLOG ADD_BROKER
    REMOVE_BROKER RESET_MASTER_FLUSH_OFFSET SET_COMMITLOG_READ_MODE POP_ROLLBACK GANTRY_HAND_OVER
    NOTIFY_MIN_BROKER_ID_CHANGE EXCHANGE_BROKER_HA_INFO NOTIFY_BROKER_ROLE_CHANGED GANTRY_GET_STATE_CHANGES
    GANTRY_GET_LOG_TAIL GANTRY_GET_LOG_RANGE GANTRY_GET_COMPACTED GANTRY_GET_KEPT_RANGE
    GANTRY_TAKE_OVER GANTRY_FORWARD
    GANTRY_UPDATE_ACCOUNTS`,
  ),
  ...entries(
    'neither',
    `
    NOTIFICATION QUERY_CONSUMER_OFFSET SEARCH_OFFSET_BY_TIMESTAMP GET_MAX_OFFSET GET_MIN_OFFSET UNREGISTER_CLIENT
    GET_CONSUMER_LIST_BY_GROUP CHECK_CLIENT_CONFIG QUERY_ASSIGNMENT POLLING_INFO GANTRY_IS_RELAYING
    GANTRY_SILENCE_GROUP GANTRY_SET_HANDLER_TIME GANTRY_REPLAY_DEAD_LETTER TRIGGER_LITE_DISPATCH
    EXPORT_ROCKSDB_CONFIG_TO_JSON GET_ALL_TOPIC_CONFIG GET_BROKER_CONFIG GET_EARLIEST_MSG_STORETIME
    GET_ALL_CONSUMER_OFFSET GET_ALL_DELAY_OFFSET GET_TIMER_CHECK_POINT GET_TIMER_METRICS
    GET_ALL_SUBSCRIPTIONGROUP_CONFIG GET_TOPIC_STATS_INFO GET_CONSUMER_CONNECTION_LIST GET_PRODUCER_CONNECTION_LIST
    GET_CONSUME_STATS INVOKE_BROKER_TO_GET_CONSUMER_STATUS QUERY_TOPIC_CONSUME_BY_WHO QUERY_CONSUME_TIME_SPAN
    GET_SYSTEM_TOPIC_LIST_FROM_BROKER GET_CONSUMER_RUNNING_INFO QUERY_CORRECTION_OFFSET VIEW_BROKER_STATS_DATA
    GET_BROKER_CONSUME_STATS QUERY_CONSUME_QUEUE GET_ALL_PRODUCER_INFO QUERY_TOPICS_BY_CONSUMER
    QUERY_SUBSCRIPTION_BY_CONSUMER GET_TOPIC_CONFIG GET_SUBSCRIPTIONGROUP_CONFIG CHECK_ROCKSDB_CQ_WRITE_PROGRESS
    GET_ALL_MESSAGE_REQUEST_MODE GET_BROKER_HA_STATUS GET_BROKER_EPOCH_CACHE GET_COLD_DATA_FLOW_CTR_INFO AUTH_GET_USER
    AUTH_LIST_USER AUTH_GET_ACL AUTH_LIST_ACL GANTRY_GET_EVENTS GANTRY_GET_REPLAY_TARGET GET_BROKER_LITE_INFO
    GET_PARENT_TOPIC_INFO GET_LITE_TOPIC_INFO GET_LITE_CLIENT_INFO GET_LITE_GROUP_INFO GANTRY_GET_QUOTAS
    GANTRY_PREVIEW_RESET GANTRY_PREVIEW_PURGE GANTRY_GET_DRAIN GANTRY_GET_HANDOVER`,
  ),
]);
/** Name servers, controllers and clients answer these kinds of requests. */
const NOT_FOR_BROKERS = ['callback', 'lookup', 'registry', 'unknown'];

const CALLS = new Map([
  ...entries('shows', 'ReceiveMessage PullMessage'),
  ...entries(
    'changes',
    `
    SendMessage EndTransaction RecallMessage AckMessage ChangeInvisibleDuration ForwardMessageToDeadLetterQueue
    UpdateOffset SyncLiteSubscription Telemetry`,
  ),
  ...entries('neither', 'QueryRoute QueryAssignment GetOffset QueryOffset Heartbeat NotifyClientTermination'),
]);

const READS: Record<keyof Reads, Effect> = {
  session: 'neither',
  overview: 'shows',
  cluster: 'neither',
  topics: 'neither',
  topic: 'neither',
  groups: 'neither',
  group: 'shows',
  jobs: 'shows',
  messages: 'shows',
  search: 'shows',
  message: 'shows',
  body: 'shows',
  waiting: 'shows',
  deadLetters: 'neither',
  quotas: 'neither',
  events: 'neither',
};
const WRITES: Record<Exclude<keyof Writes, 'login' | 'logout'>, Effect> = {
  send: 'changes',
  resend: 'neither',
  move: 'changes',
  cancel: 'changes',
  reset: 'changes',
  changeJobs: 'changes',
  setQuota: 'changes',
  setOrder: 'changes',
};

/** Names each record under its own topic, the denied topic, a permitted topic and no topic, for each group. */
function aimsAt(records: readonly StoredMessage[]): Aim[] {
  const inLiteTopic = { record: records[0]!, group: 'other', topic: `%LMQ%$${DENIED}$one` };
  const aims = records.flatMap((record) =>
    [...new Set([record.topic, DENIED, ALLOWED, undefined])].flatMap((topic) =>
      [...GROUPS, 'other'].map((group) => ({ record, group, topic })),
    ),
  );
  return [inLiteTopic, ...aims];
}

/** Collects the answers to one kind of request. */
class Answers {
  readonly texts: string[] = [];
  refusals = 0;

  add(text: string, isRefused: boolean): void {
    this.texts.push(text);
    if (isRefused) this.refusals++;
  }

  /** The first mark in an answer, with the text around it. */
  get marked(): string | undefined {
    const text = this.texts.find((one) => one.includes(MARK));
    return text?.slice(Math.max(0, text.indexOf(MARK) - 300), text.indexOf(MARK) + 100);
  }
}

/** Sends one kind of request for every aim, in the name of a user. */
type Sender = (name: string, user: Credentials) => Promise<Answers>;

async function walk(w: DeniedTopicBroker, effects: ReadonlyMap<string, Effect>, send: Sender): Promise<void> {
  for (const hasLeft of [false, true]) {
    const before = await w.state();
    for (const [name, effect] of effects) {
      const answers = await send(name, SUPPORT);
      assert.equal(answers.marked, undefined, `${name} shows the denied topic`);
      assert.deepEqual(await w.state(), before, `${name} changes the denied topic`);
      if (effect === 'changes') assert.ok(answers.refusals > 0, `${name} is never refused: ${answers.texts[0]}`);
    }
    if (hasLeft) break;
    // This proves that the requests are aimed well. Pops would take the marked messages, so they are tried at the end.
    for (const [name, effect] of effects) {
      const isTried = effect === 'shows' && !isPop(name);
      if (isTried) assert.ok((await send(name, ADMIN)).marked, `${name} shows an administrator nothing`);
    }
    for (const group of GROUPS) await ok(w.admin('GANTRY_UNSUBSCRIBE', { group, topic: DENIED }));
  }
  for (const name of [...effects.keys()].filter(isPop)) {
    assert.ok((await send(name, ADMIN)).marked, `${name} shows an administrator nothing`);
  }
}

function isPop(name: string): boolean {
  return name === 'POP_MESSAGE' || name === 'ReceiveMessage';
}

/** Returns the fields of all requests at once, since each handler reads only its own. */
function headerFor(name: string, { group, record, topic }: Aim): ExtFields {
  const { offsetMessageId, physicalOffset, queueId, queueOffset } = record;
  const groupFields = { group, consumerGroup: group, groupName: group, producerGroup: 'senders', compareGroup: group };
  const isByPosition = ['VIEW_MESSAGE_BY_ID', 'CONSUMER_SEND_MSG_BACK', 'GANTRY_REPLAY_DEAD_LETTER'].includes(name);
  const common = {
    ...groupFields,
    topic,
    parentTopic: topic,
    origin: topic,
    queueId,
    queueOffset,
    offset: isByPosition ? physicalOffset : queueOffset,
    commitLogOffset: physicalOffset,
    tranStateTableOffset: queueOffset,
    commitOrRollback: 12,
    commitOffset: queueOffset + 1,
    msgId: offsetMessageId,
    key: `${MARK}-key`,
    extraInfo: handleFor(record),
    timestamp: -1,
    apply: true,
    isForce: true,
    delayLevel: -1,
  };
  const reading = { maxMsgNums: 32, maxNum: 32, count: 32, sysFlag: 4, subscription: '*', index: queueOffset };
  const times = { invisibleTime: 60_000, pollTime: 0, beginTimestamp: 0, endTimestamp: 2 ** 50, initMode: 0 };
  if (/^(GANTRY_)?SEND_/.test(name)) return { ...sendHeaderFor(topic), ...(name.endsWith('_MESSAGE') && { topic }) };
  if (name === 'GANTRY_LIST_JOBS' || name === 'GANTRY_CHANGE_JOBS')
    return { group, topic, count: 32, action: 'dead-letter' };
  if (name === 'CLONE_GROUP_OFFSET') return { srcGroup: 'due', destGroup: group, topic, offline: true };
  if (name === 'GANTRY_DASHBOARD_PART') return { part: 'message' };
  return { ...common, ...reading, ...times, gantryReport: true, clientId: 'support', handlerMs: 0 };
}

function sendHeaderFor(topic: string | undefined): ExtFields {
  return { a: 'senders', b: topic, c: 'TBW102', d: 1, e: 0, f: 0, g: 1, h: 0 };
}

function handleFor({ queueId, queueOffset }: StoredMessage): string {
  const place = { startOffset: queueOffset, queueOffset, queueId, brokerName: 'a' };
  return receiptHandleText({
    ...place,
    popTime: Date.now(),
    invisibleTimeMs: 60_000,
    reviveQueueId: 0,
    retryFlag: '0',
  });
}

function bodyFor({ group, record, topic }: Aim): object {
  const queue = { topic, brokerName: 'a', queueId: record.queueId };
  return {
    topic,
    queue: record.queueId,
    offset: record.queueOffset,
    consumerGroup: group,
    groupName: group,
    clientID: 'support',
    mqSet: [queue],
    beforeMs: 0,
    queues: [],
    topicList: [topic],
    groupNameList: [group],
    topicConfigList: [{ topicName: topic }],
    groupConfigList: [{ groupName: group }],
    subscriptionSet: [{ group, topic }],
    acks: [{ c: group, t: topic }],
    // A heartbeat that is accepted would keep the administrator from unsubscribing the group.
    consumerDataSet: [{ groupName: 'other', subscriptionDataSet: [{ topic }] }],
  };
}

/**
 * A request that names no single message is sent once for each group and topic. The administrator consumes only in a
 * group whose jobs are not compared.
 */
function aimsFor(w: DeniedTopicBroker, name: string, user: Credentials): Aim[] {
  const all = aimsAt(w.records);
  const isAboutMessage = /MESSAGE|_MSG_|TRANSACTION|DEAD_LETTER|PART|QUEUE$|Message|Duration/.test(name);
  const byNames = new Map(all.map((aim) => [`${aim.group} ${aim.topic}`, aim]));
  const aims = isAboutMessage ? all : [...byNames.values()];
  const movesGroup = isPop(name) || /PULL|Pull/.test(name);
  return user === ADMIN && movesGroup ? aims.filter(({ group }) => group === 'other') : aims;
}

function remotingSender(w: DeniedTopicBroker): Sender {
  return async (name, user) => {
    const ask: Ask = user === ADMIN ? w.admin : w.support;
    const answers = new Answers();
    const sent = new Set<string>();
    for (const aim of aimsFor(w, name, user)) {
      const header = headerFor(name, aim);
      const body = name.endsWith('_JOBS') ? {} : bodyFor(aim);
      if (sent.size === sent.add(JSON.stringify([header, body])).size) continue;
      const { body: answer, code, ext, remark } = await ask(name as RequestName, header, body);
      const text = `${code} ${remark} ${JSON.stringify(ext)} ${Buffer.from(answer)}`;
      answers.add(text, code === ResponseCode.NO_PERMISSION || code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED);
    }
    return answers;
  };
}

function callFor({ group, record, topic = '' }: Aim): object {
  const names = { group: { name: group }, topic: { name: topic } };
  const messageQueue = { topic: names.topic, id: record.queueId, broker: { name: 'a' } };
  const receiptHandle = `${handleFor(record)} ${record.physicalOffset}`;
  const ofMessage = { messageId: record.messageId, receiptHandle };
  return {
    ...names,
    ...ofMessage,
    messageQueue,
    entries: [ofMessage],
    messages: [{ topic: names.topic, body: Buffer.from('new'), systemProperties: { messageId: 'new' } }],
    transactionId: record.messageId,
    resolution: 2,
    offset: record.queueOffset,
    batchSize: 32,
    invisibleDuration: { seconds: 60 },
    longPollingTimeout: { seconds: 0 },
  };
}

async function grpcSender(w: DeniedTopicBroker): Promise<Sender> {
  const brokers = () => localBrokers(w.broker);
  const config = { grpcClientConsumerMinLongPollingTimeoutMillis: 0 };
  const proxy = await GrpcProxy.start({ ...w.world.deps, host: '127.0.0.1', port: 0, stopGraceMs: 0, brokers, config });
  w.world.atEnd.push(() => proxy.close());
  return async (name, user) => {
    const client = new RawClient(`127.0.0.1:${proxy.port}`, user.accessKey);
    const answers = new Answers();
    for (const aim of aimsFor(w, name, user)) {
      const subscription = { group: { name: 'other' }, subscriptions: [{ topic: { name: aim.topic ?? '' } }] };
      const messages =
        name === 'Telemetry'
          ? [await client.tell({ subscription }, signed(user))]
          : (await client.call(name, callFor(aim), signed(user))).messages;
      const text = JSON.stringify(messages, (_, value) => (value?.type === 'Buffer' ? `${Buffer.from(value)}` : value));
      answers.add(text, text.includes('has no permission'));
    }
    await client.shutdown();
    return answers;
  };
}

function valuesFor(name: string, { group, record, topic }: Aim): Array<Record<string, unknown>> {
  const place = { topic, queue: record.queueId, offset: record.queueOffset };
  if (name === 'jobs') return [{ name: group, ...(topic && { topic }) }];
  if (name === 'changeJobs') return [{ group, topic, action: 'dead-letter', apply: true }];
  if (name === 'reset') return [false, true].map((dropRetries) => ({ group, topic, apply: true, dropRetries }));
  if (name === 'topic') return [{ name: topic }];
  if (name === 'search') return [{ topic }];
  if (name === 'messages') {
    const searches = [{}, { by: 'key', key: `${MARK}-key` }, { by: 'id', id: record.offsetMessageId }];
    return searches.map((search) => ({ topic, ...search }));
  }
  if (['message', 'body', 'cancel', 'resend'].includes(name)) return [place];
  if (name === 'move') return [{ ...place, group }];
  if (name === 'send') return [{ topic, body: 'new' }];
  return [{ name: group, group, order: 'none', resource: `Topic:${DENIED}`, sendMessages: 1 }];
}

function dashboardSender(w: DeniedTopicBroker, api: ApiClient): Sender {
  const tokens = new Map<Credentials, string>();
  return async (name, user) => {
    if (!tokens.has(user)) await api.logIn(user.secretKey, user.accessKey);
    api.token = tokens.get(user) ?? api.token;
    tokens.set(user, api.token);
    const answers = new Answers();
    const all = aimsAt(w.records).flatMap((aim) => valuesFor(name, aim));
    for (const values of new Map(all.map((one) => [JSON.stringify(one), one])).values()) {
      const asked = name in READS ? api.get(name as keyof Reads, values) : api.post(name as keyof Writes, values);
      const text = await asked.then(JSON.stringify, (error: Error) => error.message);
      const body = /^\{"base64":"(.*)"/.exec(text)?.[1];
      answers.add(body === undefined ? text : `${Buffer.from(body, 'base64')}`, text.startsWith('403'));
    }
    return answers;
  };
}

async function setUp(t: TestContext): Promise<DeniedTopicBroker> {
  const w = await deniedTopicBroker(t);
  t.after(serveParts(w.broker, new FakeClock()));
  return w;
}

describe('a user who is denied a topic neither sees nor changes it', () => {
  test('with any remoting request', async (t) => {
    const names = Object.keys(RequestCode) as RequestName[];
    const forBrokers = names.filter((name) => !NOT_FOR_BROKERS.includes(requestRow(RequestCode[name]).kind));
    assert.deepEqual([...REQUESTS.keys()].sort(), forBrokers.sort());
    const w = await setUp(t);
    await walk(w, REQUESTS, remotingSender(w));
  });

  test('with any gRPC call', async (t) => {
    const definition = readFileSync('src/proxy/protocol/definition.ts', 'utf8');
    const names = Array.from(definition.matchAll(/^ {2}rpc (\w+)/gm), ([, name]) => name);
    assert.deepEqual([...CALLS.keys()].sort(), names.sort());
    const w = await setUp(t);
    await walk(w, CALLS, await grpcSender(w));
  });

  const ROUTES = new Map(Object.entries({ ...READS, ...WRITES }));

  test("with any route of a broker's dashboard", async (t) => {
    const w = await setUp(t);
    await walk(w, ROUTES, dashboardSender(w, await serve(t, { broker: w.broker })));
  });

  test("with any route of a cluster's dashboard", async (t) => {
    const w = await setUp(t);
    await walk(w, ROUTES, dashboardSender(w, await serveInFront(t, w.world.namesrvAddr, settingsOf(ACL_CONF))));
  });
});
