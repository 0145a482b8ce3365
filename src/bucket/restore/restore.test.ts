import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32On, SeededRandom } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { readWhole, writeWhole } from '../../io/index.ts';
import { checkStore, defaultSettings, StoreDirectory } from '../../offline/index.ts';
import {
  addChecksums,
  atOnce,
  MessageStore,
  RESTORE_STATE,
  refuseHalfChangedStore,
  segmentName,
} from '../../store/index.ts';
import { Rest } from '../../store/recovery/repair/checksum-table.ts';
import { flip } from '../../store/recovery/repair/rot.test.support.ts';
import { newestManifest } from '../format/index.ts';
import { BucketError } from '../target/index.ts';
import { checksumsOn, FILE_BYTES, logOn, Origin, ROOT } from './restore.test.support.ts';

const OFFSETS = 'config/consumerOffset.json';
const textOf = (...file: Parameters<typeof readWhole>): string => Buffer.from(readWhole(...file)!).toString();

test('a restore gives the same log, a sound store and the tables, and only reads the bucket', async (t) => {
  const origin = await Origin.start(t);
  await origin.send(100);
  origin.tables.set(OFFSETS, '{"offsetTable":{"T@G":{0:7}}}').set('commitlog/other', 'x');
  await origin.upload();
  const { puts, deletes } = origin.bucket.counts;
  const fs = origin.newDisk();
  const restored = await origin.restore(fs);
  assert.deepEqual([restored.messages, restored.topics, restored.takeOver], [100, 2, undefined]);
  assert.equal(restored.settings['mappedFileSizeCommitLog'], `${FILE_BYTES}`);
  assert.deepEqual(origin.logger.texts('warn'), ['the unknown table commitlog/other is left out']);
  assert.deepEqual([origin.bucket.counts.puts, origin.bucket.counts.deletes], [puts, deletes]);

  fs.powerCut({ int: () => 0, fraction: () => 0 });
  assert.ok(logOn(fs).equals(logOn(origin.fs)));
  assert.equal(textOf(fs, `${ROOT}/${OFFSETS}`), origin.tables.get(OFFSETS));
  const { faults, lag } = await checkStore(new StoreDirectory(fs, ROOT, origin.store.config), { thorough: true });
  assert.deepEqual([faults, lag], [[], 0]);
  assert.deepEqual(await origin.boundsOn(fs), [0, 100]);
  await assert.rejects(origin.restore(fs), /is in the way: a restore needs a new or empty directory/);
});

test('a restored log has checksums, by which its first start mends the head of a record in the newest file', async (t) => {
  const origin = await Origin.start(t);
  await origin.send(100);
  await origin.upload();
  const fs = origin.newDisk();
  const { logEnd } = await origin.restore(fs);
  assert.deepEqual(
    checksumsOn(fs).map(({ length }) => length),
    Array(Math.ceil(logEnd / FILE_BYTES)).fill(16),
  );

  // No CRC of the record covers the producer's address.
  const BORN_HOST_AT = 48;
  flip(fs, `${ROOT}/commitlog/${fs.list(`${ROOT}/commitlog`).sort().at(-1)}`, BORN_HOST_AT);
  const whole = logOn(origin.fs);
  const padded = Buffer.concat([whole], logEnd);
  const source = { name: 'the origin', read: async (at: number, length: number) => padded.subarray(at, at + length) };
  const repair = { sources: async () => [source] };
  const store = await MessageStore.open(origin.store.config, { fs, clock: origin.clock, repair });
  await store.close();
  assert.ok(logOn(fs).equals(whole));
});

