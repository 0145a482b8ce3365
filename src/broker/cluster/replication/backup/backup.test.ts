// Whole brokers with a bucket in memory.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newestManifest, restoreStore, verifyBucket } from '../../../../bucket/index.ts';
import type { MemoryBucket } from '../../../../bucket/target/memory-bucket.test.support.ts';
import { Controller } from '../../../../cluster/controller/index.ts';
import { readBrokerSettings, readNamesrvSettings } from '../../../../common/config/index.ts';
import { type GantryError, onlyLogging, silentLogger, systemClock, systemRandom } from '../../../../common/index.ts';
import { MemoryFileSystem, readWhole, writeWhole } from '../../../../io/index.ts';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { messagesOf, selectLater } from '../../../base/store-reads.ts';
import { Broker } from '../../../broker.ts';
import { TopicConfig } from '../../../state/topic/topic-config.ts';
import { GROUP, Group, HOUR_MS, offsetOf, stored, TOPIC } from '../role/group.test.support.ts';
import { ledgerPeers } from '../role/ledger-peers.test.support.ts';
import { BucketBrokers, range } from './bucket-brokers.test.support.ts';

/** Rounds run only when a test asks for one. */
const ON = { gantryBucket: 'file:///unused', gantryBucketMaxLagMillis: HOUR_MS };

const uploaderOf = (broker: Broker) => broker.internals.backup!.uploader;
const clientOf = (broker: Broker) => broker.internals.backup!.bucket as MemoryBucket;
const findingsOf = (broker: Broker) => broker.internals.findings.list().filter(({ id }) => id.startsWith('backup'));

async function restored(group: Group): Promise<{ internals: { fs: MemoryFileSystem } }> {
  const fs = new MemoryFileSystem({ clock: systemClock, directories: ['/store'] });
  await restoreStore(group.bucket, '/store', {}, { fs, clock: systemClock, logger: group.logger });
  return { internals: { fs } };
}

for (const [name, config, store] of [
  ['in files', {}, {}],
  ['in RocksDB', {}, { storeType: 'defaultRocksDB' }],
] as const) {
  test(`a restored broker delivers what was waiting or popped, and nothing twice: ${name}`, async (t) => {
    const group = new Group(t);
    const first = await group.start({ ...ON, ...config }, store);
    for (const properties of [
      {},
      { DELAY: '1' },
      { DELAY: '2' },
      { TIMER_DELAY_SEC: '3600' },
      { TIMER_DELAY_SEC: '7200' },
    ]) {
      assert.equal(await group.send(first, properties), ResponseCode.SUCCESS);
    }
    group.aheadMs = HOUR_MS + 60_000;
    await group.until(() => stored(first) === 3);
    assert.equal((await group.pop(first)).code, ResponseCode.SUCCESS);
    await first.stop();

    const second = await group.start({ ...ON, ...config, gantryBucketTakeOver: 1 }, store, await restored(group));
    assert.deepEqual([stored(second), offsetOf(second)], [3, 1]);
    group.aheadMs = 2 * HOUR_MS + 300_000;
    await group.until(() => stored(second) >= 5 && stored(second, `%RETRY%${GROUP}_${TOPIC}`) === 1);
    assert.equal(stored(second), 5);
    await uploaderOf(second).uploadNow();
    const { forks, gaps, end, storeId } = (await newestManifest(group.bucket))!;
    assert.deepEqual([forks, gaps, storeId], [[], [], uploaderOf(second).manifest!.storeId]);
    assert.ok(end > first.internals.store.watermarks.wrote);
  });
}

