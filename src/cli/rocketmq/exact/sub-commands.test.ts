// test/interop/mqadmin/exact.ts compares these sub-commands with RocketMQ's tool. These tests need no Java.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { type TestContext, test } from 'node:test';
import { PullConsumer } from '../../../client/index.ts';
import { NameServer } from '../../../cluster/namesrv/index.ts';
import { silentLogger, systemClock } from '../../../common/index.ts';
import { until } from '../../../common/until.test.support.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import { type StartBrokerOptions, startBroker, startCluster } from '../../../testing/index.ts';
import type { Outcome } from '../../commands.test.support.ts';
import { base, complete, startServer, succeed } from '../../run.test.support.ts';
import { versionName } from './java-text.ts';

const EXACT = { GANTRY_MQADMIN: 'rocketmq' };

function toolAt(namesrv: string, environment: Record<string, string> = EXACT) {
  const run = (line: string): Promise<Outcome> => complete(['mqadmin', ...line.split(' '), '-n', namesrv], environment);
  const output = async (line: string): Promise<string> => {
    const { code, stderr, stdout } = await run(line);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout;
  };
  return { run, output, gantry: (line: string) => succeed([...line.split(' '), '-n', namesrv]) };
}

async function withBroker(t: TestContext, options: StartBrokerOptions = {}) {
  const broker = await startBroker({ logger: silentLogger, ...options });
  t.after(() => broker.stop());
  return { broker, ...toolAt(broker.namesrvAddress) };
}

async function emptyNameServer(t: TestContext): Promise<string> {
  const deps = { clock: systemClock, fs: new MemoryFileSystem({ clock: systemClock }), logger: silentLogger };
  const server = await NameServer.start({ host: '127.0.0.1', port: 0, kvConfigPath: '/namesrv/kvConfig.json', deps });
  t.after(() => server.stop());
  return `127.0.0.1:${server.port}`;
}

test('a name server without a broker passes the checks, and no remark repeats a name that a script waits for', async (t) => {
  const { output, run } = toolAt(await emptyNameServer(t));
  assert.match(await output('clusterList'), /^#Cluster Name {11}#Broker Name .*#ACTIVATED\n$/);
  assert.equal(await output('topicList'), '');
  assert.match(await output('getNamesrvConfig'), /^={12}127.0.0.1:\d+={12}\n.*^orderMessageEnable {32}= {2}false$/ms);
  for (const line of ['clusterList -c Awaited', 'getConsumerConfig -g Awaited']) {
    const { code, stderr, stdout } = await run(line);
    assert.deepEqual({ code, isNamed: (stdout + stderr).includes('Awaited') }, { code: 0, isNamed: false });
  }
  for (const line of [
    'topicRoute -t orders',
    'updateTopic -c DefaultCluster -t orders',
    'consumerProgress -g billing',
  ]) {
    const { code, stdout } = await run(line);
    assert.deepEqual({ line, code, stdout }, { line, code: 1, stdout: '' });
  }
});

test('the lists need no broker that answers, but a lag that is unknown is a failure', async () => {
  const server = await startServer(`${base}/hidden`, '--host', '127.0.0.1', '--advertise', '127.0.0.1:1');
  const [, address] = await server.run.until(/listening on (\S+)/);
  const { output, run } = toolAt(server.namesrv);
  for (const topic of ['orders', '%RETRY%billing']) await output(`updateTopic -b ${address} -t ${topic}`);
  const { code, stderr, stdout } = await run('clusterList');
  assert.equal(code, 0);
  assert.match(stdout, /^DefaultCluster +broker-a +0 +127.0.0.1:\d+ +0.00\(,ms\) .* false$/m);
  assert.match(stderr, /the figures of broker-a are unknown/);
  assert.match(await output('topicList'), /^orders$/m);
  assert.match(await output('topicList -c'), /^DefaultCluster +orders +$/m);
  const progress = await run('consumerProgress');
  assert.equal(progress.code, 1);
  assert.match(progress.stdout, /^billing +0 +OFFLINE +0 +0$/m);
  await server.run.stop();
});

test('updateTopic replaces all settings and says so, and topicRoute prints them as Java does', async (t) => {
  const { broker, output, run } = await withBroker(t);
  assert.equal(
    await output('updateTopic -c DefaultCluster -t orders -r 16 -w 12 -u true -a +message.type=FIFO'),
    `create topic to ${broker.address} success.
TopicConfig [topicName=orders, readQueueNums=16, writeQueueNums=12, perm=RW-, topicFilterType=SINGLE_TAG, topicSysFlag=1, order=false, attributes={+message.type=FIFO}]\n`,
  );
  const route = await output('topicRoute -t orders');
  assert.ok(route.includes(`\t\t\t"brokerAddrs":{\n\t\t\t\t0:"${broker.address}"\n`), route);
  assert.match(route, /"readQueueNums":16,\n\t+"topicSysFlag":1,\n\t+"writeQueueNums":12\n/);
  assert.match(await output('topicRoute -t orders -l'), /^DefaultCluster +broker-a +\{0=\S+\} +16 +12 +6 +$/m);
  // No name server listens on port 1, and with an address none is needed.
  const { code, stderr } = await toolAt('127.0.0.1:1').run(`updateTopic -b ${broker.address} -t orders -w 8`);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /return to their defaults: readQueueNums from 16 to 8, topicSysFlag from 1 to 0\n/);
  assert.equal((await run(`updateTopic -b ${broker.address} -t orders`)).stderr, '');
});