test('after a kill or a power cut at any step, no broker starts on the half, and the next attempt ends it', async (t) => {
  const origin = await Origin.start(t);
  await origin.send(40);
  await origin.upload();
  const whole = logOn(origin.fs);
  const undisturbed = origin.newDisk();
  await origin.restore(undisturbed);
  let resumed = 0;
  for (let steps = 0, hasEnded = false; !hasEnded; steps++) {
    const fs = origin.newDisk();
    fs.tearsInterrupted = true;
    fs.powerOffAfter(steps);
    let isOver = false;
    origin.restore(fs, { saveEveryBytes: 1, rangeBytes: 3000 }).then(
      () => (hasEnded = true),
      () => (isOver = true),
    );
    await until(() => fs.isDown || isOver || hasEnded);
    fs[steps % 2 === 0 ? 'powerCut' : 'kill'](new SeededRandom(steps));
    const left = fs.clone();
    fs.powerOffAfter(0);
    fs.failInterrupted();

    const keepsJavaOut = left.stat(`${ROOT}/commitlog/restore-is-not-finished`) !== undefined;
    const keepsGantryOut = left.stat(`${ROOT}/${RESTORE_STATE}`) !== undefined;
    if (keepsGantryOut) assert.throws(() => refuseHalfChangedStore(left, ROOT), /only half restored/);
    const hasData =
      left.list(ROOT).includes('config') || left.list(`${ROOT}/commitlog`).some((name) => /^\d/.test(name));
    if (hasData && !(keepsJavaOut && keepsGantryOut)) {
      assert.ok(left.stat(`${ROOT}/index`), `half after ${steps} steps`);
    }
    if (!hasData || keepsGantryOut) {
      const again = await origin.restore(left).catch((error) => assert.match(error.message, /is complete/));
      if (again && again.resumedBytes > 0) resumed++;
    }
    refuseHalfChangedStore(left, ROOT);
    assert.ok(logOn(left).equals(whole), `the log after ${steps} steps`);
    assert.deepEqual(checksumsOn(left), checksumsOn(undisturbed), `the checksums after ${steps} steps`);
    assert.deepEqual(await origin.boundsOn(left), [0, 40], `the queue after ${steps} steps`);
  }
  assert.ok(resumed > 10);
});

test('a restore outlasts a short outage, and after a long one fetches only the rest, and what was added', async (t) => {
  const origin = await Origin.start(t);
  const { bucket, clock } = origin;
  await origin.send(200);
  await origin.upload();
  const failAfter = (sound: number, failures: number): void => {
    let seen = 0;
    bucket.before = (_, key) => {
      if (key.startsWith('log/') && ++seen > sound && seen <= sound + failures) throw new BucketError('away', 'away');
    };
  };
  failAfter(5, 10);
  let hasEnded = false;
  const patient = origin.restore(origin.newDisk(), { patienceMs: 60_000 }).finally(() => (hasEnded = true));
  await until(() => hasEnded, { step: () => clock.advance(clock.nextMs(250) <= 1000 ? 250 : 0) });
  assert.equal((await patient).messages, 200);

  const fs = origin.newDisk();
  failAfter(20, Number.POSITIVE_INFINITY);
  await assert.rejects(origin.restore(fs), { fault: 'away' });
  bucket.before = undefined;
  await origin.send(10);
  await origin.upload();
  const { bytesRead } = bucket.counts;
  const { resumedBytes, logEnd } = await origin.restore(fs);
  assert.ok(resumedBytes > logEnd / 2 && bucket.counts.bytesRead - bytesRead < logEnd / 2);
  assert.ok(logOn(fs).equals(logOn(origin.fs)));
});

test('an attempt with another point in time gives the same log and checksums as a first one', async (t) => {
  const origin = await Origin.start(t);
  const { bucket, clock } = origin;
  await origin.send(50);
  const earlier = clock.now();
  await origin.send(100);
  const later = clock.now();
  await origin.send(50);
  await origin.upload();
  const lost = origin.keys('log/').at(-10);
  for (const untilMs of [earlier, later]) {
    const fs = origin.newDisk();
    const fresh = origin.newDisk();
    bucket.before = (_, key) => (key === lost ? Promise.reject(new BucketError('away', 'away')) : undefined);
    await assert.rejects(origin.restore(fs, { rangeBytes: 1500 }), { fault: 'away' });
    bucket.before = undefined;
    assert.ok((await origin.restore(fs, { untilMs })).resumedBytes > FILE_BYTES);
    await origin.restore(fresh, { untilMs });
    assert.deepEqual([logOn(fs), checksumsOn(fs)], [logOn(fresh), checksumsOn(fresh)]);
  }
});

