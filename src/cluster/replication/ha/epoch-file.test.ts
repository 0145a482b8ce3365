import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 } from 'node:zlib';
import { CollectingLogger, NO_FAIL_STOP } from '../../../common/index.ts';
import { MemoryFileSystem, readWhole, writeWhole } from '../../../io/index.ts';
import { EpochFile } from './epoch-file.ts';

const PATH = '/s/epochFileCheckpoint';

function load(text: string, logEnd = 1000) {
  const fs = new MemoryFileSystem({ directories: ['/s'] });
  const logger = new CollectingLogger();
  writeWhole(fs, PATH, text);
  writeWhole(fs, `${PATH}.bak`, '1\n0\n9-0\n');
  return { fs, logger, file: new EpochFile(fs, logger, NO_FAIL_STOP, PATH, logEnd) };
}

test('the epoch file has a count, a checksum and the epochs that are still in the log', () => {
  const { fs, file } = load('3\n0\n1-0\n2-100\n3-900\n', 800);
  file.begin({ epoch: 4, startOffset: 800 }, 200);
  const lines = '2-100\n4-800\n';
  assert.equal(Buffer.from(readWhole(fs, PATH)!).toString(), `2\n${crc32(lines) & 0x7fffffff}\n${lines}`);
});

test('an epoch file from Windows is read', () => {
  assert.equal(load(`1\r\n${crc32('5-0\r\n') & 0x7fffffff}\r\n5-0\r\n`).file.lastEpoch, 5);
});

test('a damaged epoch file is named, and its backup is used', () => {
  const cases = [
    ['', /line 1/],
    ['1\n7\n1-0\n', /checksum/],
    ['1\n0\nx\n', /line 3 is not/],
    ['2\n0\n2-0\n1-5\n', /line 4 is out of order/],
  ] as const;
  for (const [text, reason] of cases) {
    const { file, logger } = load(text);
    assert.match(logger.texts().join(), reason);
    assert.equal(file.lastEpoch, 9);
  }
});

test('a new epoch is saved on a disk without a free block', () => {
  const fs = new MemoryFileSystem({ directories: ['/s'] });
  const open = () => new EpochFile(fs, new CollectingLogger(), NO_FAIL_STOP, PATH, 1000);
  open().begin({ epoch: 1, startOffset: 0 }, 0);
  fs.fillAfter(0);
  for (const epoch of [2, 3]) {
    open().begin({ epoch, startOffset: 100 }, 0);
    assert.equal(open().lastEpoch, epoch);
  }
});
