import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readBrokerSettings } from '../common/config/index.ts';
import { warningsOfSmallDisk } from './small-disk.ts';

function warning(diskBytes: number, text = ''): string {
  const disk = { stat: () => undefined, partitionBytes: () => diskBytes };
  return warningsOfSmallDisk(disk, readBrokerSettings({ file: { path: 'broker.conf', text } }), '/store').join();
}

test('a disk that cannot hold two log files is named, with a size that fits', () => {
  assert.match(warning(2 ** 30), /\/store\/commitlog .* mappedFileSizeCommitLog=67108864$/);
  assert.match(warning(2 ** 31, 'storePathCommitLog=/other'), /other has/);
  assert.equal(warning(2 ** 30, 'mappedFileSizeCommitLog=67108864'), '');
  assert.equal(warning(2 ** 32), '');
  assert.equal(warning(-1), '');
});
