// Gives a broker every kind of state, and reads it back. Only requests are used, so it works with every release.
//
// The state includes topics and queues of every kind, a deleted topic, an expired queue, groups, offsets, dead letters,
// users and ACLs, a live setting, quotas, events, delayed, timed and recalled messages, an open transaction, and pops
// that are not acknowledged. job-state.ts adds order by key, delayed retries and dropped jobs, timer-progress.ts the
// timer's earlier progress, and purges.ts a purge. layouts.ts has the ways in which a broker keeps all this.

import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import {
  AdminClient,
  MessageSelector,
  Producer,
  PushConsumer,
  type ReceivedMessage,
  SimpleConsumer,
  TransactionProducer,
} from '../../src/client/index.ts';
import { HOUR_MS, silentLogger } from '../../src/common/index.ts';
import { ADMIN, BROKER_NAME, type Deployment } from './deployment.ts';

/** What waits is due after this time. */
export const WAIT_MS = 300_000;
/** With its clock this far ahead, a broker finds everything due, including the delayed retries. */
export const ALL_DUE_MS: number = HOUR_MS + WAIT_MS;

/** The entry point `gantry/client` of some package. */
export type Client = Pick<typeof import('../../src/entry/client.ts'), 'AdminClient' | 'SimpleConsumer' | 'Worker'>;

/** Topics whose messages stay as they are, with their attributes. */
const SETTLED: Readonly<Record<string, Record<string, string>>> = {
  orders: {},
  expired: {},
  again: {},
  jobs: {},
  steps: { 'message.type': 'FIFO' },
  chats: { 'message.type': 'LITE' },
  batches: { 'queue.type': 'BatchCQ' },
  latest: { 'cleanup.policy': 'COMPACTION' },
};
const LIGHT_QUEUES = ['%LMQ%device-1', '%LMQ%$chats$room-1'];
const GROUPS = ['billing', 'barred', 'workers', 'in-order', 'filtered'];

const queueOf = (topic: string) => ({ topic, brokerName: BROKER_NAME, queueId: 0 });
export const textsOf = (messages: ReadonlyArray<{ text(): string }>): string[] =>
  messages.map((one) => one.text()).sort();

interface Popper {
  readonly consumer: SimpleConsumer;
  /** Pops until it has this many messages. */
  take(count: number): Promise<ReceivedMessage[]>;
}

/** The clients of one deployment, which are closed together. */
export class Clients {
  readonly #deployment: Deployment;
  readonly #open: Array<{ close(): Promise<void> }> = [];
  readonly options: {
    namesrvAddr: string;
    logger: typeof silentLogger;
    credentials: typeof ADMIN;
    requestTimeoutMs: number;
  };

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
    this.options = {
      namesrvAddr: deployment.namesrvAddr,
      logger: silentLogger,
      credentials: ADMIN,
      requestTimeoutMs: 30_000,
    };
  }

  async started<Client extends { start(): Promise<void>; close(): Promise<void> }>(client: Client): Promise<Client> {
    this.#open.push(client);
    await client.start();
    return client;
  }

  producer(): Promise<Producer> {
    return this.started(new Producer({ ...this.options, group: 'shop', sendTimeoutMs: 30_000 }));
  }

  admin(): Promise<AdminClient> {
    return this.started(new AdminClient(this.options));
  }

  async createTopic(topic: string, attributes: Record<string, string> = {}): Promise<void> {
    const admin = await this.admin();
    const deployment = this.#deployment;
    const settings = { brokerAddr: deployment.master, readQueueNums: 1, writeQueueNums: 1, attributes };
    await admin.createTopic(topic, settings);
    await deployment.until(`a route to ${topic}`, () => admin.topicRoute(topic));
  }

  async popper(
    group: string,
    topic: string,
    fifo = false,
    client: Pick<Client, 'SimpleConsumer'> = { SimpleConsumer },
  ): Promise<Popper> {
    const consumeFromWhere = 'CONSUME_FROM_FIRST_OFFSET';
    const consumer = await this.started(new client.SimpleConsumer({ ...this.options, group, consumeFromWhere, fifo }));
    await consumer.subscribe(topic);
    const take = async (count: number) => {
      const taken: ReceivedMessage[] = [];
      await this.#deployment.until(`${count} messages of ${topic} for ${group}`, async () => {
        taken.push(...(await consumer.receive(count - taken.length, WAIT_MS, 500)));
        return taken.length >= count || Promise.reject(new Error(`it has got [${textsOf(taken)}]`));
      });
      return taken;
    };
    return { consumer, take };
  }

  async close(): Promise<void> {
    await Promise.all(this.#open.splice(0).map((client) => client.close()));
  }
}

