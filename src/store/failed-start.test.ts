// A start that fails must leave nothing running, since the program that tried it lives on.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { CollectingLogger, FakeClock, silentLogger } from '../common/index.ts';
import { MemoryFileSystem } from '../io/index.ts';
import { MessageStore } from './index.ts';
import { StoreCheckpoint } from './log/checkpoint/store-checkpoint.ts';
import { QueueLoader } from './recovery/startup/queue-loader.ts';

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

test('if closing fails too, a failed start still closes the rest, and reports its own error', async (t) => {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const fs = new MemoryFileSystem({ clock, directories: ['/store'] });
  t.mock.method(QueueLoader.prototype, 'load', () => Promise.reject(new Error('the queues cannot be read')));
  const closes = [StoreCheckpoint, QueueLoader].map(({ prototype }) =>
    t.mock.method(prototype, 'close', () => {
      throw new Error('a file cannot be closed');
    }),
  );
  await assert.rejects(MessageStore.open(CONFIG, { fs, clock, logger }), { message: 'the queues cannot be read' });
  for (const close of closes) assert.equal(close.mock.callCount(), 1);
  assert.deepEqual(logger.texts('error'), Array(2).fill('while giving up the start: a file cannot be closed'));
});
