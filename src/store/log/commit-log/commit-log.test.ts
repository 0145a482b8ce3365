import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { FakeClock } from '../../../common/index.ts';
import { reaching } from '../../../common/marks.test.support.ts';
import { until } from '../../../common/until.test.support.ts';
import { simulatedCopyLane } from '../../../io/copy-lane.test.support.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import { append, MIB, openLog } from './commit-log.test.support.ts';

test('a flood of 1 MiB batches goes through memory that is used again', async () => {
  const log = await openLog();
  const used = new Set<ArrayBufferLike>();
  for (let i = 0; i < 100; i++) used.add(append(log, 1.2 * MIB));
  assert.ok(used.size <= 6, `${used.size} buffers`);
  assert.equal(log.committed, log.wrote);
});

test('a disk that stalls, so that one write follows the other off the loop, does not hold the memory of what is written', async () => {
  const clock = new FakeClock();
  const log = await openLog(undefined, undefined, clock);
  log.writeTiming.noteSlow(clock.monotonic() - 100);
  assert.equal(log.writeTiming.mayWrite, false);
  const used = new Set<ArrayBufferLike>();
  for (let i = 0; i < 100; i++) {
    used.add(append(log, 1.2 * MIB));
    assert.ok(log.committed < log.wrote, 'a write is under way');
    await turn();
  }
  assert.ok(log.committed > 90 * MIB);
  assert.ok(used.size <= 12, `${used.size} buffers`);
});

test('memory kept for reuse is bounded: a burst of the largest messages leaves 24 MiB and no more', async () => {
  const log = await openLog();
  // 40 chunks of 5 MiB wait for dispatch, and are freed at once.
  const first = new Set<ArrayBufferLike>();
  for (let i = 0; i < 40; i++) {
    const chunk = log.reserve(4.5 * MIB);
    log.appended(chunk, 4.5 * MIB);
    first.add(chunk.bytes.buffer);
  }
  log.commit();
  log.trim(log.committed);
  let again = 0;
  for (let i = 0; i < 40; i++) {
    const chunk = log.reserve(4.5 * MIB);
    log.appended(chunk, 4.5 * MIB);
    if (first.has(chunk.bytes.buffer)) again++;
  }
  assert.equal(again, 4);
});

test('small syncs take blocks ahead of the log, rarely, and a disk that has none left is no fault of theirs', async () => {
  for (const full of [false, true]) {
    const fs = new MemoryFileSystem({ directories: ['/store', '/store/commitlog'], schedule: (task) => task() });
    const log = await openLog(fs, fs.openSyncLane());
    let writes = 0;
    fs.onOperation = (operation) => {
      if (operation === 'write') writes++;
    };
    // Until the blocks exist, every second write writes zeros ahead.
    if (full) fs.fail({ operation: 'write', skip: 1, code: 'DISK_FULL' });
    for (let i = 0; i < 1000; i++) {
      append(log, 250);
      log.flush();
      assert.equal(log.flushed, log.wrote);
    }
    assert.ok(writes > 1000 && writes <= 1005, `${writes} writes`);
    const file = fs.open('/store/commitlog/00000000000000000000', 'read');
    const bytes = new Uint8Array(1000 * 250 + MIB);
    file.readSync(bytes, 0, bytes.length, 0);
    const marks: number[] = [];
    for (const [at, byte] of bytes.entries()) if (byte !== 0) marks.push(at);
    assert.deepEqual(
      marks,
      Array.from({ length: 1000 }, (_, i) => i * 250),
    );
  }
});

test('a log that is closed although the file made ahead cannot be removed is closed, and its end is known', async () => {
  const fs = new MemoryFileSystem({ directories: ['/store', '/store/commitlog'] });
  const log = await openLog(fs);
  for (let n = 0; n < 5; n++) await turn();
  append(log, 100);
  const fault = fs.fail({ operation: 'remove', path: '/commitlog/' });
  const failure = await new Promise((resolve) => log.close(resolve));
  assert.equal(failure, undefined);
  assert.equal(fault.hits, 1);
  assert.equal(fs.openHandles, 0);
});

