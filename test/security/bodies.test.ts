// Walks the places where a body leaves a broker, or a transaction ends: directly, and behind both kinds of proxies.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { authConfigOf } from '../../src/auth/index.ts';
import { until as untilTrue } from '../../src/common/until.test.support.ts';
import { decodeMessages } from '../../src/message/index.ts';
import { RawClient } from '../../src/proxy/grpc-client.test.support.ts';
import { clusterBrokers, GrpcProxy, localBrokers } from '../../src/proxy/index.ts';
import { codecOf } from '../../src/proxy/protocol/codec.ts';
import type { TelemetryCommand } from '../../src/proxy/protocol/types.ts';
import { framed, MessageReader } from '../../src/proxy/transport/message-reader.ts';
import { type Credentials, RemotingClient, RequestCode } from '../../src/remoting/index.ts';
import {
  ACL_CONF,
  ADMIN,
  type Ask,
  ConfiguredCluster,
  createShop,
  grant,
  ok,
  SHOP,
  sendFields,
  settingsOf,
  signed,
} from './configured-cluster.ts';

const NO_PERMISSION = 16;
const OK = 20000;
const UNAUTHORIZED = 40100;
const HALF = { f: 4, g: Date.now(), i: 'TRAN_MSG\x01true\x02PGROUP\x01secret\x02UNIQ_KEY\x01AB\x02' };
const PULL = { consumerGroup: 'shop', topic: 'orders', queueId: 0, queueOffset: 0, maxMsgNums: 1, bname: 'a' };
const POP = { ...PULL, queueId: -1, invisibleTime: 60_000, pollTime: 600_000 };

const until = (condition: () => boolean | undefined) => untilTrue(condition, { everyMs: 5, limitMs: 30_000 });

type Way = 'broker' | 'local proxy' | 'cluster proxy';

async function setUp(t: TestContext, way: Way, more: Record<string, string | number> = {}) {
  const world = new ConfiguredCluster(t);
  const broker = await world.broker({
    ...ACL_CONF,
    enableMixedMessageType: true,
    transactionCheckInterval: 20,
    transactionTimeOut: 1,
    ...more,
  });
  const admin = world.asker(broker.address, ADMIN);
  await createShop(admin);
  await ok(
    admin('UPDATE_AND_CREATE_TOPIC', {
      topic: 'secret',
      readQueueNums: 1,
      writeQueueNums: 1,
      perm: 6,
      topicFilterType: 'SINGLE_TAG',
      defaultTopic: 'TBW102',
      order: false,
      attributes: '+message.type=MIXED',
    }),
  );
  await broker.registration.registerTopics(['orders', 'secret']);
  let { address } = broker;
  if (way !== 'broker') {
    const cluster = { namesrvAddr: world.namesrvAddr, clusterName: 'DefaultCluster', refreshMs: 1e6, heartbeatMs: 1e6 };
    const security = { auth: authConfigOf(settingsOf(ACL_CONF)), credentials: ADMIN };
    const brokers = () =>
      way === 'local proxy' ? localBrokers(broker) : clusterBrokers({ ...world.deps, ...cluster, ...security });
    const proxy = await GrpcProxy.start({ ...world.deps, host: '127.0.0.1', port: 0, stopGraceMs: 0, brokers });
    world.atEnd.push(() => proxy.close());
    address = `127.0.0.1:${proxy.port}`;
  }
  /** Returns a connection that keeps the bodies which the broker pushes to it, and the topics that their headers name. */
  const connect = (credentials: Credentials): Ask & { bodies: string[]; topics: Array<string | undefined> } => {
    const client = new RemotingClient({ ...world.deps, connectTimeoutMs: 60_000, credentials });
    const bodies: string[] = [];
    const topics: Array<string | undefined> = [];
    world.atEnd.push(() => client.close());
    for (const name of [
      'CHECK_TRANSACTION_STATE',
      'PUSH_REPLY_MESSAGE_TO_CLIENT',
      'CONSUME_MESSAGE_DIRECTLY',
    ] as const) {
      client.register(RequestCode[name], (request) => {
        bodies.push(Buffer.from(request.bodyCopy()).toString('latin1'));
        topics.push(request.header.get('topic'));
        request.respond(0);
      });
    }
    const ask: Ask = (name, ext = {}, body = '') => {
      const bytes = Buffer.from(typeof body === 'string' ? body : JSON.stringify(body));
      return client.invoke(address, RequestCode[name as keyof typeof RequestCode], ext, bytes, 600_000);
    };
    return Object.assign(ask, { bodies, topics });
  };
  const grpc = (clientId: string): RawClient => {
    const client = new RawClient(address, clientId);
    world.atEnd.push(() => client.shutdown());
    return client;
  };
  /** Stores a message of the topic `secret`, and returns where it is. */
  const secret = async (fields: object = {}) => {
    const { ext } = await ok(admin('SEND_MESSAGE_V2', { ...sendFields('secret'), ...fields }, 'salary'));
    return { msgId: ext['msgId']!, offset: Number(`0x${ext['msgId']!.slice(-16)}`), queueOffset: ext['queueOffset'] };
  };
  const deleteShop = () => ok(admin('AUTH_DELETE_USER', { username: 'shop' }));
  return { world, broker, context: broker.internals, admin, connect, grpc, secret, deleteShop };
}

