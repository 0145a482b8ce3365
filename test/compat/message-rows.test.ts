// A store in which a Java broker has kept the index and timed messages in RocksDB.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Group } from '../../src/broker/cluster/replication/role/group.test.support.ts';
import type { Broker } from '../../src/broker/index.ts';
import { DAY_MS } from '../../src/common/index.ts';
import type { MemoryFileSystem } from '../../src/io/index.ts';
import { type HexRows, loadRows } from '../../src/io/rocksdb/rows.test.support.ts';
import { type GoldenManifest, goldenFiles, goldenManifest, unpack } from './golden.ts';

const NAME = '550-rocksmessage';
const manifest = goldenManifest(NAME) as GoldenManifest & { rocksdbAfterJavaShutdown: { rocksdbstore: HexRows } };
const java = manifest.rocksdbAfterJavaShutdown.rocksdbstore;
const doneMs = java['timer']!.at(-1)![1]!;
const waiting = java['timer']!.filter(([key]) => key!.startsWith('00') && key! >= doneMs);

/** Starts a broker on the store, when all its timed messages are due. */
async function takeOver(t: TestContext, change: (fs: MemoryFileSystem) => unknown = () => {}) {
  const group = new Group(t);
  const fs = group.newDisk();
  unpack(fs, '/store', goldenFiles(NAME));
  await loadRows(fs, '/store/rocksdbstore', java);
  await change(fs);
  group.aheadMs = manifest.messages.at(-1)!.storeTimestamp + 30 * DAY_MS - group.peerClock.now();
  const sizes = Object.entries(manifest.brokerConf).filter(([key]) => /^(mappedFileSize|maxHash|maxIndex)/.test(key));
  const conf = Object.fromEntries(sizes.map(([key, value]) => [key, Number(value)]));
  const engines = { indexRocksDBEnable: true, indexFileWriteEnable: false, indexFileReadEnable: false };
  const broker: Broker = await group.start(conf, { ...conf, ...engines }, { internals: { fs } });
  assert.equal(fs.stat('/store/rocksdbstore'), undefined);
  return { broker, group };
}

test('the timed messages that Java has left are delivered, and no others', async (t) => {
  const { broker, group } = await takeOver(t);
  const { clock, timer } = broker.internals;
  await group.until(() => timer.position!.readMs > clock.now() - 5000);
  assert.ok(waiting.length > 0);
  assert.equal(timer.statistics.delivered, waiting.length);
});

test('with a corrupt position in the database, the timed messages are taken from the log', async (t) => {
  const timer = [...java['timer']!.slice(0, -1), [java['timer']!.at(-1)![0]!, '00']];
  const { broker, group } = await takeOver(t, (fs) => loadRows(fs, '/store/rocksdbstore', { ...java, timer }));
  await group.until(() => broker.internals.timer.statistics.delivered >= waiting.length);
  assert.match(group.logger.texts('error').join(), /rocksdbstore: the row \w+ of the family timer is invalid/);
});

test('every message that only the index in RocksDB has known is found by its id', async (t) => {
  const { broker } = await takeOver(t, (fs) => fs.removeTree('/store/index'));
  const withId = manifest.messages.filter(({ topic, uniqKey }) => topic.startsWith('Golden') && uniqKey);
  assert.ok(withId.length > 100);
  for (const { topic, uniqKey } of withId) {
    const { records } = await broker.internals.store.queryMessage(topic, uniqKey!, 1, 0, Number.MAX_SAFE_INTEGER, 'U');
    assert.equal(records.length, 1, `${uniqKey} of ${topic}`);
  }
});
