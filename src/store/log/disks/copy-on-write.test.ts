import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock } from '../../../common/index.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import { MessageStore } from '../../index.ts';

for (const isPossible of [true, false]) {
  test(`copy-on-write is turned off before a folder has a file, ${isPossible ? 'silently' : 'or a warning says how'}`, async () => {
    const clock = new FakeClock();
    const logger = new CollectingLogger();
    const asked: Array<[string, string[]]> = [];
    const disk = new MemoryFileSystem({ clock });
    const fs = Object.assign(disk, {
      writeInPlace(folder: string): boolean {
        asked.push([folder, disk.list(folder)]);
        return isPossible;
      },
    });
    for (let start = 0; start < 2; start++) {
      const config = { storePathRootDir: '/store', mappedFileSizeCommitLog: 16_384 };
      await (await MessageStore.open(config, { fs, clock, logger })).close();
    }
    assert.deepEqual(asked, [['/store/commitlog', []]]);
    assert.equal(/chattr \+C \/store\/commitlog/.test(logger.texts('warn').join()), !isPossible);
  });
}