/** Registers a producer, or a consumer of no topic. A proxy tells the brokers that have been in a route. */
async function join(ask: Ask, clientID: string, role: 'producer' | 'consumer', groupName: string): Promise<void> {
  await ask('GET_ROUTEINFO_BY_TOPIC', { topic: 'orders' });
  await ok(ask('HEART_BEAT', {}, { clientID, [`${role}DataSet`]: [{ groupName }] }));
}

for (const way of ['broker', 'local proxy', 'cluster proxy'] as const) {
  test(`at a ${way}, a deleted user's waiting pull and pop get nothing, and the next pop is served`, async (t) => {
    const { admin, broker, connect, context, deleteShop } = await setUp(t, way);
    const shop = connect(SHOP);
    await ok(shop('SEND_MESSAGE_V2', sendFields('orders'), 'first'));
    await ok(shop('POP_MESSAGE', POP));
    const pull = shop('PULL_MESSAGE', {
      ...PULL,
      queueOffset: 1,
      sysFlag: 6,
      suspendTimeoutMillis: 600_000,
      subscription: '*',
    });
    const pop = shop('POP_MESSAGE', POP);
    await until(() => context.pop.waiting.size === 1 && broker.server.inFlight >= 2);
    const next = admin('POP_MESSAGE', { ...POP, pollTime: 700_000 });
    await until(() => context.pop.waiting.size === 2);
    await deleteShop();
    assert.equal((await shop('SEND_MESSAGE_V2', sendFields('orders'), 'x')).code, NO_PERMISSION);
    await ok(admin('SEND_MESSAGE_V2', sendFields('orders'), 'later'));
    assert.deepEqual([(await pull).code, (await pop).code], [NO_PERMISSION, NO_PERMISSION]);
    assert.equal(Buffer.from(decodeMessages((await next).body)[0]!.body).toString(), 'later');
  });

  test(`at a ${way}, only producers with a right to its topic are asked about a transaction, or end it`, async (t) => {
    const { admin, connect, context, secret, world } = await setUp(t, way, { transactionCheckMax: 1000 });
    const shop = connect(SHOP);
    const owner = connect(ADMIN);
    await join(shop, 'shop', 'producer', 'secret');
    await join(owner, 'owner', 'producer', 'secret');
    await until(() => context.producers.find('secret')?.size === 2);
    const { offset, queueOffset } = await secret(HALF);
    const end = { producerGroup: 'secret', tranStateTableOffset: queueOffset, commitLogOffset: offset, bname: 'a' };
    for (const commitOrRollback of [8, 12]) {
      assert.match(
        (await shop('END_TRANSACTION', { ...end, commitOrRollback, topic: 'orders' })).remark!,
        /Topic:secret/,
      );
    }
    await until(() => owner.bodies.length >= 4);
    assert.deepEqual(shop.bodies, []);
    await grant(admin, 'Topic:secret', 'Pub');
    // A separate proxy checks too, and learns of a new right within a minute.
    world.skippedMs = way === 'cluster proxy' ? 60_000 : 0;
    await join(shop, 'shop', 'producer', 'secret');
    await until(() => shop.bodies.length > 0);
    await grant(admin, 'Topic:secret', 'Pub', { decision: 'Deny' });
    assert.deepEqual(
      context.producers.producersOf('secret', 'secret').map(({ clientId }) => clientId),
      ['owner'],
    );
  });

  test(`at a ${way}, the answer to a check needs only the right on the message's topic`, async (t) => {
    const { admin, connect, context, secret, world } = await setUp(t, way, { transactionCheckMax: 1000 });
    const shop = connect(SHOP);
    const owner = connect(ADMIN);
    await join(owner, 'owner', 'producer', 'secret');
    const { offset, queueOffset } = await secret(HALF);
    await until(() => owner.topics.length > 0);
    const place = { tranStateTableOffset: queueOffset, commitLogOffset: offset, bname: 'a' };
    // Producers answer with the topic of the check, which is that of the half messages.
    const answer = {
      ...place,
      producerGroup: 'secret',
      commitOrRollback: 8,
      fromTransactionCheck: true,
      topic: owner.topics[0],
    };
    assert.match((await shop('END_TRANSACTION', answer)).remark!, /Topic:secret/);
    await grant(admin, 'Topic:secret', 'Pub');
    world.skippedMs = way === 'cluster proxy' ? 60_000 : 0;
    await ok(shop('END_TRANSACTION', answer));
    await until(() => context.store.maxOffsetInQueue('secret', 0) === 1);
  });

  test(`at a ${way}, a message of another topic can't be sent back into a retry or dead-letter topic`, async (t) => {
    const { connect, secret } = await setUp(t, way);
    const shop = connect(SHOP);
    const { offset } = await secret();
    const back = { group: 'shop', originTopic: 'orders', bname: 'a' };
    for (const delayLevel of [1, -1]) {
      const claims = { gantryUser: 'admin', gantryUserChecked: false };
      assert.match(
        (await shop('CONSUMER_SEND_MSG_BACK', { ...back, ...claims, offset, delayLevel })).remark!,
        /Topic:secret/,
      );
    }
    const { ext } = await ok(shop('SEND_MESSAGE_V2', sendFields('orders'), 'x'));
    await ok(
      shop('CONSUMER_SEND_MSG_BACK', { ...back, offset: Number(`0x${ext['msgId']!.slice(-16)}`), delayLevel: 1 }),
    );
  });
}

