// What must hold of a bucket, whatever has happened to it and to its writers.

import assert from 'node:assert/strict';
import {
  type Bucket,
  BucketLog,
  earlierManifests,
  type Manifest,
  manifestKey,
  readTable,
  restoreStore,
  wholeFrom,
} from '../../../src/bucket/index.ts';
import { silentLogger } from '../../../src/common/index.ts';
import { drain, openStore, ROOT, smallConfig } from '../engine.ts';
import { StoreHost } from '../store-host.ts';
import { bytesOf, countsOf, FILE_BYTES, type Frame, lastIdOf, QUEUES } from './replica.ts';

/** A manifest that was sent, with the log that its writer had then. */
export interface Sent {
  readonly manifest: Manifest;
  readonly frames: readonly Frame[];
  /**
   * Its PUT took effect over a day late, when a manifest with some of its tables had been thinned out already. It is
   * due for removal itself, and a restore passes over it with a warning.
   */
  isOrphan?: boolean;
}

const noDamage = (damage: Error): never => assert.fail(damage.message);

export async function jsonOf(
  bucket: Bucket,
  manifest: Manifest,
  name: string,
): Promise<Record<string, unknown> | undefined> {
  const table = manifest.tables.find((each) => each.name === name);
  return table && JSON.parse(Buffer.from(await readTable(bucket, table)).toString());
}

/** Checks what a restore would find at this moment, for the present and for every earlier time. */
export async function checkBucket(bucket: Bucket, sent: ReadonlyMap<string, Sent>): Promise<Manifest | undefined> {
  const log = await BucketLog.open(bucket, noDamage);
  if (log === undefined) return undefined;
  const { manifest } = log;
  const { frames } = sent.get(manifestKey(manifest))!;
  const edges = [manifest.start, ...manifest.gaps.flat(), manifest.end];
  for (let i = 0; i < edges.length; i += 2) {
    const from = edges[i]!;
    const to = edges[i + 1]!;
    assert.ok(from <= to, 'the gaps lie within the log');
    const isSame = bytesOf(frames, from, to).equals(await log.read(from, to));
    // What lies before a gap may be of another history.
    assert.ok(isSame || i + 2 < edges.length, `the bucket has the log of its writer from ${from} to ${to}`);
  }
  assert.ok(manifest.progressAt <= manifest.end, 'progress is not ahead of the log');
  for await (const earlier of earlierManifests(bucket, manifest, Number.POSITIVE_INFINITY, noDamage)) {
    if (earlier !== manifest && sent.get(manifestKey(earlier))!.isOrphan) continue;
    const lastId = (await jsonOf(bucket, earlier, 'config/consumerOffset.json'))?.['lastId'] ?? 0;
    const isInLog =
      lastId === 0 || frames.some(({ end, message }) => message?.id === lastId && end <= earlier.progressAt);
    assert.ok(isInLog, 'the offsets in the bucket describe messages of the log in the bucket');
    await jsonOf(bucket, earlier, 'config/topics.json');
  }
  return manifest;
}

/** A manifest that counts is what every later writer goes on from, unless there is a newer one. */
export function checkSuccession(counted: Iterable<Manifest>, sent: ReadonlyMap<string, Sent>): void {
  const parents = new Map(Array.from(sent.values(), ({ manifest }) => [manifest.writer, manifest.parent?.key]));
  for (const manifest of counted) {
    for (const [writer, parent] of parents) {
      if (writer <= manifest.writer) continue;
      assert.ok(
        parent !== undefined && parent <= manifestKey(manifest),
        'a later writer has missed a manifest that counts',
      );
    }
  }
}

/** Restores a real store, opens it, and compares its queues with the messages that the log had by `untilMs`. */
export async function checkRestore(
  bucket: Bucket,
  manifest: Manifest,
  frames: readonly Frame[],
  untilMs: number | undefined,
): Promise<void> {
  const world = new StoreHost(1);
  const config = smallConfig({ mappedFileSizeCommitLog: FILE_BYTES });
  const deps = { fs: world.fs, clock: world.clock, logger: silentLogger };
  const options = { untilMs, settings: { ...config, timerWheelEnable: false } };
  await world.settle(restoreStore(bucket, ROOT, options, deps), 'the restore ends');
  const store = await openStore(world, config);
  const all = frames.filter(({ message }) => (message?.timeMs ?? 0) <= (untilMs ?? Number.POSITIVE_INFINITY));
  const kept = all.filter(({ start }) => start >= wholeFrom(manifest));
  for (let queueId = 0; queueId < QUEUES; queueId++) {
    const expected = kept.filter(({ message }) => message?.queueId === queueId).map((frame) => lastIdOf([frame]));
    const restored = (await drain(world, store, 'T', queueId)).map(({ flag }) => flag);
    assert.deepEqual(restored, expected, `the restored queue ${queueId} has the messages of the master`);
    if (untilMs !== undefined) continue;
    assert.equal(store.maxOffsetInQueue('T', queueId), countsOf(all)[queueId], 'a restored queue goes on at its end');
  }
}