test("an order configuration lists the brokers in the order of Java's tool", async (t) => {
  const cluster = await startCluster({ brokers: 2, logger: silentLogger });
  t.after(() => cluster.stop());
  const { gantry, output } = toolAt(cluster.namesrvAddress);
  assert.match(await output('updateTopic -c DefaultCluster -t ledger -o true'), /orderConf=\[broker-b:8;broker-a:8\]/);
  await output(`updateTopic -b ${cluster.master('broker-a').address} -t ledger -o true -w 2`);
  assert.match(await gantry('kv get ORDER_TOPIC_CONFIG'), /ledger +broker-b:8;broker-a:2 /);
  const partly = await toolAt(`127.0.0.1:1;${cluster.namesrvAddress}`).run('updateTopic -t ledger -o true');
  assert.equal(partly.code, 1);
  assert.match(partly.stderr, /the topic is saved, but a name server lacks its order configuration/);
});

test('updateSubGroup takes every option, and warns when a group loses its order', async (t) => {
  const { output, run } = await withBroker(t);
  const update = 'updateSubGroup -c DefaultCluster -g billing';
  const policy = '{"type":"EXPONENTIAL","exponentialRetryPolicy":{"initial":2000}}';
  assert.match(
    await output(`${update} -m true -a false -o key -i 1 -p ${policy} --attributes +priority.factor=50`),
    /^create subscription group to \S+ success\.\nSubscriptionGroupConfig\{groupName=billing, consumeEnable=true, .*\}$/,
  );
  const lines = (await output('getConsumerConfig -g billing')).split('\n');
  const fields = Object.fromEntries(lines.map((line) => line.split(/ += {2}/)));
  const { attributes, brokerId, consumeBroadcastEnable, consumeFromMinEnable, notifyConsumerIdsChangedEnable } = fields;
  assert.deepEqual(
    { brokerId, consumeBroadcastEnable, consumeFromMinEnable, notifyConsumerIdsChangedEnable },
    {
      brokerId: '1',
      consumeBroadcastEnable: 'false',
      consumeFromMinEnable: 'true',
      notifyConsumerIdsChangedEnable: 'false',
    },
  );
  assert.match(attributes, /priority.factor=50/);
  assert.match(fields['groupRetryPolicy'], /ExponentialRetryPolicy\{initial=2000, max=7200000, multiplier=2\}/);
  const { code, stderr } = await run(`${update} --attributes -priority.factor`);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /billing loses its order by key.*add -o true/);
});

test('resetOffsetByTime moves a group, and consumerProgress prints its total', async (t) => {
  const { gantry, output } = await withBroker(t, { groups: ['billing'] });
  await output('updateTopic -c DefaultCluster -t orders -r 1 -w 1');
  await gantry('produce orders first');
  await gantry('produce orders second');
  assert.match(
    await output('resetOffsetByTime -g billing -t orders -s 0 -f false'),
    /^start reset consumer offset by specified, group\[billing\], topic\[orders\], force\[false\], timestamp\(string\)\[0\], timestamp\(long\)\[0\]\n#brokerName .*\nbroker-a +0 +0 +\n$/,
  );
  assert.match(
    await output('consumerProgress -g billing'),
    /^orders +broker-a +0 +2 +0 +2 .*^Consume Diff Total: 2$/ms,
  );
  await output('resetOffsetByTime -g billing -t orders -s now');
  assert.match(await output('consumerProgress -g billing -t orders'), /^Consume Diff Total: 0$/m);
});

test('resetOffsetByTime with -q 0 resets only that queue', async (t) => {
  const { output } = await withBroker(t, { groups: ['billing'] });
  await output('updateTopic -c DefaultCluster -t orders -r 2 -w 2');
  const printed = await output('resetOffsetByTime -g billing -t orders -s now -q 0');
  assert.deepEqual(
    printed.match(/^broker-a +\d+/gm)?.map((row) => row.split(/ +/)[1]),
    ['0'],
  );
});

