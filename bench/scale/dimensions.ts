// The things that a broker can have many of, and how the scale benchmark creates, uses and deletes them.

import assert from 'node:assert/strict';
import { decodeMessages } from '../../src/message/index.ts';
import { ResponseCode } from '../../src/remoting/index.ts';
import {
  createGroups,
  createReaders,
  createTopics,
  type Dimension,
  deleteGroup,
  deleteTopic,
  GROUP,
  groupName,
  LONG_BYTES,
  leaveAll,
  range,
  type Target,
  TOPIC,
  topicName,
  uniqueKey,
} from './dimension.ts';
import { GRPC_DIMENSIONS } from './grpc-dimensions.ts';
import { KEY_DIMENSIONS } from './key-dimensions.ts';
import { each, type Peer, until } from './peer.ts';

const LIST_LENGTH = 500;
/** This many topics or groups are deleted one by one. */
const SAMPLE = 10;
const TRANSACTION_PREPARED = 4;

/** The first list has a fifth of all numbers, and the others LIST_LENGTH each. */
function inLists(count: number, create: (numbers: number[]) => Promise<unknown>): Promise<void> {
  const lists = [range(count / 5)];
  for (let at = count / 5; at < count; at += LIST_LENGTH) lists.push(range(Math.min(LIST_LENGTH, count - at), at));
  return each(lists.length, lists.length, (i) => create(lists[i]!));
}

/** Asks what `mqadmin` and `gantry doctor` ask. A whole table may be refused, but the connection must stay. */
async function inspect({ admin }: Target): Promise<void> {
  await admin.must('GET_ALL_TOPIC_CONFIG', { topicSeq: 0, maxTopicNum: 2000 });
  await admin.must('GET_ALL_SUBSCRIPTIONGROUP_CONFIG', { groupSeq: 0, maxGroupNum: 2000 });
  const { body, code, remark = '' } = await admin.ask('GET_ALL_TOPIC_CONFIG');
  assert.ok(code === ResponseCode.SUCCESS ? body.length < 2 ** 24 : remark.includes('gantryMaxAnswerBytes'), remark);
  await admin.must('GET_BROKER_RUNTIME_INFO', { gantryReport: true });
}

