import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RawClient } from '../grpc-client.test.support.ts';
import { Code } from '../protocol/codes.ts';
import type { QueryAssignmentResponse } from '../protocol/types.ts';
import { clusterProxyOf, nameServerOf, openProxiedBroker } from '../proxied-broker.test.support.ts';

test('topics and groups are looked up at another broker when the first one cannot be reached', async (t) => {
  const nameServer = await nameServerOf(t);
  for (const brokerName of ['broker-a', 'broker-b']) {
    const world = await openProxiedBroker(t, {}, { brokerName }, false, nameServer.address);
    await world.createTopic('orders');
    if (brokerName === 'broker-a') await world.broker.server.close();
  }
  const client = new RawClient(`127.0.0.1:${(await clusterProxyOf(t, nameServer)).port}`);
  t.after(() => client.shutdown());
  const names = { topic: { name: 'orders' }, group: { name: 'readers' } };
  const [answer] = (await client.call<QueryAssignmentResponse>('QueryAssignment', names)).messages;
  assert.equal(answer?.status.code, Code.OK, answer?.status.message);
});
