import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seedCount } from '../../src/common/seeds.test.support.ts';
import { runCompactionHistory } from './compaction-history.ts';

const SEEDS = seedCount(20);
/**
 * With seed 1074, a sync failed while files were being replaced, and what was taken in again went into the old ones.
 * With 2466, the name of a folder was never synced after its first sync had failed, and a power cut took it with
 * messages that the CommitLog no longer had.
 */
const FOUND_FAULTS = [1074, 2466];

test(`${SEEDS} histories of a compaction topic: the newest message of each key stays, and nothing else that it should not`, async () => {
  let compactions = 0;
  let files = 0;
  for (const seed of [...Array.from({ length: SEEDS }, (_, i) => i + 1), ...FOUND_FAULTS]) {
    try {
      const history = await runCompactionHistory(seed);
      compactions += history.compactions;
      files += history.files;
    } catch (error) {
      throw new Error(`seed ${seed}`, { cause: error });
    }
  }
  assert.ok(compactions > SEEDS / 4, `${compactions} compactions`);
  assert.ok(files > SEEDS / 10, `${files} files of the CommitLog removed`);
});

test('the sum of a history is the same in every time zone: only names of index files are of the local time', async () => {
  const before = process.env['TZ'];
  try {
    const sums: string[] = [];
    for (const zone of ['UTC', 'Asia/Tokyo', 'America/St_Johns']) {
      process.env['TZ'] = zone;
      sums.push((await runCompactionHistory(7)).digest);
    }
    assert.equal(new Set(sums).size, 1, sums.join());
  } finally {
    if (before === undefined) delete process.env['TZ'];
    else process.env['TZ'] = before;
  }
});
