import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ByteCache } from './byte-cache.ts';

/** Fills a cache with the entries a, b and c, calls `between`, and adds d. Returns the keys that are left. */
function keptAfter(lengthOfB: number, between: (cache: ByteCache) => void): string {
  const cache = new ByteCache(() => 250_000 + lengthOfB);
  cache.set('a', { byteLength: 100_000 });
  cache.set('b', { byteLength: lengthOfB });
  cache.set('c', { byteLength: 100_000 });
  between(cache);
  cache.set('d', { byteLength: 100_000 });
  return [...'abcd'].filter((key) => cache.has(key)).join('');
}

test('a finished entry goes before older ones, unless it is small or was used again', () => {
  const finish = (cache: ByteCache): void => cache.finish('b');
  const finishAndUse = (cache: ByteCache): void => {
    cache.finish('b');
    cache.get('b');
  };
  assert.deepEqual(
    [
      keptAfter(100_000, () => {}),
      keptAfter(100_000, finish),
      keptAfter(1000, finish),
      keptAfter(100_000, finishAndUse),
    ],
    ['bcd', 'acd', 'bcd', 'bcd'],
  );
});
