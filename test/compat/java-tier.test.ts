// Gantry on a store and a tier that RocketMQ 5.5.0 has written. The first two files of the log are gone, so the older
// half of the messages lies only in the tier. test/interop/scenarios/java-tier.ts makes the fixture.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { type TestContext, test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { Group } from '../../src/broker/cluster/replication/role/group.test.support.ts';
import { Broker } from '../../src/broker/index.ts';
import { type Bucket, readTierList, restoreStore } from '../../src/bucket/index.ts';
import { MemoryBucket } from '../../src/bucket/target/memory-bucket.test.support.ts';
import { checkTier } from '../../src/cli/migration/tier-check.ts';
import { readBrokerSettings } from '../../src/common/config/index.ts';
import { FakeClock, silentLogger, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { MemoryFileSystem, writeWhole } from '../../src/io/index.ts';
import { decodeMessages } from '../../src/message/index.ts';
import { type ExtFields, RemotingClient, RequestCode, ResponseCode } from '../../src/remoting/index.ts';
import type { MessageStore } from '../../src/store/index.ts';
import { overwrite, packed, readTar, sha256, unpack } from './golden.ts';

const FILES = readTar(gunzipSync(readFileSync('test/fixtures/550-tier.tar.gz')));
interface JavaMessage {
  queueId: number;
  queueOffset: number;
  bodySha256: string;
  storeTimestamp: string;
  properties: Record<string, string>;
}
const MESSAGES = (JSON.parse(Buffer.from(FILES.get('messages.json')!).toString()) as Array<[string, JavaMessage]>).map(
  ([, message]) => message,
);
const inQueue = (id: number): JavaMessage[] => MESSAGES.filter(({ queueId }) => queueId === id);
const timeOf = ({ storeTimestamp }: JavaMessage): number => Number(storeTimestamp);
const LAST_MS = Math.max(...MESSAGES.map(timeOf));
const HOUR_MS = 3_600_000;
const FIRST_LOG = '/j/tier/80ebd668_InteropCluster/tiered/Tiered/0/COMMIT_LOG/cfcd208400000000000000000000';
const CONFIG = {
  brokerClusterName: 'InteropCluster',
  brokerName: 'tiered',
  messageStorePlugIn: 'org.apache.rocketmq.tieredstore.TieredMessageStore',
  tieredBackendServiceProvider: 'org.apache.rocketmq.tieredstore.provider.PosixFileSegment',
  tieredStoreFilePath: '/j/tier',
  tieredStoreIndexFileMaxHashSlotNum: 50,
};

function javasDisk(): MemoryFileSystem {
  const fs = new MemoryFileSystem({ clock: systemClock });
  unpack(fs, '/j', FILES);
  return fs;
}

/** Returns a disk that has the tier, but no store. */
function newDisk(): MemoryFileSystem {
  const fs = new MemoryFileSystem({ clock: systemClock });
  unpack(fs, '/j', new Map([...FILES].filter(([name]) => name.startsWith('tier/'))));
  return fs;
}

async function takeOver(
  t: TestContext,
  fs = javasDisk(),
  { bucket, namesrvAddrs = '', brokerId = 0 }: { bucket?: Bucket; namesrvAddrs?: string; brokerId?: number } = {},
) {
  const clock = new FakeClock(LAST_MS + HOUR_MS);
  const broker = await Broker.start({
    namesrvAddrs,
    haPort: 0,
    config: {
      ...CONFIG,
      brokerId,
      slaveReadEnable: true,
      gantrySlaveSyncInterval: 30,
      listenPort: 0,
      mappedFileSizeTimerLog: 65_536,
      gantryBucket: bucket ? 'file:///b' : '',
    },
    storeConfig: {
      storePathRootDir: '/j/store',
      mappedFileSizeCommitLog: 65_536,
      mappedFileSizeConsumeQueue: 2000,
      maxHashSlotNum: 100,
      maxIndexNum: 400,
      fileReservedTime: 1_000_000,
      gantrySelfRepair: false,
      brokerRole: brokerId === 0 ? 'ASYNC_MASTER' : 'SLAVE',
    },
    host: '127.0.0.1',
    deps: { fs, clock, peerClock: systemClock, logger: silentLogger, ...(bucket && { bucket }) },
  });
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => Promise.all([client.close(), broker.stop()]));
  const ask = (code: number, ext: ExtFields) => client.invoke(broker.address, code, ext, null, 60_000);
  const pull = (queueId: number, queueOffset: number) => {
    const rest = { sysFlag: 4, subscription: '*', subVersion: 0, commitOffset: 0, suspendTimeoutMillis: 0 };
    const queue = { consumerGroup: 'G', topic: 'Tiered', queueId, queueOffset, maxMsgNums: 32 };
    return ask(RequestCode.PULL_MESSAGE, { ...queue, ...rest });
  };
  const drain = async (queueId: number) => {
    const found = [];
    for (let offset = 0; offset < inQueue(queueId).length;) {
      const { body, ext } = await pull(queueId, offset);
      found.push(...decodeMessages(body));
      assert.ok(Number(ext['nextBeginOffset']) > offset, `the queue ends at ${offset}`);
      offset = Number(ext['nextBeginOffset']);
    }
    return found;
  };
  const findings = () => broker.internals.findings.list().map(({ id }) => id);
  return { fs, clock, broker, store: broker.internals.store, ask, pull, drain, findings };
}

