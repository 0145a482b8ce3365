// Follows the steps of docs/start/from-java.md for a master and slave with fixed roles, with the commands and settings
// that the page prints. Gantry also plays the brokers that are replaced; the interop suite replaces real Java brokers.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Producer, PushConsumer, Worker } from '../../src/client/index.ts';
import { silentLogger } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { matches, read } from '../manual/pages.test.support.ts';
import { LOOKING, ON_LINUX, Site } from './site.ts';

const MASTER = '127.0.0.11';
const SLAVE = '127.0.0.12';
const OTHER_GROUP = '127.0.0.13';
const FIXED_ROLE = { enableControllerMode: false, allAckInSyncStateSet: false, minInSyncReplicas: 1 };
const SECTION = /### A master and slave with fixed roles.*?\n#/s.exec(read('docs/start/from-java.md'))![0];
const STEPS = matches(SECTION, /^\d\. (.*)/gm);

function commandOf(step: number, site: Site): string {
  return /`gantry ([^`]+)`/.exec(STEPS[step - 1]!)![1]!.replace('MASTER:10911', site.addressOf(MASTER));
}

function settingsOf(step: number): Record<string, string> {
  return Object.fromEntries(matches(STEPS[step - 1]!, /`(\w+=\w+)`/g).map((setting) => setting.split('=')));
}

test('sends and pulls continue while a pair with fixed roles is replaced, and pops resume', ON_LINUX, async (t) => {
  const site = await Site.init(t, 'migration', [MASTER, SLAVE, OTHER_GROUP]);
  const { gantry } = site;
  const slaveHasCaughtUp = () => site.shows(commandOf(2, site), (rows) => rows[0]?.behindBytes === 0);
  await site.start(MASTER, {
    ...FIXED_ROLE,
    brokerId: 0,
    brokerRole: 'SYNC_MASTER',
    totalReplicas: 2,
    inSyncReplicas: 2,
  });
  await site.start(SLAVE, {
    ...FIXED_ROLE,
    brokerId: 1,
    brokerRole: 'SLAVE',
    totalReplicas: 2,
    slaveReadEnable: false,
  });
  await site.start(OTHER_GROUP, {
    ...FIXED_ROLE,
    brokerId: 0,
    brokerRole: 'ASYNC_MASTER',
    totalReplicas: 1,
    brokerName: 'broker-b',
  });
  await site.shows('config get brokerId', (rows) => rows.length === 3);
  await slaveHasCaughtUp();
  await gantry.run('topics create orders --queues 1');
  await gantry.run('groups create pulling');
  await site.shows('topics route orders', (rows) => rows.length === 2);

  const options = { namesrvAddr: site.nameServers[1], logger: silentLogger, pollNameServerIntervalMs: 200 };
  await using producer = new Producer({ ...options, group: 'shop', sendTimeoutMs: 30_000 });
  await producer.start();
  async function send(body: string): Promise<string> {
    const { status, queue } = await producer.send({ topic: 'orders', body });
    assert.equal(status, 'SEND_OK');
    return queue.brokerName;
  }
  const queue = { topic: 'orders', brokerName: 'broker-a', queueId: 0 };
  assert.equal((await producer.send({ topic: 'orders', body: 'backlog' }, { queue })).status, 'SEND_OK');

  await gantry.run(commandOf(1, site));
  // The producer takes turns between the two groups until it has fetched the new route.
  const avoidsThePair = async () => (await send('first')) === 'broker-b' && (await send('second')) === 'broker-b';
  await until(avoidsThePair, LOOKING);

  await site.stop(SLAVE);
  await site.start(SLAVE, settingsOf(2));
  await slaveHasCaughtUp();
  await site.shows(`topics -b ${site.addressOf(SLAVE)}`, (rows) => rows[0]?.messages >= 1);

  await site.stop(MASTER);
  assert.equal(await send('during step 3'), 'broker-b');
  const pulled = new Set<string>();
  const popped = new Set<string>();
  await using puller = new PushConsumer({
    ...options,
    group: 'pulling',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    handler: (message) => pulled.add(message.text()),
  });
  await using worker = new Worker({ ...options, group: 'popping', handler: (message) => popped.add(message.text()) });
  for (const consumer of [puller, worker]) {
    consumer.subscribe('orders');
    await consumer.start();
  }
  await until(() => pulled.has('backlog'), { ...LOOKING, what: () => 'a pull from the slave' });
  await until(() => popped.has('during step 3'), LOOKING);
  assert.ok(!popped.has('backlog'));
  await site.start(MASTER, settingsOf(3));
  await slaveHasCaughtUp();
  await until(() => popped.has('backlog'), LOOKING);

  await gantry.run(commandOf(4, site));
  await until(async () => (await send('after step 4')) === 'broker-a', LOOKING);
});