/** Makes the log begin a few new files, so that what was sent before can leave the disk. */
export async function pad(clients: Clients): Promise<void> {
  const producer = await clients.producer();
  for (let i = 0; i < 8; i++) await producer.send({ topic: 'padding', body: randomBytes(200_000) });
}

/** Stores messages whose file of the log is to be removed. */
export async function storeOldMessages(clients: Clients, attributes: Record<string, string> = {}): Promise<void> {
  await clients.createTopic('expired', attributes);
  await clients.createTopic('padding');
  const producer = await clients.producer();
  for (let i = 0; i < 3; i++) await producer.send({ topic: 'expired', body: `old ${i}`, keys: 'key-1' });
  await pad(clients);
}

/** Stores topics, groups, offsets, users and messages of every kind. `without` names topics that the broker can't have. */
export async function storeSettled(
  deployment: Deployment,
  clients: Clients,
  without: readonly string[],
): Promise<void> {
  const { master, namesrvAddr } = deployment;
  const admin = await clients.admin();
  const producer = await clients.producer();
  const topics = Object.keys(SETTLED).filter((topic) => topic !== 'expired' && !without.includes(topic));
  for (const topic of topics) await clients.createTopic(topic, SETTLED[topic]);
  for (const group of GROUPS) {
    const config = { retryMaxTimes: 7, consumeMessageOrderly: group === 'in-order' };
    await admin.createSubscriptionGroup(group, config, { brokerAddr: master });
  }

  const filtered = new PushConsumer({ ...clients.options, group: 'filtered', listener: async () => 'CONSUME_SUCCESS' });
  filtered.subscribe('orders', MessageSelector.bySql('amount > 1'));
  await clients.started(filtered);
  await filtered.close();

  const sent = [];
  for (let i = 0; i < 3; i++) {
    const message = { body: `message ${i}`, keys: `key-${i % 2}`, tags: 'new', properties: { amount: String(i) } };
    for (const topic of topics.filter((name) => name !== 'chats')) {
      sent.push(await producer.send({ ...message, topic }));
    }
  }
  await producer.send({ topic: 'orders', body: 'compressed '.repeat(1000) });
  await producer.sendBatch(['first', 'second'].map((body) => ({ topic: 'orders', body })));
  // Gantry's producer does not send to light queues or lite topics.
  for (const [topic, property] of [
    ['orders', `INNER_MULTI_DISPATCH\u0001${LIGHT_QUEUES[0]}`],
    ['chats', '__LITE_TOPIC\u0001room-1'],
  ]) {
    const header = { producerGroup: 'shop', topic, queueId: 0, defaultTopic: 'TBW102', defaultTopicQueueNums: 1 };
    const fields = { sysFlag: 0, flag: 0, bornTimestamp: Date.now(), properties: `${property}\u0002` };
    await deployment.ask(master, 'SEND_MESSAGE', { ...header, ...fields }, 'light');
  }

  await admin.deleteTopic('again');
  await clients.createTopic('again');
  // A replica of 323cf92 that notices the deletion can delete a message that arrives just then. Once it lists a topic
  // that was created later, it has finished with the deletion.
  await clients.createTopic('later');
  for (const { address, name } of deployment.brokers) {
    await deployment.until(`${name} to copy the topics`, async () => {
      return 'later' in (await deployment.json(address, 'GET_ALL_TOPIC_CONFIG')).topicConfigTable;
    });
  }
  await producer.send({ topic: 'again', body: 'after the deletion' });

  await admin.updateConsumerOffset('billing', queueOf('orders'), 2);
  const { physicalOffset: offset } = await admin.viewMessage(sent[0]!.offsetMsgId, 'orders');
  const deadLetter = { group: 'billing', offset, delayLevel: -1, originTopic: 'orders', unitMode: false };
  await deployment.ask(master, 'CONSUMER_SEND_MSG_BACK', deadLetter);
  // Consumers that send back also read their retry topic. A replay is refused while nothing shows that.
  const retries = { consumerGroup: 'billing', topic: '%RETRY%billing', queueId: 0, commitOffset: 0 };
  await deployment.ask(master, 'UPDATE_CONSUMER_OFFSET', retries);
  await deployment.ask(master, 'UPDATE_AND_GET_GROUP_FORBIDDEN', { group: 'barred', topic: 'orders', readable: false });
  const mode = { topic: 'jobs', consumerGroup: 'workers', mode: 'POP', popShareQueueNum: 2 };
  await deployment.ask(master, 'SET_MESSAGE_REQUEST_MODE', {}, mode);
  await deployment.ask(namesrvAddr, 'PUT_KV_CONFIG', { namespace: 'shop', key: 'colour', value: 'green' });

  const hostedQueues = { 0: [{ gen: 0, bname: BROKER_NAME, queueId: 0, logicOffset: 100 }] };
  const mapping = { topic: 'static', bname: BROKER_NAME, epoch: 1, totalQueues: 1, scope: '__global__', hostedQueues };
  const queues = { readQueueNums: 1, writeQueueNums: 1, perm: 6, topicFilterType: 'SINGLE_TAG', order: false };
  await deployment.ask(
    master,
    'UPDATE_AND_CREATE_STATIC_TOPIC',
    { topic: 'static', defaultTopic: 'TBW102', ...queues },
    mapping,
  );
}

