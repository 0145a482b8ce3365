// What a test asks of its broker reaches gRPC clients as it reaches all others.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type TestContext, test } from 'node:test';
import { RawClient } from '../proxy/grpc-client.test.support.ts';
import { startBroker, type TestBroker } from './index.ts';

/** Of gRPC itself: the connection has gone. */
const NO_ANSWER = -1;
const OK = 20_000;
const TOO_MANY_REQUESTS = 42_900;

async function started(t: TestContext): Promise<TestBroker> {
  const broker = await startBroker({ topics: ['Orders'], storeConfig: { flushDiskType: 'SYNC_FLUSH' } });
  t.after(() => broker.stop());
  return broker;
}

/** Sends with a client of its own; the code of the answer, or NO_ANSWER. */
async function send(t: TestContext, broker: TestBroker, body: string, headers = {}): Promise<number> {
  const client = new RawClient(broker.grpcAddress);
  t.after(() => client.shutdown());
  const topic = { name: 'Orders' };
  const systemProperties = { messageId: `id-${body}`, messageType: 1 };
  const request = { messages: [{ topic, systemProperties, body: Buffer.from(body) }] };
  const { grpcStatus, messages } = await client.call<{ status: { code: number } }>('SendMessage', request, headers);
  return grpcStatus === NO_ANSWER ? NO_ANSWER : (messages[0]?.status.code ?? grpcStatus);
}

test('a broker that is busy, drops requests or answers, or refuses connections is so to gRPC clients, too', async (t) => {
  const broker = await started(t);
  const stored = async (): Promise<string> =>
    (await broker.messages('Orders')).map((message) => message.text()).join(' ');
  broker.faults.busy = true;
  assert.equal(await send(t, broker, 'busy'), TOO_MANY_REQUESTS);
  broker.faults.clear();
  broker.faults.drop = true;
  assert.equal(await send(t, broker, 'dropped'), NO_ANSWER);
  assert.equal(await stored(), '');
  broker.faults.clear();
  broker.faults.dropAnswers = true;
  assert.equal(await send(t, broker, 'a'), NO_ANSWER);
  assert.equal(await stored(), 'a');
  broker.faults.slow = 20;
  assert.equal(await send(t, broker, 'b'), NO_ANSWER);
  assert.equal(await stored(), 'a b');
  broker.faults.clear();
  broker.faults.refuse = true;
  assert.equal(await send(t, broker, 'refused'), NO_ANSWER);
  broker.faults.clear();
  assert.equal(await send(t, broker, 'c'), OK);
  assert.equal(await stored(), 'a b c');
});

test('sends that a slow broker holds back keep their own properties', async (t) => {
  const broker = await started(t);
  broker.faults.slow = 20;
  const bodies = ['a', 'bb', 'c', 'dddd'];
  assert.deepEqual(await Promise.all(bodies.map((body) => send(t, broker, body))), [OK, OK, OK, OK]);
  const stored = (await broker.messages('Orders')).map((message) => `${message.text()} ${message.msgId}`);
  assert.deepEqual(
    stored.sort(),
    bodies.map((body) => `${body} id-${body}`),
  );
});

for (const kind of [undefined, 'kill', 'power cut'] as const) {
  test(`a restart (${kind ?? 'in order'}) ends the connections of gRPC clients, and new ones find the broker`, async (t) => {
    const broker = await started(t);
    assert.equal(await send(t, broker, 'before'), OK);
    const client = new RawClient(broker.grpcAddress);
    const telemetry = client.open('Telemetry').resume();
    telemetry.write(Buffer.alloc(5));
    const closed = new Promise<void>((resolve) => client.session.once('close', resolve));
    // A connection that is made during the restart would be kept for the new broker.
    await once(client.session, 'remoteSettings');
    await broker.restart(kind);
    await closed;
    assert.equal(await send(t, broker, 'after'), OK);
    const texts = (await broker.messages('Orders')).map((message) => message.text());
    assert.deepEqual(texts, ['before', 'after']);
  });
}
