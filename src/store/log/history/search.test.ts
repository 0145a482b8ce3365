import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findSharedEnd } from './search.ts';

test('the search finds where two logs diverge, wherever each begins and ends', async () => {
  const from = 3;
  const to = 12;
  for (let theirFrom = 0; theirFrom <= 14; theirFrom++) {
    for (let theirTo = theirFrom; theirTo <= 14; theirTo++) {
      for (let fork = 0; fork <= 14; fork++) {
        let probes = 0;
        const found = await findSharedEnd(from, to, async (at) => {
          probes++;
          const isShared = at >= theirFrom && at < Math.min(theirTo, fork);
          return { isShared, start: at, end: at + 1, extent: [theirFrom, theirTo] };
        });
        const end = Math.min(to, theirTo, fork);
        const isProven = end > Math.max(from, theirFrom);
        const label = `[${theirFrom}, ${theirTo}) with a fork at ${fork}`;
        assert.deepEqual(found, { sharedEnd: isProven ? end : from, isProven }, label);
        assert.ok(probes <= (isProven && fork >= theirTo ? 2 : 6), `${probes} probes for ${label}`);
      }
    }
  }
});

test('an answer that covers a whole piece moves the search past it', async () => {
  for (let fork = 0; fork <= 1000; fork += 37) {
    const { sharedEnd } = await findSharedEnd(0, 1000, async (at) => {
      const start = at - (at % 100);
      return { isShared: start + 100 <= fork, start, end: start + 100 };
    });
    assert.equal(sharedEnd, fork - (fork % 100));
  }
});
