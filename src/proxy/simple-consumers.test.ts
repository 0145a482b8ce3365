// Simple consumers on several brokers, and with different filters.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { until } from '../common/until.test.support.ts';
import { RequestCode } from '../remoting/index.ts';
import { bodiesOf, GROUP, TestCaller } from './caller.test.support.ts';
import { clusterProxyOf, nameServerOf, openProxiedBroker, type ProxiedBroker } from './proxied-broker.test.support.ts';

const topic = 'orders';

async function twoBrokers(t: TestContext, where: string) {
  const nameServer = await nameServerOf(t);
  const worlds: ProxiedBroker[] = [];
  for (const brokerName of ['broker-a', 'broker-b']) {
    const world = await openProxiedBroker(t, {}, { brokerName }, false, nameServer.address);
    await world.createTopic(topic, 'NORMAL', 1);
    await world.createGroup(GROUP, { consumeMessageOrderly: true });
    worlds.push(world);
  }
  const { port } = where === 'alone' ? await clusterProxyOf(t, nameServer) : worlds[0]!.proxy;
  const [a, b] = worlds.map(({ broker }) => broker.internals);
  const sendToB = (body: string, tag = 'x') =>
    worlds[1]!.order(
      RequestCode.SEND_MESSAGE_V2,
      { a: 'P', b: topic, c: 'TBW102', d: 1, e: 0, f: 0, g: 1, h: 0, i: `TAGS\u0001${tag}`, j: 0 },
      Buffer.from(body),
    );
  return { port, a: a!, b: b!, sendToB };
}

for (const where of ['beside a broker', 'alone']) {
  test(`a receive that names an empty broker gets the messages of another, in order (proxy ${where})`, async (t) => {
    const { port, b, sendToB } = await twoBrokers(t, where);
    const client = new TestCaller(t, port);
    await client.join(topic);
    const waiting = client.receive(topic, { brokerName: 'broker-a' });
    await until(() => b.pop.notifications.size === 1);
    await sendToB('m0');
    const { messages } = await waiting;
    assert.deepEqual(bodiesOf(messages), ['m0']);
    await sendToB('m1');
    const next = client.receive(topic, { brokerName: 'broker-a' });
    await until(() => b.pop.notifications.size === 1);
    assert.equal(b.pop.queues.inFlight(topic, GROUP, 0), 1, 'm1 waits for the acknowledgement of m0');
    await client.ack(messages[0]!);
    assert.deepEqual(bodiesOf((await next).messages), ['m1']);
  });
}

test("the brokers learn a member's filter from its receives, so another member leaves it its messages", async (t) => {
  const { port, a, b, sendToB } = await twoBrokers(t, 'alone');
  const one = new TestCaller(t, port, 'one');
  const other = new TestCaller(t, port, 'other');
  for (const client of [one, other]) await client.join(topic);
  const forOne = one.receive(topic, { expression: 'paid', brokerName: 'broker-b' });
  const forOther = other.receive(topic, { expression: 'refund', brokerName: 'broker-a' });
  const variants = (at: typeof a) => [...(at.consumers.differences.of(GROUP, topic)?.variants.values() ?? [])];
  await until(() => [a, b].every((at) => variants(at).filter(({ data }) => data?.subString !== '*').length === 2));
  await sendToB('m0', 'refund');
  await sendToB('m1', 'paid');
  const { messages } = await forOther;
  assert.deepEqual(bodiesOf(messages), ['m0']);
  await other.ack(messages[0]!);
  assert.deepEqual(bodiesOf((await forOne).messages), ['m1']);
});
