import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readBrokerSettings } from '../../../common/config/index.ts';
import { until } from '../../../common/until.test.support.ts';
import { readWhole, writeWhole } from '../../../io/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import { RuntimeConfig } from '../../base/runtime-config.ts';
import { BrokerFixture, messageWith } from '../../broker-fixture.test.support.ts';
import { CheckStatus, type Comparison } from '../doublewrite/double-write-check.ts';
import { registerBrokerAdmin } from './broker-admin.ts';

const CONF = '/store/broker.conf';
const QUEUE_FILE = `/store/consumequeue/T/0/${'0'.repeat(20)}`;
const BOTH = { rocksdbCQDoubleWriteEnable: true };
const ROCKSDB_LEADS = { ...BOTH, combineAssignOffsetCQType: 'defaultRocksDB', combineCQPreferCQType: 'defaultRocksDB' };

async function open(store: object, before?: BrokerFixture): Promise<BrokerFixture> {
  const broker = await BrokerFixture.open({ store, ...(before && { fs: before.fs, clock: before.clock }) });
  const { fs, logger, context } = broker;
  const settings = readBrokerSettings({ file: { path: CONF, text: '' } });
  registerBrokerAdmin(broker, {
    ...context,
    settings: new RuntimeConfig({ fs, logger, nowMs: 0, settings, tables: [], blackList: '' }),
  });
  return broker;
}

/** A stopped broker with 3000 messages. */
async function filled(store: object): Promise<BrokerFixture> {
  const broker = await open(store);
  for (let i = 0; i < 30; i++) await Promise.all(Array.from({ length: 100 }, () => broker.put(messageWith({}))));
  await broker.context.store.close();
  return broker;
}

function untilLater({ clock }: BrokerFixture, holds: () => boolean): Promise<unknown> {
  return until(holds, { step: () => clock.advance(10) });
}

async function compared(
  broker: BrokerFixture,
  fields: Record<string, string | number> = { gantryReport: 'compare' },
): Promise<Comparison> {
  const { store, doubleWriteCheck: check } = broker.context;
  await untilLater(broker, () => store.doubleWrite!.progress.isComplete);
  await broker.ask(RequestCode.CHECK_ROCKSDB_CQ_WRITE_PROGRESS, fields);
  await untilLater(broker, () => check.comparison!.checkStatus !== CheckStatus.IN_PROGRESS);
  return check.comparison!;
}

async function update(broker: BrokerFixture, line: string): Promise<string> {
  const { code, remark } = await broker.ask(RequestCode.UPDATE_BROKER_CONFIG, {}, line);
  return `${code} ${remark}`;
}

function spoilUnit({ fs }: BrokerFixture, queueOffset: number): void {
  const bytes = readWhole(fs, QUEUE_FILE)!;
  bytes[queueOffset * 20 + 19]! ^= 1;
  writeWhole(fs, QUEUE_FILE, bytes);
}

test('the switch is refused until the older units are copied and all queues are compared', async () => {
  const authority = 'combineAssignOffsetCQType=defaultRocksDB';
  const before = await filled({});
  assert.match(await update(before, 'storeType=defaultRocksDB'), /^16 .*only one kind/);
  const broker = await open(BOTH, before);
  assert.match(await update(broker, authority), /^16 the switch to RocksDB is not safe: .*not complete yet/);
  assert.equal((await compared(broker, { topic: 'T', checkStoreTime: 0 })).comparedUnits, 3000);
  for (const line of [authority, 'combineCQPreferCQType=defaultRocksDB', 'storeType=defaultRocksDB']) {
    assert.match(await update(broker, line), /^16 .*have not been compared/);
  }
  assert.equal(broker.fs.stat(CONF), undefined);
  assert.equal((await compared(broker)).comparedUnits, 1024);
  assert.match(await update(broker, authority), /^0 saved for the next start/);
  for (const line of ['combineCQUseRocksdbForLmq=true', 'storeType=tape', 'rocksdbCQDoubleWriteEnable=maybe']) {
    assert.match(await update(broker, line), /^1 /);
  }
  assert.equal(Buffer.from(readWhole(broker.fs, CONF)!).toString().trim(), authority);
  await broker.context.store.close();
});

test('a wrong unit on the following side blocks the switch, and is copied again', async () => {
  const broker = await open(ROCKSDB_LEADS, await filled(BOTH));
  spoilUnit(broker, 3);
  assert.match(
    (await compared(broker)).checkResult,
    /T queue 0: offset 3 has the wrong tagsCode in files, so it is copied again/,
  );
  assert.match(await update(broker, 'rocksdbCQDoubleWriteEnable=false'), /^16 the switch to files is not safe/);
  assert.equal((await compared(broker)).checkStatus, CheckStatus.OK);
  assert.match(await update(broker, 'rocksdbCQDoubleWriteEnable=false'), /^0 /);
  await broker.context.store.close();
});

test('a topic that is deleted during the comparison is no difference', async () => {
  const broker = await open(BOTH, await filled(BOTH));
  const { doubleWriteCheck: check, store } = broker.context;
  check.begin({});
  store.doubleWrite!.remove('T');
  await untilLater(broker, () => check.comparison!.checkStatus !== CheckStatus.IN_PROGRESS);
  assert.equal(check.objection, undefined);
  await store.close();
});

test('the self check finds a wrong unit on the leading side, and does not spread it', async () => {
  const broker = await open({ ...BOTH, combineCQEnableCheckSelf: true }, await filled(BOTH));
  const { doubleWriteCheck: check, store } = broker.context;
  spoilUnit(broker, 3);
  check.start();
  broker.clock.advance(600_000);
  await untilLater(broker, () => check.comparison?.checkStatus === CheckStatus.NOT_OK);
  assert.match(broker.logger.texts('warn').join(), /checkRocksdbCqWriteProgress result: .*run gantry store repair/);
  assert.equal((await compared(broker)).checkStatus, CheckStatus.NOT_OK);
  check.stop();
  await store.close();
});
