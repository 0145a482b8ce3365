// Tests what a store does when another program moves, replaces or deletes the files of its log.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { GantryError } from '../../src/common/index.ts';
import { type MessageStoreConfig, PutMessageStatus, type Removal } from '../../src/store/index.ts';
import { ROOT } from './engine.ts';
import { LOG, SmallStore } from './small-store.ts';

const HOUR = 3_600_000;
const FILE = 16_384;
const THIRD_OF_A_FILE = Buffer.alloc(5000, 'x');
const TWO_DISKS = { storePathCommitLog: '/store/a,/store/b' };

const pathOf = (index: number, folder = LOG): string => `${folder}/${String(index * FILE).padStart(20, '0')}`;

/** Returns a store whose log has `files` files. Message n is in file n / 3. */
async function filled(files: number, settings: Partial<MessageStoreConfig> = {}): Promise<SmallStore> {
  const small = await SmallStore.create({ deleteWhen: '', deleteCommitLogFilesInterval: 0, ...settings });
  await small.sendMany((files - 1) * 3 + 1, () => ({ body: THIRD_OF_A_FILE }));
  return small;
}

async function pass({ world }: SmallStore, seconds: number): Promise<void> {
  for (let n = 0; n < seconds; n++) {
    await world.advance(1000);
    for (let quiet = 0; quiet < 3; quiet++) while ((await world.complete()) || (await world.soon())) quiet = 0;
  }
}

function replaceByCopy(small: SmallStore, path: string): void {
  small.overwrite(`${path}.copy`, 0, small.bytesOf(path));
  small.fs.rename(`${path}.copy`, path);
}

function removalsOf({ store }: SmallStore): Removal[] {
  const removals: Removal[] = [];
  store.retention.onRemoval((removal) => removals.push(removal));
  store.retention.announceMissing();
  return removals;
}

