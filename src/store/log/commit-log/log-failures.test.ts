import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GantryError } from '../../../common/index.ts';
import { until } from '../../../common/until.test.support.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import { append, openLog } from './commit-log.test.support.ts';

test('a sync that succeeds after another one has failed makes nothing durable', async () => {
  const fs = new MemoryFileSystem({ directories: ['/store', '/store/commitlog'] });
  const log = await openLog(fs);
  append(log, 100);
  const syncs = fs.hold('sync');
  log.flush();
  await until(() => syncs.waiting > 0);
  // Self-repair syncs files of the log too, and the system reports a lost page to only one of the two.
  log.status.fail('sync', new GantryError('IO', 'a page was lost'));
  syncs.end();
  await until(() => !log.syncing);
  assert.equal(log.flushed, 0);
});

test('the bytes that a failed write has left are erased', async () => {
  const fs = new MemoryFileSystem({ directories: ['/store', '/store/commitlog'] });
  const log = await openLog(fs);
  append(log, 100);
  fs.fail({ operation: 'write', keepBytes: 50 });
  append(log, 100);
  assert.deepEqual([log.wrote, log.status.error], [100, undefined]);
  const bytes = new Uint8Array(200);
  log.files[0]!.handle().readSync(bytes, 0, bytes.length, 0);
  assert.deepEqual([bytes[0], bytes[100]], [1, 0]);
});
