import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { after, test } from 'node:test';
import { Broker } from '../../broker/index.ts';
import { readBrokerSettings } from '../../common/config/index.ts';
import { CollectingLogger, SeededRandom } from '../../common/index.ts';
import { lockStore, MemoryFileSystem, nodeFileSystem } from '../../io/index.ts';
import { crashDisk } from '../../testing/crash.ts';
import { brokerNameInTopics, defaultStoreConfig, MessageStore, PutMessageStatus, PutResult } from '../index.ts';
import { diskLimits } from '../write/pipeline/disk-monitor.ts';
import { putRequest } from '../write/put/put-request.test.support.ts';
import { Store, type StoreMessage } from './index.ts';

const SMALL = {
  mappedFileSizeCommitLog: 1 << 16,
  mappedFileSizeConsumeQueue: 2000,
  maxHashSlotNum: 100,
  maxIndexNum: 4000,
};
const base = mkdtempSync(`${tmpdir()}/gantry-embedded-`);
after(() => rmSync(base, { recursive: true }));

async function bodies(messages: AsyncIterable<StoreMessage> | StoreMessage[]): Promise<string[]> {
  const all = [];
  for await (const { body } of messages) all.push(body.toString());
  return all;
}

test('what append has acknowledged survives a power failure, and is found by offset, key, id and time', async () => {
  const fs = new MemoryFileSystem();
  const logger = new CollectingLogger();
  const before = await Store.open('/store', SMALL, { fs, logger });
  const texts = Array.from({ length: 1000 }, (_, i) => `näme ${i}`);
  const places = await Promise.all(texts.map((body, i) => before.append({ topic: 't', body, keys: ['all', `k${i}`] })));
  const [other] = await before.append([
    { topic: 't', queueId: 3, body: Buffer.of(1), tags: 'x', properties: { a: 'b' } },
  ]);
  const store = await Store.open('/store', SMALL, { fs: crashDisk(fs, 'power cut', new SeededRandom(1)), logger });
  assert.deepEqual(await bodies(store.read('t')), texts);
  assert.deepEqual(await bodies(store.read('t', { from: 998 })), texts.slice(998));
  assert.deepEqual(await bodies(store.read('unknown')), []);
  assert.deepEqual(await bodies(await store.findByKey('t', 'k17')), ['näme 17']);
  assert.deepEqual(await bodies(await store.findByKey('t', 'all')), texts);
  for (const { id, offset } of places) assert.equal((await store.findById(id))?.offset, offset);
  const found = await store.findByTime('t', new Date(other!.storeTimestamp), 3);
  assert.deepEqual([found?.id, found?.tags, found?.properties], [other!.id, 'x', { a: 'b' }]);
  assert.equal(await store.findByTime('t', other!.storeTimestamp + 1, 3), undefined);
  await store.close();
});

test('a follower gets new messages, and ends with its signal or the store', async () => {
  const store = await Store.open(`${base}/follow`, SMALL);
  const abort = new AbortController();
  const followers = [store.follow('t', { signal: abort.signal }), store.follow('t')];
  const firsts = followers.map((follower) => follower.next());
  const { id } = await store.append({ topic: 't', body: 'one' });
  for (const first of firsts) assert.equal((await first).value?.id, id);
  const [aborted, closed] = followers.map(bodies);
  await store.append({ topic: 'other', body: 'two' });
  abort.abort();
  assert.deepEqual(await aborted, []);
  const last = store.append({ topic: 'other', body: 'three' });
  await store.close();
  assert.deepEqual([await closed, (await last).offset], [[], 1]);
  await assert.rejects(store.append({ topic: 't', body: 'late' }), { code: 'STORE_CLOSED' });
});

