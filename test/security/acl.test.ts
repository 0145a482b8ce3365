import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { type TestContext, test } from 'node:test';
import { exposureWarning } from '../../src/auth/index.ts';
import { Producer, PushConsumer, SimpleConsumer } from '../../src/client/index.ts';
import { SeededRandom } from '../../src/common/index.ts';
import { writeWhole } from '../../src/io/index.ts';
import { type ExtFields, type RemotingResponse, RequestCode, signedFields } from '../../src/remoting/index.ts';
import { RawPeer } from '../../src/remoting/raw-peer.test.support.ts';
import { HostileFrames } from '../e2e/hostile-frames.ts';
import {
  ACL_CONF,
  ADMIN,
  ConfiguredCluster,
  createShop,
  grant,
  type Name,
  ok,
  SHOP,
  STATEFUL,
  sendFields,
} from './configured-cluster.ts';

async function setUp(t: TestContext, conf: Record<string, string> = {}) {
  const world = new ConfiguredCluster(t);
  const broker = await world.broker({ ...ACL_CONF, ...conf });
  const as = (user?: typeof SHOP) => world.asker(broker.address, user);
  const admin = as(ADMIN);
  await createShop(admin);
  return { world, broker, as, admin, shop: as(SHOP), nobody: as() };
}

async function refused(asked: Promise<Pick<RemotingResponse, 'code' | 'remark'>>, remark: RegExp): Promise<void> {
  const answer = await asked;
  assert.match(answer.remark ?? '', remark);
  assert.equal(answer.code, 16);
}

const SEND = 'SEND_MESSAGE_V2';
const ORDER = sendFields('orders');

test('no request is served without a signature, and few without a permission', async (t) => {
  const { nobody, shop } = await setUp(t);
  const fields = { topic: 'secret', b: 'secret', group: 'other', consumerGroup: 'other', groupName: 'other' };
  const lists = ['consumerDataSet', 'subscriptionSet', 'acks', 'topicConfigList', 'groupConfigList'];
  const names = { topicList: ['secret'], groupNameList: ['other'] };
  const body = { ...fields, ...names, ...Object.fromEntries(lists.map((name) => [name, [fields]])) };
  const open: string[] = [];
  for (const [name, code] of Object.entries({ ...RequestCode, ADDED_LATER: 987_654 })) {
    await refused(nobody(code, fields, body), /^username cannot be null.$/);
    if (!(await shop(code, fields, body)).remark?.startsWith('User:shop has no permission')) open.push(name);
  }
  assert.deepEqual(open, [
    'GET_ALL_TOPIC_CONFIG',
    'CHECK_CLIENT_CONFIG',
    'GET_ALL_SUBSCRIPTIONGROUP_CONFIG',
    'GET_SYSTEM_TOPIC_LIST_FROM_BROKER',
    // Its handler checks each topic, group and message itself, as src/monitoring/dashboard/cluster.test.ts shows.
    'GANTRY_DASHBOARD_PART',
    // The same holds here, as trace.test.ts shows.
    'GANTRY_TRACE_MESSAGE',
    // Every client asks a former master this. The answer is only true or false.
    'GANTRY_IS_RELAYING',
  ]);
});

test('wrong, truncated, oversized and reused signatures are refused, also after good ones', async (t) => {
  const { nobody } = await setUp(t);
  const good = signedFields(SHOP, ORDER, Buffer.from('body'));
  const signature = String(good['Signature']);
  const changes: ExtFields[] = [
    ...[undefined, '', signature.slice(0, -1), `${signature}=`, 'A'.repeat(28), 'A'.repeat(1 << 20)].map(
      (Signature) => ({ Signature }),
    ),
    { g: 2 },
    { AccessKey: 'admin' },
    { größe: 'more' },
  ];
  for (const change of changes) {
    for (let i = 0; i < 4; i++) await ok(nobody(SEND, good, 'body'));
    for (let i = 0; i < 3; i++) {
      await refused(nobody(SEND, { ...good, ...change }, 'body'), /^check signature failed.$/);
    }
    await refused(nobody(SEND, good, 'bodY'), /check signature/);
  }
});

test('signatures pass for every length of password and body', async (t) => {
  const { admin, as } = await setUp(t);
  for (const secretKey of ['x', '密'.repeat(22), 'x'.repeat(64), 'x'.repeat(65)]) {
    await ok(admin('AUTH_UPDATE_USER', { username: 'shop' }, { password: secretKey }));
    const shop = as({ ...SHOP, secretKey, securityToken: 'half \ud800' });
    for (let size = 1; size < 5000; size += 199) await ok(shop(SEND, ORDER, 'x'.repeat(size)));
  }
});

