import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BucketError } from '../../../../bucket/target/index.ts';
import { BucketBrokers, FILE_BYTES } from './bucket-brokers.test.support.ts';

test('the finding of a failed index ends with the next file that is indexed, not with the backlog', async (t) => {
  const w = await BucketBrokers.start(t);
  await w.setTopic('T');
  let isFailing = true;
  /** Whether the finding stood when each catalog was stored. */
  const stood: boolean[] = [];
  w.bucket.before = (operation, key) => {
    if (operation !== 'put' || !key.includes('catalog')) return;
    if (isFailing) throw new BucketError('refusing', 'the catalog is refused');
    stood.push(w.findings().includes('cold-tier-failing'));
  };
  await w.fill('T', 8, { bytes: FILE_BYTES / 3 });
  await w.settle();
  isFailing = false;
  await w.cold.check();
  assert.deepEqual(stood.slice(0, 3), [true, false, false]);
});