test('the pops of kvStore in the backup of an earlier release are restored and imported', async (t) => {
  const group = new Group(t);
  const first = await group.start(ON);
  await group.send(first);
  await group.send(first);
  await group.pull(first, 0);
  const { clock, offsets, state } = first.internals;
  offsets.commit('client', GROUP, TOPIC, 0, 2);
  const popTime = clock.now();
  const pop = { popTime, groupId: GROUP, topicId: TOPIC, queueId: 0, invisibleTime: HOUR_MS, offset: 1 };
  const key = Buffer.concat([Buffer.alloc(8), Buffer.from(`${GROUP}@${TOPIC}@\0\0\0\0@\0\0\0\0\0\0\0\x01`)]);
  key.writeBigInt64BE(BigInt(popTime + HOUR_MS));
  const value = Buffer.from(JSON.stringify({ ...pop, retryFlag: 0, attemptTimes: 0 }));
  const row = Buffer.concat([Buffer.alloc(8), key, value]);
  row.writeInt32BE(key.length, 0);
  row.writeInt32BE(value.length, 4);
  const files = state.files.bind(state);
  t.mock.method(state, 'files', () => [...files(), { name: 'rows/kvStore/popState', read: () => row }]);
  await first.stop();

  const disk = await restored(group);
  assert.ok(disk.internals.fs.list('/store').includes('kvStore'));
  const second = await group.start({ ...ON, gantryBucketTakeOver: 1 }, {}, disk);
  await group.until(() => !disk.internals.fs.list('/store').includes('kvStore'));
  const retries = (): number => stored(second, `%RETRY%${GROUP}_${TOPIC}`);
  assert.equal(retries(), 0);
  group.aheadMs = HOUR_MS + 60_000;
  await group.until(() => retries() === 1);
});

test('a restore has the settings of the name server that shares the store', async (t) => {
  const group = new Group(t);
  const broker = await group.start(ON);
  const path = '/store/gantry/kvConfig.json';
  const text = '{"configTable":{"ORDER_TOPIC_CONFIG":{"T":"broker-a:4"}}}';
  writeWhole(broker.internals.fs, path, text);
  await group.send(broker);
  await broker.stop();
  assert.equal(Buffer.from(readWhole((await restored(group)).internals.fs, path)!).toString(), text);
});

test('a restored broker has the quotas', async (t) => {
  const group = new Group(t);
  const first = await group.start(ON);
  await group.send(first);
  await group.ask(first, RequestCode.GANTRY_SET_QUOTA, { resource: 'Group:G' }, '{"deliverMessages":7}');
  await first.stop();
  const second = await group.start({ ...ON, gantryBucketTakeOver: 1 }, {}, await restored(group));
  assert.deepEqual(second.internals.quotas.table.list(), [{ resource: 'Group:G', deliverMessages: 7 }]);
});

test('a broker in which only time passes makes no PUT, and one without the setting has no backup', async (t) => {
  const group = new Group(t);
  const broker = await group.start(ON);
  await group.send(broker, { TIMER_DELAY_SEC: '86400' });
  await group.until(() => stored(broker, 'rmq_sys_wheel_timer') === 1);
  for (let round = 0; round < 3; round++) await uploaderOf(broker).uploadNow();
  const { puts } = clientOf(broker).counts;
  group.aheadMs = HOUR_MS;
  await uploaderOf(broker).uploadNow();
  assert.equal(clientOf(broker).counts.puts, puts);
  broker.internals.offsets.commit('client', GROUP, TOPIC, 0, 1);
  await uploaderOf(broker).uploadNow();
  assert.equal(clientOf(broker).counts.puts, puts + 1);
  assert.equal((await group.start({ brokerName: 'broker-b' })).internals.backup, undefined);
});

test('a refusing bucket holds up neither sends nor a stop, and both name it', async (t) => {
  const group = new Group(t);
  const broker = await group.start(ON);
  clientOf(broker).outage = 'refusing';
  assert.equal(await group.send(broker), ResponseCode.SUCCESS);
  await assert.rejects(uploaderOf(broker).uploadNow(), /the bucket is refusing/);
  assert.match(findingsOf(broker)[0]!.advice, /credentials/);
  await broker.stop();
  assert.match(JSON.stringify(group.logger.lines), /lacks the last \d+ bytes of the log/);
});

