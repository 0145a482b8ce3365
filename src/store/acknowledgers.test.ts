import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryFileSystem } from '../io/index.ts';
import { withAcknowledgers } from './acknowledgers.ts';
import { MessageStore } from './message-store.ts';
import { defaultStoreConfig, type MessageStoreConfig } from './store-config.ts';

function configOf(written: Partial<MessageStoreConfig>): MessageStoreConfig {
  return withAcknowledgers({ ...defaultStoreConfig('/store'), ...written }, (key) => key in written);
}

test('a send waits for replicas unless the user has written otherwise', () => {
  const rows: Array<[Partial<MessageStoreConfig>, copies: number, isAll: boolean]> = [
    [{}, 1, false],
    [{ brokerRole: 'SLAVE' }, 1, false],
    [{ brokerRole: 'SYNC_MASTER' }, 2, false],
    [{ brokerRole: 'SYNC_MASTER', inSyncReplicas: 1 }, 1, false],
    [{ brokerRole: 'SYNC_MASTER', inSyncReplicas: 3 }, 3, false],
    [{ brokerRole: 'SYNC_MASTER', enableDLegerCommitLog: true }, 1, false],
    [{ brokerRole: 'SYNC_MASTER', enableControllerMode: true }, 1, true],
    [{ enableControllerMode: true, inSyncReplicas: 2 }, 2, false],
    [{ enableControllerMode: true, allAckInSyncStateSet: false }, 1, false],
    [{ enableControllerMode: true, inSyncReplicas: 2, allAckInSyncStateSet: true }, 2, true],
  ];
  for (const [written, ...expected] of rows) {
    const { allAckInSyncStateSet, inSyncReplicas } = configOf(written);
    assert.deepEqual([inSyncReplicas, allAckInSyncStateSet], expected, JSON.stringify(written));
  }
});

test('a SYNC_MASTER still needs its slave while it copies its log back as a slave', () => {
  const config = configOf({ brokerRole: 'SYNC_MASTER' });
  config.brokerRole = 'SLAVE';
  assert.equal(config.inSyncReplicas, 2);
});

test('a MessageStore has the safe defaults', async (t) => {
  const given = { storePathRootDir: '/store', brokerRole: 'SYNC_MASTER', maxHashSlotNum: 16, maxIndexNum: 64 } as const;
  const store = await MessageStore.open(given, { fs: new MemoryFileSystem() });
  t.after(() => store.close());
  assert.deepEqual([store.config.flushDiskType, store.config.inSyncReplicas], ['SYNC_FLUSH', 2]);
});