test('every message is pulled as Java stored it, and the tier stays as it is', async (t) => {
  const { fs, broker, store, drain, findings } = await takeOver(t);
  const before = packed(fs, '/j/tier');
  assert.ok(store.older.localMin('Tiered', 0) > 40);
  for (const queueId of [0, 1]) {
    assert.deepEqual(
      (await drain(queueId)).map((one) => [
        one.queueOffset,
        sha256(one.body),
        one.storeTimestamp,
        one.properties.get('KEYS'),
      ]),
      inQueue(queueId).map((one) => [one.queueOffset, one.bodySha256, timeOf(one), one.properties['KEYS']]),
    );
  }
  assert.ok(findings().includes('java-tier'));
  await broker.stop();
  assert.deepEqual(packed(fs, '/j/tier'), before);
});

test('pops, send-backs, and look-ups by time and key reach the tier', async (t) => {
  const { clock, store, ask, pull } = await takeOver(t);
  const popping = { consumerGroup: 'P', topic: 'Tiered', queueId: 1, maxMsgNums: 3, initMode: 0 };
  const popped = await ask(RequestCode.POP_MESSAGE, {
    ...popping,
    invisibleTime: HOUR_MS,
    pollTime: 60_000,
    bornTime: Math.max(Date.now(), clock.now()),
  });
  assert.deepEqual(
    decodeMessages(popped.body).map(({ queueOffset }) => queueOffset),
    [0, 1, 2],
  );

  const [message] = decodeMessages((await pull(1, 7)).body);
  const back = { group: 'G', offset: message!.physicalOffset, delayLevel: -1, maxReconsumeTimes: 1 };
  assert.equal((await ask(RequestCode.CONSUMER_SEND_MSG_BACK, back)).code, ResponseCode.SUCCESS);
  assert.deepEqual(await store.recordAt(message!.physicalOffset + 1), undefined);
  await until(() => store.maxOffsetInQueue('%DLQ%G', 0) === 1);
  const { records: dead } = await store.queryMessage('%DLQ%G', 't-all', 1, 0, Number.MAX_SAFE_INTEGER, 'K');
  assert.equal(decodeMessages(dead[0]!)[0]!.properties.get('index'), message!.properties.get('index'));

  for (const wanted of MESSAGES) {
    const first = inQueue(wanted.queueId).find((one) => timeOf(one) >= timeOf(wanted))!;
    assert.equal(await store.offsetInQueueByTime('Tiered', wanted.queueId, timeOf(wanted), 'LOWER'), first.queueOffset);
    for (const key of [wanted.properties['KEYS']!.split(' ')[0]!, wanted.properties['UNIQ_KEY']!]) {
      const { records } = await store.queryMessage('Tiered', key, 32, timeOf(wanted), timeOf(wanted), 'K');
      assert.deepEqual(
        records.map((record) => decodeMessages(record)[0]!.queueOffset),
        [wanted.queueOffset],
        key,
      );
    }
  }
});

test('messages expire file by file, as in Java', async (t) => {
  const { clock, store } = await takeOver(t);
  // The first file of the queue holds 17 messages.
  clock.jump(timeOf(inQueue(0)[16]!) + 1 + 72 * HOUR_MS - 60_000 - clock.now());
  clock.advance(60_000);
  await until(() => store.minOffsetInQueue('Tiered', 0) === 17);
  clock.advance(60_000);
  await until(() => store.minOffsetInQueue('Tiered', 0) === store.older.localMin('Tiered', 0));
});

