import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, SeededRandom, silentLogger } from '../../../common/index.ts';
import { until } from '../../../common/until.test.support.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import { MessageStore } from '../../index.ts';
import { oneFolder } from '../disks/one-folder.test.support.ts';
import { SegmentAllocator } from './segment-allocator.ts';

const SIZE = 4096;

/** Begins to make one file, on a disk that completes a step only when `step` is called. */
function makeFile(usesTemporaryName: boolean, prepare?: (fs: MemoryFileSystem) => void) {
  const tasks: Array<() => void> = [];
  const clock = new FakeClock();
  const fs = new MemoryFileSystem({ directories: ['/s', '/s/data'], schedule: (task) => tasks.push(task), clock });
  prepare?.(fs);
  const options = {
    fs,
    clock,
    logger: silentLogger,
    folders: oneFolder(fs, '/s/data'),
    fileSize: SIZE,
    usesTemporaryName,
  };
  const file = new SegmentAllocator(options, () => {}).take(0);
  const step = (count: number): void => {
    for (let n = 0; n < count; n++) tasks.shift()?.();
  };
  return { fs, file, step };
}

function lengthsAfterPowerCuts(usesTemporaryName: boolean): number[] {
  const lengths = new Set<number>();
  for (let seed = 0; seed < 100; seed++) {
    const { fs, step } = makeFile(usesTemporaryName);
    step(seed % 3);
    fs.powerCut(new SeededRandom(seed));
    for (const name of fs.list('/s/data')) lengths.add(fs.stat(`/s/data/${name}`)!.size);
  }
  return [...lengths].sort();
}

test("with a draft, no crash leaves the empty file on which Java's DLedger refuses to start", () => {
  assert.deepEqual(lengthsAfterPowerCuts(false), [0, SIZE]);
  assert.deepEqual(lengthsAfterPowerCuts(true), [SIZE]);
});

test('a DLedger store makes no file of its log in place', async () => {
  const fs = new MemoryFileSystem({ directories: ['/s'] });
  const inPlace = fs.fail({ operation: 'createSized', path: '/data/' });
  const config = { storePathRootDir: '/s', enableDLegerCommitLog: true, dLegerSelfId: 'n0' };
  const store = await MessageStore.open(config, { fs, logger: silentLogger });
  await until(() => fs.list('/s/dledger-n0/data').length === 2 || inPlace.hits > 0);
  assert.equal(inPlace.hits, 0);
  await store.close();
});

test('the bytes of an old draft never reach the log', () => {
  const { file, step } = makeFile(true, (fs) => fs.open('/s/data.next', 'create').writeSync(Uint8Array.of(7), 0, 1, 0));
  step(5);
  const first = Uint8Array.of(1);
  file.handle().readSync(first, 0, 1, 0);
  assert.equal(first[0], 0);
});

test('a file is made in its place if the draft cannot be moved there', () => {
  const { fs, file, step } = makeFile(true, (disk) => disk.fail({ operation: 'rename' }));
  step(5);
  assert.ok(file.ready);
  assert.equal(fs.stat(file.path)?.size, SIZE);
  assert.deepEqual(fs.list('/s'), ['data']);
});
