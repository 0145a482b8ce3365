import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../../../common/index.ts';
import { entryOf, readEntry } from './key-entries.ts';
import { KeyQueue, MAX_OPEN_KEYS } from './key-queue.ts';
import { KeyState, keyName, storedKeyName } from './open-key.ts';

const savedOf = (queue: KeyQueue) => JSON.parse(JSON.stringify(entryOf(queue)));

test('each message is delivered after its predecessor, through full caches and reloads', () => {
  for (let seed = 1; seed <= 12; seed++) {
    const random = new SeededRandom(seed);
    const log = Array.from({ length: 4000 }, () => (random.int(2) === 0 ? 'hot key' : `k${random.int(seed ** 3)}`));
    const unfinished: Array<string | undefined> = [...log];
    const out: number[] = [];
    let queue = new KeyQueue('T', 'G', 0, 0, seed);
    for (let steps = 0; queue.lowest < log.length; steps++) {
      assert.ok(steps < 200_000, `seed ${seed} makes no progress`);
      const { firstReady, scanned, searchFrom } = queue;
      const action = random.int(4);
      if (random.int(3000) === 0) queue = readEntry(queue.id, savedOf(queue), steps);
      else if (action === 0) {
        for (const [i, name] of log.slice(scanned, scanned + seed).entries()) queue.scan(keyName(name), scanned + i, 0);
      } else if (action === 1 && searchFrom >= 0) {
        const names = log.slice(searchFrom, searchFrom + 32);
        const offsets = names.map((_, i) => searchFrom + i);
        const found = names.map((name) => queue.keys.names.find(keyName(name)));
        queue.searched(searchFrom, searchFrom + names.length, found, offsets);
      } else if (action === 2 && firstReady !== undefined) {
        const offset = queue.keys.offset[firstReady]!;
        assert.equal(offset, unfinished.indexOf(queue.keys.names.textOf(firstReady)));
        out.push(offset);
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
  const queue = new KeyQueue('T', 'G', 0, 0, 1);
  for (let i = 0; i < MAX_OPEN_KEYS; i++) queue.scan(keyName(`k${i}`), i, 0);
  assert.equal(queue.scan(keyName('more'), MAX_OPEN_KEYS, 0), false);
  queue.finish(queue.firstReady!);
  assert.equal(queue.scan(keyName('more'), MAX_OPEN_KEYS, 0), true);
});

test('a table has no more rows than its backlog can fill, and a long backlog of one key leaves it small', () => {
  const rowsAfter = (count: number, keyOf: (i: number) => string): number => {
    const queue = new KeyQueue('T', 'G', 0, 0, 1);
    for (let i = 0; i < count; i++) queue.scan(keyName(keyOf(i)), i, 0, count);
    return queue.keys.offset.length;
  };
  assert.deepEqual([rowsAfter(6000, (i) => `k${i}`), rowsAfter(6000, () => 'hot')], [6001, 20]);
});

test('a key that ended while a pop had it out of line is not put back, and a large table is freed', () => {
  for (const count of [1, 1000]) {
    const queue = new KeyQueue('T', 'G', 0, 0, 1);
    for (let i = 0; i < count; i++) queue.scan(keyName(`k${i}`), i, 0);
    const key = queue.firstReady!;
    queue.keys.unline(key);
    queue.finishBefore(count);
    queue.putBack(key);
    assert.deepEqual([queue.firstReady, queue.keys.rows], [undefined, count === 1 ? 1 : 0]);
  }
});

const NAMES = ['', 'a "b"\n', '订单', 'x'.repeat(100), 'x'.repeat(101), '单'.repeat(5000)];

test('a key has the same name as stored bytes and as text', () => {
  for (const bytes of [...NAMES.map((name) => Buffer.from(name)), Buffer.from([0x61, 0xff])])
    assert.deepEqual(storedKeyName({ bytes, start: 0, end: bytes.length }), keyName(bytes.toString()));
});

function variedQueue(): KeyQueue {
  const queue = new KeyQueue('T', 'G', 0, 2 ** 40, 1);
  for (const name of [...NAMES, ...NAMES.slice(3)]) queue.scan(keyName(name), queue.scanned, 7);
  queue.deliver(1, 1_800_000_000_000, Number.POSITIVE_INFINITY, true);
  queue.deliver(3, 1_700_000_000_001, 5, false);
  queue.hide(3, KeyState.FAILED, 64);
  queue.keys.lastError.set(3, 'no stock');
  return queue;
}

test('all saved fields of a key come back', () => {
  const fieldsOf = ({ keys }: KeyQueue) => [
    [keys.offset, keys.last, keys.count, keys.state, keys.attempts, keys.popTime, keys.dueMs, keys.lastError],
    Array.from(keys.all(), (key) => [keys.names.textOf(key), keys.deliveredAt(keys.offset[key]!)]),
  ];
  const queue = variedQueue();
  assert.deepEqual(fieldsOf(readEntry(queue.id, savedOf(queue), 2)), fieldsOf(queue));
});

test('a corrupt entry is named, wherever its keys are truncated', () => {
  const saved = savedOf(variedQueue());
  assert.throws(() => readEntry('T@G@0', { ...saved, scanned: 3 }, 1), /T@G@0 has an invalid key/);
  const bytes = Buffer.from(saved.keys, 'base64');
  for (let end = 0; end < bytes.length; end++)
    assert.throws(() => readEntry('T@G@0', { ...saved, keys: bytes.toString('base64', 0, end) }, 1), /T@G@0 has/);
});