test('a damaged message is left out and named, and a consumer waits for a file that is away', async (t) => {
  const { fs, pull, drain, findings } = await takeOver(t);
  fs.rename(FIRST_LOG, '/away');
  assert.ok(![ResponseCode.SUCCESS, ResponseCode.PULL_OFFSET_MOVED].includes((await pull(0, 0)).code as 0));
  assert.ok(findings().includes('java-tier-unreadable'));
  fs.rename('/away', FIRST_LOG);
  overwrite(fs, FIRST_LOG, 1138 + 500, Buffer.from('damage'));
  const offsets = (await drain(0)).map(({ queueOffset }) => queueOffset);
  assert.deepEqual(
    offsets,
    inQueue(0)
      .map(({ queueOffset }) => queueOffset)
      .toSpliced(1, 1),
  );
  assert.ok(findings().includes('java-tier-damaged'));
});

test('the messages of a deleted topic do not come back, also after a restart', async (t) => {
  const first = await takeOver(t);
  const [message] = decodeMessages((await first.pull(0, 0)).body);
  await first.store.deleteTopics(['Tiered']);
  assert.equal(await first.store.recordAt(message!.physicalOffset), undefined);
  await first.broker.stop();
  const { store } = await takeOver(t, first.fs);
  assert.equal(await store.recordAt(message!.physicalOffset), undefined);
});

test('a restored store reads the tier, because the backup has the list of its files', async (t) => {
  const bucket = new MemoryBucket();
  const first = await takeOver(t, javasDisk(), { bucket });
  await first.broker.internals.backup!.uploader.uploadNow();
  await first.broker.stop();
  const fs = newDisk();
  await restoreStore(bucket, '/j/store', {}, { fs, clock: first.clock, logger: silentLogger });
  const { drain } = await takeOver(t, fs);
  assert.equal((await drain(0)).length, inQueue(0).length);
});

/** Starts a slave on a new disk, and returns when it has copied the log and the state of `master`. */
async function withNewSlave(t: TestContext, prepare: (store: MessageStore) => unknown) {
  const namesrvAddrs = await new Group(t).namesrvAddr();
  const master = await takeOver(t, javasDisk(), { namesrvAddrs });
  await prepare(master.store);
  const slave = await takeOver(t, newDisk(), { namesrvAddrs, brokerId: 1 });
  const isCopied = () =>
    !slave.broker.internals.state.lacksSnapshot && slave.store.watermarks.dispatched === master.store.watermarks.wrote;
  await until(isCopied, { step: () => slave.clock.advance(10) });
  return slave;
}

test('a new replica gets the list, and reads the tier at once and as the next master', async (t) => {
  const slave = await withNewSlave(t, () => {});
  assert.equal((await slave.drain(0)).length, inQueue(0).length);
  assert.ok(!slave.findings().includes('java-tier-unreadable'));
  await slave.broker.stop();
  assert.equal((await (await takeOver(t, slave.fs)).drain(0)).length, inQueue(0).length);
});

test('with the list it learns which topics of the tier were deleted', async (t) => {
  const slave = await withNewSlave(t, (store) => store.deleteTopics(['Tiered']));
  const notes = slave.broker.internals.findings.list().map(({ text }) => text);
  assert.match(notes.join(), /The tiered storage that a Java broker wrote has no messages left/);
});

for (const isRewritten of [false, true]) {
  const outcome = isRewritten ? 'ignores it if Java has written the topic again' : 'adopts it';
  test(`if only the master's tier remembers a deletion, a slave with a list ${outcome}`, async (t) => {
    const first = await takeOver(t);
    const [message] = decodeMessages((await first.pull(0, 0)).body);
    await first.broker.stop();
    const { id } = readTierList(first.fs, '/j/store', first.broker.internals.config).topics.get('Tiered')!;
    const deleted = [['Tiered', isRewritten ? id + 1 : id]];
    writeWhole(first.fs, '/j/store/gantry/java-tier.json', JSON.stringify({ version: 1, deleted }));
    const namesrvAddrs = await new Group(t).namesrvAddr();
    const master = await takeOver(t, first.fs, { namesrvAddrs });
    const fields = { topic: 'Later', defaultTopic: 'TBW102', perm: 6, topicFilterType: 'SINGLE_TAG' };
    await master.ask(RequestCode.UPDATE_AND_CREATE_TOPIC, { ...fields, readQueueNums: 1, writeQueueNums: 1 });
    const slave = await takeOver(t, javasDisk(), { namesrvAddrs, brokerId: 1 });
    await until(() => slave.broker.internals.topics.has('Later'), { step: () => slave.clock.advance(10) });
    await slave.broker.stop();
    const { store } = await takeOver(t, slave.fs);
    assert.equal((await store.recordAt(message!.physicalOffset)) !== undefined, isRewritten);
  });
}