test('the log is read back once for checks and checksums, and once for queues and index', async (t) => {
  const origin = await Origin.start(t);
  await origin.send(200);
  await origin.upload();
  const fs = origin.newDisk();
  const open = fs.open.bind(fs);
  let wholeReads = 0;
  t.mock.method(fs, 'open', (...how: Parameters<typeof open>) => {
    const file = open(...how);
    if (how[0] !== `${ROOT}/commitlog/${segmentName(FILE_BYTES)}`) return file;
    const readSync = file.readSync.bind(file);
    file.readSync = (...what) => {
      if (what[2] === FILE_BYTES) wholeReads++;
      return readSync(...what);
    };
    return file;
  });
  await origin.restore(fs);
  assert.equal(wholeReads, 2);
});

test('a record that was corrupt before its upload is named and replaced, and the rest gets checksums', async (t) => {
  const origin = await Origin.start(t);
  await origin.send(100);
  await origin.upload();
  // The log object's own checksums are made again, so only the record's CRC shows the damage.
  const key = origin.keys('log/')[6]!;
  const object = origin.bucket.objects.get(key)!;
  object[300]! ^= 1;
  atOnce(addChecksums(key, object, object.length - 4));
  const skipping = origin.newDisk();
  const { logEnd } = await origin.restore(skipping);
  assert.match(origin.logger.texts().join(), /the body CRC is wrong/);
  const log = Buffer.concat([logOn(skipping)], logEnd);
  for (const [i, entry] of checksumsOn(skipping).entries()) {
    const used = entry.readUInt32BE(0);
    assert.ok(used > Math.min(FILE_BYTES, logEnd - i * FILE_BYTES) - 600);
    assert.equal(entry.readUInt32BE(4), crc32On(0, log.subarray(i * FILE_BYTES, i * FILE_BYTES + used)));
  }
});

test('a log that ends with the filler of a file is whole, and its last file has checksums', async (t) => {
  const origin = await Origin.start(t);
  await origin.send(100);
  await origin.upload();
  const fs = origin.newDisk();
  await origin.restore(fs, { logEnd: 2 * FILE_BYTES });
  assert.deepEqual(
    checksumsOn(fs).map((entry) => entry.readUInt32BE(8)),
    [Rest.ZEROS, Rest.OPEN],
  );
  assert.doesNotMatch(origin.logger.texts('warn').join(), /the log ends at/);
});

test('missing, cut and altered pieces are all named, and the log before or behind them can be had', async (t) => {
  const origin = await Origin.start(t);
  const { objects } = origin.bucket;
  await origin.send(200);
  await origin.upload();
  const [missing, cut, altered] = [6, 7, 11].map((i) => origin.keys('log/')[i]!) as [string, string, string];
  objects.delete(missing);
  objects.set(cut, objects.get(cut)!.subarray(0, 100));
  objects.get(altered)![300]! ^= 1;
  const before = origin.newDisk();
  const behind = origin.newDisk();
  const { message } = await origin
    .restore(before, { rangeBytes: 1500 })
    .then(assert.fail as () => never, (error: Error) => error);
  assert.deepEqual(
    origin.logger
      .texts('error')
      .map((text) => /^(\S+) in \S+ is (\w+)/.exec(text)!.slice(1))
      .sort(),
    [
      [missing, 'missing'],
      [cut, 'truncated'],
      [altered, 'corrupt'],
    ],
  );
  assert.throws(() => refuseHalfChangedStore(before, ROOT), /only half restored/);
  const [logEnd, logStart] = /3 pieces.*--log-end (\d+).*--log-start (\d+)/.exec(message)!.slice(1).map(Number);

  await assert.rejects(origin.restore(before, { logEnd: logEnd! - 1 }), /no piece of the log .* ends at/);
  await assert.rejects(origin.restore(behind, { logStart: logStart! + 1 }), /no file of the log begins/);
  await origin.restore(behind, { logStart });
  assert.ok(logOn(behind).equals(logOn(origin.fs, logStart)));
  assert.equal((await origin.boundsOn(behind))[1], 200);
  const { takeOver } = await origin.restore(before, { logEnd });
  assert.ok(
    logOn(before).equals(logOn(origin.fs).subarray(0, logOn(before).length)) && logOn(before).length > logEnd! - 9,
  );
  assert.equal(takeOver, 1);
  assert.match(origin.logger.texts('warn').join(), /no topics and offsets from before that point/);
});