for (const authenticationStrategy of ['', STATEFUL]) {
  test(`changes count at once on a busy connection (${authenticationStrategy ? 'stateful' : 'stateless'})`, async (t) => {
    const { admin, as, shop } = await setUp(t, { authenticationStrategy });
    const user = (change: object) => ok(admin('AUTH_UPDATE_USER', { username: 'shop' }, change));
    const steps: Array<[change: () => Promise<unknown>, RegExp, undo?: () => Promise<unknown>]> = [
      [() => user({ userStatus: 'disable' }), /is disabled/, () => user({ userStatus: 'enable' })],
      [() => user({ password: 'new' }), /signature failed/, () => user({ password: SHOP.secretKey })],
      [
        () => grant(admin, 'Topic:orders', 'Pub', { decision: 'Deny' }),
        /is deny/,
        () => grant(admin, 'Topic:orders', 'Pub'),
      ],
      [() => admin('AUTH_DELETE_USER', { username: 'shop' }), /is not found/],
    ];
    for (const [change, remark, undo] of steps) {
      for (let i = 0; i < 30; i++) {
        await ok(shop(SEND, ORDER, 'x'));
        await refused(shop(SEND, sendFields('secret'), 'x'), /Topic:secret from 127.0.0.1, no matched policies/);
      }
      await refused(as({ ...SHOP, secretKey: 'wrong' })(SEND, ORDER, 'x'), /signature failed/);
      await change();
      await refused(shop(SEND, ORDER, 'x'), remark);
      await undo?.();
    }
  });
}

test("offsets, retry topics and replies don't lead to other people's topics", async (t) => {
  const { admin, shop } = await setUp(t);
  await grant(admin, 'Topic:orders', 'All');
  const requestsFor = async (topic: string): Promise<Array<[Name, ExtFields]>> => {
    const offset = Number(`0x${(await ok(admin(SEND, sendFields(topic), 'x'))).ext['msgId']!.slice(-16)}`);
    return [
      ['VIEW_MESSAGE_BY_ID', { offset }],
      ['VIEW_MESSAGE_BY_ID', { offset, topic: 'orders' }],
      ['CONSUMER_SEND_MSG_BACK', { offset, group: 'shop', delayLevel: 1, originTopic: 'orders' }],
    ];
  };
  for (const request of await requestsFor('secret')) await refused(shop(...request), /Topic:secret/);
  await Promise.all((await requestsFor('orders')).map((request) => ok(shop(...request))));
  await refused(shop('CONSUME_MESSAGE_DIRECTLY', { consumerGroup: 'shop', msgId: '0'.repeat(32) }), /Topic:secret/);
  await refused(shop('PULL_MESSAGE', { consumerGroup: 'shop', topic: '%RETRY%other' }), /Group:other/);
  await refused(shop('SEND_REPLY_MESSAGE_V2', sendFields('secret')), /Topic:secret/);
});

test('a manager who is no super user learns no password and cannot become one', async (t) => {
  const { admin, shop, world } = await setUp(t);
  await grant(admin, 'Cluster:*', 'All');
  for (const request of ['AUTH_LIST_USER', 'AUTH_GET_USER', 'GET_BROKER_CONFIG'] as const) {
    assert.doesNotMatch(Buffer.from((await ok(shop(request, { username: 'admin' }))).body).toString(), /-secret/);
  }
  await refused(shop('AUTH_UPDATE_USER', { username: 'admin' }, { password: 'x' }), /super user/);
  await refused(shop('AUTH_DELETE_USER', { username: 'admin' }), /super user/);
  assert.equal((await shop('AUTH_UPDATE_USER', { username: 'shop' }, { userType: 'Super' })).code, 1);
  await refused(shop('UPDATE_BROKER_CONFIG', {}, 'authenticationEnabled=false'), /cannot be changed/);
  await refused(admin('AUTH_UPDATE_USER', { username: 'shop' }, { userStatus: 'disabled' }), /one of enable, disable/);
  assert.doesNotMatch(JSON.stringify(world.logger.lines), /-secret/);
});

