import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Catalog } from '../../bucket/index.ts';
import { MemoryBucket } from '../../bucket/target/memory-bucket.test.support.ts';
import { repackedTopicsText } from './repacked-topics.ts';

test('the topics whose older messages a restore leaves in the bucket are named', async () => {
  const bucket = new MemoryBucket();
  assert.equal(await repackedTopicsText(bucket, 'ours'), undefined);
  const catalog = Catalog.empty('ours', 1, 0).copy();
  for (let n = 0; n < 12; n++) catalog.packs.set(`T${n}`, { ...catalog.log, folder: `cold/topics/T${n}/` });
  await catalog.save(bucket);
  assert.match((await repackedTopicsText(bucket, 'ours'))!, /of T0, T1, .*T9 and 2 other topics .* not restored/);
  assert.equal(await repackedTopicsText(bucket, 'another'), undefined);
  for (const key of bucket.objects.keys()) bucket.objects.set(key, Buffer.from('damaged'));
  assert.match((await repackedTopicsText(bucket, 'ours'))!, /not known.*cold\/catalog/);
});
