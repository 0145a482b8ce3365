// What every target must do, whether it is ours or a real server.

import assert from 'node:assert/strict';
import { type Bucket, listAll } from './bucket.ts';

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

export async function keysOf(bucket: Bucket, prefix = '', after?: string): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of listAll(bucket, prefix, after)) keys.push(key);
  return keys;
}

/** The bucket must be empty. */
export async function checkContract(bucket: Bucket): Promise<void> {
  assert.deepEqual(await keysOf(bucket), []);
  await assert.rejects(bucket.get('log/1'), { code: 'BUCKET', fault: 'missing' });

  assert.equal(await bucket.put('log/1', [Buffer.from('01234'), Buffer.alloc(0), Buffer.from('56789')]), true);
  assert.equal(text(await bucket.get('log/1')), '0123456789');
  assert.equal(text(await bucket.get('log/1', { start: 2, length: 3 })), '234');
  assert.equal(text(await bucket.get('log/1', { start: 8, length: 30 })), '89');
  assert.equal(text(await bucket.get('log/1', { start: 10, length: 1 })), '');
  const into = Buffer.alloc(8, '.');
  assert.equal(text(await bucket.get('log/1', { start: 7, length: 5 }, into.subarray(1, 6))), '789');
  assert.equal(text(await bucket.get('log/1', { start: 0, length: 9 }, into.subarray(1, 6))), '012345678');
  assert.match(text(into), /^\.(789|\.{3})\.{4}$/);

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

  const odd = 'topics/%RETRY%a|b+c=d/0';
  const large = Buffer.alloc(700_000, 'large');
  await bucket.put(odd, large);
  assert.ok(large.equals(await bucket.get(odd)));
  await bucket.put('log/3', Buffer.from('3'));
  await bucket.put('manifest', Buffer.from('m'));
  assert.deepEqual(await keysOf(bucket), ['log/1', 'log/2', 'log/3', 'manifest', odd]);
  assert.deepEqual(await keysOf(bucket, 'log/', 'log/1'), ['log/2', 'log/3']);
  assert.deepEqual((await bucket.list('top')).objects, [{ key: odd, size: large.length }]);

  await bucket.delete('log/1');
  await bucket.delete('log/1');
  assert.deepEqual(await keysOf(bucket, 'log'), ['log/2', 'log/3']);
  await assert.rejects(bucket.get('log/../manifest'), { fault: 'refusing' });
  assert.equal(bucket.counts.failures, 0);
  assert.ok(bucket.counts.bytesWritten > large.length && bucket.counts.bytesRead > large.length);
}