test('the log warns when the inner user is deleted or made unusable, and only a request creates it again', async (t) => {
  const inner = { accessKey: 'cluster', secretKey: 'cluster-secret' };
  const conf = {
    initAuthenticationUser: JSON.stringify({ username: ADMIN.accessKey, password: ADMIN.secretKey }),
    innerClientAuthenticationCredentials: JSON.stringify(inner),
  };
  const { admin, as, broker, world } = await setUp(t, conf);
  const warnings = () => world.logger.texts('warn').flatMap((text) => /the inner user (.*?):/.exec(text)?.[1] ?? []);
  const update = (change: object) => ok(admin('AUTH_UPDATE_USER', { username: 'cluster' }, change));
  await ok(admin('AUTH_UPDATE_USER', { username: 'shop' }, { userStatus: 'disable' }));
  await ok(admin('AUTH_DELETE_USER', { username: 'shop' }));
  await update({ password: inner.secretKey });
  assert.deepEqual(warnings(), []);

  await update({ userStatus: 'disable' });
  await update({ userStatus: 'enable', password: 'other-secret' });
  await update({ password: inner.secretKey, userType: 'Normal' });
  await ok(admin('AUTH_DELETE_USER', { username: 'cluster' }));
  assert.deepEqual(warnings(), [
    'cluster is disabled',
    'cluster has another password than in the settings',
    'cluster is not a super user',
    'cluster is deleted',
  ]);
  assert.doesNotMatch(JSON.stringify(world.logger.lines), /-secret/);
  await refused(as(inner)('GET_BROKER_CONFIG'), /is not found/);

  await broker.stop();
  const restarted = await world.broker({ ...ACL_CONF, ...conf });
  await refused(world.asker(restarted.address, inner)('GET_BROKER_CONFIG'), /is not found/);
  const user = { password: inner.secretKey, userType: 'Super' };
  await ok(world.asker(restarted.address, ADMIN)('AUTH_CREATE_USER', { username: 'cluster' }, user));
  await ok(world.asker(restarted.address, inner)('GET_BROKER_CONFIG'));
  assert.equal(warnings().length, 4);

  await restarted.stop();
  const changed = JSON.stringify({ ...inner, secretKey: 'new-secret' });
  await world.broker({ ...ACL_CONF, ...conf, innerClientAuthenticationCredentials: changed });
  assert.deepEqual(warnings().slice(4), ['cluster has another password than in the settings']);
  assert.doesNotMatch(JSON.stringify(world.logger.lines), /-secret/);
});

test('the audit log names changes and refusals, and a name cannot forge a line', async (t) => {
  const { as, shop, world } = await setUp(t);
  await shop(SEND, sendFields('secret'));
  await as({ accessKey: 'x\n\u001b[2J', secretKey: 'y' })(SEND);
  const log = world.logger.texts().join('\n');
  assert.match(log, /User:admin at 127.0.0.1:\d+ created User:shop/);
  assert.match(log, /User:admin is Allow Action = Create .* Topic:orders/);
  assert.match(log, /User:shop is Deny Action = Pub from sourceIp = 127.0.0.1 on resource = Topic:secret/);
  assert.ok(log.includes('User:x\\u{a}\\u{1b}[2J is not found') && !log.includes('\u001b'));
});

test('whitelists open only what they name, and a claimed name gives no permissions', async (t) => {
  const { nobody } = await setUp(t, { authenticationWhitelist: '28, 310', authorizationWhitelist: '28' });
  await ok(nobody('GET_BROKER_RUNTIME_INFO'));
  await refused(nobody('GET_BROKER_CONFIG'), /username/);
  await refused(nobody(SEND, { ...ORDER, AccessKey: 'admin' }, 'x'), /signature/);
});

test('a PROXY header sets the source address only for trusted load balancers', async (t) => {
  for (const [gantryTrustedProxies, code] of [
    ['', 16],
    ['127.0.0.0/8', 0],
  ] as const) {
    const { admin, broker } = await setUp(t, { gantryTrustedProxies });
    await grant(admin, 'Cluster:*', 'Get', { sourceIps: ['192.0.2.0/24'] });
    const peer = await RawPeer.open(broker.port);
    peer.write(Buffer.from('PROXY TCP4 192.0.2.7 127.0.0.1 1 2\r\n'));
    assert.equal((await peer.call(RequestCode.GET_BROKER_CONFIG, 1, signedFields(SHOP))).code, code);
    await peer.close();
  }
});

