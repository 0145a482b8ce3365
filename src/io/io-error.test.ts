import assert from 'node:assert/strict';
import { constants } from 'node:os';
import { test } from 'node:test';
import { ioError } from './io-error.ts';

const { EDQUOT, EIO } = constants.errno;

test('a quota counts as a full disk, although Node has no name for its error', { skip: EDQUOT === undefined }, () => {
  const quota = ioError({ code: 'UNKNOWN', errno: -EDQUOT }, 'write', '/log');
  assert.deepEqual(
    [quota.code, quota.message],
    ['DISK_FULL', 'no space left in the disk quota while trying to write /log'],
  );
  assert.equal(ioError({ code: 'UNKNOWN', errno: -EIO }, 'write', '/log').code, 'IO');
});
