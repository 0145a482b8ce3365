// What the test broker needs of the proxy.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { MemoryFileSystem } from '../io/index.ts';
import { RequestCode, ResponseCode } from '../remoting/index.ts';
import { startBroker } from '../testing/index.ts';
import { brokerOf } from '../testing/whole.test.support.ts';
import { TestCaller } from './caller.test.support.ts';
import { localBrokers } from './index.ts';
import { Code } from './protocol/codes.ts';
import { openProxiedBroker } from './proxied-broker.test.support.ts';

test('a client that connects while the proxy is suspended is not refused, and is served afterwards', async (t) => {
  const { broker, createTopic, proxy } = await openProxiedBroker(t);
  await createTopic('orders');
  await proxy.suspend();
  const client = new TestCaller(t, proxy.port);
  const sent = client.put('orders', 'x');
  await once(client.session, 'connect');
  proxy.resume(() => localBrokers(broker));
  assert.equal((await sent).code, Code.OK);
});

test('at the test broker only the receives of push consumers wait briefly', async (t) => {
  const running = await startBroker({ topics: ['orders'] });
  t.after(() => running.stop());
  const pollTimes: number[] = [];
  brokerOf(running).server.setGate((request, handle) => {
    if (request.code !== RequestCode.POP_MESSAGE) return handle(request);
    pollTimes.push(request.header.int('pollTime'));
    request.respond(ResponseCode.POLLING_TIMEOUT);
  });
  const client = new TestCaller(t, Number(running.grpcAddress.split(':')[1]));
  for (const autoRenew of [true, false]) await client.receive('orders', { autoRenew });
  assert.deepEqual(pollTimes, [500, 20_000]);
});

test('a topic or group that the disk cannot tell from another is refused with the reason', async (t) => {
  const disk = new MemoryFileSystem({ names: { ignoresCase: true, isWindows: false } });
  const running = await startBroker({ disk, topics: ['orders'] });
  t.after(() => running.stop());
  running.broker.internals.groups.findOrCreate('Readers');
  const client = new TestCaller(t, Number(running.grpcAddress.split(':')[1]));
  const statuses = [(await client.route('Orders')).status, (await client.join('orders')).status!];
  assert.deepEqual(
    statuses.map(({ code }) => code),
    [Code.ILLEGAL_TOPIC, Code.ILLEGAL_CONSUMER_GROUP],
  );
  for (const { message } of statuses) assert.match(message, /cannot be created/);
});