test('a damaged manifest is named, and the one before it serves', async (t) => {
  const origin = await Origin.start(t);
  await assert.rejects(origin.restore(origin.newDisk()), /holds no backup/);
  for (const count of [10, 5]) {
    await origin.send(count);
    await origin.upload();
  }
  const newest = origin.keys('manifests/')[0]!;
  origin.bucket.objects.get(newest)![20]! ^= 1;
  assert.equal((await origin.restore(origin.newDisk())).messages, 10);
  assert.match(origin.logger.texts('warn').join(), new RegExp(`^${newest} in .* is corrupt`));
});

test('a queue whose messages have all expired goes on at its old offset', async (t) => {
  const origin = await Origin.start(t);
  await origin.send(10, 'Old');
  await origin.send(100);
  await origin.upload();
  await origin.upload(origin.uploader, () => origin.uploader.expireBelow(2 * FILE_BYTES));
  const fs = origin.newDisk();
  assert.equal((await origin.restore(fs)).logStart, 2 * FILE_BYTES);
  assert.deepEqual(await origin.boundsOn(fs, 'Old'), [10, 10]);
  assert.deepEqual(origin.logger.texts('warn'), []);
});

test('so does a batch queue', async (t) => {
  const origin = await Origin.start(t);
  await origin.send(10, 'Old');
  await origin.send(100);
  origin.tables.set(
    'config/topics.json',
    '{"topicConfigTable":{"T":{},"Old":{"attributes":{"queue.type":"BatchCQ"}}}}',
  );
  await origin.upload();
  const fs = origin.newDisk();
  await origin.restore(fs, { logStart: 2 * FILE_BYTES });
  assert.deepEqual(fs.list(`${ROOT}/batchconsumequeue`), ['Old']);
  assert.deepEqual(await origin.boundsOn(fs, 'Old'), [10, 10]);
});

test('a point in time has the messages and offsets of then, and its store writes to the bucket only on request', async (t) => {
  const origin = await Origin.start(t);
  const beginning = origin.clock.now();
  await origin.send(20);
  origin.tables.set(OFFSETS, '{"offsetTable":{"T@G":{0:15}}}');
  await origin.upload();
  await origin.send(5);
  const untilMs = origin.clock.now();
  await origin.send(50);
  origin.tables.set(OFFSETS, '{"offsetTable":{"T@G":{0:70}}}');
  await origin.upload();
  origin.uploader.stop();

  const fs = origin.newDisk();
  await assert.rejects(origin.restore(fs, { untilMs: beginning }), /no message from before that point/);
  const { messages, newestMs, takeOver } = await origin.restore(fs, { untilMs });
  assert.deepEqual([messages, newestMs], [25, untilMs]);
  assert.match(textOf(fs, `${ROOT}/${OFFSETS}`), /0:15/);

  // This attempt has fetched a part of the history that is given up next.
  const late = origin.newDisk();
  const lastPiece = origin.keys('log/').at(-1);
  origin.bucket.before = (_, key) => (key === lastPiece ? Promise.reject(new BucketError('away', 'away')) : undefined);
  await assert.rejects(origin.restore(late), { fault: 'away' });
  origin.bucket.before = undefined;

  const store = await origin.open(fs);
  t.after(() => store.close());
  await origin.send(30, 'T', store);
  const refused = origin.uploaderOf(store, fs);
  await assert.rejects(origin.upload(refused));
  assert.equal(refused.status.state, 'refused');
  refused.stop();
  await origin.upload(origin.uploaderOf(store, fs, takeOver));
  assert.equal((await origin.restore(late)).messages, 55);
  assert.ok(logOn(late).equals(logOn(fs)));
});

