import assert from 'node:assert/strict';
import { GrpcClient } from './grpc-client.ts';
import { createGroup, nameIn } from './model/feature.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';

async function clientOfTwoProxies(s: Scenario) {
  const first = await s.startProxy();
  const client = new GrpcClient(s.machine(), [first, await s.startProxy()]);
  await s.until(() => client.send(TOPIC, 'first'));
  return { client, first };
}

/** Returns how many of the sends were acknowledged. */
async function sendFor(s: Scenario, client: GrpcClient, ms: number): Promise<number> {
  let count = 0;
  for (const end = s.time.elapsed + ms; s.time.elapsed < end; await s.time.sleep(500)) {
    count += Number(await client.send(TOPIC, 'more'));
  }
  return count;
}

scenario(
  'what a gRPC consumer has not acknowledged comes again after a failover',
  { mode: 'controller' },
  async (s) => {
    await createGroup(s, 'billing');
    const { client } = await clientOfTwoProxies(s);
    const receive = () => s.until(async () => (await client.receive('billing', TOPIC, 10_000))[0]);
    assert.equal(nameIn((await receive()).body), 'first');
    (await s.master()).end('power cut');
    const again = await receive();
    assert.deepEqual([nameIn(again.body), await client.ack('billing', again), client.connections], ['first', true, 1]);
  },
);

for (const lost of ['servers', 'brokers'] as const) {
  scenario(`a proxy that is cut off from the ${lost} sends its client to another`, { mode: 'single' }, async (s) => {
    const { client, first } = await clientOfTwoProxies(s);
    s.network.separate([first], s.cluster[lost]);
    await s.until(() => client.send(TOPIC, 'second'));
    assert.equal(client.connections, 2);
  });
}

scenario('a proxy keeps its client when the only broker vanishes', { mode: 'single', nameServers: 1 }, async (s) => {
  const { client } = await clientOfTwoProxies(s);
  (await s.master()).end('power cut');
  assert.deepEqual([await sendFor(s, client, 40_000), client.connections], [0, 1]);
});

scenario('a proxy keeps its client through a drop-out of its network', { mode: 'single' }, async (s) => {
  const { client, first } = await clientOfTwoProxies(s);
  s.time.after(4000, s.network.separate([first], s.cluster.servers));
  assert.ok((await sendFor(s, client, 20_000)) > 20);
  assert.equal(client.connections, 1);
});

scenario(
  'a proxy is no consumer of a missing group where groups are not created automatically',
  { mode: 'single' },
  async (s) => {
    await clientOfTwoProxies(s);
    assert.deepEqual(await s.operator.doctor(), []);
  },
);