for (const way of ['local proxy', 'cluster proxy'] as const) {
  test(`at a ${way}, gRPC clients get no body after their user is deleted, nor by a forged handle`, async (t) => {
    const { admin, context, deleteShop, grpc, secret } = await setUp(t, way);
    const { offset } = await secret();
    type Reply = {
      status?: { code: number; message: string };
      message?: { systemProperties: { receiptHandle: string } };
    };
    const client = grpc('shop');
    const call = async (method: string, request: object) =>
      (await client.call<Reply>(method, request, signed(SHOP))).messages;
    const names = { group: { name: 'shop' }, topic: { name: 'orders' } };
    const messageQueue = { topic: names.topic, broker: { name: 'a' } };
    const wish = { ...names, messageQueue, batchSize: 1, longPollingTimeout: { seconds: 20 } };
    const receive = () => call('ReceiveMessage', { ...wish, invisibleDuration: { seconds: 60 } });
    await ok(admin('SEND_MESSAGE_V2', sendFields('orders'), 'first'));
    const handle = (await receive()).find(({ message }) => message)!.message!.systemProperties.receiptHandle;
    const forward = async (receiptHandle: string) =>
      (await call('ForwardMessageToDeadLetterQueue', { ...names, receiptHandle, messageId: 'x' }))[0]!.status!;
    assert.match((await forward(handle.replace(/\d+$/, String(offset)))).message, /Topic:secret/);
    assert.equal((await forward(handle)).code, OK);

    const waiting = [receive(), call('PullMessage', { ...wish, offset: 1 })];
    await until(() => context.pop.waiting.size === 1 && context.offsets.find('shop', 'orders')?.pulled.has(0));
    await deleteShop();
    await ok(admin('SEND_MESSAGE_V2', sendFields('orders'), 'later'));
    for (const replies of await Promise.all(waiting)) {
      assert.deepEqual([replies[0]!.status!.code, replies.some(({ message }) => message)], [UNAUTHORIZED, false]);
    }
  });

  test(`at a ${way}, another user's client id doesn't bring the checks of its transactions`, async (t) => {
    const { connect, context, grpc, secret } = await setUp(t, way, { transactionCheckMax: 1000 });
    const codec = codecOf<TelemetryCommand>('TelemetryCommand');
    const producer = async (user: Credentials, topics: string[]): Promise<TelemetryCommand[]> => {
      const commands: TelemetryCommand[] = [];
      const stream = grpc('same-id').open('Telemetry', signed(user));
      const reader = new MessageReader(1 << 20, undefined);
      stream.on('data', (chunk: Buffer) => reader.read(chunk, (bytes) => void commands.push(codec.decode(bytes))));
      const settings: object = { publishing: { topics: topics.map((name) => ({ name })) } };
      stream.write(framed(codec.encode({ settings } as TelemetryCommand)));
      await until(() => commands.length > 0);
      return commands;
    };
    const owner = await producer(ADMIN, ['secret']);
    const shop = await producer(SHOP, []);
    const overRemoting = connect(SHOP);
    await join(overRemoting, 'shop', 'producer', 'secret');
    await until(() => context.producers.find('secret')?.size === 2);
    await secret(HALF);
    await until(() => owner.filter((command) => command.recoverOrphanedTransactionCommand).length >= 4);
    assert.deepEqual([shop.length, overRemoting.bodies], [1, []]);
  });
}

