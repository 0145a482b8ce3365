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
    log: { wrote: 0, committed: 0 },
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

test('a disk is short whatever is free, and forced or full only if little is, and a large log needs a ninth of its length', () => {
  const levels = (config: Partial<MessageStoreConfig>, ownGib: number) =>
    [0.84, 0.86, 0.91, 0.97, 0.985, 0.993].map((used) => levelAt(config, used, ownGib));
  const { EXPIRED, SHORT, FORCED, FULL, RESERVE, LAST } = DiskLevel;
  assert.deepEqual(levels({}, 1), [EXPIRED, SHORT, SHORT, FORCED, FULL, RESERVE]);
  assert.deepEqual(levels({}, 85), [EXPIRED, FORCED, FULL, RESERVE, LAST, LAST]);
  assert.deepEqual(levels({ gantryDiskMinFreeBytes: 2 * GIB }, 85), [EXPIRED, SHORT, SHORT, FORCED, FULL, RESERVE]);
  assert.deepEqual(levels({ diskSpaceCleanForciblyRatio: 85 }, 1), [EXPIRED, FORCED, FULL, RESERVE, LAST, LAST]);
});

test('replicasPerDiskPartition: a disk that is really full is that for each of its brokers', () => {
  const four = { replicasPerDiskPartition: 4 };
  assert.equal(levelAt(four, 0.97, 1), DiskLevel.FORCED);
  assert.equal(levelAt(four, 0.985, 1), DiskLevel.FULL);
  assert.equal(levelAt(four, 0.5, 24, -1), DiskLevel.ROOM, 'a partition of unknown length');
});
