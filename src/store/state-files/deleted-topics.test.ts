import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nextTurn, silentLogger, systemClock } from '../../common/index.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import { DeletedTopics } from './deleted-topics.ts';

test('a save in slices that is abandoned at any moment leaves the disk as the memory is', async () => {
  const outcomes = new Set<boolean>();
  for (let pipeline = 0; !outcomes.has(true); pipeline++) {
    const fs = new MemoryFileSystem({ directories: ['/store'] });
    const deleted = DeletedTopics.load(fs, '/store', silentLogger);
    deleted.set(new Map([['old', 10]]), 0);
    const news = new Map(Array.from({ length: 2500 }, (_, i) => [`T${i}`, 20]));
    const saving = deleted.setInSlices(systemClock, news, 0).then(
      () => true,
      () => false,
    );
    for (let turn = 0; turn < pipeline; turn++) await nextTurn(systemClock);
    deleted.abandon();
    const isSaved = await saving;
    outcomes.add(isSaved);
    for (const one of [deleted, DeletedTopics.load(fs, '/store', silentLogger)]) {
      assert.deepEqual([one.endOf('old'), one.endOf('T0'), one.endOf('T2499')], isSaved ? [10, 20, 20] : [10, 0, 0]);
    }
  }
  assert.equal(outcomes.size, 2);
});
