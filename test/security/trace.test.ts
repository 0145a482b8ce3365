// A trace names only the topics and groups that its user may read.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { BrokerTrace } from '../../src/protocol/index.ts';
import { ACL_CONF, ADMIN, ConfiguredCluster, createShop, ok, SHOP, sendFields } from './configured-cluster.ts';

test('a trace leaves out the topics and groups of others, and says so', async (t) => {
  const world = new ConfiguredCluster(t);
  const { address } = await world.broker(ACL_CONF);
  const admin = world.asker(address, ADMIN);
  const shop = world.asker(address, SHOP);
  await createShop(admin);
  const ids = new Map<string, string>();
  for (const topic of ['orders', 'secret']) {
    const { ext } = await ok(admin('SEND_MESSAGE_V2', { ...sendFields(topic), i: 'KEYS\u0001k\u0002' }, topic));
    ids.set(topic, ext['msgId']!);
  }
  const offset = Number.parseInt(ids.get('orders')!.slice(-16), 16);
  for (const group of ['shop', 'others']) await ok(admin('CONSUMER_SEND_MSG_BACK', { group, offset, delayLevel: -1 }));
  const trace = async (ask: typeof shop, fields: Record<string, string>): Promise<BrokerTrace> =>
    JSON.parse(Buffer.from((await ok(ask('GANTRY_TRACE_MESSAGE', fields))).body).toString());
  const namesIn = ({ messages }: BrokerTrace) =>
    messages.map(({ topic, events, groups }) => [topic, ...[...events, ...groups].flatMap(({ group }) => group ?? [])]);

  assert.deepEqual(namesIn(await trace(admin, { key: 'k' })), [
    ['orders', 'shop', 'others', 'shop', 'others'],
    ['secret'],
  ]);
  const own = await trace(shop, { key: 'k' });
  assert.deepEqual(namesIn(own), [['orders', 'shop', 'shop']]);
  assert.match(own.notes.join(), /Groups for which your user has neither the Sub nor the Get permission/);
  assert.match((await trace(shop, { key: 'k', topic: 'secret' })).notes.join(), /Sub or Get on Topic:secret/);
  for (const key of [ids.get('secret')!, 'absent']) {
    assert.match(
      (await trace(shop, { key })).notes.join(),
      /Topics for which your user has neither the Sub nor the Get permission/,
    );
  }
  assert.deepEqual((await trace(admin, { key: 'absent' })).notes, []);
  for (const more of [{}, { topic: 'orders' }]) {
    assert.deepEqual((await trace(shop, { key: ids.get('secret')!, ...more })).messages, []);
  }
});