test('a store without the list of the tier says so, and does not advise to remove the files', async (t) => {
  const fs = new MemoryFileSystem({ clock: systemClock });
  unpack(fs, '/j', new Map([...FILES].filter(([name]) => !name.includes('tieredStoreMetadata'))));
  const { broker } = await takeOver(t, fs);
  const findings = broker.internals.findings.list().filter(({ id }) => id.startsWith('java-tier'));
  assert.deepEqual(
    findings.map(({ severity }) => severity),
    ['error'],
  );
  assert.match(findings[0]!.text, /lacks \/j\/store\/config\/tieredStoreMetadata.json/);
});

test('every lost file of the tier is named', async (t) => {
  const lost = [...FILES.keys()].filter(
    (name) => name.includes('Tiered/0/COMMIT_LOG/c') || name.includes('Tiered/1/COMMIT_LOG/c'),
  );
  const fs = new MemoryFileSystem({ clock: systemClock });
  unpack(fs, '/j', new Map([...FILES].filter(([name]) => !lost.includes(name))));
  const { broker } = await takeOver(t, fs);
  const { text } = broker.internals.findings.list().find(({ id }) => id === 'java-tier-unreadable')!;
  assert.ok(lost.length > 1 && lost.every((name) => text.includes(name)), text);
});

test('the check of a migration names the tier, the way back, and files that are missing', async (t) => {
  const fs = javasDisk();
  const text = Object.entries(CONFIG)
    .map(([key, value]) => `${key}=${value}\n`)
    .join('');
  const settings = readBrokerSettings({ file: { path: 'broker.conf', text } });
  const check = (given = settings) => checkTier({ fs, root: '/j/store' }, given);
  assert.match(check().carriesOver[0]!, /in the tier, in 2 queues/);
  assert.match(check().findings[1]!.text, /On the way back/);
  const plain = readBrokerSettings({ file: { path: 'broker.conf', text: '' } });
  assert.equal(check(plain).findings[0]!.severity, 'warning');
  fs.remove(FIRST_LOG);
  assert.match(check().findings[0]!.text, /lacks 1 file/);
  for (const end of ['', '.bak']) {
    writeWhole(fs, `/j/store/config/tieredStoreMetadata.json${end}`, '{"topicMetadataTable":7}');
  }
  assert.match(check().findings[0]!.text, /topicMetadataTable/);
  await assert.rejects(takeOver(t, fs), { code: 'CONFIG_FILE' });
});

for (const wasDeletedBefore of [false, true]) {
  const outcome = wasDeletedBefore ? 'leaves an earlier deletion in force' : 'brings back the messages of the tier';
  test(`undoing a deletion that the master lacks ${outcome}`, async (t) => {
    const deposed = await takeOver(t);
    const [message] = decodeMessages((await deposed.pull(0, 0)).body);
    await deposed.store.deleteTopics(['Tiered']);
    await deposed.broker.stop();
    const fs = javasDisk();
    if (wasDeletedBefore) {
      const { id } = readTierList(fs, '/j/store', deposed.broker.internals.config).topics.get('Tiered')!;
      await (await takeOver(t, fs)).broker.stop();
      writeWhole(fs, '/j/store/gantry/java-tier.json', JSON.stringify({ version: 1, deleted: [['Tiered', id]] }));
    }
    const namesrvAddrs = await new Group(t).namesrvAddr();
    await takeOver(t, fs, { namesrvAddrs });
    const slave = await takeOver(t, deposed.fs, { namesrvAddrs, brokerId: 1 });
    const isUndone = () => slave.store.deletedBelow('Tiered') === 0 && !slave.broker.internals.state.lacksSnapshot;
    await until(isUndone, { step: () => slave.clock.advance(10) });
    assert.equal((await slave.store.recordAt(message!.physicalOffset)) === undefined, wasDeletedBefore);
    await slave.broker.stop();
    const { store } = await takeOver(t, slave.fs);
    assert.equal((await store.recordAt(message!.physicalOffset)) === undefined, wasDeletedBefore);
  });
}