function join(peer: Peer, id: number, groupName: string, topics: string[]): Promise<unknown> {
  const subscriptionDataSet = topics.map((topic) => ({ topic, subString: '*', expressionType: 'TAG', subVersion: id }));
  const behaviour = { consumeType: 'CONSUME_PASSIVELY', messageModel: 'CLUSTERING' };
  const consumerDataSet = [
    { groupName, ...behaviour, consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET', subscriptionDataSet },
  ];
  return peer.must('HEART_BEAT', {}, { clientID: `10.0.0.1@${id}`, producerDataSet: [], consumerDataSet });
}

const { PULL_NOT_FOUND, PULL_OFFSET_MOVED, PULL_RETRY_IMMEDIATELY, SUCCESS } = ResponseCode;
const PULL_CODES: readonly number[] = [SUCCESS, PULL_NOT_FOUND, PULL_RETRY_IMMEDIATELY, PULL_OFFSET_MOVED];

/** Resolves when the client has got the message at this offset. After a failover, it may be moved back first. */
async function pull(peer: Peer, consumerGroup: string, queueId: number, wanted: number): Promise<void> {
  const fields = { consumerGroup, topic: TOPIC, queueId, maxMsgNums: 32, subscription: '*', sysFlag: 6 };
  for (let queueOffset = wanted; queueOffset <= wanted;) {
    const answer = await peer.ask('PULL_MESSAGE', { ...fields, queueOffset, suspendTimeoutMillis: 60_000 });
    const next = Number(answer.extFields?.['nextBeginOffset']);
    assert.ok(PULL_CODES.includes(answer.code) && (answer.code === SUCCESS || next <= wanted), answer.remark);
    queueOffset = next;
  }
}

/** Has each client wait for the next message of a queue, and then sends it. */
async function wakeAll({ admin }: Target, peers: Peer[], groupOf: (i: number) => string, body: Buffer): Promise<void> {
  const end = await admin.end(TOPIC);
  const pulls: Array<Promise<void>> = [];
  await each(peers.length, 100, (i) => {
    pulls.push(pull(peers[i]!, groupOf(i), 0, end));
    return peers[i]!.end(TOPIC);
  });
  await admin.send(TOPIC, 0, '', body);
  await Promise.all(pulls);
}

const manyTopics: Dimension = {
  name: 'topics',
  count: 100_000,
  create: (target) => inLists(target.count, (numbers) => createTopics(target, numbers.map(topicName))),
  async use(target) {
    const { admin, count, hasRoute, scrape } = target;
    await until('the routes', () => hasRoute(topicName(count - 1)));
    await each(count / 100, 100, (i) => admin.send(topicName(i * 100), 0));
    await scrape();
    await inspect(target);
  },
  remove: (target) => each(SAMPLE, SAMPLE, (i) => deleteTopic(target, topicName(i))),
};

const manyGroups: Dimension = {
  name: 'groups',
  count: 10_000,
  async create(target) {
    await inLists(target.count, (numbers) => createTopics(target, numbers.map(topicName)));
    await inLists(target.count, (numbers) => createGroups(target, numbers.map(groupName)));
  },
  async use(target) {
    const { admin, count } = target;
    const peers = await target.connect(SAMPLE);
    await each(count, 100, (i) => join(peers[i % SAMPLE]!, i % SAMPLE, groupName(i), [topicName(i)]));
    await each(count * 8, 500, (i) => {
      const queue = { consumerGroup: groupName(i >> 3), topic: topicName(i >> 3), queueId: i & 7 };
      return admin.must('UPDATE_CONSUMER_OFFSET', { ...queue, commitOffset: 0 });
    });
    assert.match(await target.scrape(), /rocketmq_consumer_lag_messages/);
    await inspect(target);
  },
  remove: (target) => each(SAMPLE, SAMPLE, (i) => deleteGroup(target, groupName(i))),
};

/** All groups read one topic. Half of them pop, and so have a retry topic, which is deleted with the topic. */
const manyReaders: Dimension = {
  name: 'readers',
  count: 10_000,
  async create(target) {
    await createTopics(target, [TOPIC]);
    await inLists(target.count, (numbers) => createGroups(target, numbers.map(groupName)));
    const retryTopic = (i: number): string => `%RETRY%${groupName(i)}_${TOPIC}`;
    await inLists(target.count / 2, (numbers) => createTopics(target, numbers.map(retryTopic)));
    await target.admin.send(TOPIC, 0);
  },
  use: ({ admin, count }) =>
    each(count, 100, async (i) => {
      await pull(admin, groupName(i), 0, 0);
      await admin.must('UPDATE_CONSUMER_OFFSET', {
        consumerGroup: groupName(i),
        topic: TOPIC,
        queueId: 0,
        commitOffset: 1,
      });
    }),
  remove: (target) => deleteTopic(target),
};

/** Clients join groups, wait for a message, and get it. In the end they all leave at once. */
function manyClients(name: string, count: number, groupSize: number): Dimension {
  const topics = [TOPIC, ...range(9).map(topicName)];
  const groupOf = (i: number): string => groupName(Math.floor(i / groupSize));
  return {
    name,
    count,
    create: (target) => createTopics(target, topics),
    async use(target) {
      const peers = await target.connect(target.count);
      await each(peers.length, 200, (i) => join(peers[i]!, i + 1, groupOf(i), topics));
      await wakeAll(target, peers, groupOf, Buffer.alloc(1000));
      const notices = peers.reduce((sum, { told }) => sum + told, 0);
      assert.ok(notices < 100 * peers.length, `${peers.length} clients got ${notices} notifications`);
    },
    remove: (target) => leaveAll(target, groupOf(target.count - 1)),
  };
}

const LOCKS_PER_GROUP = 16;

function lockAll({ admin, count }: Target, name: 'LOCK_BATCH_MQ' | 'UNLOCK_BATCH_MQ', client: string, held: number) {
  return each(Math.floor(count / LOCKS_PER_GROUP), 100, async (i) => {
    const mqSet = range(LOCKS_PER_GROUP).map((queueId) => ({ topic: topicName(i), brokerName: 'broker-a', queueId }));
    const { body } = await admin.must(name, {}, { consumerGroup: groupName(i), clientId: `${client}@${i}`, mqSet });
    if (name === 'LOCK_BATCH_MQ') assert.equal(JSON.parse(`${body}`).lockOKMQSet.length, held);
  });
}

const manyLocks: Dimension = {
  name: 'locks',
  count: 100_000,
  settings: { gantryRebalanceLockMaxLiveTime: 3_600_000 },
  create: (target) => lockAll(target, 'LOCK_BATCH_MQ', 'owner', LOCKS_PER_GROUP),
  async use(target) {
    await lockAll(target, 'LOCK_BATCH_MQ', 'other', 0);
    await lockAll(target, 'LOCK_BATCH_MQ', 'owner', LOCKS_PER_GROUP);
  },
  remove: (target) => lockAll(target, 'UNLOCK_BATCH_MQ', 'owner', 0),
};

const manyTimers: Dimension = {
  name: 'timers',
  count: 100_000,
  async create(target) {
    await createTopics(target, [TOPIC]);
    await each(target.count, 500, (i) => target.admin.send(TOPIC, 1, `${uniqueKey(i)}TIMER_DELAY_SEC\x017200\x02`));
  },
  /** A tenth as many again fall due in the same second. */
  async use({ admin, count }, round) {
    const due = `TIMER_DELIVER_MS\x01${Date.now() + 5000}\x02`;
    await each(count / SAMPLE, 500, (i) => admin.send(TOPIC, 0, uniqueKey(count * (round + 1) + i) + due));
    await until('the timers', async () => (await admin.end(TOPIC)) >= ((round + 1) * count) / SAMPLE);
  },
  remove: (target) => deleteTopic(target),
};

const manyTransactions: Dimension = {
  name: 'transactions',
  count: 100_000,
  settings: { transactionCheckInterval: 5000, transactionTimeOut: 1000, transactionCheckMax: 1000 },
  async create(target) {
    await createTopics(target, [TOPIC]);
    const half = 'TRAN_MSG\x01true\x02PGROUP\x01producers\x02';
    await each(target.count, 500, (i) => target.admin.send(TOPIC, 0, uniqueKey(i) + half, 'x', TRANSACTION_PREPARED));
  },
  /** The broker asks a producer about the open transactions. */
  async use({ connect, count }) {
    const [producer] = await connect(1);
    const heartbeat = { clientID: 'producer', producerDataSet: [{ groupName: 'producers' }], consumerDataSet: [] };
    await until('the checks', async () => {
      await producer!.must('HEART_BEAT', {}, heartbeat);
      return producer!.told >= count / SAMPLE;
    });
    producer!.close();
  },
  remove: (target) => deleteTopic(target),
};

const POP_RETRIES = `%RETRY%${GROUP}_${TOPIC}`;

async function popAll({ admin, count }: Target, invisibleTime: number): Promise<void> {
  const fields = { consumerGroup: GROUP, topic: TOPIC, queueId: -1, maxMsgNums: 32, initMode: 0, pollTime: 1000 };
  let popped = 0;
  await each(8, 8, async () => {
    for (const endMs = Date.now() + 600_000; popped < count; assert.ok(Date.now() < endMs, 'messages are missing')) {
      const { body } = await admin.ask('POP_MESSAGE', { ...fields, invisibleTime, bornTime: Date.now() });
      popped += decodeMessages(body).length;
    }
  });
}

const manyPops: Dimension = {
  name: 'pops',
  count: 200_000,
  async create(target) {
    await createTopics(target, [TOPIC]);
    await each(target.count, 500, (i) => target.admin.send(TOPIC, i & 7));
  },
  /** All messages are popped, and come back together. Then they stay in flight, through restart and failover. */
  async use(target, round) {
    if (round > 0) return assert.ok((await target.admin.end(POP_RETRIES)) >= target.count);
    await popAll(target, 20_000);
    await until('the retries', async () => (await target.admin.end(POP_RETRIES)) >= target.count);
    await popAll(target, 3_600_000);
  },
  remove: (target) => deleteGroup(target, GROUP),
};

const manyLiteTopics: Dimension = {
  name: 'lite-topics',
  count: 60_000,
  settings: { enableLmq: true, enableMultiDispatch: true, maxLmqConsumeQueueNum: 100_000 },
  async create(target) {
    await createTopics(target, [TOPIC], { '+message.type': 'LITE' });
    await each(target.count, 500, (i) => target.admin.send(TOPIC, i & 7, `__LITE_TOPIC\x01room-${i}\x02`));
  },
  use: ({ admin, count }) => until('the last', async () => (await admin.end(`%LMQ%$${TOPIC}$room-${count - 1}`)) === 1),
  remove: (target) => deleteTopic(target),
};

/** Consumers wait for one message of 4 MB, each in a group of its own. */
const manyLongMessages: Dimension = {
  name: 'long-messages',
  count: 200,
  create: createReaders,
  use: async (target) => wakeAll(target, await target.connect(target.count), groupName, Buffer.alloc(LONG_BYTES, 'x')),
  remove: (target) => deleteTopic(target),
};

export const DIMENSIONS: readonly Dimension[] = [
  manyTopics,
  manyGroups,
  manyReaders,
  manyClients('clients', 10_000, 10),
  manyClients('members', 2000, Number.POSITIVE_INFINITY),
  manyLocks,
  manyTimers,
  manyTransactions,
  manyPops,
  ...KEY_DIMENSIONS,
  manyLiteTopics,
  manyLongMessages,
  ...GRPC_DIMENSIONS,
];