export async function storeUser(deployment: Deployment, address: string): Promise<void> {
  const user = { username: 'shop', password: 'secret-of-shop', userType: 'Normal' };
  await deployment.ask(address, 'AUTH_CREATE_USER', { username: 'shop' }, user);
  const entries = [{ resource: 'Topic:orders', actions: ['Pub'], decision: 'Allow' }];
  const acl = { subject: 'User:shop', policies: [{ policyType: 'Custom', entries }] };
  await deployment.ask(address, 'AUTH_CREATE_ACL', { subject: 'User:shop' }, acl);
}

/** Stores quotas that nothing reaches. Each change is also an event of the history. */
export async function storeQuotas(clients: Clients, client: Client): Promise<void> {
  const admin = await clients.started(new client.AdminClient(clients.options));
  await admin.setQuota('Topic:orders', { sendMessages: 5000, sendBytes: 'unlimited' });
  await admin.setQuota('Group:*', { deliverMessages: 5000 });
}

/** Leaves delayed and timed messages, an open transaction, and popped messages that are not acknowledged. */
export async function storeWaiting(clients: Clients): Promise<void> {
  await clients.createTopic('later');
  const producer = await clients.producer();
  // The level 9 is five minutes. The recalled message is due first, so it would be seen if it were delivered.
  await producer.send({ topic: 'later', body: 'delayed', delayLevel: 9 });
  await producer.send({ topic: 'later', body: 'timed', delayMs: WAIT_MS });
  const { recallHandle } = await producer.send({ topic: 'later', body: 'recalled', delayMs: WAIT_MS - 10_000 });
  await producer.recall('later', recallHandle!);

  const check = async () => 'UNKNOW' as const;
  const payments = await clients.started(
    new TransactionProducer({ ...clients.options, group: 'payments', sendTimeoutMs: 30_000, check }),
  );
  await payments.sendInTransaction({ topic: 'later', body: 'rolled back' }, async () => 'ROLLBACK_MESSAGE');
  await payments.sendInTransaction({ topic: 'later', body: 'undecided' }, check);

  const workers = await clients.popper('workers', 'jobs');
  await workers.consumer.ack((await workers.take(3))[0]!);
  const inOrder = await clients.popper('in-order', 'steps', true);
  await inOrder.consumer.ack((await inOrder.take(2))[0]!);
}

/** Asserts that what `storeWaiting` has left arrives, and nothing that was ended. The broker's clock must be past it. */
export async function receiveWaiting(clients: Clients): Promise<void> {
  const check = async () => 'COMMIT_MESSAGE' as const;
  const payments = await clients.started(
    new TransactionProducer({ ...clients.options, group: 'payments', sendTimeoutMs: 30_000, check, topics: ['later'] }),
  );
  await payments.sendInTransaction({ topic: 'later', body: 'new' }, check);
  const received = async (count: number, ...from: Parameters<Clients['popper']>): Promise<string[]> => {
    const { consumer, take } = await clients.popper(...from);
    return textsOf([...(await take(count)), ...(await consumer.receive(16, WAIT_MS, 100))]);
  };
  assert.deepEqual(await received(4, 'audit', 'later'), ['delayed', 'new', 'timed', 'undecided']);
  assert.deepEqual(await received(2, 'workers', 'jobs'), ['message 1', 'message 2']);
  assert.deepEqual(await received(2, 'in-order', 'steps', true), ['message 1', 'message 2']);
}

/** Values by their paths, such as `topic orders.perm`. */
export type Facts = Map<string, string>;

function note(facts: Facts, path: string, value: unknown): void {
  if (typeof value !== 'object' || value === null) facts.set(path, String(value));
  else for (const [key, inner] of Object.entries(value)) note(facts, `${path}.${key}`, inner);
}

