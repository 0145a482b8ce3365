// Requests that name a message by its offset or id, under access control.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { RemotingClient, RequestCode } from '../../src/remoting/index.ts';
import { ACL_CONF, ADMIN, createShop, grant, ok, SHOP, sendFields, World } from './world.ts';

async function setUp(t: TestContext) {
  const world = new World(t);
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

test('a body that looks like a record does not show the messages behind it', async (t) => {
  const { world, address, admin, shop } = await setUp(t);
  const [OFFSET_AT, BODY_AT, PROPERTY_BYTES] = [28, 88, 500];
  // The record in the first message's body has an empty body, and properties that reach into the next message.
  const image = Buffer.concat([Buffer.alloc(BODY_AT), Buffer.from('\x06orders\0\0')]);
  image.writeInt32BE(image.length + PROPERTY_BYTES);
  image.write('daa320a7', 4, 'hex');
  image.writeBigInt64BE(BigInt(BODY_AT), OFFSET_AT);
  image.writeInt16BE(PROPERTY_BYTES, image.length - 2);
  const client = new RemotingClient({ ...world.deps, connectTimeoutMs: 60_000, credentials: SHOP });
  world.atEnd.push(() => client.close());
  const sent = await ok(client.invoke(address, RequestCode.SEND_MESSAGE_V2, sendFields('orders'), image, 600_000));
  assert.match(sent.ext['msgId']!, /0{16}$/);
  await ok(admin('SEND_MESSAGE_V2', sendFields('secret'), 'salary'.repeat(100)));

  const { body, remark } = await shop('VIEW_MESSAGE_BY_ID', { offset: BODY_AT });
  assert.equal(Buffer.from(body).includes('salary'), false);
  assert.match(remark!, /can not find message/);
});
