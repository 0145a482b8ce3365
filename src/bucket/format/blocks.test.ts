import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../common/index.ts';
import { addChecksums, atOnce, BLOCK_BYTES, objectBytes } from '../../store/index.ts';
import { MemoryBucket } from '../target/memory-bucket.test.support.ts';
import { scanBlocks } from './blocks.ts';

const STORED = 3 * BLOCK_BYTES + 17;
const CONTENT = Buffer.from(Array.from({ length: STORED }, (_, i) => i % 251));
const OBJECT = atOnce(addChecksums('a', Buffer.concat([CONTENT], objectBytes(STORED)), STORED));

/** Scans a bucket whose answers come in parts of any length, break and begin again, and may ignore the range. */
async function scanned(random: SeededRandom, object: Uint8Array, from: number, to: number): Promise<Buffer> {
  const bucket = new MemoryBucket();
  bucket.scan = async (_key, range, take) => {
    for (const end of [random.int(object.length), object.length]) {
      for (let at = random.int(2) * range.start, length = 0; at < end; at += length) {
        length = Math.min(end - at, 1 + random.int(random.int(2) === 0 ? 5 : 80_000));
        take(object.subarray(at, at + length), at);
      }
    }
  };
  const parts: Buffer[] = [];
  let next = from;
  await scanBlocks(bucket, { key: 'a', stored: STORED }, from, to, (bytes, at) => {
    assert.equal(at, next);
    next += bytes.length;
    parts.push(Buffer.from(bytes));
  });
  return Buffer.concat(parts);
}

test('a scan gives each wanted byte once, however the answer is divided or repeated', async () => {
  for (let seed = 0; seed < 200; seed++) {
    const random = new SeededRandom(seed);
    const from = random.int(STORED);
    const to = from + 1 + random.int(STORED - from);
    assert.ok(CONTENT.subarray(from, to).equals(await scanned(random, OBJECT, from, to)), `seed ${seed}`);
  }
});

test('a scan names an object that is cut or altered', async () => {
  const random = new SeededRandom(1);
  await assert.rejects(scanned(random, OBJECT.subarray(0, -1), 0, STORED), /a in .* is truncated/);
  const altered = Buffer.from(OBJECT).fill(255, 40_000, 40_001);
  await assert.rejects(scanned(random, altered, 0, STORED), /the block at byte 32772 has a wrong checksum/);
});
