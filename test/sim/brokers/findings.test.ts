// Findings of `gantry doctor` that need a cluster. Each test begins with one that it calls healthy.

import assert from 'node:assert/strict';
import type { Broker } from '../../../src/broker/index.ts';
import { PushConsumer } from '../../../src/client/index.ts';
import type { NameServer } from '../../../src/cluster/namesrv/index.ts';
import { RequestCode, ResponseCode, toJsonBytes } from '../../../src/remoting/index.ts';
import { addressOf, BROKER_PORT } from './cluster.ts';
import { createGroup } from './model/feature.ts';
import { attempt } from './operator.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';
import { BROKER_NAME, BUCKET_LAG_MS, CLUSTER_NAME } from './set-up.ts';

const SINGLE = { mode: 'single' } as const;
const PAIR = { mode: 'pair' } as const;
const CONTROLLED = { mode: 'controller' } as const;

async function lacks(s: Scenario, id: string): Promise<void> {
  assert.deepEqual(
    (await s.findings()).filter((one) => one.id === id),
    [],
  );
}

function consume(s: Scenario, group: string, topic: string, more = {}): Promise<void> {
  const consumer = new PushConsumer({ ...s.clientOptions(), group, handler: () => {}, ...more });
  consumer.subscribe(topic);
  return consumer.start();
}

for (const hasUsers of [false, true]) {
  scenario(
    `a broker with${hasUsers ? ' users is not' : 'out users is'} open to all`,
    { ...SINGLE, hasUsers },
    async (s) => {
      await (hasUsers ? lacks(s, 'open-to-all') : s.sees('open-to-all'));
    },
  );
}

scenario('consumers of a missing topic, a missing group and an impossible group are named', SINGLE, async (s) => {
  await createGroup(s, 'billing');
  await lacks(s, 'topic-missing');
  await consume(s, 'billing', 'odrers');
  assert.match(await s.sees('topic-missing'), /of billing .* the topic odrers/);
  await lacks(s, 'group-missing');
  await consume(s, 'biling', TOPIC);
  assert.match(await s.sees('group-missing'), /the group biling/);
  const pull = { consumerGroup: 'a b', topic: TOPIC, queueId: 0, queueOffset: 0, maxMsgNums: 1 };
  await attempt(s.operator.requests.pull(addressOf(await s.master()), pull));
  assert.match(await s.sees('group-name-refused'), /their group's name/);
});

scenario('a group that may not broadcast is named only while a consumer broadcasts in vain', SINGLE, async (s) => {
  const master = addressOf(await s.master());
  const allow = (groupName: string, consumeBroadcastEnable: boolean) =>
    s.operator.requests.ask(master, 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', null, {
      body: toJsonBytes({ groupName, consumeBroadcastEnable }),
    });
  const pullAs = async (messageModel: string): Promise<void> => {
    const consumerDataSet = [{ groupName: 'caches', consumeType: 'CONSUME_PASSIVELY', messageModel }];
    await s.operator.requests.ask(master, 'HEART_BEAT', null, {
      body: toJsonBytes({ clientID: 'c', consumerDataSet }),
    });
    const pull = { consumerGroup: 'caches', topic: TOPIC, queueId: 0, queueOffset: 0, maxMsgNums: 1, sysFlag: 0 };
    await attempt(s.operator.requests.ask(master, 'PULL_MESSAGE', pull));
  };
  await allow('caches', false);
  await pullAs('CLUSTERING');
  await lacks(s, 'broadcast-refused');
  await pullAs('BROADCASTING');
  assert.match(await s.sees('broadcast-refused'), /the group caches get no messages/);
  await allow('caches', true);
  await lacks(s, 'broadcast-refused');
});

scenario('two consumers with one client id are named', SINGLE, async (s) => {
  await createGroup(s, 'billing');
  for (let i = 0; i < 2; i++) await consume(s, 'billing', TOPIC, { clientIp: '10.9.9.9', instanceName: 'one' });
  assert.match(await s.sees('client-id-shared'), /the client id 10.9.9.9@one/);
});

scenario('a name server that has ended is named until it is back', SINGLE, async (s) => {
  const nameServer = s.cluster.nameServers[1]!;
  nameServer.end('kill');
  assert.ok((await s.sees('not-registered')).includes(nameServer.ip));
  nameServer.start();
  await s.healthy();
});

scenario('a broker that does not answer is not called healthy', PAIR, async (s) => {
  const heal = s.network.separate([s.operator.machine], await s.slaves());
  await s.sees('no-report');
  heal();
  await s.healthy();
});

scenario('a master says that a name server keeps naming another', PAIR, async (s) => {
  const nameServer = s.cluster.nameServers[1]!.server as NameServer;
  const brokerMemberGroup = { cluster: CLUSTER_NAME, brokerName: BROKER_NAME, brokerAddrs: { 0: 'other:10911' } };
  nameServer.setGate((request, handle) => {
    if (request.code !== RequestCode.GET_BROKER_MEMBER_GROUP) handle(request);
    else request.respond(ResponseCode.SUCCESS, null, null, toJsonBytes({ brokerMemberGroup }));
  });
  assert.match(await s.sees('master-not-routed'), /names other:10911 as the master/);
  nameServer.setGate(undefined);
  await s.healthy();
});

