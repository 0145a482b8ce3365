// Whole brokers that are restored from their bucket: what was under way goes on, and a restored replica keeps its place.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Group, stored } from '../../src/broker/cluster/replication/role/group.test.support.ts';
import { ledgerPeers } from '../../src/broker/cluster/replication/role/ledger-peers.test.support.ts';
import { type Broker, brokerSnapshot, diagnose } from '../../src/broker/index.ts';
import { type RestoreOptions, restoreStore } from '../../src/bucket/index.ts';
import { SimpleConsumer, TransactionProducer } from '../../src/client/index.ts';
import { Controller } from '../../src/cluster/controller/index.ts';
import { readNamesrvSettings } from '../../src/common/config/index.ts';
import { CollectingLogger, onlyLogging, silentLogger, systemClock, systemRandom } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { type FileSystem, MemoryFileSystem, readWhole, writeWhole } from '../../src/io/index.ts';
import { checkStore, StoreDirectory } from '../../src/offline/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { type StartBrokerOptions, startBroker, type TestBroker } from '../../src/testing/index.ts';
import { TestClock } from '../../src/testing/test-clock.ts';
import { brokerOf, diskOf } from '../../src/testing/whole.test.support.ts';

const HOUR_MS = 3_600_000;
/** Rounds run only when a test asks for one. A restored broker would wait as long for an answer of the old one. */
const BUCKET = { gantryBucket: 'file:///bucket', gantryBucketMaxLagMillis: HOUR_MS };
const deps = { clock: systemClock, random: systemRandom, ...onlyLogging(silentLogger) };

/** Returns a new disk with a store that is restored from the broker's bucket. */
async function restoredFrom(broker: Broker, root: string, options: RestoreOptions = {}): Promise<MemoryFileSystem> {
  const backup = broker.internals.backup!;
  await until(async () => {
    await backup.uploader.uploadNow();
    return backup.uploader.status.behindBytes === 0;
  });
  // The bucket stays as it is restored.
  backup.uploader.stop();
  const fs = new MemoryFileSystem({ directories: [root] });
  const logger = new CollectingLogger();
  await restoreStore(backup.bucket, root, options, { ...deps, fs, logger });
  assert.deepEqual([...logger.texts('warn'), ...logger.texts('error')], []);
  return fs;
}

function copyTree(from: FileSystem, to: FileSystem, folder: string): void {
  to.makeDirectory(folder);
  for (const path of from.list(folder).map((name) => `${folder}/${name}`)) {
    if (from.stat(path)!.isDirectory) copyTree(from, to, path);
    else writeWhole(to, path, readWhole(from, path)!);
  }
}

async function textsOf(server: TestBroker, topic: string): Promise<string[]> {
  return (await server.messages(topic)).map((message) => message.text()).sort();
}

