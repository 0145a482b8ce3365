// The sub-commands that our image calls exact must print what RocketMQ's tool prints, with each of their options.

import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Credentials, parseJson } from '../../../src/remoting/index.ts';
import { ACL_CONF, ADMIN, ConfiguredCluster, createShop, grant, SHOP } from '../../security/configured-cluster.ts';
import { call } from '../probe.ts';
import type { Env, Scenario } from '../runner.ts';
import { CLUSTER_NAME, type RunningBroker } from '../system.ts';
import { until } from '../wait.ts';
import { Cluster } from './systems.ts';
import { OWN, TwoTools } from './two-tools.ts';

const GET_ALL_TOPIC_CONFIG = 21;
const GET_ROUTEINFO_BY_TOPIC = 105;
const ALL = `-c ${CLUSTER_NAME}`;
/** With this, a route shows the order configuration. */
const NAMESRV_CONF = { orderMessageEnable: true };

const LISTS = [
  'clusterList',
  'clusterList -m',
  `clusterList ${ALL}`,
  'clusterList -c Unknown',
  'topicList',
  'topicList -c',
  'consumerProgress',
  'getNamesrvConfig',
];
const TOPIC_OPTIONS = [
  '-r 16 -w 12 -p 4',
  '-u true',
  '-s true -u yes',
  '-o true -r 3 -w 3',
  '-a +message.type=FIFO,+cleanup.policy=DELETE',
  '--readQueueNums=2 -writeQueueNums 2 -p=7 --ord false',
  '-r2 -r 5 -w 1 stray',
];
const GROUP_OPTIONS = [
  '-s false -m true -d true -o true',
  '-q 2 -r 3 -i 1 -w 2 -a false',
  '-p {"type":"EXPONENTIAL","exponentialRetryPolicy":{"initial":2000}}',
  '-p {"type":"customized","customizedRetryPolicy":{"next":[1000,5000]}}',
  '-p {"customizedRetryPolicy":{}}',
  '--attributes +priority.factor=50',
];

/** Runs the updates with each option, and reads back what they have written. */
async function updates(tools: TwoTools, target: string, brokers: readonly RunningBroker[]): Promise<void> {
  for (const [at, options] of TOPIC_OPTIONS.entries()) {
    const topic = `T${target[1]}${at}`;
    await tools.same(`updateTopic ${target} -t ${topic}{own} ${options}`);
    for (const own of Object.values(OWN)) await untilRouted(brokers, topic + own);
    await tools.same(`topicRoute -t ${topic}{own}`);
    await expectSameTopics(brokers, topic);
  }
  for (const [at, options] of GROUP_OPTIONS.entries()) {
    const group = `G${target[1]}${at}{own}`;
    await tools.same(`updateSubGroup ${target} -g ${group} ${options}`, `getConsumerConfig -g ${group}`);
  }
  // What is not named returns to its default.
  await tools.same(`updateTopic ${target} -t T${target[1]}0{own}`, `updateSubGroup ${target} -g G${target[1]}0{own}`);
  await tools.same(`getConsumerConfig -g G${target[1]}0{own}`);
  await expectSameTopics(brokers, `T${target[1]}0`);
}

async function untilRouted(brokers: readonly RunningBroker[], topic: string): Promise<void> {
  await until(`the route of ${topic}`, async () => {
    const route = String((await call(brokers[0]!.namesrvAddr, GET_ROUTEINFO_BY_TOPIC, { topic })).body);
    return brokers.every(({ brokerAddr }) => route.includes(brokerAddr));
  });
}

/** A route does not show the order or the attributes. */
async function expectSameTopics(brokers: readonly RunningBroker[], prefix: string): Promise<void> {
  for (const { brokerAddr } of brokers) {
    const { body } = await call(brokerAddr, GET_ALL_TOPIC_CONFIG, {});
    const topics = (parseJson(body) as { topicConfigTable: Record<string, object> }).topicConfigTable;
    assert.deepEqual(topics[prefix + OWN.ours], { ...topics[prefix + OWN.java], topicName: prefix + OWN.ours });
  }
}

async function withoutBroker(env: Env): Promise<void> {
  const names = [await env.startNamesrv(env.sutKind), await env.startNamesrv(env.sutKind)];
  const tools = new TwoTools(env, names.map(({ addr }) => addr).join(';'));
  tools.values['nobody'] = `127.0.0.1:${await env.freePort()}`;
  await tools.same(...LISTS, 'getConsumerConfig -g G');
  await tools.sameStart('clusterList -i 1', 2);
  await tools.fail(
    'topicRoute -t T',
    `updateTopic ${ALL} -t T`,
    'updateTopic -b {nobody} -t T',
    `updateSubGroup ${ALL} -g G`,
    'consumerProgress -g G',
    'resetOffsetByTime -g G -t T -s now',
  );
  tools.values['namesrv'] = tools.values['nobody'];
  await tools.fail('clusterList', 'topicList', 'getNamesrvConfig');
  await tools.close();
}

