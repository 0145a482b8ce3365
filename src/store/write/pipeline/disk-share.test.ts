import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock } from '../../../common/index.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import { defaultStoreConfig, type MessageStoreConfig } from '../../store-config.ts';
import { DiskLevel, DiskMonitor } from './disk-monitor.ts';

const GIB = 1024 ** 3;

/** The level of a disk of 100 GiB with these used parts. */
function levelAt(config: Partial<MessageStoreConfig>, used: number, ownGib: number, partition = 100 * GIB): DiskLevel {
  const clock = new FakeClock();
  const fs = new MemoryFileSystem({ clock, directories: ['/store'] });
  fs.reportedUsedFraction = used;
  fs.reportedBytes = partition;
  const admission = new DiskMonitor({
    fileToWrite: () => undefined,
    fs,
    clock,
    logger: new CollectingLogger(),
    root: '/store',
    folders: ['/store'],
    config: { ...defaultStoreConfig('/store'), ...config },
    isGiven: (key) => key in config,
    storedBytes: () => ownGib * GIB,
    logBytes: () => ownGib * GIB,
  });
  return admission.probe();
}

test('replicasPerDiskPartition: a broker of four goes by what it holds of its quarter', () => {
  const four = { replicasPerDiskPartition: 4 };
  assert.equal(levelAt(four, 0.8, 5), DiskLevel.ROOM, 'the neighbours have filled the disk');
  assert.equal(levelAt({}, 0.8, 5), DiskLevel.EXPIRED, 'alone it goes by the disk');
  assert.equal(levelAt(four, 0.3, 19.5), DiskLevel.EXPIRED, 'more than 75 % of 25 GiB');
  assert.equal(levelAt(four, 0.3, 20.5), DiskLevel.FORCED, 'more than 80 % of 25 GiB');
  assert.equal(levelAt({ ...four, logicalDiskSpaceCleanForciblyThreshold: 0.9 }, 0.3, 20.5), DiskLevel.EXPIRED);
  assert.equal(levelAt({ ...four, diskMaxUsedSpaceRatio: 50 }, 0.3, 13), DiskLevel.EXPIRED);
});

test('a disk is short or full only if little is free, and a large log needs a ninth of its length', () => {
  const levels = (config: Partial<MessageStoreConfig>, ownGib: number) =>
    [0.86, 0.91, 0.97, 0.99].map((used) => levelAt(config, used, ownGib));
  const { EXPIRED, FORCED, FULL } = DiskLevel;
  assert.deepEqual(levels({}, 1), [EXPIRED, EXPIRED, FORCED, FULL]);
  assert.deepEqual(levels({}, 85), [FORCED, FULL, FULL, FULL]);
  assert.deepEqual(levels({ gantryDiskMinFreeBytes: 2 * GIB }, 85), [EXPIRED, EXPIRED, FORCED, FULL]);
  assert.deepEqual(levels({ diskSpaceCleanForciblyRatio: 85 }, 1), [FORCED, FULL, FULL, FULL]);
});

test('replicasPerDiskPartition: a disk that is really full is that for each of its brokers', () => {
  const four = { replicasPerDiskPartition: 4 };
  assert.equal(levelAt(four, 0.97, 1), DiskLevel.FORCED);
  assert.equal(levelAt(four, 0.99, 1), DiskLevel.FULL);
  assert.equal(levelAt(four, 0.5, 24, -1), DiskLevel.ROOM, 'a partition of unknown length');
});