test("a broker that keeps users only for its proxy checks that proxy's clients", async (t) => {
  const off = { authenticationEnabled: 'false', authorizationEnabled: 'false' };
  const { connect, secret } = await setUp(t, 'cluster proxy', off);
  const back = { group: 'shop', offset: (await secret()).offset, delayLevel: 1, bname: 'a' };
  assert.match((await connect(SHOP)('CONSUMER_SEND_MSG_BACK', back)).remark!, /Topic:secret/);
});

test('a reply goes to the user who has sent the request, whoever else claims its client id', async (t) => {
  const { admin, connect, deleteShop } = await setUp(t, 'broker');
  const shop = connect(SHOP);
  const other = connect(ADMIN);
  const properties = (id: string) => `REPLY_TO_CLIENT\x01asker\x02CORRELATION_ID\x01${id}\x02`;
  const reply = (id: string) =>
    admin('SEND_REPLY_MESSAGE_V2', { ...sendFields('DefaultCluster_REPLY_TOPIC'), i: properties(id) }, 'answer');
  await join(shop, 'asker', 'producer', 'p');
  await ok(shop('SEND_MESSAGE_V2', { ...sendFields('orders'), i: properties('known') }, 'question'));
  await ok(reply('sent-to-another-broker'));
  await join(other, 'asker', 'producer', 'p');
  await ok(reply('known'));
  assert.match((await reply('sent-to-another-broker')).remark!, /several users have that client id/);
  await deleteShop();
  assert.match((await reply('known')).remark!, /has lost the right/);
  assert.deepEqual([shop.bodies, other.bodies], [['answer', 'answer'], []]);
});

test('look-ups show nothing of another topic, and a consumer is not handed what its user may not read', async (t) => {
  const { admin, connect, secret } = await setUp(t, 'broker');
  const shop = connect(SHOP);
  await grant(admin, 'Topic:orders', 'All');
  await join(shop, 'reader', 'consumer', 'shop');
  const { msgId, offset } = await secret({ i: 'KEYS\x01key\x02' });
  const directly = { consumerGroup: 'shop', clientId: 'reader', msgId, topic: 'orders' };
  const query = { key: 'key', maxNum: 1, beginTimestamp: 0, endTimestamp: 2 ** 50 };
  for (const asked of [
    shop('VIEW_MESSAGE_BY_ID', { topic: 'orders', offset }),
    shop('QUERY_MESSAGE', { ...query, topic: 'secret' }),
    shop('PEEK_MESSAGE', { ...PULL, topic: 'secret' }),
    shop('CONSUME_MESSAGE_DIRECTLY', directly),
    admin('CONSUME_MESSAGE_DIRECTLY', directly),
  ]) {
    const { body, code } = await asked;
    assert.deepEqual([code, body.length], [NO_PERMISSION, 0]);
  }
  assert.equal((await shop('QUERY_MESSAGE', { ...query, topic: 'orders' })).body.length, 0);
  assert.deepEqual(shop.bodies, []);
});

