// Which bytes of the bucket a master gives to a slave. test/sim/cluster/older-log.test.ts has the stream's side.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { UploadStatus } from '../../../../bucket/backup/index.ts';
import { type BucketLog, type Manifest, restoreStore } from '../../../../bucket/index.ts';
import { onlyLogging, silentLogger } from '../../../../common/index.ts';
import { MemoryFileSystem } from '../../../../io/index.ts';
import { BucketBrokers, range } from './bucket-brokers.test.support.ts';
import { olderLog } from './older-log.ts';

test('a slave that was away catches up from the bucket, also from a master that was restored with --recent', async (t) => {
  const world = await BucketBrokers.start(t);
  const wishes = { config: { brokerId: 1 }, store: { brokerRole: 'SLAVE', gantryLocalReservedBytes: 0 } } as const;
  await world.setTopic('T');
  await world.fill('T', 10);
  const slave = await world.add(wishes);
  await world.group.copied(world.broker, slave);
  await slave.stop();
  await world.fill('T', 200);
  await world.freeze();
  await world.broker.stop();
  const fs = new MemoryFileSystem({ clock: world.clock, directories: ['/store'] });
  await restoreStore(world.bucket, '/store', { recent: true }, { fs, clock: world.clock, logger: world.group.logger });
  world.bucket.outage = 'away';
  world.broker = await world.add({ fs, config: { gantryBucketTakeOver: 1 } });
  assert.ok(world.broker.internals.store.watermarks.minimum > slave.internals.store.watermarks.wrote);

  const again = await world.add({ ...wishes, fs: slave.internals.fs });
  await world.group.until(() => world.logged(/must wait for the log from .*the bucket is away/));
  const waiting = () => world.broker.internals.findings.list().find(({ subject }) => subject === 'slave');
  assert.match(waiting()!.text, /^A slave needs the CommitLog from offset \d+ on\. .*the bucket is away/);
  world.bucket.outage = undefined;
  await world.settle();
  await world.group.copied(world.broker, again);
  assert.equal(waiting(), undefined);
  await world.group.until(() => again.internals.topics.has('T'));
  assert.equal(again.internals.store.older.localMin('T', 0), 0);
  assert.deepEqual(await world.numbers('T', {}, again), range(0, 210));
});

/** A master whose disk begins at 400, with a bucket whose log objects have 100 bytes. */
function masterWith(changes: Partial<Manifest>, state = 'uploading') {
  const manifest = { writer: 'own', start: 100, end: 500, gaps: [], ...changes } as Manifest;
  const log = {
    manifest,
    async *logObjects(from: number) {
      yield { end: from - (from % 100) + 100 };
    },
    read: async (from: number, to: number): Promise<Uint8Array> => new Uint8Array(to - from),
  };
  const uploader = { manifest: { ...manifest, writer: 'own' }, status: { state, url: 'URL' } as UploadStatus };
  return {
    log,
    read: olderLog({
      uploader,
      ...onlyLogging(silentLogger),
      localMinimum: () => 400,
      log: async () => log as unknown as BucketLog,
    }),
  };
}

test('a slave gets bytes only if the bucket has one history from there to the disk', async () => {
  const cases: Array<[Partial<Manifest>, number | undefined]> = [
    [{}, 70],
    [{ gaps: [[150, 200]] }, 70],
    [{ gaps: [[450, 500]] }, 70],
    [{ start: 300 }, undefined],
    [{ end: 350 }, undefined],
    [{ gaps: [[350, 400]] }, undefined],
    [{ gaps: [[400, 400]] }, undefined],
  ];
  for (const [changes, length] of cases) {
    assert.equal((await masterWith(changes).read(230))?.length, length, JSON.stringify(changes));
  }
});

test('a master whose uploader has not started yet lets a slave wait, and does not call its bytes gone', async () => {
  await assert.rejects(masterWith({}, 'standby').read(230), /is changing its role/);
});

test("a slave gets no bytes by another master's manifest, even if it appears during the read", async () => {
  await assert.rejects(masterWith({ writer: 'other' }).read(230), /does not write the backup in URL/);
  const { log, read } = masterWith({});
  log.read = async () => {
    log.manifest = { ...log.manifest, writer: 'other' };
    return new Uint8Array(70);
  };
  await assert.rejects(read(230), /does not write the backup in URL/);
});

test('reads do not pile up in a bucket that hangs', async () => {
  const { log, read } = masterWith({});
  let answer = (_: Uint8Array): void => {};
  const answered = new Promise<Uint8Array>((resolve) => {
    answer = resolve;
  });
  log.read = () => answered;
  const hanging = range(0, 8).map(() => read(230));
  await assert.rejects(read(230), /has not answered 8 earlier reads/);
  answer(new Uint8Array(70));
  await Promise.all(hanging);
  assert.equal((await read(230))?.length, 70);
});
