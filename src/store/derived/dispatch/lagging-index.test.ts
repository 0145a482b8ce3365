import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GantryError } from '../../../common/index.ts';
import { until } from '../../../common/until.test.support.ts';
import { Bench, ROOT } from '../consume-queue/queue-stores.test.support.ts';
import { IndexService } from '../index-file/index.ts';

test('an index that has failed goes on behind the files that retention has removed meanwhile', async (t) => {
  const b = new Bench(1_700_000_000_000);
  const store = await b.open();
  const fault = t.mock.method(IndexService.prototype, 'beginMessage', () => {
    throw new GantryError('DISK_FULL', 'no space is left');
  });
  for (let i = 0; i < 5; i++) await b.put('T', { KEYS: 'k' }, 5000);
  await store.whenDispatched(store.watermarks.wrote);
  b.store.config.fileReservedTime = 0;
  store.retention.request();
  await until(() => store.watermarks.minimum > 0);
  assert.equal(store.watermarks.indexed, 0);

  fault.mock.restore();
  b.clock.advance(1000);
  await b.put('T', { KEYS: 'k' });
  await until(() => store.watermarks.indexed === store.watermarks.wrote);
  assert.equal(store.unwritableReason, undefined);
  await store.close();
});

test('an index that has failed gets the keys that it lacks after a truncation', async (t) => {
  const b = new Bench(1_700_000_000_000);
  const store = await b.open();
  const fault = t.mock.method(IndexService.prototype, 'beginMessage', () => {
    throw new GantryError('DISK_FULL', 'no space is left');
  });
  for (let i = 0; i < 3; i++) await b.put('T', { KEYS: 'k' });
  const cut = await b.put('T', { KEYS: 'k' });
  assert.equal(await store.truncateTo(cut.wroteOffset), true);

  fault.mock.restore();
  b.clock.advance(1000);
  for (let i = 0; i < 2; i++) await b.put('T', { KEYS: 'k' });
  await until(() => store.watermarks.indexed === store.watermarks.wrote);
  assert.equal((await store.queryMessage('T', 'k', 32, 0, b.clock.now(), 'K')).records.length, 5);
  await store.close();
});

test('an index that fails during recovery gets the keys later', async (t) => {
  const b = new Bench(1_700_000_000_000);
  await b.open();
  for (let i = 0; i < 3; i++) await b.put('T', { KEYS: 'k' });
  await b.store.close();
  b.fs.removeTree(`${ROOT}/index`);
  t.mock.method(IndexService.prototype, 'beginMessage').mock.mockImplementationOnce(() => {
    throw new RangeError('Array buffer allocation failed');
  }, 1);
  const store = await b.open();
  b.clock.advance(1000);
  await b.put('T', { KEYS: 'k' });
  await until(() => store.watermarks.indexed === store.watermarks.wrote);
  assert.equal((await store.queryMessage('T', 'k', 32, 0, b.clock.now(), 'K')).records.length, 4);
  await store.close();
});

test('a store closes while a flush waits for an index file that cannot be created', async (t) => {
  const b = new Bench(1_700_000_000_000);
  const store = await b.open();
  const createSized = b.fs.createSized.bind(b.fs);
  let refusals = 0;
  const fault = t.mock.method(b.fs, 'createSized', (...[path, size, done]: Parameters<typeof createSized>) => {
    if (!path.includes('/index/')) return createSized(path, size, done);
    refusals++;
    b.clock.soon(() => done(new GantryError('DISK_FULL', 'no space is left')));
  });
  await b.put('T', { KEYS: 'k' });
  await store.whenDispatched(store.watermarks.wrote);
  store.checkpointNow();
  await until(() => refusals > 0);
  let isClosed = false;
  void store.close().then(() => (isClosed = true));
  await until(() => isClosed);

  fault.mock.restore();
  const again = await b.open();
  await until(() => again.watermarks.indexed === again.watermarks.wrote);
  assert.equal((await again.queryMessage('T', 'k', 32, 0, b.clock.now(), 'K')).records.length, 1);
  await again.close();
});