async function popAll(server: TestBroker, count: number, isAcknowledged: (text: string) => boolean): Promise<string[]> {
  const own = { group: 'workers', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET', awaitDurationMs: 100 } as const;
  const consumer = new SimpleConsumer({ namesrvAddr: server.namesrvAddress, logger: silentLogger, ...own });
  await consumer.subscribe('jobs');
  await consumer.start();
  const texts: string[] = [];
  await until(async () => {
    for (const message of await consumer.receive(16, HOUR_MS)) {
      texts.push(message.text());
      if (isAcknowledged(message.text())) await consumer.ack(message);
    }
    return texts.length >= count;
  }).finally(() => consumer.close());
  return texts.sort();
}

async function goesOn(t: TestContext, { config, storeConfig }: StartBrokerOptions): Promise<void> {
  const options = {
    clock: new TestClock(),
    config: { ...config, ...BUCKET },
    storeConfig: { mappedFileSizeCommitLog: 65_536, ...storeConfig },
  };
  const first = await startBroker({ ...options, topics: ['jobs', 'later', 'payments'] });
  t.after(() => first.stop());
  await first.publish('later', { body: 'timer, done', delaySeconds: 5 });
  await first.publish('later', { body: 'delay, done', delayLevel: 1 });
  await first.advance('1m');
  await first.publish('later', { body: 'timer', delaySeconds: 3600 });
  await first.publish('later', { body: 'delay', delayLevel: 17 });
  for (const body of ['acknowledged', 'held']) await first.publish('jobs', { body });
  await popAll(first, 2, (text) => text === 'acknowledged');
  const payer = (server: TestBroker): TransactionProducer =>
    new TransactionProducer({
      namesrvAddr: server.namesrvAddress,
      group: 'payers',
      logger: silentLogger,
      check: async () => 'COMMIT_MESSAGE',
    });
  const before = payer(first);
  await before.start();
  await before.sendInTransaction({ topic: 'payments', body: 'open' }, async () => 'UNKNOW');
  await before.close();
  // Progress is saved in two steps, each behind a sync of the log.
  for (const _step of [1, 2]) {
    await first.broker.internals.store.flushLog();
    await first.advance('20s');
  }

  const disk = await restoredFrom(brokerOf(first), '/gantry/store');
  assert.deepEqual((await checkStore(new StoreDirectory(disk, '/gantry/store'), { thorough: true })).faults, []);
  copyTree(diskOf(first), disk, '/bucket');
  await first.stop();
  const second = await startBroker({ ...options, config: { ...options.config, gantryBucketTakeOver: 1 }, disk });
  t.after(() => second.stop());
  await second.advance('12s');
  assert.deepEqual(await textsOf(second, 'later'), ['delay, done', 'timer, done']);
  const after = payer(second);
  await after.start();
  await after.sendInTransaction({ topic: 'payments', body: 'new' }, async () => 'COMMIT_MESSAGE');
  await until(async () => {
    await second.advance('1m');
    return (await textsOf(second, 'payments')).includes('open');
  }).finally(() => after.close());
  await second.advance('2h');
  assert.deepEqual(await textsOf(second, 'later'), ['delay', 'delay, done', 'timer', 'timer, done']);
  assert.deepEqual(await popAll(second, 1, () => true), ['held']);

  await second.broker.internals.backup!.uploader.uploadNow();
  const snapshot = await brokerSnapshot(second.broker.internals);
  assert.deepEqual([snapshot.bucket?.state, snapshot.bucket?.epoch], ['uploading', 2]);
  assert.deepEqual(
    diagnose(snapshot).filter(({ id }) => id.startsWith('backup')),
    [],
  );
}

test('timers, delays, open transactions and pops go on once in a restored broker, and so does its backup', (t) =>
  goesOn(t, {}));

test('the same with queues, timers, transactions and pops in RocksDB', (t) =>
  goesOn(t, {
    config: { popConsumerKVServiceInit: true, popConsumerKVServiceEnable: true },
    storeConfig: { storeType: 'defaultRocksDB', timerRocksDBEnable: true, transRocksDBEnable: true },
  }));

/** `Group.start` takes the disk of the broker that it is given. */
const on = (fs: FileSystem): Broker => ({ internals: { fs } }) as Broker;

test('under a controller, a restored store that starts first is not elected, and catches up', async (t) => {
  const group = new Group(t);
  const text = 'controllerDLegerSelfId=n0\ncontrollerDLegerPeers=n0-127.0.0.1:0';
  const controller = await Controller.start({
    settings: readNamesrvSettings({ file: { path: 'controller.conf', text } }),
    storePath: '/controller',
    deps: { ...deps, fs: new MemoryFileSystem() },
  });
  t.after(() => controller.stop());
  const store = { enableControllerMode: true, allAckInSyncStateSet: true, gantryElectionWaitMillis: 0 };
  const start = (before?: Broker): Promise<Broker> =>
    group.start({ ...BUCKET, brokerName: 'b', controllerAddr: controller.address }, store, before);
  const replicaSet = async (): Promise<string> => {
    const names = { clusterName: 'DefaultCluster', brokerName: 'b' };
    return Buffer.from((await group.ask(controller, RequestCode.CONTROLLER_GET_REPLICA_INFO, names)).body).toString();
  };
  const master = await start();
  const slave = await start();
  await group.until(async () => (await replicaSet()).includes('[1,2]'));
  await group.until(async () => (await group.send(master)) === 0);
  const disk = await restoredFrom(master, '/store');
  assert.equal(await group.send(master), 0);
  const newer = slave.internals.fs;
  await Promise.all([slave.stop(), master.stop()]);

  const restored = await start(on(disk));
  assert.deepEqual([stored(restored), restored.internals.store.replication.standing.trust], [1, 'waiting']);
  const others = [await start(on(newer)), await start(master)];
  await group.until(() => stored(restored) === 2);
  assert.ok(restored.internals.role.isSlave && others.some(({ internals: context }) => !context.role.isSlave));
});

test('a DLedger log above a plain one is restored whole, and its store has no vote before it has heard the others', async (t) => {
  const group = new Group(t);
  // Only n0 ever runs. The other two stand for members that are down.
  const peers = (await ledgerPeers(t)).split(';');
  const ledger = { enableDLegerCommitLog: true, dLegerGroup: 'g', dLegerSelfId: 'n0', gantryElectionWaitMillis: 0 };

  const plain = await group.start({ brokerName: 'b' });
  assert.equal(await group.send(plain), 0);
  await plain.stop();
  const alone = await group.start({ ...BUCKET, brokerName: 'b' }, { ...ledger, dLegerPeers: peers[0]! }, plain);
  await group.until(async () => (await group.send(alone)) === 0);
  const { config, ledger: entries } = alone.internals.store;
  const disk = await restoredFrom(alone, '/store', { settings: config });
  const last = [entries!.endIndex, entries!.endTerm];
  await alone.stop();

  const restored = await group.start({ brokerName: 'b' }, { ...ledger, dLegerPeers: peers.join(';') }, on(disk));
  const { store } = restored.internals;
  assert.deepEqual([stored(restored), store.ledger!.endIndex, store.ledger!.endTerm], [2, ...last]);
  assert.deepEqual([store.replication.standing.isWaitOver, store.replication.standing.trust], [true, 'waiting']);
});
