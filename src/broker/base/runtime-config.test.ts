import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readBrokerSettings } from '../../common/config/index.ts';
import { silentLogger } from '../../common/index.ts';
import { MemoryFileSystem, readWhole } from '../../io/index.ts';
import { RequestCode, ResponseCode } from '../../remoting/index.ts';
import type { Broker } from '../broker.ts';
import { BrokerFixture, FakeChannel } from '../broker-fixture.test.support.ts';
import { Group, stored, TOPIC } from '../cluster/replication/role/group.test.support.ts';
import { groupSnapshots } from '../operate/diagnosis/index.ts';
import { RuntimeConfig } from './runtime-config.ts';

/** Changes settings, and returns the remark. */
async function set(group: Group, broker: Broker, text: string): Promise<string | undefined> {
  const { code, remark } = await group.ask(broker, RequestCode.UPDATE_BROKER_CONFIG, {}, text);
  assert.equal(code, ResponseCode.SUCCESS, remark ?? '');
  return remark ?? undefined;
}

test('limits of pulls, and what sends say of tracing, change at once', async (t) => {
  const group = new Group(t);
  const broker = await group.start();
  for (let i = 0; i < 3; i++) await group.send(broker);
  const pulled = async (): Promise<unknown> => (await group.pull(broker, 0)).ext['nextBeginOffset'];
  await group.until(async () => (await pulled()) === '3');
  await set(group, broker, 'maxTransferCountOnMessageInMemory=2\nmaxTransferCountOnMessageInDisk=1');
  assert.equal(await pulled(), '2');
  await set(group, broker, 'accessMessageInMemoryMaxRatio=0');
  assert.equal(await pulled(), '1');

  await set(group, broker, 'traceOn=false\nregionId=north');
  const header = { a: 'P', b: TOPIC, c: 'TBW102', d: 1, e: 0, f: 0, g: 1, h: 0, i: '' };
  const { ext } = await group.ask(broker, RequestCode.SEND_MESSAGE_V2, header, 'x');
  assert.deepEqual([ext['TRACE_ON'], ext['MSG_REGION']], ['false', 'north']);
  await group.until(() => stored(broker) === 4);
  const record = Buffer.from((await group.pull(broker, 3)).body).toString('latin1');
  assert.ok(record.includes('TRACE_ON\u0001false') && record.includes('MSG_REGION\u0001north'), record);
});

test('a setting that only a start reads is saved, and refused if there is no file', async (t) => {
  const withFile = new Group(t, readBrokerSettings({ file: { path: '/store/broker.conf', text: '' } }));
  const broker = await withFile.start();
  assert.equal(
    await set(withFile, broker, 'reviveQueueNum=4\ntraceOn=false'),
    'saved for the next start: reviveQueueNum',
  );
  const { config, fs } = broker.internals;
  assert.deepEqual([config.reviveQueueNum, config.traceOn], [1, false]);
  assert.equal(Buffer.from(readWhole(fs, '/store/broker.conf')!).toString(), 'reviveQueueNum=4\ntraceOn=false\n');

  const without = new Group(t);
  const answer = await without.ask(await without.start(), RequestCode.UPDATE_BROKER_CONFIG, {}, 'reviveQueueNum=4');
  assert.equal(answer.code, ResponseCode.NO_PERMISSION);
  assert.match(answer.remark!, /only a start reads reviveQueueNum/);
});

test('a master begins to wait for a slave, and changes the size of its frames, without a start', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  assert.equal(await group.send(master), ResponseCode.SUCCESS);
  await set(group, master, 'brokerRole=SYNC_MASTER\ninSyncReplicas=2');
  await group.until(async () => (await group.send(master)) === ResponseCode.SLAVE_NOT_AVAILABLE);
  const slave = await group.startSlave();
  await group.copied(master, slave);
  await set(group, master, 'haTransferBatchSize=100');
  assert.equal(await group.send(master, { FILL: 'x'.repeat(30_000) }), ResponseCode.SUCCESS);
  await group.copied(master, slave);
  assert.equal(stored(slave), stored(master));
});

test('lockInStrictMode, turned on while the brokers run, locks a queue on the slave too', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  const slave = await group.startSlave();
  await set(group, master, 'lockInStrictMode=true\ntotalReplicas=2');
  const mqSet = [{ topic: TOPIC, brokerName: 'broker-a', queueId: 0 }];
  const locks = async (broker: Broker, clientId: string): Promise<boolean> => {
    const body = JSON.stringify({ consumerGroup: 'G', clientId, mqSet });
    return Buffer.from((await group.ask(broker, RequestCode.LOCK_BATCH_MQ, {}, body)).body).includes('queueId');
  };
  await group.until(() => locks(master, 'first'));
  assert.equal(await locks(slave, 'second'), false);
});

