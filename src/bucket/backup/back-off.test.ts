import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { Origin } from '../restore/restore.test.support.ts';
import { BucketError } from '../target/index.ts';

const MAX_LAG_MS = 10_000;

/** Lets an hour pass, and returns the number of PUTs in it. */
async function putsInAnHour({ bucket, clock }: Origin): Promise<number> {
  const { puts } = bucket.counts;
  for (let second = 0; second < 3600; second += 2) {
    clock.advance(2000);
    await turn();
  }
  return bucket.counts.puts - puts;
}

test('a bucket that refuses puts is tried about once a minute, and the backup goes on when it stops refusing', async (t) => {
  const origin = await Origin.start(t, MAX_LAG_MS);
  await origin.send(1);
  origin.bucket.before = (operation) => {
    if (operation === 'put') throw new BucketError('refusing', 'AccessDenied');
  };
  const puts = await putsInAnHour(origin);
  assert.ok(puts > 50 && puts < 75, `${puts} PUTs`);
  origin.bucket.before = undefined;
  await putsInAnHour(origin);
  assert.equal(origin.uploader.status.state, 'uploading');
});

test('a writer whose claims keep vanishing uploads its log less and less often', async (t) => {
  const origin = await Origin.start(t, MAX_LAG_MS);
  const { bucket } = origin;
  await origin.send(1);
  let markers = 0;
  bucket.before = (operation, key) => {
    if (operation === 'put' && key.startsWith('epochs/')) markers++;
    for (const marker of origin.keys('epochs/')) bucket.objects.delete(marker);
  };
  await putsInAnHour(origin);
  assert.ok(markers > 5 && markers < 16, `${markers} claims`);
});