test('our clients work with Pub and Sub alone, retries included', async (t) => {
  const { broker, world } = await setUp(t, { messageDelayLevel: '0s' });
  await broker.registration.registerTopics(['orders', 'secret']);
  const options = { ...world.deps, namesrvAddr: world.namesrvAddr, credentials: SHOP, requestTimeoutMs: 60_000 };
  const reader = { ...options, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' as const };
  const events = new EventTarget();
  const retried = once(events, 'try 1');
  const push = new PushConsumer({
    ...reader,
    group: 'shop-push',
    pollNameServerIntervalMs: 50,
    listener: async ([message]) => {
      events.dispatchEvent(new Event(`try ${message!.reconsumeTimes}`));
      return message!.reconsumeTimes === 0 ? 'RECONSUME_LATER' : 'CONSUME_SUCCESS';
    },
  });
  push.subscribe('orders');
  const simple = new SimpleConsumer({ ...reader, group: 'shop-pop' });
  const producer = new Producer({ ...options, group: 'senders', sendTimeoutMs: 60_000 });
  for (const client of [producer, push, simple]) {
    await client.start();
    world.atEnd.push(() => client.close());
  }
  await producer.send({ topic: 'orders', body: 'hello' });
  await simple.subscribe('orders');
  const messages = await simple.receive(1, 60_000);
  assert.equal(messages[0]?.text(), 'hello');
  await Promise.all([simple.ackAll(messages), retried]);
  assert.doesNotMatch(world.logger.texts('warn').join(), /\[AUTH/);
  await assert.rejects(producer.send({ topic: 'secret', body: 'x' }), /no permission to access Topic:secret/);
});

test('a start that would be open or locked for all is refused', async (t) => {
  const world = new ConfiguredCluster(t);
  await assert.rejects(world.broker({ authenticationEnabled: true }), /no user .* set initAuthenticationUser/);
  await assert.rejects(world.broker({ ...ACL_CONF, authorizationProvider: 'com.example.Ldap' }), /cannot load Java/);
  await assert.rejects(world.broker({ ...ACL_CONF, initAuthenticationUser: '{a:hush' }), /^(?!.*hush).*line \d+/);
  writeWhole(world.fs, '/conf/plain_acl.yml', 'accounts: [{accessKey: shop, secretKey: x}]');
  const broker = await world.broker({ aclEnable: true, gantryPlainAclDir: '/conf' });
  assert.deepEqual(
    ['x', 'y', ''].map((password) => broker.access.login('shop', password, '::1')),
    [true, false, false],
  );
  await refused(world.asker(broker.address)(SEND), /username/);
  await broker.stop();
  writeWhole(world.fs, '/store/config/users/CURRENT', '');
  await assert.rejects(world.broker(ACL_CONF), /cannot read users and ACLs from \/store\/config\/users\/CURRENT/);
});

test('a public address without access control gets a warning', () => {
  for (const host of ['0.0.0.0', '::', 'broker.example']) {
    assert.match(exposureWarning(host, false)!, /authenticationEnabled/);
  }
  for (const host of ['127.0.0.2', '::1', 'localhost']) assert.equal(exposureWarning(host, false), undefined);
  assert.equal(exposureWarning('0.0.0.0', true), undefined);
});

// FRAMES=1000000 makes this the long run.
test('random frames before a login change nothing', async (t) => {
  const { admin, broker, shop, world } = await setUp(t);
  const tables = async () => [
    (await ok(admin('GET_ALL_TOPIC_CONFIG'))).body,
    (await ok(admin('GET_ALL_SUBSCRIPTIONGROUP_CONFIG'))).body,
  ];
  const before = await tables();
  const frames = new HostileFrames(new SeededRandom(18));
  let admitted = 0;
  broker.server.setGate(() => admitted++);
  for (let left = Number(process.env['FRAMES'] ?? 2000); left > 0; left -= 100) {
    const socket = connect(broker.port, '127.0.0.1').on('error', () => {});
    socket.resume().end(Buffer.concat(Array.from({ length: 100 }, (_, i) => frames.next(i + 1, i === 99).bytes)));
    await new Promise((resolve) => socket.once('close', resolve));
  }
  broker.server.setGate(undefined);
  assert.equal(admitted, 0);
  assert.deepEqual(await tables(), before);
  assert.deepEqual(world.logger.texts('error'), []);
  assert.equal((await ok(shop(SEND, ORDER, 'x'))).ext['queueOffset'], '0');
  t.diagnostic(`${Math.round(process.memoryUsage.rss() / 1e6)} MB, ${world.logger.lines.length} log lines`);
});

test('the search for further name servers is not refused, and tells a user without the right nothing', async (t) => {
  const { admin, nobody, shop } = await setUp(t, { namesrvAddr: '127.0.0.1:1' });
  const fields = { gantryNameServers: true };
  const hidden = await shop('GET_BROKER_CONFIG', fields);
  assert.deepEqual({ code: hidden.code, bytes: hidden.body.length }, { code: 0, bytes: 0 });
  assert.match(Buffer.from((await admin('GET_BROKER_CONFIG', fields)).body).toString(), /^namesrvAddr=.*$/);
  await refused(shop('GET_BROKER_CONFIG', { gantryNameServers: '' }), /no permission/);
  await refused(nobody('GET_BROKER_CONFIG', fields), /username/);
});