test('with useStaticSubscription a group has a lag before any consumer has connected', async (t) => {
  const group = new Group(t);
  const broker = await group.start();
  await group.send(broker);
  await group.until(() => stored(broker) === 1);
  const subscriptionDataSet = [{ topic: TOPIC, expressionType: 'TAG', expression: '*', version: 1 }];
  const body = JSON.stringify({ groupName: 'Static', subscriptionDataSet });
  await group.ask(broker, RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, body);
  const lag = async (): Promise<number> => (await groupSnapshots(broker.internals, 'Static'))[0]!.lag;
  assert.equal(await lag(), 0);
  await set(group, broker, 'useStaticSubscription=true');
  assert.equal(await lag(), 1);
});

test('with syncMasterFlushOffsetWhenStartup a slave shows how far its master had flushed', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  await group.send(master);
  const slave = await group.start({ brokerId: 1 }, { brokerRole: 'SLAVE', syncMasterFlushOffsetWhenStartup: true });
  const shown = async (): Promise<number> => {
    const { body } = await group.ask(slave, RequestCode.GET_BROKER_HA_STATUS, {});
    return JSON.parse(Buffer.from(body).toString()).haClientRuntimeInfo.masterFlushOffset;
  };
  await group.until(async () => (await shown()) > 0);
  assert.equal(await shown(), master.internals.store.watermarks.flushed);
  await group.ask(slave, RequestCode.RESET_MASTER_FLUSH_OFFSET, { masterFlushOffset: 7 });
  assert.equal(await shown(), 7);
});

test('with enableShutdownGracefully a broker leaves the name servers, and serves on for the time that is set', async (t) => {
  const text = 'enableShutdownGracefully=true\nshutdownWaitTimeSeconds=600';
  const settings = readBrokerSettings({ file: { path: '/store/broker.conf', text } });
  const group = new Group(t, settings);
  const broker = await group.start();
  assert.equal(await group.send(broker), ResponseCode.SUCCESS);
  const stopped = broker.stop();
  await group.until(() => group.logger.texts('info').some((line) => line.includes('shutdownWaitTimeSeconds')));
  assert.equal(await group.send(broker), ResponseCode.SUCCESS);
  await set(group, broker, 'shutdownWaitTimeSeconds=0');
  await stopped;
});

test('members still hear of each other after realTimeNotifyConsumerChange is turned off', async () => {
  const broker = await BrokerFixture.open();
  const { clock, context } = broker;
  broker.registerRest();
  context.consumers.start();
  context.settings.update(Buffer.from('realTimeNotifyConsumerChange=false'), 'the test', clock.now());
  const channel = new FakeChannel();
  const consumer = {
    groupName: 'G',
    consumeType: 'CONSUME_PASSIVELY',
    messageModel: 'CLUSTERING',
    subscriptionDataSet: [],
  };
  await broker.ask(RequestCode.HEART_BEAT, {}, JSON.stringify({ clientID: 'c', consumerDataSet: [consumer] }), channel);
  assert.equal(channel.sent.length, 0);
  clock.advance(15_000);
  assert.deepEqual(channel.sent, [{ code: RequestCode.NOTIFY_CONSUMER_IDS_CHANGED, ext: { consumerGroup: 'G' } }]);
});

test('a request names a new address server only if the file allows that', () => {
  const url = 'http://127.0.0.1:1/rocketmq/nsaddr';
  const configOf = (text: string): ((change: string) => unknown) => {
    const settings = readBrokerSettings({ file: { path: '/broker.conf', text } });
    const fs = new MemoryFileSystem();
    const config = new RuntimeConfig({ fs, logger: silentLogger, nowMs: 0, settings, tables: [], blackList: '' });
    return (change) => config.update(Buffer.from(change), 'a test', 0);
  };
  const others = [
    `namesrvAddr=127.0.0.1:2;${url}2`,
    'rmqAddressServerDomain=127.0.0.1:2',
    'rmqAddressServerSubGroup=x',
  ];
  const closed = configOf(`namesrvAddr=${url}\n`);
  for (const change of others) assert.throws(() => closed(change), /only with gantryAddressServerChangeEnable=true/);
  assert.throws(() => closed('gantryAddressServerChangeEnable=true'), /cannot be changed by a request/);
  for (const value of ['127.0.0.1:2', url]) assert.deepEqual(closed(`namesrvAddr=${value}`), ['namesrvAddr']);
  const open = configOf('gantryAddressServerChangeEnable=true\n');
  for (const change of others) assert.deepEqual(open(change), [change.split('=')[0]]);
});

test('a broker with replicas keeps its address, and a slave says that its own change will not last', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  const slave = await group.startSlave();
  for (const broker of [master, slave]) {
    const { remark } = await group.ask(broker, RequestCode.UPDATE_BROKER_CONFIG, {}, 'listenPort=1');
    assert.match(remark!, /only a start reads listenPort/);
  }
  assert.match((await set(group, slave, 'traceOn=false'))!, /only until the broker stops.*: traceOn$/);
});