test("a deleted user's waiting pop of lite topics gets nothing", async (t) => {
  const { admin, connect, context, deleteShop } = await setUp(t, 'broker', {
    enableLmq: 'true',
    enableMultiDispatch: 'true',
  });
  const topic = { topic: 'orders-lite', readQueueNums: 1, writeQueueNums: 1, perm: 6, topicFilterType: 'SINGLE_TAG' };
  await ok(
    admin('UPDATE_AND_CREATE_TOPIC', {
      ...topic,
      defaultTopic: 'TBW102',
      order: false,
      attributes: '+message.type=LITE',
    }),
  );
  await ok(
    admin(
      'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP',
      {},
      { groupName: 'shop', attributes: { '+lite.bind.topic': 'orders-lite' } },
    ),
  );
  const pop = connect(SHOP)('POP_LITE_MESSAGE', { ...POP, topic: 'orders-lite', clientId: 'c', maxMsgNum: 1 });
  await until(() => context.lite.hold.size === 1);
  await deleteShop();
  context.lite.hold.wake('c');
  assert.equal((await pop).code, NO_PERMISSION);
});

for (const way of ['broker', 'local proxy', 'cluster proxy'] as const) {
  test(`at a ${way}, a user's quota limits its sends and its connections, but not the administrator's`, async (t) => {
    const { admin, connect, context, grpc } = await setUp(t, way);
    await ok(admin('GANTRY_SET_QUOTA', { resource: 'User:*' }, { sendBytes: 1, connections: 2 }));
    const send = (ask: Ask) => ask('SEND_MESSAGE_V2', sendFields('orders'), 'x'.repeat(1000));
    const shop = connect(SHOP);
    assert.equal((await shop('GANTRY_DELETE_QUOTA', { resource: 'User:*' })).code, NO_PERMISSION);
    await ok(send(shop));
    const refused = await send(connect(SHOP));
    assert.deepEqual([refused.code, refused.remark?.endsWith('User:shop (1 B/s sent)')], [2, true]);
    assert.match((await send(connect(SHOP))).remark!, /User:shop \(2 connections\)/);
    for (let i = 0; i < 3; i++) await ok(send(connect(ADMIN)));
    assert.equal(context.store.maxOffsetInQueue('orders', 0), 4);
    if (way === 'broker') return;
    const route = grpc('third').call<{ status: { code: number } }>(
      'QueryRoute',
      { topic: { name: 'orders' } },
      signed(SHOP),
    );
    assert.equal((await route).messages[0]!.status.code, 42900);
  });
}

for (const way of ['broker', 'local proxy', 'cluster proxy'] as const) {
  test(`a heartbeat with capitalised names joins only a permitted group (${way})`, async (t) => {
    const { connect, context } = await setUp(t, way);
    const shop = connect(SHOP);
    await shop('GET_ROUTEINFO_BY_TOPIC', { topic: 'orders' });
    const beat = async (GroupName: string, Topic: string): Promise<number> => {
      const ConsumerDataSet = [{ GroupName, SubscriptionDataSet: [{ Topic }] }];
      return (await shop('HEART_BEAT', {}, { ClientID: 'dotnet', ConsumerDataSet })).code;
    };
    assert.deepEqual([await beat('payroll', 'orders'), await beat('shop', 'secret')], [NO_PERMISSION, NO_PERMISSION]);
    assert.equal(await beat('shop', 'orders'), 0);
    await until(() => context.consumers.find('shop')?.clientIds().includes('dotnet'));
    assert.equal(context.consumers.find('payroll'), undefined);
  });
}
