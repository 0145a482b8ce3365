// What every target must do, whether it is ours or a real server.

import assert from 'node:assert/strict';
import { type Bucket, listAll } from './bucket.ts';
import { alignedBytes } from './direct-io.ts';

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

export async function keysOf(bucket: Bucket, prefix = '', after?: string): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of listAll(bucket, prefix, after)) keys.push(key);
  return keys;
}

/** Returns what a scan delivers. */
async function scanned(
  bucket: Bucket,
  key: string,
  start: number,
  length: number,
  isUncached = false,
): Promise<Buffer> {
  const parts: Array<[Buffer, number]> = [];
  await bucket.scan(key, { start, length }, (bytes, at) => parts.push([Buffer.from(bytes), at]), { isUncached });
  let next = start;
  for (const [bytes, at] of parts) {
    assert.equal(at, next);
    next += bytes.length;
  }
  return Buffer.concat(parts.map(([bytes]) => bytes));
}

/** The bucket must be empty. `failures` counts the requests by which the client learns what the server lacks. */
export async function checkContract(bucket: Bucket, failures = 0): Promise<void> {
  assert.deepEqual(await keysOf(bucket), []);
  await assert.rejects(bucket.get('log/1'), { code: 'BUCKET', fault: 'missing' });

  assert.equal(await bucket.put('log/1', [Buffer.from('01234'), Buffer.alloc(0), Buffer.from('56789')]), true);
  assert.equal(text(await bucket.get('log/1')), '0123456789');
  assert.equal(text(await bucket.get('log/1', { start: 2, length: 3 })), '234');
  assert.equal(text(await bucket.get('log/1', { start: 8, length: 30 })), '89');
  assert.equal(text(await bucket.get('log/1', { start: 10, length: 1 })), '');
  assert.equal(text(await scanned(bucket, 'log/1', 7, 5)), '789');
  assert.equal(text(await scanned(bucket, 'log/1', 10, 1)), '');
  await assert.rejects(scanned(bucket, 'log/0', 0, 1), { code: 'BUCKET', fault: 'missing' });

  assert.equal(await bucket.put('log/1', Buffer.from('other'), { ifAbsent: true }), false);
  assert.equal(text(await bucket.get('log/1')), '0123456789');
  const names = ['a', 'b', 'c', 'd'];
  const won = await Promise.all(names.map((name) => bucket.put('log/2', Buffer.from(name), { ifAbsent: true })));
  assert.deepEqual(
    [text(await bucket.get('log/2'))],
    names.filter((_, i) => won[i]),
  );
  await bucket.put('log/2', Buffer.alloc(0));
  assert.equal(text(await bucket.get('log/2')), '');

  // Windows allows no `|` in the name of a folder. The keys that Gantry writes have none.
  const odd = `topics/%RETRY%a${process.platform === 'win32' ? '_' : '|'}b+c=d/0`;
  const large = alignedBytes(1_200_000).fill('large');
  await bucket.put(odd, large);
  assert.ok(large.equals(await bucket.get(odd)));
  for (const isUncached of [false, true]) {
    assert.ok(large.subarray(4097).equals(await scanned(bucket, odd, 4097, 2_000_000, isUncached)));
    assert.ok(large.subarray(3, 8195).equals(await scanned(bucket, odd, 3, 8192, isUncached)));
  }
  await bucket.put('log/3', Buffer.from('3'));
  await bucket.put('manifest', Buffer.from('m'));
  assert.deepEqual(await keysOf(bucket), ['log/1', 'log/2', 'log/3', 'manifest', odd]);
  assert.deepEqual(await keysOf(bucket, 'log/', 'log/1'), ['log/2', 'log/3']);
  assert.deepEqual((await bucket.list('top')).objects, [{ key: odd, size: large.length }]);

  await bucket.delete('log/1');
  await bucket.delete('log/1');
  assert.deepEqual(await keysOf(bucket, 'log'), ['log/2', 'log/3']);
  await assert.rejects(bucket.get('log/../manifest'), { fault: 'refusing' });
  assert.equal(bucket.counts.failures, failures);
  assert.ok(bucket.counts.bytesWritten > large.length && bucket.counts.bytesRead > large.length);
}
