// What the upload costs in requests, and how far it is behind, by a clock that is moved by hand.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { Uploader, type UploadSizes } from '../../../src/bucket/backup/index.ts';
import {
  BucketDamage,
  BucketLog,
  manifestKey,
  manifestNames,
  readManifest,
  readTable,
  verifyBucket,
} from '../../../src/bucket/index.ts';
import { MemoryBucket } from '../../../src/bucket/target/memory-bucket.test.support.ts';
import {
  CollectingLogger,
  FakeClock,
  GantryError,
  onlyLogging,
  SeededRandom,
  StandingFindings,
} from '../../../src/common/index.ts';
import { MemoryFileSystem } from '../../../src/io/index.ts';
import { bytesOf, Replica } from './replica.ts';

class Quiet {
  readonly clock = new FakeClock();
  readonly bucket = new MemoryBucket();
  readonly lines = new CollectingLogger();
  readonly standing = new StandingFindings(this.lines, this.clock);
  readonly replica = new Replica({ now: () => this.clock.now(), later: queueMicrotask }, '/store', false, 1 << 20);
  readonly config = {
    brokerClusterName: 'C',
    brokerName: 'b',
    gantryBucketMaxLagMillis: 10_000,
    gantryBucketTakeOver: 0,
  };
  readonly uploader: Uploader;

  constructor(sizes?: UploadSizes) {
    const { bucket, clock, replica } = this;
    this.uploader = new Uploader({
      ...{
        bucket,
        clock,
        ...onlyLogging(this.lines),
        findings: this.standing,
        sizes,
        store: replica,
        fs: new MemoryFileSystem({ clock }),
        random: new SeededRandom(1),
      },
      config: this.config,
      term: () => 0,
      tables: () => replica.tables(),
      settings: () => ({}),
    });
    this.uploader.start();
  }

  send(bodyBytes = 100): void {
    const { replica } = this;
    replica.append(replica.frames.length + 1, 0, bodyBytes);
    Object.assign(replica, { confirmed: replica.end, consumed: replica.frames.length });
  }

  async pass(ms: number, stepMs: number, each: () => void = () => {}): Promise<void> {
    for (let passed = 0; passed < ms; passed += stepMs) {
      each();
      this.clock.advance(stepMs);
      await turn();
    }
  }

  keys(prefix: string): string[] {
    return [...this.bucket.objects.keys()].filter((key) => key.startsWith(prefix)).sort();
  }

  get findings(): string[] {
    return this.standing.list().map(({ id }) => id);
  }
}

test('a quiet broker is at most 10 s behind, with at most 20 PUTs in any minute, and its small pieces are merged', async () => {
  const q = new Quiet();
  const putsAtMs: number[] = [];
  q.bucket.before = (operation) => void (operation === 'put' && putsAtMs.push(q.clock.now()));
  await q.pass(600_000, 500, () => {
    q.send();
    assert.ok(q.uploader.status.behindMs <= 10_000);
  });
  assert.ok(putsAtMs.length > 150);
  for (const [i, atMs] of putsAtMs.entries()) assert.ok((putsAtMs[i + 20] ?? Number.POSITIVE_INFINITY) - atMs > 60_000);
  assert.ok(q.uploader.manifest!.log.length <= 32 && q.keys('log/').length <= 64);
});

test('a bucket that is away for an hour is named, is asked seldom, and gets everything afterwards', async () => {
  const q = new Quiet();
  await q.pass(1000, 500, () => q.send());
  q.bucket.outage = 'away';
  await q.pass(8000, 500, () => q.send());
  assert.deepEqual(q.findings, []);
  await q.pass(3_600_000, 7000, () => q.send());
  assert.deepEqual(
    [q.findings, q.uploader.status.state, q.uploader.status.fault],
    [['backup-failing'], 'failing', 'away'],
  );
  assert.ok(q.uploader.status.behindMs > 3_600_000 && q.bucket.counts.failures < 600);
  assert.ok(q.lines.lines.length < 5);
  q.bucket.outage = undefined;
  await q.pass(8000, 500);
  assert.deepEqual([q.findings, q.uploader.status.behindBytes, q.uploader.status.behindMs], [[], 0, 0]);
});

