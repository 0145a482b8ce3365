import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, SeededRandom } from '../../common/index.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import { repeated } from '../read/repeated.ts';
import { ReadCache } from './read-cache.ts';
import { ReadLane } from './read-lane.ts';
import { SegmentFile } from './segment-directory.ts';

const UNITS = 4096;
const UNIT_BYTES = 46;
const SIZE = UNITS * UNIT_BYTES;
const BLOCK_BYTES = 256;

/** A cache of four blocks, and a file of units that each hold a number. */
class Rig {
  readonly #fs = new MemoryFileSystem({ directories: ['/d'] });
  readonly #handle = this.#fs.open('/d/00000000000000000000', 'create');
  readonly file = new SegmentFile(this.#fs, '/d', 0, SIZE, true);
  readonly cache = new ReadCache(
    new ReadLane({ clock: new FakeClock(), maxBytes: SIZE, bytesPerSecond: 0 }),
    BLOCK_BYTES,
    0,
    () => false,
  );

  numberFrom(first: number): this {
    const units = Array.from({ length: UNITS }, (_, i) => String(first + i).padStart(UNIT_BYTES));
    this.#handle.writeSync(Buffer.from(units.join('')), 0, SIZE, 0);
    return this;
  }

  /** Finds a number's unit by a binary search that starts over after each wait, as the readers of queues do. */
  async search(wanted: number): Promise<number> {
    const unit = Buffer.alloc(UNIT_BYTES);
    let [low, attempts] = [0, 0];
    await repeated((ready) => {
      assert.ok(++attempts < 40, 'the search makes no progress');
      low = 0;
      for (let high = UNITS; low < high; ) {
        const middle = (low + high) >> 1;
        if (this.cache.copy(this.file, middle * UNIT_BYTES, UNIT_BYTES, SIZE, unit, 0, ready) < UNIT_BYTES)
          return false;
        if (Number(unit.toString()) < wanted) low = middle + 1;
        else high = middle;
      }
      return true;
    });
    return low;
  }
}

test('competing searches over more blocks than the cache holds all end, and the cache shrinks again', async () => {
  const rig = new Rig().numberFrom(0);
  const wanted = Array.from({ length: 64 }, (_, i) => i * 61);
  assert.deepEqual(await Promise.all(wanted.map((one) => rig.search(one))), wanted);
  assert.ok(rig.cache.size.bytes > rig.cache.size.limitBytes);
  for (let one = 7; one < UNITS; one += 13) assert.equal(await rig.search(one), one);
  assert.equal(rig.cache.size.bytes, rig.cache.size.limitBytes);
});

test('the probes of a truncated file do not come back', async () => {
  const rig = new Rig().numberFrom(0);
  assert.equal(await rig.search(1000), 1000);
  const firstProbe = () => rig.cache.copy(rig.file, SIZE / 2, UNIT_BYTES, SIZE, Buffer.alloc(UNIT_BYTES), 0, () => {});
  assert.equal(firstProbe(), UNIT_BYTES);
  rig.cache.forget(rig.file);
  assert.equal(firstProbe(), 0);
  assert.equal(await rig.numberFrom(100).search(1000), 900);
});

test('reading ahead never reuses the buffer of the block that is being copied', async () => {
  // This disk fills the buffer at once, as a thread may, and reports it later.
  const read: ReadLane['read'] = (_file, target, length, position, done) => {
    target.fill(position / BLOCK_BYTES);
    queueMicrotask(() => done(undefined, length));
  };
  const cache = new ReadCache({ read, isIdle: true, isSlow: true } as ReadLane, BLOCK_BYTES, 0);
  const [{ file }, random, bytes] = [new Rig(), new SeededRandom(1), new Uint8Array(BLOCK_BYTES)];
  for (let i = 0; i < 2000; i++) {
    const block = random.int(12);
    const isDense = random.int(2) === 0;
    await repeated((ready) => cache.copy(file, block * BLOCK_BYTES, BLOCK_BYTES, SIZE, bytes, 0, ready, isDense) > 0);
    assert.equal(bytes[0], block);
  }
});
