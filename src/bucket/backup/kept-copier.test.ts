import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  crc32,
  FakeClock,
  HOUR_MS,
  SeededRandom,
  silentLogger,
  systemClock,
  withWallTime,
} from '../../common/index.ts';
import { BLOCK_BYTES, type KeptName, parseKeptName } from '../../store/index.ts';
import { type KeptCopy, type KeptList, keptParts, readKept, salvageKept, writerId } from '../format/index.ts';
import { BucketError } from '../target/index.ts';
import { MemoryBucket } from '../target/memory-bucket.test.support.ts';
import { KeptCopier } from './kept-copier.ts';
import { KeptInventory } from './kept-inventory.ts';
import type { UploadDependencies } from './source.ts';

const PART_BYTES = 3 * BLOCK_BYTES;

/** A store that has at most one kept file, of the physical offsets [0, 1000). */
class Rig {
  readonly bucket = new MemoryBucket();
  readonly wall = new FakeClock();
  bytes = Buffer.alloc(0);
  readonly #kept = {
    all: [] as KeptName[],
    get settled() {
      return this.all;
    },
    whenChanged: (listener: (added: KeptName | undefined) => void) => this.#listeners.push(listener),
    readBytes: async (name: string, at: number, length: number) =>
      this.#kept.all[0]?.name === name ? this.bytes.subarray(at, at + length) : new Uint8Array(0),
  };
  readonly #listeners: Array<(added: KeptName | undefined) => void> = [];
  #epoch = 0;

  show(size: number): void {
    const random = new SeededRandom(size);
    this.bytes = Buffer.from(Array.from({ length: size }, () => random.int(256)));
    const crc = (crc32(this.bytes) >>> 0).toString(16).padStart(8, '0');
    const name = parseKeptName(`${'0'.repeat(20)}-${'1000'.padStart(20, '0')}-${`${size}`.padStart(10, '0')}-${crc}`);
    this.#kept.all = size === 0 ? [] : [name!];
    for (const listener of this.#listeners) listener(this.#kept.all[0]);
  }

  newWriter(kept?: KeptList): KeptCopier {
    const store = { config: { gantryRetentionGraceHours: 1 }, kept: this.#kept, watchLog: () => {} };
    const clock = withWallTime(systemClock, this.wall);
    const sizes = { logObjectBytes: 4 * PART_BYTES };
    const deps = { bucket: this.bucket, clock, logger: silentLogger, sizes, store } as unknown as UploadDependencies;
    return new KeptCopier(deps, new KeptInventory(deps.store), { kept, writer: writerId(++this.#epoch, 0) }, () => {});
  }

  /** Returns the size of each copy in the next manifest, negative if it is retired. */
  async round(copier: KeptCopier, progressMs = this.wall.now()): Promise<number[]> {
    await copier.upload();
    copier.follow();
    copier.choose(1000, progressMs);
    return (copier.list?.copies ?? []).map(({ retiredMs, size }) => (retiredMs === undefined ? size : -size));
  }
}

async function whole(copy: KeptCopy, read: (at: number) => Promise<Uint8Array>): Promise<Buffer> {
  let bytes = Buffer.alloc(0);
  while (bytes.length < copy.size) bytes = Buffer.concat([bytes, await read(bytes.length)]);
  return bytes;
}

test('a file goes up in parts, a failed upload continues where it was, and damage costs only its block', async () => {
  const rig = new Rig();
  const { bucket } = rig;
  rig.show(2 * PART_BYTES + 5);
  const copier = rig.newWriter();
  bucket.before = () => {
    if (bucket.counts.puts === 2) throw new BucketError('away', 'not now');
  };
  await assert.rejects(copier.upload(), /not now/);
  await rig.round(copier);
  const copy = copier.list!.copies[0]!;
  assert.deepEqual([bucket.counts.puts, bucket.objects.size], [4, 3]);
  assert.deepEqual(await whole(copy, (at) => readKept(bucket, copy, at, 50_000)), rig.bytes);

  bucket.objects.get(keptParts(copy)[1]!.key)![BLOCK_BYTES + 10]! ^= 1;
  const salvaged = await whole(copy, (at) => salvageKept(bucket, copy, at, PART_BYTES, () => {}));
  assert.deepEqual(salvaged, Buffer.from(rig.bytes).fill(0, PART_BYTES + BLOCK_BYTES, PART_BYTES + 2 * BLOCK_BYTES));
});

test('a copy is retired only when its rewrite is uploaded, and stays until the progress has passed the grace period', async () => {
  const rig = new Rig();
  rig.show(100);
  const copier = rig.newWriter();
  await rig.round(copier);
  rig.show(40);
  rig.bucket.outage = 'away';
  copier.follow();
  copier.choose(1000, rig.wall.now());
  assert.deepEqual([copier.list!.copies.map(({ retiredMs }) => retiredMs), copier.list!.lacking], [[undefined], []]);
  await assert.rejects(copier.upload());
  rig.bucket.outage = undefined;
  const retiredMs = rig.wall.now();
  assert.deepEqual(await rig.round(copier), [-100, 40]);
  rig.wall.jump(2 * HOUR_MS);
  assert.deepEqual(await rig.round(copier, retiredMs), [-100, 40]);
  assert.deepEqual([await rig.round(copier), copier.list!.goneMs], [[40], retiredMs]);
});

test('a new writer gives up no copy that it has never had, and uses a retired one again', async () => {
  const rig = new Rig();
  rig.show(100);
  const first = rig.newWriter();
  await rig.round(first);
  rig.show(40);
  const second = rig.newWriter(first.list);
  assert.deepEqual(await rig.round(second), [100, 40]);
  rig.show(100);
  assert.deepEqual(await rig.round(second), [100, -40]);
  rig.show(40);
  assert.deepEqual([await rig.round(second), rig.bucket.counts.puts], [[-100, 40], 2]);
  rig.show(0);
  assert.deepEqual(await rig.round(second), [-100, -40]);
});