test('a new store with the same names leaves the backup alone, and says so', async (t) => {
  const group = new Group(t);
  const first = await group.start(ON);
  await group.send(first);
  await first.stop();
  const before = [...group.bucket.objects.keys()];
  const second = await group.start(ON);
  group.aheadMs = 1000;
  await group.send(second);
  await assert.rejects(uploaderOf(second).uploadNow(), /backup of another store/);
  assert.match(findingsOf(second)[0]!.advice, /gantry restore.*gantryBucketTakeOver=1\b/);
  await second.stop();
  assert.deepEqual(findingsOf(second), []);
  assert.ok(!group.logger.texts('info').some((text) => text.startsWith('Resolved: This broker has no backup')));
  assert.deepEqual([...group.bucket.objects.keys()], before);
});

test('under a controller only the master uploads, and its successor goes on with the same backup', async (t) => {
  const group = new Group(t);
  const text = 'controllerDLegerSelfId=n0\ncontrollerDLegerPeers=n0-127.0.0.1:0';
  const fs = new MemoryFileSystem({ clock: systemClock });
  const controller = await Controller.start({
    settings: readNamesrvSettings({ file: { path: 'controller.conf', text } }),
    storePath: '/controller',
    deps: { fs, clock: systemClock, ...onlyLogging(group.logger), random: systemRandom },
  });
  t.after(() => controller.stop());
  const brokers: Broker[] = [];
  for (let i = 0; i < 2; i++) {
    const store = { enableControllerMode: true, allAckInSyncStateSet: true };
    brokers.push(await group.start({ ...ON, controllerAddr: controller.address }, store));
    await group.until(() => brokers[i]!.internals.role.isOnline);
  }
  await group.until(async () => {
    const names = { clusterName: 'DefaultCluster', brokerName: 'broker-a' };
    const { body } = await group.ask(controller, RequestCode.CONTROLLER_GET_REPLICA_INFO, names);
    return /"syncStateSet":\[\d+,\d+\]/.test(Buffer.from(body).toString());
  });
  await checkFailover(group, brokers);
});

test('the same in a DLedger group', async (t) => {
  const group = new Group(t);
  const dLegerPeers = await ledgerPeers(t);
  const brokers: Broker[] = [];
  for (const i of [0, 1, 2]) {
    brokers.push(
      await group.start(ON, { enableDLegerCommitLog: true, dLegerGroup: 'g', dLegerPeers, dLegerSelfId: `n${i}` }),
    );
  }
  await checkFailover(group, brokers);
});

async function checkFailover(group: Group, all: readonly Broker[]): Promise<void> {
  let brokers = all;
  const master = () => brokers.find(({ internals: context }) => !context.role.isSlave) ?? brokers[0]!;
  // A loaded machine may cause an election at any time, so each step is repeated until one master has done all of it.
  const sendAndUpload = async () => {
    await group.until(async () => {
      const broker = master();
      if ((await group.send(broker)) !== ResponseCode.SUCCESS) return false;
      await uploaderOf(broker)
        .uploadNow()
        .catch(() => {});
      return uploaderOf(broker).manifest?.end === broker.internals.store.watermarks.wrote;
    });
    return (await newestManifest(group.bucket))!;
  };
  const before = await sendAndUpload();
  const first = master();
  brokers = all.filter((broker) => broker !== first);
  await group.until(() => brokers.every((broker) => uploaderOf(broker).status.state === 'standby'));
  await first.stop();
  const after = await sendAndUpload();
  assert.ok(before.term > 0 && after.term > before.term && after.writer > before.writer && after.end > before.end);
  assert.deepEqual([after.storeId, after.forks, after.gaps], [before.storeId, [], []]);
  assert.deepEqual((await verifyBucket(group.bucket))?.problems, []);
}

