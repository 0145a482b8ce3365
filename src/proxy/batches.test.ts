// Calls with several messages, and the limit for lite subscriptions.

import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { test } from 'node:test';
import { RequestCode } from '../remoting/index.ts';
import { RawClient } from './grpc-client.test.support.ts';
import { Code } from './protocol/codes.ts';
import type {
  AckMessageResponse,
  ReceiveMessageResponse,
  SendMessageResponse,
} from './protocol/responses.test.support.ts';
import type { StatusResponse } from './protocol/types.ts';
import { clusterProxyOf, nameServerOf, openProxiedBroker } from './proxied-broker.test.support.ts';

const names = { topic: { name: 'orders' }, group: { name: 'readers' } };
const sent = [1, 200, 20_000].map((size) => ({
  topic: names.topic,
  userProperties: { Größe: `${size} 😀` },
  systemProperties: { messageId: `id${size}`, tag: 'é', keys: ['a', 'b'], bornHost: 'here', traceContext: 't' },
  body: Buffer.alloc(size, 0xfe),
}));

for (const mode of ['local', 'cluster']) {
  for (const enableBatchAck of [false, true]) {
    test(`each message of a call has its own result (${mode} mode, enableBatchAck=${enableBatchAck})`, async (t) => {
      const nameServer = await nameServerOf(t);
      const world = await openProxiedBroker(t, { enableBatchAck }, {}, false, nameServer.address);
      await world.createTopic('orders', 'NORMAL', 1);
      const proxy = mode === 'local' ? world.proxy : await clusterProxyOf(t, nameServer, { enableBatchAck });
      const client = new RawClient(`127.0.0.1:${proxy.port}`);
      world.clients.push(client);
      const [stored] = (await client.call<SendMessageResponse>('SendMessage', { messages: sent })).messages;
      assert.deepEqual(
        stored!.entries!.map((one) => `${one.messageId}@${one.offset}`),
        ['id1@0', 'id200@1', 'id20000@2'],
      );

      const receive = { ...names, messageQueue: names, batchSize: 8, autoRenew: true };
      const got = (await client.call<ReceiveMessageResponse>('ReceiveMessage', receive)).messages.flatMap(
        ({ message }) => message ?? [],
      );
      const facts = got.map(({ body, systemProperties, topic, userProperties }) => {
        const { bodyDigest, bornHost, keys, messageId, tag, traceContext } = systemProperties!;
        assert.equal(bodyDigest!.checksum, hash('md5', body).toUpperCase());
        return {
          topic: { ...topic },
          userProperties,
          systemProperties: { messageId, tag, keys, bornHost, traceContext },
          body,
        };
      });
      assert.deepEqual(facts, sent);

      const codes: number[] = [];
      world.broker.server.setGate((request, handle) => {
        codes.push(request.code);
        handle(request);
      });
      const entries = [{ receiptHandle: 'forged' }, ...got.map((one) => one.systemProperties)];
      const [acked] = (await client.call<AckMessageResponse>('AckMessage', { ...names, entries })).messages;
      assert.deepEqual(
        [acked!, ...acked!.entries!].map(({ status }) => status.code),
        [Code.MULTIPLE_RESULTS, Code.INVALID_RECEIPT_HANDLE, Code.OK, Code.OK, Code.OK],
      );
      const counts = [RequestCode.ACK_MESSAGE, RequestCode.BATCH_ACK_MESSAGE].map(
        (code) => codes.filter((one) => one === code).length,
      );
      assert.deepEqual(counts, enableBatchAck ? [0, 1] : [3, 0]);
      assert.equal(world.broker.internals.pop.queues.inFlight('orders', 'readers', 0), 0);
    });
  }
}

test('maxSyncLiteSubscriptionRate limits additions, and not removals', async (t) => {
  const world = await openProxiedBroker(t, { maxSyncLiteSubscriptionRate: 1 });
  await world.createTopic('orders', 'LITE');
  await world.createGroup('readers', { attributes: { '+lite.bind.topic': 'orders' } });
  const client = new RawClient(world.endpoints);
  world.clients.push(client);
  const codesOf = async (action: number): Promise<Set<number>> => {
    const calls = Array.from({ length: 20 }, () =>
      client.call<StatusResponse>('SyncLiteSubscription', { ...names, action, liteTopicSet: ['anna'] }),
    );
    return new Set((await Promise.all(calls)).map(({ messages }) => messages[0]!.status.code));
  };
  assert.deepEqual(await codesOf(0), new Set([Code.OK, Code.TOO_MANY_REQUESTS]));
  assert.deepEqual(await codesOf(1), new Set([Code.OK]));
});
