import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readBrokerSettings } from '../common/config/index.ts';
import { readWhole } from '../io/index.ts';
import { RequestCode, ResponseCode } from '../remoting/index.ts';
import type { Broker } from './broker.ts';
import { Group, stored, TOPIC } from './role/group.test.support.ts';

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
  const { config, fs } = broker.context;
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
