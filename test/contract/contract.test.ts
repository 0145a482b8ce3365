// Runs the contract for each of our consumers, in each order and on each route, with two simulated brokers.

import assert from 'node:assert/strict';
import { Producer, type ReceivedMessage, Worker } from '../../src/client/index.ts';
import { MessageType } from '../../src/proxy/protocol/codes.ts';
import { addBroker } from '../sim/brokers/added-broker.ts';
import { addressOf } from '../sim/brokers/cluster.ts';
import { GrpcClient } from '../sim/brokers/grpc-client.ts';
import { createGroup } from '../sim/brokers/model/feature.ts';
import { PROXY_PORT } from '../sim/brokers/proxy.ts';
import { type Scenario, scenario, TOPIC } from '../sim/brokers/scenario.ts';
import { ADDED_NAME, BROKER_NAME } from '../sim/brokers/set-up.ts';
import { checkContract } from './clauses.ts';
import { clusterStage } from './cluster-stage.ts';
import { OUR_CONSUMERS, WORKER } from './our-consumers.ts';
import { ROUTES } from './rows.ts';
import type { Stage } from './stage.ts';
import { ORDERS } from './stage.ts';

const settings = { mappedFileSizeCommitLog: '1048576' };

async function stageOf(s: Scenario, route: (typeof ROUTES)[number]): Promise<Stage> {
  const added = await addBroker(s);
  const brokers = [{ brokerName: BROKER_NAME, address: addressOf(await s.master()) }];
  if (route !== "another broker's proxy") brokers.push({ brokerName: ADDED_NAME, address: addressOf(added) });
  const proxy = route === 'a separate proxy with ACL' ? await s.startProxy() : added;
  const via = route !== 'direct' && { namesrvAddr: `${proxy.ip}:${PROXY_PORT}` };
  const { admin, machine, requests } = s.operator;
  const clientOptions = () => ({ ...s.clientOptions(), ...via });
  return clusterStage({
    admin,
    requests,
    brokers,
    clientOptions,
    clock: machine.process.clock,
    nameServers: s.cluster.nameServerAddresses,
  });
}

for (const route of ROUTES) {
  const options = { mode: 'single', hasUsers: route.endsWith('ACL'), settings } as const;
  scenario(`every consumer keeps the contract: ${route}`, options, async (s) =>
    checkContract(await stageOf(s, route), OUR_CONSUMERS, ORDERS),
  );

  scenario(`a request gets its reply: ${route}`, options, async (s) => {
    const stage = await stageOf(s, route);
    await stage.create('asked', 'none', undefined);
    const [asking, replying] = ['asking', 'replying'].map((group) => new Producer({ ...stage.clientOptions(), group }));
    const handler = (message: ReceivedMessage) => replying!.reply(message, `re: ${message.text()}`);
    const worker = new Worker({ ...stage.clientOptions(), group: 'asked', handler });
    worker.subscribe('asked');
    await Promise.all([worker.start(), asking!.start(), replying!.start()]);
    for (const body of 'abcd') assert.equal((await asking!.request({ topic: 'asked', body })).text(), `re: ${body}`);
  });
}

scenario(
  'an added broker knows the order of a group whose only broker is down',
  { mode: 'single', settings: { autoCreateSubscriptionGroup: 'true' } },
  async (s) => {
    await createGroup(s, 'ledger', { consumeMessageOrderly: true });
    const added = await addBroker(s);
    await s.time.sleep(500);
    (await s.master()).end('power cut');
    assert.equal((await s.operator.requests.groups(addressOf(added))).get('ledger')?.['consumeMessageOrderly'], true);
  },
);

scenario(
  'doctor notices a key that goes to two brokers in turn, and messages without a key',
  { mode: 'single' },
  async (s) => {
    const stage = await stageOf(s, 'direct');
    const producer = new Producer({ ...stage.clientOptions(), group: 'shop' });
    await producer.start();
    for (const [topic, brokers] of Object.entries({
      'cell-moved': 'aabb',
      'cell-split': 'abab',
      'cell-keyless': 'a',
    })) {
      await stage.create(topic, 'key', undefined);
      await WORKER.start(stage, topic, 'key', async () => {});
      for (const letter of brokers) {
        const queue = { topic, brokerName: `broker-${letter}`, queueId: 0 };
        await producer.send({ topic, body: 'x', ...(topic !== 'cell-keyless' && { shardingKey: 'k' }) }, { queue });
        await s.time.sleep(1000);
      }
      assert.deepEqual(await stage.findings(topic), topic === 'cell-moved' ? [] : ['order-not-in-force']);
    }
  },
);

scenario('a broker refuses the receipt handles of another', { mode: 'single' }, async (s) => {
  await s.send();
  const { requests } = s.operator;
  const address = addressOf(await s.master());
  const place = { consumerGroup: 'G', topic: TOPIC, queueId: 0, offset: 0, invisibleTime: 1000 };
  const refusal = /is from broker-b, but this is broker-a/;
  for (const name of ['ACK_MESSAGE', 'CHANGE_MESSAGE_INVISIBLETIME'] as const) {
    await assert.rejects(requests.ask(address, name, { ...place, extraInfo: '0 1 1000 0 0 broker-b 0 0' }), refusal);
  }
  const acks = [{ b: 'AQ==', c: 'G', it: 1000, pt: 1, q: 0, r: '0', rq: 0, so: 0, t: TOPIC }];
  const body = JSON.stringify({ brokerName: 'broker-b', acks });
  await assert.rejects(requests.ask(address, 'BATCH_ACK_MESSAGE', null, { body }), refusal);
});

scenario('an update that ends order by key without naming it is reported', { mode: 'single' }, async (s) => {
  for (const group of ['meant', 'unmeant']) {
    await createGroup(s, group, { consumeMessageOrderly: true, attributes: { '+gantry.order': 'key' } });
  }
  await createGroup(s, 'meant', { attributes: { '-gantry.order': '' } });
  assert.deepEqual(await s.operator.doctor(), []);
  for (let i = 0; i < 2; i++) await createGroup(s, 'unmeant');
  assert.match(await s.sees('order-not-in-force'), /unmeant is no longer ordered by key/);
});

scenario(
  "a producer can hash keys as a proxy does, and a batch goes to its keys' broker",
  { mode: 'single' },
  async (s) => {
    await (await stageOf(s, 'direct')).create('keyed', 'key', undefined);
    const grpc = new GrpcClient(s.machine(), [await s.startProxy()]);
    const producer = new Producer({ ...s.clientOptions(), group: 'shop', shardingHash: 'proxy' });
    await producer.start();
    const ofAdded: Array<{ topic: string; body: string; shardingKey: string }> = [];
    for (const key of 'abcdefghijkl') {
      const systemProperties = { messageId: key, messageType: MessageType.FIFO, messageGroup: key };
      await grpc.call('SendMessage', {
        messages: [{ topic: { name: 'keyed' }, systemProperties, body: Buffer.from(key) }],
      });
      const message = { topic: 'keyed', body: key, shardingKey: key };
      const { queue, queueOffset } = await producer.send(message);
      assert.equal(queueOffset % 2, 1, `${key} follows the message of the gRPC client`);
      if (queue.brokerName === ADDED_NAME) ofAdded.push(message);
    }
    for (let i = 0; i < 4; i++) assert.equal((await producer.sendBatch(ofAdded)).queue.brokerName, ADDED_NAME);
  },
);