/** Reads the tables that every replica has, and the messages of the settled topics. */
export async function readCopiedFacts(deployment: Deployment, address: string): Promise<Facts> {
  const facts: Facts = new Map();
  const { topicConfigTable, topicQueueMappingDetailMap } = await deployment.json(address, 'GET_ALL_TOPIC_CONFIG');
  const topics = [...Object.keys(SETTLED), '%DLQ%billing'].filter((topic) => topic in topicConfigTable);
  for (const topic of topics) note(facts, `topic ${topic}`, topicConfigTable[topic]);
  note(facts, 'static topics', topicQueueMappingDetailMap);
  const { subscriptionGroupTable } = await deployment.json(address, 'GET_ALL_SUBSCRIPTIONGROUP_CONFIG');
  for (const group of GROUPS) note(facts, `group ${group}`, subscriptionGroupTable[group]);
  const { offsetTable } = await deployment.json(address, 'GET_ALL_CONSUMER_OFFSET');
  for (const key of ['orders@billing', 'jobs@workers', 'steps@in-order']) {
    note(facts, `offsets of ${key}`, offsetTable[key]);
  }
  note(facts, 'request modes', await deployment.json(address, 'GET_ALL_MESSAGE_REQUEST_MODE'));
  for (const topic of [...topics, ...LIGHT_QUEUES].filter((name) => name !== 'expired')) {
    note(
      facts,
      `end of ${topic}`,
      (await deployment.ask(address, 'GET_MAX_OFFSET', { topic, queueId: 0 })).ext['offset'],
    );
  }
  return facts;
}

/** Reads all that `storeOldMessages`, `storeSettled`, `storeUser` and `storeQuotas` have stored, from the master. */
export async function readFacts(deployment: Deployment, storeFormat: number): Promise<Facts> {
  const { master, namesrvAddr } = deployment;
  const facts = await readCopiedFacts(deployment, master);
  const digest = (bytes: Uint8Array): string =>
    `${bytes.length} bytes, ${createHash('sha1').update(bytes).digest('hex')}`;
  const topics = [...Object.keys(SETTLED), '%DLQ%billing'].filter((topic) => facts.has(`topic ${topic}.perm`));
  for (const topic of [...topics, ...LIGHT_QUEUES]) {
    const queue = { topic, queueId: 0 };
    const [first, end] = await Promise.all(
      (['GET_MIN_OFFSET', 'GET_MAX_OFFSET'] as const).map(async (code) =>
        Number((await deployment.ask(master, code, queue)).ext['offset']),
      ),
    );
    note(facts, `queue ${topic}`, { first, end });
    // The flag 4 says that the request carries its subscription.
    const pull = {
      ...queue,
      consumerGroup: 'reader',
      maxMsgNums: 32,
      sysFlag: 4,
      subscription: '*',
      subVersion: 0,
      commitOffset: 0,
      suspendTimeoutMillis: 0,
    };
    const bodies = [];
    for (let queueOffset = first!; queueOffset < end!;) {
      const { body, ext } = await deployment.until(`a pull of ${topic}`, () =>
        deployment.ask(master, 'PULL_MESSAGE', { ...pull, queueOffset }),
      );
      bodies.push(body);
      queueOffset = Number(ext['nextBeginOffset']);
    }
    note(facts, `messages of ${topic}`, digest(Buffer.concat(bodies)));
  }
  for (const [topic, key] of [
    ['orders', 'key-1'],
    ['expired', 'key-1'],
  ] as const) {
    const query = { topic, key, maxNum: 32, beginTimestamp: 0, endTimestamp: Date.now() + 2 * WAIT_MS };
    const ask = () => deployment[topic === 'orders' ? 'ask' : 'request'](master, 'QUERY_MESSAGE', query);
    note(facts, `look-up of ${key} in ${topic}`, digest((await deployment.until(`the index of ${topic}`, ask)).body));
  }
  note(
    facts,
    'forbidden',
    await deployment.json(master, 'UPDATE_AND_GET_GROUP_FORBIDDEN', { group: 'barred', topic: 'orders' }),
  );
  note(facts, 'name server', await deployment.json(namesrvAddr, 'GET_KVLIST_BY_NAMESPACE', { namespace: 'shop' }));
  const settings = Buffer.from((await deployment.ask(master, 'GET_BROKER_CONFIG')).body).toString();
  note(facts, 'live setting', /^fileReservedTime=.*/m.exec(settings)?.[0]);
  if (storeFormat >= 5) {
    note(facts, 'quotas', (await deployment.json(master, 'GANTRY_GET_QUOTAS')).quotas);
    const { events } = await deployment.json(master, 'GANTRY_GET_EVENTS', { kinds: 'change', topic: 'orders' });
    assert.ok(events.length > 0, 'the history has no change of the topic');
    for (const { id, text } of events) note(facts, `event ${id}`, text);
  }
  if (storeFormat >= 2) {
    note(facts, 'user', await deployment.json(master, 'AUTH_GET_USER', { username: 'shop' }));
    note(facts, 'ACL', await deployment.json(master, 'AUTH_GET_ACL', { subject: 'User:shop' }));
  }
  return facts;
}