test('a compacted topic keeps its keys in a restore, although their messages have expired from the bucket', async (t) => {
  const group = new Group(t);
  const first = await group.start(ON);
  const topic = new TopicConfig('Keys', { readQueueNums: 1, writeQueueNums: 1 });
  await first.internals.topics.update([{ topic, attributes: new Map([['+cleanup.policy', 'COMPACTION']]) }]);
  for (const KEYS of ['a', 'b']) await group.send(first, { KEYS }, 'Keys');
  for (let i = 0; i < 6; i++) await group.send(first, { padding: 'x'.repeat(30_000) });
  await group.send(first, { KEYS: 'c' }, 'Keys');
  const uploader = uploaderOf(first);
  await group.until(async () => {
    await uploader.expireBelow(65_536);
    return uploader.manifest!.start === 65_536;
  });
  assert.deepEqual((await verifyBucket(group.bucket))?.problems, []);
  await first.stop();

  const { store } = (await group.start({}, {}, await restored(group))).internals;
  assert.equal(store.watermarks.minimum, 65_536);
  const messages = await messagesOf(store, await selectLater(store, 'Keys', 0, 0, 32, 1 << 20));
  assert.deepEqual(
    messages.map(({ properties }) => properties.get('KEYS')),
    ['a', 'b', 'c'],
  );
  assert.doesNotMatch(JSON.stringify(group.logger.lines), /keys may be missing/);
});

test('an address that is no bucket prevents the start before the store is touched', async () => {
  const fs = new MemoryFileSystem({ clock: systemClock });
  const config = { listenPort: 0, gantryBucket: 's3://id:secret@name/prefix' };
  const start = Broker.start({ config, storeConfig: { storePathRootDir: '/store' }, host: '127.0.0.1', deps: { fs } });
  await assert.rejects(
    start,
    ({ code, message }: GantryError) => code === 'CONFIG_VALUE' && !message.includes('secret'),
  );
  assert.equal(fs.stat('/store'), undefined);
});

test('a bucket inside the store is a finding, and one beside it is not', async () => {
  for (const [gantryBucket, ids] of [
    ['file:///store/backup/', ['backup-in-store']],
    ['file:///store-backup', []],
  ] as const) {
    const fs = new MemoryFileSystem({ clock: systemClock });
    const broker = await Broker.start({
      config: { listenPort: 0, gantryBucket },
      storeConfig: { storePathRootDir: '/store' },
      host: '127.0.0.1',
      deps: { fs, logger: silentLogger },
    });
    const found = findingsOf(broker).map(({ id }) => id);
    await broker.stop();
    assert.deepEqual(found, ids);
  }
});

test('credentials in the address of a bucket are never listed', () => {
  const text = 'gantryBucket=s3://id:se/cret@name/prefix\ngantryBucketEndpoint=https://id:secret@host?token=secret';
  const settings = readBrokerSettings({ file: { path: 'broker.conf', text } });
  const listed = new Map(settings.entries());
  assert.equal(listed.get('gantryBucket'), 's3://(hidden)@name/prefix');
  assert.equal(listed.get('gantryBucketEndpoint'), 'https://(hidden)@host?(hidden)');
});

test('a piece and a section that are made in many steps hold every message and key', async (t) => {
  const world = await BucketBrokers.start(t, {
    store: { mappedFileSizeCommitLog: 3 * 1024 * 1024, maxIndexNum: 40_000 },
  });
  await world.setTopic('T', '', 2);
  for (let n = 0; n < 5; n++) {
    await world.fill('T', 900);
    await world.fill('T', 10, { queueId: 1 });
  }
  await world.freeze();
  assert.deepEqual((await verifyBucket(world.bucket))?.problems, []);
  assert.deepEqual(await world.numbers('T'), range(0, 4500));
  assert.deepEqual(await world.numbers('T', { queueId: 1 }), range(0, 50));
  for (const n of [100, 2000, 4499]) assert.deepEqual(await world.byKey('T', `k${n}`), [n]);
});