test('a manifest stays short however many pieces there are, and any range takes few GETs', async () => {
  const q = new Quiet({ logObjectBytes: 200, smallBytes: 1, smallLogObjects: 32, pageEntries: 8 });
  for (let n = 0; n < 700; n++) q.send();
  await q.uploader.uploadNow();
  assert.equal(q.keys('log/').length, 700);
  assert.ok(q.uploader.manifest!.log.length < 4 * 8);
  const log = (await BucketLog.open(q.bucket))!;
  const { gets } = q.bucket.counts;
  assert.deepEqual(await log.read(1000, 1100), bytesOf(q.replica.frames, 1000, 1100));
  assert.equal(q.bucket.counts.gets - gets, 4);
});

test('after a day only the full manifests stay, and all that stay have their tables', async () => {
  const q = new Quiet();
  await q.pass(1_800_000, 30_000, () => q.send());
  const oldMs = q.clock.now() - 660_000;
  const before = q.keys('manifests/').length;
  q.clock.jump(24 * 3_600_000);
  await q.pass(3_600_000, 600_000, () => q.send());
  let old = 0;
  for await (const { key, timeMs, isFull } of manifestNames(q.bucket)) {
    for (const table of (await readManifest(q.bucket, key)).tables) await readTable(q.bucket, table);
    if (timeMs >= oldMs) continue;
    assert.ok(isFull);
    old++;
  }
  assert.ok(before > 50 && old === 2);
});

test('a range is checked block by block, and verify names what is missing, cut or altered', async () => {
  const q = new Quiet({ logObjectBytes: 200_000, smallBytes: 1, smallLogObjects: 32, pageEntries: 64 });
  for (let n = 0; n < 16; n++) q.send(45_000);
  await q.uploader.uploadNow();
  const log = (await BucketLog.open(q.bucket))!;
  for (const [from, to] of [
    [0, 1],
    [32_767, 32_769],
    [32_768, 65_536],
    [100_000, 600_000],
  ] as const) {
    assert.deepEqual(await log.read(from, to), bytesOf(q.replica.frames, from, to));
  }
  const { objects } = q.bucket;
  const [altered, cut, missing, swapped] = q.keys('log/') as [string, string, string, string];
  objects.set(swapped, objects.get(missing)!);
  objects.get(altered)![40_000]! ^= 1;
  objects.set(cut, objects.get(cut)!.subarray(0, -1));
  objects.delete(missing);
  await log.read(0, 32_768);
  await assert.rejects(log.read(0, 32_769), BucketDamage);
  const named = async (quick: boolean) =>
    (await verifyBucket(q.bucket, { quick }))!.problems.map(({ key }) => key).sort();
  assert.deepEqual(await named(false), [altered, cut, missing, swapped]);
  assert.deepEqual(await named(true), [cut, missing]);
  const newest = objects.get(manifestKey(log.manifest))!;
  newest[7] = 3;
  await assert.rejects(verifyBucket(q.bucket), /has version 3 of the format/);
});

test('damage on the disk waits a minute for a repair, and then keeps no later message out of the bucket', async () => {
  const q = new Quiet();
  for (let n = 0; n < 3; n++) q.send();
  q.replica.frames[1]!.bytes[0] = 0x7f;
  const read = q.replica.readRaw.bind(q.replica);
  q.replica.readRaw = (offset, target, done) =>
    read(offset, target, (_, length) => done(new GantryError('STORE_DAMAGED', 'the log is corrupt'), length));
  await q.pass(50_000, 1000);
  assert.deepEqual([q.uploader.status.problem, q.keys('log/')], ['the log is corrupt', []]);
  await q.pass(20_000, 1000);
  assert.equal(q.uploader.manifest?.end, q.replica.end);
  assert.match((await verifyBucket(q.bucket))!.problems[0]!.text, /corrupt before its upload, at 192/);
});

test('a prefix that is emptied under a running master is named, and filled again only on request', async () => {
  const q = new Quiet();
  await q.pass(10_000, 1000, () => q.send());
  q.bucket.objects.clear();
  q.send();
  await q.pass(20_000, 1000);
  assert.match(JSON.stringify(q.lines.lines), /somebody has removed objects of the backup/);
  assert.deepEqual([q.findings, q.keys('manifests/')], [['backup-refused'], []]);
  q.config.gantryBucketTakeOver = 1;
  await q.pass(30_000, 1000);
  const report = await verifyBucket(q.bucket);
  assert.deepEqual([report?.problems, report?.manifest.start, report?.manifest.end], [[], 0, q.replica.end]);
});
