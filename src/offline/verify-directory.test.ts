import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryFileSystem } from '../io/index.ts';
import { Store } from '../store/embedded/index.ts';
import { verifyStore } from './verify-directory.ts';

test('a store on another disk is checked without options', async () => {
  const fs = new MemoryFileSystem();
  const store = await Store.open('/store', { mappedFileSizeCommitLog: 8 << 20 }, { fs });
  await store.append({ topic: 'notes', body: 'hello' });
  await store.close();
  const { faults, records } = await verifyStore(fs, '/store');
  assert.deepEqual({ faults, records }, { faults: [], records: 1 });
});