describe('the file that is being written', () => {
  const touches: Record<string, (small: SmallStore) => void> = {
    'is deleted': ({ fs }) => fs.remove(pathOf(2)),
    'is deleted with the whole log': ({ fs }) => fs.removeTree(LOG),
    'is moved with its folder': ({ fs }) => fs.rename(LOG, `${LOG}-moved`),
    'is replaced by a copy': (small) => replaceByCopy(small, pathOf(2)),
  };
  for (const [name, touch] of Object.entries(touches)) {
    it(`${name}: sends are refused, and no file leaves the log`, async () => {
      const small = await filled(3);
      await pass(small, 1);
      touch(small);
      await pass(small, 1);
      const { status, reason } = small.put();
      assert.equal(status, PutMessageStatus.SERVICE_NOT_AVAILABLE);
      assert.match(reason, new RegExp(`${pathOf(2)} .* Stop the broker`));
      await pass(small, 10);
      assert.equal(small.store.watermarks.minimum, 0);
      await small.stop();
      assert.ok(small.fs.stat(`${ROOT}/abort`));
    });
  }

  it('is replaced, and the log rolls over before the next look', async () => {
    const small = await filled(1);
    replaceByCopy(small, pathOf(0));
    await small.sendMany(4, () => ({ body: THIRD_OF_A_FILE }));
    await pass(small, 1);
    assert.match(small.store.unwritableReason ?? '', new RegExp(pathOf(0)));
  });

  it('is replaced just before a stop, which then does not count as graceful', async () => {
    const small = await filled(1);
    replaceByCopy(small, pathOf(0));
    await small.stop();
    assert.ok(small.fs.stat(`${ROOT}/abort`));
  });

  it('may roll over, be truncated, and be unexaminable for a while', async (t) => {
    const small = await filled(2, TWO_DISKS);
    const [first] = await small.sendMany(9, () => ({ body: THIRD_OF_A_FILE }));
    await pass(small, 1);
    await small.world.settle(small.store.replication.truncateAndKeep(first!.wroteOffset), 'the truncation');
    await pass(small, 1);
    await small.sendMany(9, () => ({ body: THIRD_OF_A_FILE }));
    const stat = small.fs.stat.bind(small.fs);
    const failing = t.mock.method(small.fs, 'stat', (path: string) => {
      if (/^\/store\/[ab]\//.test(path)) throw new GantryError('IO', `cannot look at ${path}: EIO`);
      return stat(path);
    });
    await pass(small, 10);
    failing.mock.restore();
    await pass(small, 1);
    await small.send();
    await small.expectQueue(0, 14);
    await small.stop();
  });
});

describe('the oldest files are deleted', () => {
  const expected = (file: number, files = 1) => ({
    start: file * FILE,
    end: (file + files) * FILE,
    forced: true,
    isExternal: true,
    moves: [{ topic: 'T', queueId: 0, from: file * 3, to: (file + files) * 3 }],
  });

  it('while the store runs: it goes on without them, although they are needed, and reports that once', async () => {
    const small = await filled(4);
    small.store.retention.addFloor({ name: 'a timer', needed: () => 1 });
    const removals = removalsOf(small);
    for (const file of [1, 0]) small.fs.remove(pathOf(file));
    await pass(small, 4);
    assert.deepEqual(removals, [expected(0), expected(1)]);
    assert.equal(small.store.retention.counts.lost.get('a timer'), 2);
    assert.equal(small.store.retention.counts.forcedFiles, 0);
    await small.send();
    await small.expectQueue(6, 11);
    small.kill();
    await small.start();
    assert.deepEqual(removalsOf(small), []);
    await small.stop();
  });

  for (const end of ['stop', 'kill'] as const) {
    it(`after a ${end}: the start reports that`, async () => {
      const small = await filled(4);
      await pass(small, 70);
      await small[end]();
      for (const file of [0, 1]) small.fs.remove(pathOf(file));
      await small.start();
      assert.deepEqual(removalsOf(small), [expected(0, 2)]);
      const warning = small.log.texts('warn').find((line) => line.includes('another program'))!;
      assert.equal(warning.includes('or retention'), end === 'kill', warning);
      await small.expectQueue(6, 10);
      await small.stop();
      await small.start();
      assert.deepEqual(removalsOf(small), []);
      await small.stop();
    });
  }

  for (const [cause, seconds] of [
    ['age', 1],
    ['a full disk', 1],
    ['a setting that does not last', 70],
  ] as const) {
    it(`by retention, for ${cause}: a start after a kill blames nobody`, async () => {
      const small = await filled(3);
      await pass(small, 70);
      if (cause === 'age') small.world.jump(73 * HOUR);
      else if (cause === 'a full disk') small.fs.reportedUsedFraction = 0.88;
      else small.store.config.fileReservedTime = 0;
      small.store.retention.request();
      await pass(small, seconds);
      small.kill();
      await small.start();
      assert.equal(small.store.watermarks.minimum, 2 * FILE);
      assert.deepEqual(removalsOf(small), []);
      await small.stop();
    });
  }

  it('also if that empties one of several folders', async () => {
    const small = await filled(2, TWO_DISKS);
    await pass(small, 1);
    for (const folder of ['/store/a', '/store/b']) small.fs.remove(pathOf(0, folder));
    await pass(small, 4);
    await small.expectQueue(3, 4);
    await small.stop();
  });
});

describe('the oldest file is not deleted', () => {
  it('if it is back after a moment', async () => {
    const small = await filled(3);
    small.fs.rename(pathOf(0), `${ROOT}/away`);
    await pass(small, 2);
    small.fs.rename(`${ROOT}/away`, pathOf(0));
    await pass(small, 10);
    await small.expectQueue(0, 7);
    await small.stop();
  });

  it('if it was moved to another folder of the log', async () => {
    const small = await filled(3, TWO_DISKS);
    small.fs.rename(pathOf(0, '/store/a'), pathOf(0, '/store/b'));
    await pass(small, 10);
    assert.equal(small.store.watermarks.minimum, 0);
  });

  it('if its disk is not mounted', async () => {
    const small = await filled(2, TWO_DISKS);
    small.fs.rename('/store/a', '/store/unmounted');
    small.fs.makeDirectory('/store/a');
    await pass(small, 10);
    assert.equal(small.store.watermarks.minimum, 0);
  });
});
