import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 as nativeCrc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { LongCrc32, loadVectorCrc32 } from './crc32.ts';
import { copyWithCrc32, crc32, crc32In, viewOf } from './index.ts';

test('a sum is zlib’s, and a copy on the way is the bytes and nothing beside them', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 700 }), fc.nat(20), fc.nat(20), (bytes, before, at) => {
      const source = new Uint8Array(before + bytes.length + 3).fill(1);
      source.set(bytes, before);
      const end = before + bytes.length;
      const expected = nativeCrc32(bytes) & 0x7fffffff;
      assert.equal(crc32(source, before, end), expected);
      assert.equal(crc32In(source, viewOf(source), before, end), expected);
      const target = new Uint8Array(at + bytes.length + 5).fill(7);
      assert.equal(copyWithCrc32(viewOf(source), before, end, viewOf(target), at), expected);
      const untouched = new Uint8Array(target.length).fill(7);
      untouched.set(bytes, at);
      assert.deepEqual(target, untouched);
    }),
  );
});

const MIB = new Uint8Array(1 << 20).map((_, i) => i * i + (i >> 8));

function installed(): ReturnType<typeof loadVectorCrc32> | undefined {
  try {
    return loadVectorCrc32();
  } catch {
    return undefined;
  }
}

test('the optional package gives the sums of zlib, at any length and alignment', {
  skip: installed() === undefined && '@node-rs/crc32 is not installed',
}, async () => {
  const vectorCrc32 = loadVectorCrc32();
  const shared = new Uint8Array(new SharedArrayBuffer(MIB.length));
  shared.set(MIB);
  await fc.assert(
    fc.property(fc.constantFrom<Uint8Array>(MIB, shared), fc.nat(99), fc.nat(70_000), (bytes, start, length) => {
      const part = bytes.subarray(start, start + length);
      assert.equal(vectorCrc32(part), nativeCrc32(part));
    }),
  );
});

test('the package is loaded once, and only when many bytes have come', () => {
  const calls = { loads: 0, sums: 0 };
  const sums = new LongCrc32(() => {
    calls.loads++;
    return (bytes, running) => {
      calls.sums++;
      return nativeCrc32(bytes, running);
    };
  });
  for (let i = 0; i < 3; i++) sums.of(MIB);
  assert.equal(calls.loads, 0);
  for (let i = 0; i < 3; i++) assert.equal(sums.of(MIB), nativeCrc32(MIB));
  assert.deepEqual(calls, { loads: 1, sums: 3 }, 'one sum is the check at the load');
  assert.equal(sums.loadFailure, undefined);
  assert.deepEqual([sums.on(7, MIB), calls.sums], [nativeCrc32(MIB, 7), 4]);
});

test('zlib stays in use if the package is missing or a stub, and the reason is kept', () => {
  const missing = new LongCrc32(() => {
    throw new Error('Cannot find module\nRequire stack:');
  });
  const stub = new LongCrc32(() => () => 0);
  for (const sums of [missing, stub]) for (let i = 0; i < 6; i++) assert.equal(sums.of(MIB), nativeCrc32(MIB));
  assert.equal(missing.loadFailure, 'Cannot find module');
  assert.equal(stub.loadFailure, 'it gives another result than zlib');
});
