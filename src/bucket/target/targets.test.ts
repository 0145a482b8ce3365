import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { FakeClock, SeededRandom, systemClock, systemRandom } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { MemoryFileSystem, nodeFileSystem, writeWhole } from '../../io/index.ts';
import { checkContract, keysOf } from './contract.test.support.ts';
import { MAX_REQUEST_MS } from './directory-bucket.ts';
import { DirectoryBucket, faultOf, noBackupText, openBucket } from './index.ts';
import { MemoryBucket } from './memory-bucket.test.support.ts';

const deps = { fs: nodeFileSystem, clock: systemClock, random: systemRandom, env: {} };

function onMemoryDisk(): { fs: MemoryFileSystem; clock: FakeClock; open(): DirectoryBucket } {
  const clock = new FakeClock();
  const fs = new MemoryFileSystem({ clock, directories: ['/nfs'] });
  const random = new SeededRandom(1);
  return { fs, clock, open: () => new DirectoryBucket('/nfs/bucket', { fs, clock, random }) };
}

test('the bucket in memory keeps the contract, with pages of two objects', async () => {
  await checkContract(Object.assign(new MemoryBucket(), { pageObjects: 2 }));
});

test('a directory keeps the contract, in memory and on the real disk', async (t) => {
  await checkContract(onMemoryDisk().open());
  const folder = mkdtempSync(join(tmpdir(), 'gantry bucket-'));
  t.after(() => rmSync(folder, { recursive: true }));
  await checkContract(openBucket(pathToFileURL(folder).href, {}, deps));
  assert.deepEqual(readdirSync(join(folder, '.partial')), []);
});

test('a directory that is missing is told from one that holds no backup', () => {
  const { fs, open } = onMemoryDisk();
  assert.match(noBackupText(open(), fs), /holds no backup: the directory is missing/);
  fs.makeDirectory('/nfs/bucket');
  assert.match(noBackupText(open(), fs), /holds no backup: it has no manifest/);
});

test('a listing of a directory is in the order of keys across pages and folders', async () => {
  const { fs, open } = onMemoryDisk();
  const keys = ['a/1', 'a/2', 'b', ...Array.from({ length: 2100 }, (_, i) => `a-${i}`)];
  fs.makeDirectory('/nfs/bucket/a');
  for (const key of keys) writeWhole(fs, `/nfs/bucket/${key}`, 'x');
  const bucket = open();
  assert.deepEqual(await keysOf(bucket), keys.sort());
  assert.equal(bucket.counts.lists, 3);
});

test('after a power cut at any step of a put, the object is whole or absent, and there if the put had ended', async () => {
  for (let steps = 0, hasEnded = false; !hasEnded; steps++) {
    const { fs, open } = onMemoryDisk();
    fs.powerOffAfter(steps);
    hasEnded = await open()
      .put('log/1', [Buffer.alloc(9000, 1), Buffer.alloc(9000, 2)], { ifAbsent: true })
      .catch(() => false);
    fs.powerCut(new SeededRandom(steps));
    const found = await open().get('log/1').catch(faultOf);
    if (found === 'missing' && !hasEnded) continue;
    assert.deepEqual(found, Buffer.concat([Buffer.alloc(9000, 1), Buffer.alloc(9000, 2)]), `after ${steps} steps`);
  }
});

test('a directory says that it is full, or gone, and removes what a killed writer left', async () => {
  const { fs, clock, open } = onMemoryDisk();
  const bucket = open();
  await bucket.put('a', Buffer.from('a'));
  fs.fail({ operation: 'write', code: 'DISK_FULL' });
  await assert.rejects(bucket.put('b', Buffer.from('b')), { fault: 'full', message: /file:\/\/\/nfs\/bucket\/b/ });
  writeWhole(fs, '/nfs/bucket/.partial/left', 'half');
  clock.advance(2 * 3_600_000);
  await bucket.put('b', Buffer.from('b'));
  assert.deepEqual(fs.list('/nfs/bucket/.partial'), []);
  fs.removeTree('/nfs/bucket');
  await assert.rejects(bucket.get('a'), { fault: 'away', message: /still mounted/ });
  await assert.rejects(bucket.put('c', Buffer.from('c')), { fault: 'away' });
  assert.deepEqual([fs.list('/nfs'), bucket.counts.failures], [[], 3]);
});

test('requests to a hanging disk fail in time, hold only two threads, and store nothing later', async () => {
  const { fs, clock, open } = onMemoryDisk();
  const bucket = open();
  const hold = fs.hold('write');
  const puts = ['a', 'b', 'c'].map((key) => bucket.put(key, Buffer.from(key)).catch(faultOf));
  await until(() => hold.waiting === 2);
  clock.advance(MAX_REQUEST_MS);
  assert.deepEqual(await Promise.all(puts), ['away', 'away', 'away']);
  hold.end();
  await bucket.put('d', Buffer.from('d'));
  await until(() => fs.list('/nfs/bucket/.partial').length === 0);
  assert.deepEqual(await keysOf(bucket), ['d']);
});

test('seeded faults of the bucket in memory lose answers and let puts arrive late', async () => {
  const bucket = new MemoryBucket();
  const random = new SeededRandom(1);
  bucket.faults = { random, losesAnswer: 1 };
  await assert.rejects(bucket.put('lost', Buffer.from('1')), { fault: 'away' });
  bucket.faults = { random, arrivesLate: 1 };
  await assert.rejects(bucket.put('late', Buffer.from('2')), { fault: 'away' });
  assert.deepEqual([...bucket.objects.keys()], ['lost']);
  assert.equal(bucket.deliverLate(), 1);
  assert.deepEqual([...bucket.objects.keys()], ['lost', 'late']);
});

test('an address that is not understood is refused without being repeated', () => {
  const endpoint = 'http://127.0.0.1:1';
  for (const url of ['/data', 'file://host/data', 'file:///a#b', 's3://', 's3://id:hush@name/a', 's3://name/../a']) {
    assert.throws(() => openBucket(url, { endpoint }, deps), { code: 'CONFIG_VALUE', message: /^(?!.*hush)/ }, url);
  }
  for (const access of [
    { endpoint: '127.0.0.1:1' },
    { endpoint: 'http://id:hush@127.0.0.1:1' },
    { endpoint, region: 'a/b' },
    { endpoint, addressing: 'host' },
    { endpoint, addressing: 'other' },
  ]) {
    assert.throws(() => openBucket('s3://name/a', access, deps), { code: 'CONFIG_VALUE', message: /^(?!.*hush)/ });
  }
});
