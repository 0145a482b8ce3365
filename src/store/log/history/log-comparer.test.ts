import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GantryError } from '../../../common/index.ts';
import type { LocalLog } from './local-log.ts';
import { LogComparer } from './log-comparer.ts';

test('a record in a damaged block is compared all the same, so that the slave can follow', async () => {
  const record = Buffer.alloc(100, 7);
  record.writeInt32BE(record.length);
  const readRaw: LocalLog['readRaw'] = (offset, target, done) => {
    const length = record.subarray(offset).copy(target);
    if (length === 0) return 0;
    queueMicrotask(() => done(new GantryError('STORE_DAMAGED', 'the block is corrupt'), length));
    return -1;
  };
  const store = { readRaw, config: { mappedFileSizeCommitLog: 4096 } };
  assert.equal(await new LogComparer(store, 0).matches(0, record), true);
  assert.equal(await new LogComparer(store, 0).matches(0, Buffer.from(record).fill(8, 50)), false);
});
