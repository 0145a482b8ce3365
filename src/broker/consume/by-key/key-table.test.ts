import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { JsonObject } from '../../../common/index.ts';
import { onlyLogging, SeededRandom, silentLogger } from '../../../common/index.ts';
import { reaching } from '../../../common/marks.test.support.ts';
import { JobBudget } from '../popped/job-budget.ts';
import { keyName } from '../popped/key-names.ts';
import { entryOf, readEntry } from './key-entries.ts';
import type { KeyedMessage, QueueKey, TopicKeys } from './key-queue.ts';
import { KEY_LIMITS, KeyQueue } from './key-queue.ts';
import { KeyTable } from './key-table.ts';

const { failStop } = onlyLogging(silentLogger);
const newTable = (budget = new JobBudget(Number.POSITIVE_INFINITY)) => new KeyTable<KeyQueue>(failStop, budget);
const savedOf = (queue: KeyQueue) => JSON.parse(JSON.stringify(entryOf(queue)));

function queueIn(table: TopicKeys, queueId = 0, limits = KEY_LIMITS, saved?: JsonObject): KeyQueue {
  const queue = new KeyQueue(table, { topic: 'T', group: 'G', queueId }, 0, limits);
  if (saved !== undefined) readEntry(queue, saved);
  return queue;
}

function scanNext(queue: KeyQueue, name: string): QueueKey {
  return queue.scan(name, { queueOffset: queue.scanned, physicalOffset: queue.scanned, storeTimestamp: 7 })!;
}

/** The model is the log itself: a message may be chosen if it is the first unfinished one of its key, and is not out. */
function compareWithModel(seed: number): void {
  const random = new SeededRandom(seed);
  const limits = { openKeys: 1 + random.int(8), cachedOfKey: 1 + random.int(3), cached: random.int(6) };
  const log: Array<KeyedMessage & { name: string; key: string; attempts: number; dueMs: number; isDone: boolean }> = [];
  const stored: Array<typeof log> = [[]];
  const out: Array<[queueId: number, offset: number]> = [];
  const budget = new JobBudget(seed % 4 === 0 ? 4000 : Number.POSITIVE_INFINITY);
  const table = newTable(budget);
  const queues = [queueIn(table, 0, limits)];
  const actions: Array<(queue: KeyQueue, own: typeof log, now: number) => unknown> = [
    function send({ queueId }, own) {
      if (log.length >= 200) return;
      const name = ['', 'hot', `k${random.int(seed)}`, `k${random.int(4)}`][random.int(4)]!;
      const place = { queueOffset: own.length, physicalOffset: log.length, storeTimestamp: 1 };
      log.push({ ...place, name, key: name || `${queueId}`, attempts: 0, dueMs: 0, isDone: false });
      own.push(log.at(-1)!);
      if (random.int(60) === 0) queues.push(queueIn(table, stored.push([]) - 1, limits));
    },
    function scan(queue, own) {
      own.slice(queue.scanned, queue.scanned + random.int(9)).every((message) => queue.scan(message.name, message));
    },
    function search(queue, own) {
      const from = queue.searching.first?.offset;
      const found = own.slice(from, from! + 1 + random.int(12));
      if (from !== undefined) queue.searched(from, from + found.length, found);
    },
    function pop(named, _, now) {
      table.release(now);
      const horizon = table.horizon(queues, ({ queueId }) => stored[queueId]!.length);
      for (const key of table.choose(random.int(2) === 0 ? queues : [named], horizon, 3)) {
        const message = stored[key.queue.queueId]![key.offset]!;
        assert.equal(
          message,
          log.find((other) => !other.isDone && other.key === message.key),
          `seed ${seed}`,
        );
        assert.deepEqual([message.dueMs <= now, key.attempts], [true, message.attempts]);
        if (random.int(5) === 0) table.putBack(key);
        else {
          key.queue.deliver(key, { popTime: now, invisibleTimeMs: 1e9, isLease: true });
          Object.assign(message, { dueMs: 1e9, attempts: message.attempts + 1 });
          out.push([key.queue.queueId, key.offset]);
        }
      }
    },
    function settle(_queue, _own, now) {
      for (const [queueId, offset] of out.splice(random.int(out.length + 1), 1)) {
        const message = stored[queueId]![offset]!;
        const key = queues[queueId]!.deliveredAt(offset)!;
        Object.assign(message, { isDone: random.int(4) > 0, dueMs: now + random.int(50) });
        if (message.isDone) key.queue.finish(key);
        else key.queue.change(key, { kind: 'failure', lastError: `error ${now % 3}` }, message.dueMs);
      }
    },
    function reload(queue, own) {
      if (random.int(30) > 0 || queue.scanned === 0) return;
      queue.remove();
      queues[queue.queueId] = queueIn(table, queue.queueId, limits, savedOf(queue));
      queues[queue.queueId]!.setMark(own[queue.markOffset]!);
    },
  ];
  for (let now = 1; log.length < 200 || log.some(({ isDone }) => !isDone); now++) {
    assert.ok(now < 100_000, `seed ${seed} makes no progress`);
    const id = random.int(queues.length);
    actions[random.int(actions.length)]!(queues[id]!, stored[id]!, now);
    const { lowest, scanned } = queues[id]!;
    const unfinished = stored[id]!.slice(0, scanned).filter(({ isDone }) => !isDone);
    assert.ok(lowest <= (unfinished[0]?.queueOffset ?? scanned));
    assert.equal(queues[id]!.unfinishedBetween(0, scanned), unfinished.length);
  }
  assert.equal(budget.usedBytes, 0);
}

