import assert from 'node:assert/strict';
import { test } from 'node:test';
import { extendChain } from '../cold/catalog.ts';
import { Catalog, emptyChain, packFolder } from '../cold/index.ts';
import { MemoryBucket } from '../target/memory-bucket.test.support.ts';
import { sweep } from './sweep.ts';

const goOn = async (): Promise<void> => {};

/** Stores a section of a repacked topic as the repacker does, and returns its key. The pending catalog is not saved. */
async function repack(bucket: MemoryBucket, pending: Catalog, topic: string): Promise<string> {
  const chain = pending.packs.get(topic) ?? emptyChain(packFolder(topic), 0, pending.nextPack);
  pending.packs.set(topic, chain);
  Object.assign(pending.begin(topic, 0, 0, 0), { packedEnd: 1, end: 1 });
  const key = extendChain(chain, '123', 100, 1);
  await bucket.put(key, Buffer.from(topic));
  return key;
}

const sectionsOf = ({ objects }: MemoryBucket): string[] =>
  [...objects.keys()].filter((key) => key.startsWith('cold/topics/'));

test("a deposed writer's sweep spares the sections of a topic that was repacked anew", async () => {
  const bucket = new MemoryBucket();
  const fenced = Catalog.empty('id', 1, 0).copy();
  const old = await repack(bucket, fenced, 'T');
  fenced.prune(() => 1, 0, 0);
  await fenced.save(bucket);
  const next = (await Catalog.load(bucket))!.copy();
  next.sweeps = [];
  await next.save(bucket);
  const anew = await repack(bucket, next.copy(), 'T');
  assert.notEqual(anew, old);
  await sweep(bucket, fenced, goOn);
  assert.deepEqual(sectionsOf(bucket), [anew]);
});

test('the sections of an attempt that was never saved are removed with the next file of the log', async () => {
  const bucket = new MemoryBucket();
  bucket.pageObjects = 2;
  const catalog = Catalog.empty('id', 1, 0).copy();
  const kept: string[] = [];
  for (let n = 0; n < 20; n++) kept.push(await repack(bucket, catalog, 'B'));
  const failed = catalog.copy();
  for (const topic of ['A', 'C', 'C', 'C']) await repack(bucket, failed, topic);
  catalog.shorten(catalog.log, 0, 0);
  await catalog.save(bucket);
  const { lists } = bucket.counts;
  await sweep(bucket, catalog, goOn);
  assert.deepEqual(sectionsOf(bucket), kept);
  assert.ok(bucket.counts.lists - lists < 10, 'the sections of B are not all listed');
});