test('a list with a malformed message is refused as a whole', async () => {
  const store = await Store.open(`${base}/malformed`, { ...SMALL, maxMessageSize: 100 });
  const good = { topic: 't', body: 'x' };
  const slips = [
    { topic: undefined },
    { topic: '../t' },
    { body: 7 },
    { body: 'ä'.repeat(51) },
    { queueId: -1 },
    { key: 'k' },
    { keys: 'a b' },
    { properties: { n: 1 } },
    { properties: { DELAY: '1' } },
  ];
  for (const slip of slips) {
    await assert.rejects(store.append([good, { ...good, ...slip } as never]), { code: 'MESSAGE' });
  }
  assert.equal((await store.append(good)).offset, 0);
  await store.close();
});

test('put refuses a malformed request, and open checks its settings', async () => {
  const logger = new CollectingLogger();
  const open = (more: object) => MessageStore.open({ ...SMALL, ...more, storePathRootDir: `${base}/raw` }, { logger });
  for (const wrong of [{ flushDiskType: 'sync' }, { maxMessageSize: Number.NaN }, { fileReservedTime: -1 }]) {
    await assert.rejects(open(wrong), { code: 'CONFIG_VALUE' });
  }
  const store = await open({ flushDiskType: 'sync_flush', flushDiskTyp: 1, diskSpaceWarningLevelRatio: 98 });
  assert.equal(store.config.flushDiskType, 'SYNC_FLUSH');
  assert.match(logger.texts('warn').join(), /taken as "SYNC_FLUSH".*did you mean flushDiskType.*98 counts as 90/);
  const result = new PutResult();
  for (const slip of [
    { bodyEnd: 0 },
    { bodyEnd: 9 },
    { body: 'abc' },
    { topic: 'u' },
    { queueId: '0' },
    { bornHost: Buffer.of() },
  ]) {
    store.put(Object.assign(putRequest('t', 'abc'), slip), result);
    assert.equal(result.status, PutMessageStatus.MESSAGE_ILLEGAL, JSON.stringify(slip));
  }
  assert.equal(store.watermarks.wrote, 0);
  await store.close();
});

test('every way of opening takes the lock, and a broker keeps its name', async () => {
  const storeConfig = { ...SMALL, storePathRootDir: `${base}/locked` };
  const root = storeConfig.storePathRootDir;
  const start = (config = {}) => Broker.start({ storeConfig, host: '127.0.0.1', config: { listenPort: 0, ...config } });
  const first = await start({ brokerName: 'first' });
  await assert.rejects(Store.open(root, SMALL), { code: 'STORE_LOCKED' });
  first.internals.topics.persist();
  await first.stop();
  const logger = new CollectingLogger();
  const fs = { ...nodeFileSystem, lock: () => lockStore(root, { recordLocks: null }) };
  const store = await MessageStore.open(storeConfig, { fs, logger });
  assert.match(logger.texts('warn').join(), /the lock of .* does not keep out/);
  await assert.rejects(start(), { code: 'STORE_LOCKED' });
  await store.close();
  const second = await start();
  await second.stop();
  assert.deepEqual([second.internals.config.brokerName, brokerNameInTopics(fs, root)], ['first', 'first']);
});

test('free bytes raise only the limits that nobody has lowered, and a capped change says so', () => {
  const config = { ...defaultStoreConfig('/'), gantryDiskMinFreeBytes: 2 };
  const limits = (bytes: number, more = {}) => {
    const { forced, full } = diskLimits({ config: { ...config, ...more }, isGiven: () => true }, bytes, 0);
    return [forced, full];
  };
  assert.deepEqual(limits(500), [0.992, 0.996]);
  for (const bytes of [10, 0, -1]) assert.deepEqual(limits(bytes), [0.85, 0.9]);
  assert.deepEqual(limits(500, { gantryDiskMinFreeBytes: 0 }), [0.85, 0.9]);
  assert.deepEqual(limits(500, { diskSpaceCleanForciblyRatio: 50, gantryDiskFullRatio: 0.6 }), [0.5, 0.6]);
  const remark = (value: string) =>
    readBrokerSettings({}).plan([{ key: 'diskSpaceWarningLevelRatio', value }], 'a test').remark;
  assert.match(remark('98')!, /counts as 90.*gantryDiskFullRatio/);
  assert.equal(remark('90'), undefined);
});
