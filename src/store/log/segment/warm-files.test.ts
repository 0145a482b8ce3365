import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../common/index.ts';
import { type FileMapper, type FileSystem, MemoryFileSystem, writeWhole } from '../../../io/index.ts';
import { SegmentFile } from './segment-directory.ts';
import { WarmFiles } from './warm-files.ts';

/** `limit` stands for ulimit -l, in files. Without it the system has no mapper. */
function setUp(limit?: number) {
  const locked = new Set<number>();
  const warnings = [] as string[];
  const mapper: FileMapper = {
    pageBytes: 4096,
    map({ path }, _position, length, { lock }, done) {
      const base = Number(path.slice(1));
      const isLocked = lock && locked.size < limit!;
      if (isLocked) locked.add(base);
      const mapping = { bytes: new Uint8Array(length), end: () => void locked.delete(base) };
      done(undefined, isLocked ? mapping : { ...mapping, lockRefusal: 'see ulimit -l' });
    },
  };
  const fs: FileSystem = Object.defineProperty(new MemoryFileSystem(), 'mapper', { value: limit && mapper });
  const warm = new WarmFiles(fs, { ...silentLogger, warn: (text) => void warnings.push(text) }, 10, 0, true);
  const fill = async (...bases: number[]): Promise<void> => {
    for (const base of bases) {
      const file = new SegmentFile(fs, '', base, 10, false);
      writeWhole(fs, file.path, '');
      await new Promise<void>((resolve) => warm.fill(file, resolve));
    }
  };
  return { warm, fill, locked, warnings };
}

test('the newest two files are locked in memory until the log is closed', async () => {
  const { warm, fill, locked, warnings } = setUp(2);
  await fill(10, 20, 30);
  assert.deepEqual([[...locked], warnings], [[20, 30], []]);
  warm.close();
  assert.equal(locked.size, 0);
});

test('if files cannot be locked, one line says why', async () => {
  for (const [limit, why] of [[1, /see ulimit -l/] as const, [undefined, /needs Linux/] as const]) {
    const { fill, locked, warnings } = setUp(limit);
    await fill(10, 20, 30);
    assert.deepEqual([locked.size, warnings.length], [0, 1]);
    assert.match(warnings[0]!, why);
  }
});
