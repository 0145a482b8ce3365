// ConsumeQueues and index built again from the CommitLog alone must be Java's files, byte for byte, names of index files apart.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultBrokerConfig } from '../../src/broker/base/broker-config.ts';
import { ConsumerFilterManager } from '../../src/broker/state/filter/consumer-filter-manager.ts';
import { FakeClock, onlyLogging, silentLogger } from '../../src/common/index.ts';
import type { FilterBits } from '../../src/store/index.ts';
import { FILE_STORES, goldenFiles, goldenManifest, packed } from './golden.ts';
import { filesBelow, goldenDisk, openStore, ROOT, unitsInFiles, withoutIndexNames } from './open-store.ts';

const KINDS = ['consumequeue', 'consumequeue_ext', 'batchconsumequeue'];

function assertSameFiles(actual: Map<string, Uint8Array>, expected: Map<string, Uint8Array>): void {
  assert.deepEqual([...actual.keys()].sort(), [...expected.keys()].sort());
  for (const [path, bytes] of expected) assert.ok(Buffer.from(bytes).equals(Buffer.from(actual.get(path)!)), path);
}

for (const name of FILE_STORES) {
  test(`${name}: ConsumeQueues and index are built again as Java built them`, async () => {
    const manifest = goldenManifest(name);
    const fs = goldenDisk(name);
    for (const folder of [...KINDS, 'index']) fs.removeTree(`${ROOT}/${folder}`);
    const { store } = await openStore(fs, manifest.brokerConf);
    assert.equal(store.watermarks.dispatched, manifest.endOfData);
    await store.close();
    // What a killed broker had not dispatched yet is in the queues that Java recovered.
    const killed = name.endsWith('-crash');
    const java = goldenFiles(killed ? `${name}-recovered` : name);
    const rebuilt = filesBelow(packed(fs, ROOT), ...KINDS);
    const expected = filesBelow(java, ...KINDS);
    // Filter bits need the expressions of the consumers of that time; without them ext units are shorter and lie elsewhere.
    const withBits = name === '550-ext' ? ['GoldenExt'] : [];
    for (const files of [rebuilt, expected]) {
      for (const path of [...files.keys()]) {
        if (withBits.some((topic) => path.includes(`/${topic}/`))) files.delete(path);
      }
    }
    assert.ok(expected.size > 0);
    assertSameFiles(rebuilt, expected);
    for (const queue of manifest.javaAfterStart!.queues.filter(({ topic }) => withBits.includes(topic))) {
      const units = unitsInFiles(fs, queue, queue.minOffset, queue.maxOffset);
      const bare = queue.units!.map((unit) => [
        ...unit.slice(0, 4),
        String(unit[4]).replace(/size=34|bitMapSize=14|filterBitMap=.*(?=})/g, (text) =>
          text.startsWith('filter') ? 'filterBitMap=null' : text.replace('34', '20').replace('14', '0'),
        ),
      ]);
      assert.deepEqual(units, bare);
    }
    // Java's recovered index has one message twice, and before 5.5 tags were no keys: index-rebuild.test.ts compares what can be compared.
    if (killed || manifest.rocketmqVersion !== '5.5.0') return;
    assertSameFiles(
      filesBelow(withoutIndexNames(packed(fs, ROOT)), 'index'),
      filesBelow(withoutIndexNames(java), 'index'),
    );
  });
}

test('550-ext: filter bits are worked out again as Java worked them out', async () => {
  const fs = goldenDisk('550-ext');
  for (const folder of [...KINDS, 'index']) fs.removeTree(`${ROOT}/${folder}`);
  const environment = { fs, clock: new FakeClock(), ...onlyLogging(silentLogger), folder: `${ROOT}/config` };
  const filters = new ConsumerFilterManager(environment, { ...defaultBrokerConfig(), enableCalcFilterBitMap: true });
  filters.load();
  const bits: FilterBits = (topic, bytes, start, end) => filters.bitsOf(topic, bytes, start, end);
  const { store } = await openStore(fs, goldenManifest('550-ext').brokerConf, {}, bits);
  await store.close();
  const ext = (files: Map<string, Uint8Array>) =>
    new Map([...filesBelow(files, 'consumequeue_ext')].filter(([path]) => path.includes('/GoldenExt/')));
  const expected = ext(goldenFiles('550-ext'));
  assert.ok(expected.size > 0);
  assertSameFiles(ext(packed(fs, ROOT)), expected);
});