test('a log that was closed while its next file could not be made makes none later', async () => {
  const fs = new MemoryFileSystem({ directories: ['/store', '/store/commitlog'] });
  const clock = new FakeClock();
  const fault = fs.fail({ operation: 'createSized', skip: 1, times: Number.POSITIVE_INFINITY });
  const log = await openLog(fs, undefined, clock);
  append(log, 100);
  for (let n = 0; n < 5; n++) await turn();
  assert.ok(fault.hits > 0);
  fs.fail({ operation: 'sync', path: '/commitlog/' });
  log.flush();
  const failure = await new Promise((resolve) => log.close(resolve));
  assert.notEqual(failure, undefined);
  fault.clear();
  const files = fs.list('/store/commitlog').length;
  for (let n = 0; n < 5; n++) {
    clock.advance(1000);
    await turn();
  }
  assert.equal(fs.list('/store/commitlog').length, files);
});

test('a file that cannot be opened, as for lack of descriptors, fails the write and not the log', async () => {
  const fs = new MemoryFileSystem({ directories: ['/store', '/store/commitlog'] });
  const log = await openLog(fs);
  const shortage = fs.fail({ operation: 'open', times: Number.POSITIVE_INFINITY });
  append(log, 100);
  assert.deepEqual([log.wrote, log.status.error], [0, undefined]);
  shortage.clear();
  append(log, 100);
  assert.equal(log.committed, 100);
});

/** Writes three pages through the copy lane. `marks` has the first byte of each in the file. */
async function queueThreeWrites(prepare: (fs: MemoryFileSystem) => void) {
  const fs = new MemoryFileSystem({ directories: ['/store', '/store/commitlog'] });
  const errors: string[] = [];
  const log = await openLog(fs, undefined, undefined, {
    copyLane: simulatedCopyLane(() => true),
    onWriteFailed: ({ code }) => errors.push(code),
  });
  prepare(fs);
  for (let i = 0; i < 3; i++) append(log, 4096);
  assert.deepEqual([log.committed, log.isWriting], [0, true]);
  await until(() => log.committed === log.wrote);
  const bytes = new Uint8Array(3 * 4096);
  log.files[0]!.handle().readSync(bytes, 0, bytes.length, 0);
  return { committed: log.committed, errors, marks: [bytes[0], bytes[4096], bytes[8192]] };
}

test('a write that fails only in the copy lane is repeated on the loop, with those behind it', async () => {
  const outcome = await queueThreeWrites((fs) => fs.fail({ operation: 'write', skip: 1 }));
  assert.deepEqual(outcome, { committed: 3 * 4096, errors: [], marks: [1, 1, 1] });
});

test('a disk that fills up under the copy lane keeps the earlier writes, and none of the later ones', async () => {
  const outcome = await queueThreeWrites((fs) => fs.fillAfter(4096));
  assert.deepEqual(outcome, { committed: 4096, errors: ['DISK_FULL'], marks: [1, 0, 0] });
});

test('a write of which the copy lane has made only a part is repeated', async () => {
  const fs = new MemoryFileSystem({ directories: ['/store', '/store/commitlog'] });
  const log = await openLog(fs, undefined, undefined, {
    copyLane: simulatedCopyLane(
      () => true,
      (length) => length - 1,
    ),
  });
  await reaching('the copy lane has written a part', async () => {
    const chunk = log.reserve(4096);
    chunk.bytes.fill(1, 0, 4096);
    log.appended(chunk, 4096);
    log.commit();
    await until(() => log.committed === log.wrote);
  });
  const bytes = new Uint8Array(4096);
  log.files[0]!.handle().readSync(bytes, 0, bytes.length, 0);
  assert.equal(bytes.at(-1), 1);
});

test('the steps in which blocks are taken ahead grow to 256 KiB, also if many senders share each sync', async () => {
  const fs = new MemoryFileSystem({ directories: ['/store', '/store/commitlog'], schedule: (task) => task() });
  const log = await openLog(fs, fs.openSyncLane());
  let writes = 0;
  fs.onOperation = (operation) => {
    if (operation === 'write') writes++;
  };
  for (let i = 0; i < 40; i++) {
    append(log, 80_000);
    log.flush();
  }
  assert.ok(writes >= 50 && writes <= 52, `${writes} writes`);
});
