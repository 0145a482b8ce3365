import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../../../common/index.ts';
import { entryOf, readEntry } from './key-entries.ts';
import { KeyQueue, MAX_OPEN_KEYS } from './key-queue.ts';

test('each message is delivered after its predecessor, through full caches and reloads', () => {
  for (let seed = 1; seed <= 12; seed++) {
    const random = new SeededRandom(seed);
    const log = Array.from({ length: 4000 }, () => (random.int(2) === 0 ? 'hot key' : `k${random.int(seed * 3)}`));
    const unfinished: Array<string | undefined> = [...log];
    const out: number[] = [];
    let queue = new KeyQueue('T', 'G', 0, 0);
    for (let steps = 0; queue.lowest < log.length; steps++) {
      assert.ok(steps < 200_000, `seed ${seed} makes no progress`);
      const { firstReady, scanned, searchFrom } = queue;
      const action = random.int(4);
      if (random.int(3000) === 0) queue = readEntry(queue.id, JSON.parse(JSON.stringify(entryOf(queue))));
      else if (action === 0) {
        for (const [i, name] of log.slice(scanned, scanned + seed).entries()) queue.scan(name, scanned + i, 0);
      } else if (action === 1 && searchFrom >= 0) {
        const names = log.slice(searchFrom, searchFrom + 32);
        const offsets = names.map((_, i) => searchFrom + i);
        queue.searched(searchFrom, searchFrom + names.length, names, offsets);
      } else if (action === 2 && firstReady !== undefined) {
        assert.equal(firstReady.offset, unfinished.indexOf(firstReady.name));
        out.push(firstReady.offset);
        queue.deliver(firstReady, 1, 2, false);
      } else if (action === 3 && out.length > 0) {
        const [offset] = out.splice(random.int(out.length), 1);
        unfinished[offset!] = undefined;
        queue.finish(queue.deliveredAt(offset!)!);
      }
    }
    assert.deepEqual(unfinished.filter(Boolean), []);
  }
});

test('the scan waits at the limit of open keys', () => {
  const queue = new KeyQueue('T', 'G', 0, 0);
  for (let i = 0; i < MAX_OPEN_KEYS; i++) queue.scan(`k${i}`, i, 0);
  assert.equal(queue.scan('more', MAX_OPEN_KEYS, 0), false);
  queue.finish(queue.firstReady!);
  assert.equal(queue.scan('more', MAX_OPEN_KEYS, 0), true);
});

test('a corrupt entry is named', () => {
  assert.throws(() => readEntry('T@G@0', { scanned: 3, keys: ['5 5 1 0 0 0 0 -1 a'] }), /T@G@0 has the invalid key/);
});