test('options are read as Commons CLI reads them, and an empty variable changes nothing', async (t) => {
  const { output, run } = await withBroker(t);
  const { stderr, stdout } = await run('updateTopic -clusterName DefaultCluster -t=orders --read 2 -w2 -w 5 -o yes');
  assert.match(stdout, /topicName=orders, readQueueNums=2, writeQueueNums=2, .*order=false/);
  assert.match(stderr, /-w is given twice.*-o "yes" is read as false/s);
  for (const wrong of [
    '-t -r4',
    '-t lost -c ',
    '-t lost -r',
    '-t lost -r 4x',
    '-t lost -a a=b',
    '-t lost -z',
    '-r 4',
  ]) {
    assert.deepEqual({ wrong, code: (await run(`updateTopic ${wrong}`)).code }, { wrong, code: 2 });
  }
  assert.doesNotMatch(await output('topicList'), /lost|-r4/);
  assert.match(await output('updateTopic -h'), /-u,--unit <arg>/);
});

test("without the variable, and with --json, the output stays Gantry's", async (t) => {
  const { broker, output } = await withBroker(t, { topics: ['orders'] });
  assert.match(await toolAt(broker.namesrvAddress, {}).output('topicList'), /^TOPIC +QUEUES/);
  assert.equal(JSON.parse(await output('topicRoute -t orders --json'))[0].brokerName, 'broker-a');
  assert.equal((await toolAt(broker.namesrvAddress, { GANTRY_MQADMIN: 'java' }).run('topicList')).code, 2);
});

test('the aliases take -f false, and the largest long as the end of a search', async (t) => {
  const { broker, gantry, output, run } = await withBroker(t, { topics: ['orders'], groups: ['billing'] });
  await gantry('produce orders hello --keys order-17');
  assert.match(await output('queryMsgByKey -t orders -k order-17 -b 0 -e 9223372036854775807'), /hello/);
  const { code, stderr } = await run('skipAccumulatedMessage -g billing -t orders -f false');
  assert.equal(code, 0, stderr);
  assert.equal(await broker.lag('billing', 'orders'), 1);
});

test('with -f false, a broker that resets at its clients skips nothing', async (t) => {
  const config = { useServerSideResetOffset: false };
  const { broker, gantry, output } = await withBroker(t, {
    config,
    topics: { orders: { readQueueNums: 1, writeQueueNums: 1 } },
  });
  const consumer = new PullConsumer({ namesrvAddr: broker.namesrvAddress, group: 'billing', logger: silentLogger });
  await consumer.subscribe('orders');
  await consumer.start();
  t.after(() => consumer.close());
  await gantry('produce orders read');
  await consumer.poll({ timeoutMs: 30_000 });
  await consumer.commit();
  await until(() => broker.committedOffset('billing', 'orders') === 1);
  await gantry('produce orders unread');
  assert.match(await output('resetOffsetByTime -g billing -t orders -s now -f false'), /^broker-a +0 +1 +$/m);
  assert.match(await output('resetOffsetByTime -g billing -t orders -s now'), /^broker-a +0 +2 +$/m);
});

test('deleting an absent topic or group succeeds, but not in an unknown cluster, and not outside the image', async (t) => {
  const { broker, run } = await withBroker(t);
  for (const line of ['deleteTopic -t absent -c DefaultCluster', 'deleteSubGroup -g absent -c DefaultCluster']) {
    const { code, stderr } = await run(line);
    assert.equal(code, 0, stderr);
    assert.match(stderr, /nothing was deleted/);
    assert.equal((await run(`${line}2`)).code, 1);
    assert.equal((await toolAt(broker.namesrvAddress, {}).run(line)).code, 1);
  }
});

test('getBrokerConfig prints a line "name = value" for each setting', async (t) => {
  const { broker, output } = await withBroker(t);
  const { address } = broker.broker;
  for (const [choice, heading] of [
    [`-b ${address}`, address],
    ['-c DefaultCluster', `Master: ${address}`],
  ]) {
    const lines = new RegExp(`^={12}${heading}={12}\\n.*^brokerName {40}= {2}broker-a$`, 'ms');
    assert.match(await output(`getBrokerConfig ${choice}`), lines);
  }
});

test("the image's script asks for RocketMQ's layout", {
  skip: process.platform === 'win32' && 'needs a POSIX shell',
}, () => {
  mkdirSync(`${base}/path`);
  writeFileSync(`${base}/path/gantry`, '#!/bin/sh\necho "$GANTRY_MQADMIN" "$@"', { mode: 0o755 });
  const env = { PATH: `${base}/path` };
  const printed = execFileSync('/bin/sh', ['docker/bin/mqadmin', 'topicList'], { env, encoding: 'utf8' });
  assert.equal(printed, 'rocketmq mqadmin topicList\n');
});

test("a client's version has the name that RocketMQ gives it", () => {
  const names = Object.fromEntries([63, 232, 401, 513, 999].map((version) => [version, versionName(version)]));
  assert.deepEqual(names, {
    63: 'V3_1_8',
    232: 'V4_1_0_SNAPSHOT',
    401: 'V4_9_4',
    513: 'V5_5_0',
    999: 'HIGHER_VERSION',
  });
});