async function withOneBroker(env: Env): Promise<void> {
  const { addr: namesrvAddr } = await env.startNamesrv(env.sutKind, undefined, NAMESRV_CONF);
  const broker = await env.startBroker(env.sutKind, { namesrvAddr });
  const tools = new TwoTools(env, namesrvAddr);
  const one = `-b ${broker.brokerAddr}`;
  await updates(tools, one, [broker]);
  const cluster = new Cluster(broker, join(env.dir, 'files'));
  await tools.same(`updateTopic ${one} -t Live -r 4 -w 4`);
  await untilRouted([broker], 'Live');
  await cluster.fill(env, 'Live', 'G-Live');
  await tools.same(...LISTS, 'topicRoute -t Live -l', 'getConsumerConfig -g Unknown');
  await tools.same(
    ...['', ' -t Live', ' -s true', ` -t Live ${ALL}`].map((more) => `consumerProgress -g G-Live${more}`),
  );
  await tools.sameStart('clusterList -i 1 -m', 4);
  await cluster.close();
  const reset = 'resetOffsetByTime -g G-Live -t Live';
  await tools.same(
    `${reset} -s now`,
    `${reset} -s 2020-01-31#08:15:00:000 -f false`,
    'consumerProgress -g G-Live',
    'consumerProgress',
    `${reset} -s 9223372036854775807 ${ALL}`,
    `${reset} -s 1700000000`,
    `${reset} -s -1`,
    `${reset} -s 0 ${one} -q 1 -o 3`,
    `${reset} -s now ${one} -q 1`,
  );
  await tools.fail(
    'topicRoute -t Unknown',
    'updateTopic -c Unknown -t T',
    `updateTopic ${one} -t TBW102`,
    `updateTopic ${one} -t not.legal`,
    `updateTopic ${one} -t T -r many`,
    `updateTopic ${one} -t T -p 8`,
    `updateTopic ${one} -t T -a message.type=FIFO`,
    `updateTopic ${one} -t T -a +unknown=1`,
    `updateSubGroup ${one} -g G -p {`,
    'consumerProgress -g Unknown',
    'resetOffsetByTime -g Unknown -t Live -s now',
  );
  await tools.close();
}

async function withTwoGroups(env: Env): Promise<void> {
  const { addr: namesrvAddr } = await env.startNamesrv(env.sutKind, undefined, NAMESRV_CONF);
  const start = (brokerName: string, conf = {}) => env.startBroker(env.sutKind, { namesrvAddr, brokerName, conf });
  const masters = [await start('broker-a'), await start('broker-b')];
  await start('broker-a', { brokerId: 1, brokerRole: 'SLAVE' });
  const other = await start('broker-c', { brokerClusterName: 'Other' });
  const tools = new TwoTools(env, namesrvAddr);
  await updates(tools, ALL, masters);
  await tools.same(...masters.map(({ brokerAddr }) => `updateTopic -b ${brokerAddr} -t Both{own} -o true -w 2`));
  for (const own of Object.values(OWN)) await untilRouted(masters, `Both${own}`);
  await tools.same('topicRoute -t Both{own}', 'topicRoute -t Both{own} -l', `updateTopic ${ALL} -t Live -r 2 -w 2`);
  await untilRouted(masters, 'Live');
  for (const group of ['G-One', 'G-Two']) {
    const options = { namesrv: namesrvAddr, topic: 'Live', count: 6 };
    await env.java.run('produce', options);
    await env.java.run('consume', { ...options, group });
  }
  await tools.same(...LISTS, 'clusterList -c Other', 'consumerProgress -g G-One', 'consumerProgress -g G-Two -s true');
  await tools.same('resetOffsetByTime -g G-Two -t Live -s 0', 'consumerProgress -g G-Two -t Live');
  await env.java.mqadmin(['updateStaticTopic', '-n', namesrvAddr, '-c', CLUSTER_NAME, '-t', 'Static', '-qn', '3']);
  await untilRouted(masters, 'Static');
  await tools.same('topicRoute -t Static');
  // A stopped process keeps its connections, so the name server still lists this broker.
  process.kill(other.pid, 'SIGSTOP');
  await tools.same('clusterList', 'clusterList -m', 'topicList', `updateTopic ${ALL} -t Late`);
  await tools.close();
}

async function withAccessControl(env: Env): Promise<void> {
  const broker = await env.startBroker(env.sutKind, { conf: ACL_CONF });
  const world = new ConfiguredCluster();
  const admin = world.asker(broker.brokerAddr, ADMIN);
  await createShop(admin);
  await grant(admin, 'Topic:orders*', 'Create');
  await grant(admin, 'Group:shop*', 'Create');
  await world.close();
  mkdirSync(join(env.dir, 'conf'));
  const signAs = ({ accessKey, secretKey }: Credentials): void =>
    writeFileSync(join(env.dir, 'conf/tools.yml'), `accessKey: ${accessKey}\nsecretKey: ${secretKey}\n`);
  const tools = new TwoTools(env, broker.namesrvAddr);
  const one = `-b ${broker.brokerAddr}`;
  const changes = [one, ALL].flatMap((target) => [
    `updateTopic ${target} -t orders -r 2 -w 2`,
    `updateSubGroup ${target} -g shop{own} -r 3`,
  ]);
  for (const user of [ADMIN, SHOP]) {
    signAs(user);
    await tools.same(...changes, ...LISTS, 'topicRoute -t orders', 'getConsumerConfig -g shop{own}');
  }
  await tools.fail(`updateTopic ${one} -t secret`);
  // A Java broker lets this user create a group that no policy allows.
  if (env.sutKind === 'gantry') await tools.fail(`updateSubGroup ${ALL} -g secret`);
  signAs({ ...ADMIN, secretKey: 'wrong' });
  await tools.same(...LISTS, 'topicRoute -t orders');
  await tools.fail(...changes, 'getConsumerConfig -g shop{own}');
  await tools.close();
}

export const EXACT_SCENARIOS: readonly Scenario[] = [
  { name: "the image's tool prints what Java's prints, without a broker", run: withoutBroker },
  { name: "the image's tool prints what Java's prints, with one broker", run: withOneBroker },
  { name: "the image's tool prints what Java's prints, with two broker groups", run: withTwoGroups },
  { name: "the image's tool prints what Java's prints, with access control", run: withAccessControl },
];