scenario('a slave that gets the log but not the tables says so', PAIR, async (s) => {
  const [slave] = await s.slaves();
  const master = await s.master();
  await s.send();
  const heal = s.network.cut(slave, master, BROKER_PORT);
  assert.match(await s.sees('table-not-copied'), /has not copied the .*topics/);
  await lacks(s, 'snapshot-not-copied');
  slave.replaceDisk();
  slave.start();
  await s.until(async () => (await s.findings(slave)).some(({ text }) => text.includes('it cannot be asked whether')));
  let isRefusing = true;
  (master.server as Broker).server.setGate((request, handle) => {
    if (!isRefusing || request.code !== RequestCode.GANTRY_GET_STATE_CHANGES) handle(request);
    else request.respond(ResponseCode.SYSTEM_BUSY, 'refused by the test');
  });
  heal();
  await s.sees('snapshot-not-copied', slave);
  isRefusing = false;
  await s.healthy();
});

scenario('settings in which a slave differs, or which it refuses, are named', PAIR, async (s) => {
  const [slave] = await s.slaves();
  const master = await s.master();
  await s.restart(slave, { recallMessageEnable: 'false', configBlackList: 'fileReservedTime' });
  assert.match(await s.sees('settings-differ'), /^recallMessageEnable is /);
  await attempt(s.operator.set(master, 'fileReservedTime', '100'));
  assert.match(await s.sees('setting-not-copied'), /fileReservedTime=100/);
});

scenario('a queue that ends elsewhere on a slave is named', PAIR, async (s) => {
  const [slave] = await s.slaves();
  await s.cluster.storeOf(slave)!.replication.queues.continueQueues([{ topic: TOPIC, queueId: 0, maxOffset: 7 }]);
  await s.restart(slave);
  assert.match(await s.sees('queues-differ'), /queues of orders have different max offsets/);
});

scenario(
  'a group that does not wait for its replicas may lose messages',
  { ...CONTROLLED, waitsForReplicas: false },
  (s) => s.sees('failover-may-lose'),
);

scenario(
  'a master withdraws without slaves and controllers, but not without controllers alone',
  CONTROLLED,
  async (s) => {
    const master = await s.master();
    await lacks(s, 'failover-may-lose');
    s.network.separate(s.cluster.controllers, s.cluster.brokers);
    await s.time.sleep(12_000);
    await lacks(s, 'master-withdrawn');
    s.network.separate([master], s.cluster.brokers);
    await s.sees('master-withdrawn', master);
  },
);

scenario('a master with a full disk says that it cannot lead, until it has room', CONTROLLED, async (s) => {
  const master = await s.master();
  master.disk.reportedUsedFraction = 0.99;
  await s.sees('disk-cannot-lead', master);
  master.disk.reportedUsedFraction = 0.1;
  await s.healthy();
});

scenario(
  'a replica that returns alone says whom it waits for',
  { ...CONTROLLED, settings: { gantryElectionWaitMillis: '-1' } },
  async (s) => {
    const [slave] = await s.slaves();
    for (const broker of s.cluster.brokers) broker.end('power cut');
    slave.start();
    await s.sees('election-waits', slave);
    for (const broker of s.cluster.brokers) broker.start();
    await s.healthy();
  },
);

scenario('brokers notice a controller that has lost its disk, and restore what it knew', CONTROLLED, async (s) => {
  const controller = s.cluster.controllers[0]!;
  controller.replaceDisk();
  controller.start();
  await s.until(() => s.lines.some((line) => line.includes('controller-forgot')));
  await s.healthy();
});

scenario(
  'log that a full disk removes before its upload is named',
  { ...SINGLE, hasBucket: true, settings: { cleanFileForciblyEnable: 'true' } },
  async (s) => {
    const master = await s.master();
    await s.send();
    await s.time.sleep(5 * BUCKET_LAG_MS);
    s.cluster.bucketAwayUntil = Infinity;
    await s.send(12, 3000);
    master.disk.reportedUsedFraction = 0.88;
    await s.until(() => s.cluster.storeOf(master)!.watermarks.minimum > 0);
    s.cluster.bucketAwayUntil = 0;
    assert.match(await s.sees('backup-gap'), /deleted from the disk before it was uploaded/);
  },
);

scenario(
  'a folder of the log that has gone is named',
  { ...SINGLE, settings: { storePathCommitLog: '/data/one,/data/two' } },
  async (s) => {
    await s.send(8, 3000);
    await lacks(s, 'log-folder');
    (await s.master()).disk.removeTree('/data/two');
    assert.match(await s.sees('log-folder'), /^\/data\/two, a CommitLog folder .* is missing/);
  },
);