test('a time in the future is refused before anything is written', async (t) => {
  const origin = await Origin.start(t);
  await origin.send(1);
  await origin.upload();
  const fs = origin.newDisk();
  await assert.rejects(origin.restore(fs, { untilMs: origin.clock.now() + 3_600_000 }), /lies in the future/);
  assert.deepEqual(fs.list(ROOT), []);
});

test('a restored store leaves the backup to a quiet master that still runs, and takes that of a lost one', async (t) => {
  const origin = await Origin.start(t, 10_000);
  const { bucket, clock, uploader } = origin;
  const passUntil = (isReached: () => boolean) => until(isReached, { step: () => clock.advance(250) });
  const startRestored = async () => {
    const fs = origin.newDisk();
    await origin.restore(fs);
    const store = await origin.open(fs);
    t.after(() => store.close());
    await origin.send(1, 'T', store);
    const own = origin.uploaderOf(store, fs);
    await passUntil(() => own.status.state !== 'starting');
    const { status } = own;
    own.stop();
    return status;
  };
  await origin.send(10);
  await origin.upload();
  assert.match((await startRestored()).problem ?? '', /was still running/);
  assert.deepEqual([uploader.status.state, (await newestManifest(bucket))?.writer], ['uploading', uploader.writer]);

  uploader.stop();
  const { state, epoch } = await startRestored();
  assert.deepEqual([state, epoch], ['uploading', 2]);
});

test('a topic that was deleted and made anew since the last tables has none of its old positions', async (t) => {
  const origin = await Origin.start(t);
  await origin.send(20);
  origin.tables.set(OFFSETS, '{"offsetTable":{"T@G":{0:15},"Old@G":{0:0}}}');
  const resets = 'config/gantryResets.json';
  origin.tables.set(resets, '{"table":{"T@G":{"0":2},"Old@G":{"0":0}}}');
  await origin.upload();
  await origin.store.deleteTopics(['T']);
  await origin.send(3);
  const untilMs = origin.clock.now();
  await origin.send(3);
  await origin.upload();
  const fs = origin.newDisk();
  await origin.restore(fs, { untilMs });
  assert.deepEqual(await origin.boundsOn(fs), [0, 3]);
  assert.deepEqual(JSON.parse(textOf(fs, `${ROOT}/${OFFSETS}`)), { offsetTable: { 'Old@G': { 0: 0 } } });
  assert.deepEqual(JSON.parse(textOf(fs, `${ROOT}/${resets}`)), { table: { 'Old@G': { 0: 0 } } });
});

test("the broker's settings place the log, and what can't work is refused before anything is written", async (t) => {
  const origin = await Origin.start(t);
  await origin.send(100);
  await origin.upload();
  const fs = origin.newDisk();
  await assert.rejects(origin.restore(fs, { settings: defaultSettings(ROOT) }), /needs mappedFileSizeCommitLog=16384/);
  fs.reportedBytes = 1000;
  await assert.rejects(origin.restore(fs), { code: 'DISK_FULL', message: /has room for 1,?000 B/ });
  fs.reportedBytes = -1;
  const settings = { ...origin.store.config, storePathCommitLog: '/a,/b' };
  fs.makeDirectory('/b');
  writeWhole(fs, '/b/00000000000000000000', 'of another store');
  await assert.rejects(origin.restore(fs, { settings }), /\/b\/0+ is in the way/);
  assert.deepEqual(fs.list(ROOT), []);
  fs.removeTree('/b');
  assert.equal((await origin.restore(fs, { settings })).messages, 100);
  assert.ok(fs.list('/a').length >= 2 && fs.list('/b').length >= 2);
});
