// A broker whose topic `payroll` has a marked message in every place where a message can wait, and a user `support` who
// is denied that topic.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { Broker } from '../../src/broker/index.ts';
import { AdminClient } from '../../src/client/index.ts';
import { HOUR_MS, silentLogger } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { Producer, type ReceivedMessage, RetryLaterError, Worker } from '../../src/entry/client.ts';
import { decodeMessages, type StoredMessage } from '../../src/message/index.ts';
import type { Credentials } from '../../src/remoting/index.ts';
import { ACL_CONF, ADMIN, type Ask, ConfiguredCluster, ok, sendFields } from './configured-cluster.ts';

export const DENIED = 'payroll';
export const ALLOWED = 'mails';
export const SUPPORT: Credentials = { accessKey: 'support', secretKey: 'support-secret' };
/** Every body, key, tag and error of the denied topic begins with this, and nothing else does. */
export const MARK = 'classified';
/** The failed jobs of these groups wait as check points, as delayed retries, in order, and in the retry topic. */
export const GROUPS: readonly string[] = ['short', 'long', 'ordered', 'due'];

export interface DeniedTopicBroker {
  readonly world: ConfiguredCluster;
  readonly broker: Broker;
  readonly admin: Ask;
  readonly support: Ask;
  /** Every record in the log that has a mark. */
  readonly records: readonly StoredMessage[];
  clientOf(credentials: Credentials): Promise<AdminClient>;
  setRights(entries: readonly object[]): Promise<void>;
  /** Describes the messages and jobs of the denied topic. Two results are equal if nothing has changed. */
  state(): Promise<unknown>;
}

export function rule(resource: string, decision: 'Allow' | 'Deny', actions: string, more: object = {}): object {
  return { resource, decision, actions: actions.split(','), ...more };
}

/** The rights that the manual lists as reaching a denied topic on purpose are left out. */
export const OPERATOR_RIGHTS: readonly object[] = [
  rule('Cluster:*', 'Allow', 'Get,List'),
  rule('Topic:*', 'Allow', 'Get,List,Sub,Pub,Update'),
  rule('Group:*', 'Allow', 'Get,List,Sub,Update'),
];

export async function deniedTopicBroker(t: TestContext): Promise<DeniedTopicBroker> {
  const world = new ConfiguredCluster(t);
  // A check of the open transaction would store its message again.
  const broker = await world.broker({
    ...ACL_CONF,
    enableLmq: true,
    enableMultiDispatch: true,
    transactionTimeOut: HOUR_MS,
  });
  const admin = world.asker(broker.address, ADMIN);
  const base = { namesrvAddr: world.namesrvAddr, logger: silentLogger, requestTimeoutMs: 60_000 };
  const started = async <C extends { start(): Promise<void>; close(): Promise<unknown> }>(client: C): Promise<C> => {
    world.atEnd.push(() => client.close());
    await client.start();
    return client;
  };
  const clientOf = (credentials: Credentials) => started(new AdminClient({ ...base, credentials }));
  const client = await clientOf(ADMIN);
  for (const topic of [ALLOWED, DENIED]) await client.createTopic(topic, { readQueueNums: 1, writeQueueNums: 1 });

  const producer = await started(new Producer({ ...base, credentials: ADMIN, group: 'senders' }));
  const marked = { topic: DENIED, body: `${MARK}-body`, keys: `${MARK}-key`, tags: `${MARK}-tag` };
  await producer.send({ topic: ALLOWED, body: 'a newsletter', shardingKey: 'reader' });
  const { offsetMsgId } = await producer.send({ ...marked, shardingKey: `${MARK}-shard` });
  for (const group of GROUPS) {
    const handler = ({ topic }: ReceivedMessage): never => {
      throw new RetryLaterError(group === 'short' ? HOUR_MS / 2 : 2 * HOUR_MS, topic === DENIED ? MARK : 'away');
    };
    const worker = new Worker({
      ...base,
      credentials: ADMIN,
      group,
      handler,
      ...(group === 'ordered' && { order: 'key' }),
    });
    for (const topic of [ALLOWED, DENIED]) worker.subscribe(topic);
    await started(worker);
    await until(async () => (await client.listJobs(group).catch(() => undefined))?.waiting === 2);
    await worker.close();
  }
  await client.retryJobs('due', { topic: DENIED });
  await until(async () => (await client.listJobs('due')).ready === 1);

  await producer.send({ ...marked, delaySeconds: 7200 });
  await producer.send({ ...marked, delayLevel: 18 });
  const properties = `KEYS\x01${MARK}-key\x02TRAN_MSG\x01true\x02PGROUP\x01senders\x02UNIQ_KEY\x01HALF\x02`;
  await ok(admin('SEND_MESSAGE_V2', { ...sendFields(DENIED), f: 4, g: Date.now(), i: properties }, MARK));
  const inLiteTopic = `UNIQ_KEY\x01LITE\x02INNER_MULTI_DISPATCH\x01%LMQ%$${DENIED}$one\x02`;
  await ok(admin('SEND_MESSAGE_V2', { ...sendFields(DENIED), i: inLiteTopic }, MARK));
  const offset = Number(`0x${offsetMsgId.slice(-16)}`);
  await ok(admin('CONSUMER_SEND_MSG_BACK', { group: 'pulling', offset, delayLevel: 18 }));

  await ok(admin('AUTH_CREATE_USER', { username: SUPPORT.accessKey }, { password: SUPPORT.secretKey }));
  const setRights = async (entries: readonly object[]): Promise<void> => {
    const subject = `User:${SUPPORT.accessKey}`;
    await admin('AUTH_DELETE_ACL', { subject });
    await ok(admin('AUTH_CREATE_ACL', { subject }, { subject, policies: [{ entries }] }));
  };
  await setRights([...OPERATOR_RIGHTS, rule(`Topic:${DENIED}`, 'Deny', 'All')]);

  const state = async (): Promise<unknown> => {
    const { offsets, subscriptions } = broker.internals;
    const groups = [];
    for (const group of GROUPS) {
      const jobs = await client.listJobs(group, { topic: DENIED });
      const positions = [DENIED, `%RETRY%${group}_${DENIED}`].map((topic) => offsets.query(group, topic, 0));
      groups.push({ jobs, positions, mode: subscriptions.find(group, DENIED)?.mode });
    }
    const trace = await client.traceMessage(`${MARK}-key`, DENIED);
    const states = trace.messages.map(({ msgId, state }) => `${msgId} ${state}`);
    return { groups, states, records: (await markedRecords(broker)).map(({ topic }) => topic) };
  };
  const records = await markedRecords(broker);
  assert.ok(new Set(records.map(({ topic }) => topic)).size >= 5, 'the marked records lie in several topics');
  const support = world.asker(broker.address, SUPPORT);
  return { world, broker, admin, support, records, clientOf, setRights, state };
}

async function markedRecords({ internals: { store } }: Broker): Promise<StoredMessage[]> {
  await store.whenDispatched(store.watermarks.wrote);
  const records: StoredMessage[] = [];
  for (let offset = 0; offset < store.watermarks.wrote;) {
    const record = (await store.recordAt(offset))!;
    if (Buffer.from(record).includes(MARK)) records.push(decodeMessages(record)[0]!);
    offset += record.length;
  }
  return records;
}
