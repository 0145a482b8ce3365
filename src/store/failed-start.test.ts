// A start that fails must leave nothing running, since the program that tried it lives on.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { FakeClock, silentLogger } from '../common/index.ts';
import { MemoryFileSystem } from '../io/index.ts';
import { MessageStore } from './index.ts';

const CONFIG = { storePathRootDir: '/store', mappedFileSizeCommitLog: 65_536, maxHashSlotNum: 16, maxIndexNum: 64 };

test('wherever the disk dies during the first start, the store makes no further attempt to use it', async () => {
  let failedStarts = 0;
  for (let changes = 0; ; changes++) {
    const clock = new FakeClock();
    const fs = new MemoryFileSystem({ clock, directories: ['/store'] });
    fs.powerOffAfter(changes);
    const store = await MessageStore.open(CONFIG, { fs, clock, logger: silentLogger }).catch(() => undefined);
    if (store !== undefined) break;
    failedStarts++;
    await setImmediate();
    const used: string[] = [];
    fs.onOperation = (operation, path) => used.push(`${operation} ${path}`);
    clock.advance(5000);
    await setImmediate();
    assert.deepEqual(used, [], `after ${changes} changes`);
  }
  assert.ok(failedStarts > 3);
});
