import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GantryError } from '../../common/index.ts';
import type { CommitLog } from '../log/commit-log/commit-log.ts';
import { RawReader } from './raw-reader.ts';

test('a replica gets nothing that was cut while it was read', () => {
  for (const isTruncated of [false, true]) {
    let end: (error: GantryError | undefined) => void = () => {};
    const log = {
      committed: 1000,
      minimum: 0,
      fileSize: 4096,
      truncations: 0,
      chunkAt: () => undefined,
      pages: { noteRead() {} },
      reads: {
        readStored: (_offset: number, _target: Uint8Array, _isPaced: boolean, done: typeof end) => {
          end = done;
        },
      },
    };
    let told: [string | undefined, number] | undefined;
    const copied = new RawReader(log as unknown as CommitLog).read(600, new Uint8Array(500), (error, length) => {
      told = [error?.code, length];
    });
    assert.equal(copied, -1);
    if (isTruncated) log.truncations++;
    end(undefined);
    assert.deepEqual(told, isTruncated ? ['REMOVED', 0] : [undefined, 400]);
  }
});
