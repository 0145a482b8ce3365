// RocketMQ's proxy refuses consumers of a group that does not exist, where brokers make no groups by themselves.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RawClient } from './grpc-client.test.support.ts';
import { ClientType, Code } from './protocol/codes.ts';
import type { StatusResponse } from './protocol/types.ts';
import { clusterProxyOf, nameServerOf, openProxiedBroker } from './proxied-broker.test.support.ts';

const topic = { name: 'topic' };

for (const mode of ['local', 'cluster']) {
  for (const autoCreateSubscriptionGroup of [true, false]) {
    const what = autoCreateSubscriptionGroup ? 'taken where groups are made' : 'refused where groups are not made';
    test(`a consumer of a group that does not exist is ${what} (${mode} mode)`, async (t) => {
      const nameServer = await nameServerOf(t);
      const world = await openProxiedBroker(t, {}, { autoCreateSubscriptionGroup }, false, nameServer.address);
      await world.createTopic('topic');
      const proxy = mode === 'local' ? world.proxy : await clusterProxyOf(t, nameServer);
      const client = new RawClient(`127.0.0.1:${proxy.port}`);
      t.after(() => client.shutdown());
      const subscription = { group: { name: 'nobody' }, subscriptions: [{ topic, expression: { expression: '*' } }] };
      const settings = { clientType: ClientType.SIMPLE_CONSUMER, subscription };
      const { status } = await client.tell(settings);
      const receive = {
        group: { name: 'nobody' },
        messageQueue: { topic, id: -1, broker: { name: 'broker-a' } },
        batchSize: 1,
        invisibleDuration: { seconds: 30 },
        longPollingTimeout: { seconds: 5 },
      };
      if (autoCreateSubscriptionGroup) {
        assert.equal(status?.code, Code.OK);
        return;
      }
      assert.deepEqual([status?.code, status?.message], [Code.ILLEGAL_CONSUMER_GROUP, 'group not found: nobody']);
      const { messages } = await client.call<StatusResponse>('ReceiveMessage', receive);
      assert.equal(messages[0]!.status.code, Code.CONSUMER_GROUP_NOT_FOUND);
    });
  }
}
