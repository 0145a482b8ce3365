// Requests that name a message by its offset or id, under access control.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { RemotingClient, RequestCode } from '../../src/remoting/index.ts';
import { ACL_CONF, ADMIN, ConfiguredCluster, createShop, grant, ok, SHOP, sendFields } from './configured-cluster.ts';

async function setUp(t: TestContext) {
  const world = new ConfiguredCluster(t);
  const { address } = await world.broker(ACL_CONF);
  const admin = world.asker(address, ADMIN);
  await createShop(admin);
  await grant(admin, 'Topic:orders', 'All');
  return { world, address, admin, shop: world.asker(address, SHOP) };
}

test('resuming the checks of a half message needs Update on its real topic', async (t) => {
  const { admin, shop } = await setUp(t);
  const resume = async (topic: string) => {
    const half = { ...sendFields(topic), f: 4, i: 'TRAN_MSG\u0001true\u0002PGROUP\u0001senders\u0002' };
    const { ext } = await ok(admin('SEND_MESSAGE_V2', half, 'x'));
    return shop('RESUME_CHECK_HALF_MESSAGE', { topic: 'orders', msgId: ext['msgId'] });
  };
  assert.match((await resume('payments')).remark ?? 'allowed', /no permission to access Topic:payments/);
  await ok(resume('orders'));
});

test("a request to consume a message by its producer's id reaches the handler", async (t) => {
  const { shop } = await setUp(t);
  const fields = { consumerGroup: 'shop', clientId: 'absent', msgId: '7F00000104D218B4AAC27C3A5E210000' };
  assert.match((await shop('CONSUME_MESSAGE_DIRECTLY', { ...fields, topic: 'orders' })).remark!, /not online/);
  assert.match((await shop('CONSUME_MESSAGE_DIRECTLY', { ...fields, topic: 'secret' })).remark!, /Topic:secret/);
});

const OFFSET_AT = 28;
const BODY_AT = 88;

/** Sends the log's first message. Its body looks like a record that claims `more` bytes of properties than it has. */
async function sendImage(
  world: ConfiguredCluster,
  address: string,
  topic: string,
  properties: string,
  more = 0,
): Promise<void> {
  const names = Buffer.from(`${String.fromCharCode(topic.length)}${topic}\0\0${properties}`);
  const image = Buffer.concat([Buffer.alloc(BODY_AT), names]);
  image.writeInt32BE(image.length + more);
  image.write('daa320a7', 4, 'hex');
  image.writeBigInt64BE(BigInt(BODY_AT), OFFSET_AT);
  image.writeInt16BE(properties.length + more, BODY_AT + 1 + topic.length);
  const client = new RemotingClient({ ...world.deps, connectTimeoutMs: 60_000, credentials: SHOP });
  world.atEnd.push(() => client.close());
  const sent = await ok(client.invoke(address, RequestCode.SEND_MESSAGE_V2, sendFields('orders'), image, 600_000));
  assert.match(sent.ext['msgId']!, /0{16}$/);
}

test('a body that looks like a record does not show the messages behind it', async (t) => {
  const { world, address, admin, shop } = await setUp(t);
  await sendImage(world, address, 'orders', '', 500);
  await ok(admin('SEND_MESSAGE_V2', sendFields('secret'), 'salary'.repeat(100)));
  const { body, remark } = await shop('VIEW_MESSAGE_BY_ID', { offset: BODY_AT });
  assert.equal(Buffer.from(body).includes('salary'), false);
  assert.match(remark!, /can not find message/);
});

test('a body that looks like a half message cannot be committed', async (t) => {
  const { world, address, admin, shop } = await setUp(t);
  const properties = 'PGROUP\x01senders\x02REAL_TOPIC\x01secret\x02REAL_QID\x010\x02';
  await sendImage(world, address, 'RMQ_SYS_TRANS_HALF_TOPIC', properties);
  const end = { producerGroup: 'senders', commitOrRollback: 8, tranStateTableOffset: 0, commitLogOffset: BODY_AT };
  const { remark } = await shop('END_TRANSACTION', end);
  assert.equal((await ok(admin('SEND_MESSAGE_V2', sendFields('secret'), 'x'))).ext['queueOffset'], '0');
  assert.match(remark!, /Find prepared transaction message failed/);
});

test('an ordinary message that names a real topic cannot be resumed as a half message', async (t) => {
  const { shop } = await setUp(t);
  const i = 'PGROUP\x01senders\x02REAL_TOPIC\x01secret\x02REAL_QID\x010\x02';
  const { ext } = await ok(shop('SEND_MESSAGE_V2', { ...sendFields('orders'), i }, 'x'));
  const { remark } = await shop('RESUME_CHECK_HALF_MESSAGE', { topic: 'orders', msgId: ext['msgId'] });
  assert.match(remark ?? 'allowed', /no half message/);
});