test('a key keeps the order of the log in any queues, through tiny limits, new queues and reloads', () =>
  reaching(
    ['the scan of a queue waits for room among its keys', 'a search finds more offsets than the cache takes'],
    () => {
      for (let seed = 1; seed <= 40; seed++) compareWithModel(seed);
    },
  ));

test('retries and first attempts each get half of what is out, also with a single slot', () => {
  for (const slots of [1, 6]) {
    const queue = queueIn(newTable());
    const handout = { popTime: 1, invisibleTimeMs: 1, isLease: true };
    for (let i = 0; i < 40; i++) scanNext(queue, `k${i}`);
    for (const key of queue.table.choose([queue], 99, 20)) queue.deliver(key, handout);
    queue.table.release(2);
    const attempts: number[] = [];
    while (attempts.length < 12) {
      for (const key of queue.table.choose([queue], 99, slots)) {
        attempts.push(key.attempts);
        queue.deliver(key, handout);
        queue.finish(key);
      }
    }
    assert.equal(attempts.filter(Boolean).length, 6);
  }
});

function variedQueue(): KeyQueue {
  const names = ['', 'a "b"\n', '订单', 'x'.repeat(100), `x${'😀'.repeat(60)}`, '单'.repeat(5000)];
  const queue = queueIn(newTable());
  queue.scanned = 2 ** 40;
  const [first, , third] = [...names, ...names.slice(3)].map((name) => scanNext(queue, keyName(name)));
  queue.deliver(first!, { popTime: 1_800_000_000_000, invisibleTimeMs: 2 ** 50, isLease: true });
  queue.deliver(third!, { popTime: 1_700_000_000_001, invisibleTimeMs: 5, isLease: false });
  queue.change(third!, { kind: 'failure', lastError: 'no stock' }, 64);
  return queue;
}

const loaded = (saved: JsonObject): KeyQueue => queueIn(newTable(), 0, KEY_LIMITS, saved);

test('all saved fields of a key come back', () => {
  const fields = ['name', 'offset', 'last', 'count', 'state', 'attempts', 'popTime', 'dueMs', 'lastError'] as const;
  const fieldsOf = ({ open }: KeyQueue) => open.items.map((key) => fields.map((field) => key[field]));
  const queue = variedQueue();
  assert.deepEqual(fieldsOf(loaded(savedOf(queue))), fieldsOf(queue));
});

test("Go's keys count only behind what release 0.6 has scanned, and that release discards a state with them", () => {
  const old = savedOf(variedQueue());
  const queue = loaded({ ...old, newNamesFrom: 0 });
  const namesIn = (one: KeyQueue) =>
    [old.scanned - 1, old.scanned].map((offset) => one.nameOf(offset, new Map([['SHARDING_KEY', 'go']])));
  queue.finishBefore(queue.scanned);
  assert.deepEqual(namesIn(queue), ['', 'go']);
  scanNext(queue, 'go');
  assert.deepEqual([namesIn(loaded(savedOf(queue))), savedOf(queue).markStoreMs], [['', 'go'], -7]);
});

test("Go's keys wait behind the messages that release 0.6 has taken for keyless", () => {
  const before = variedQueue();
  scanNext(before, '');
  const queue = loaded(savedOf(before));
  const nextName = (): string => queue.nameOf(queue.scanned, new Map([['SHARDING_KEY', 'go']]));
  assert.equal(nextName(), '');
  queue.finishBefore(queue.scanned);
  assert.equal(nextName(), 'go');
});

test('a corrupt entry is named, wherever its keys are truncated', () => {
  const saved = savedOf(variedQueue());
  assert.throws(() => loaded({ ...saved, scanned: 3 }), /T@G@0 has an invalid key/);
  const bytes = Buffer.from(saved.keys, 'base64');
  for (let end = 0; end < bytes.length; end++) {
    assert.throws(() => loaded({ ...saved, keys: bytes.toString('base64', 0, end) }), /T@G@0 has/);
  }
});
