// What the open sharding keys take of the heap, and how their groups go on when the budget for jobs is used up.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { HOUR_MS, type JsonObject, onlyLogging, silentLogger } from '../../../common/index.ts';
import { PropertyName } from '../../../message/index.ts';
import { messageWith } from '../../broker-fixture.test.support.ts';
import { PopBroker, type Popped } from '../pop/pop-broker.test.support.ts';
import { JobBudget } from '../popped/job-budget.ts';
import { KEY_LIMITS, KeyQueue, MAX_OPEN_KEYS, MIN_OPEN_KEYS } from './key-queue.ts';
import { KeyTable } from './key-table.ts';

const BY_KEY = { order: true, gantryOrder: 'key', gantryLease: true };
const LIMIT_BYTES = 200_000;
const KEYS = 300;

setFlagsFromString('--expose-gc');
const collectGarbage: () => void = runInNewContext('gc');

function usedBytes(): number {
  collectGarbage();
  return getHeapStatistics().used_heap_size;
}

function queueUnder(budget: JobBudget): KeyQueue {
  const table = new KeyTable<KeyQueue>(onlyLogging(silentLogger).failStop, budget);
  return new KeyQueue(table, { topic: 'T', group: 'G', queueId: 0 }, 0, KEY_LIMITS);
}

function scan(queue: KeyQueue, n: number) {
  const { scanned } = queue;
  const name = Buffer.from(`the account ${n}`).toString();
  return queue.scan(name, { queueOffset: scanned, physicalOffset: 2 ** 40 + scanned, storeTimestamp: 7 });
}

/** Gives a queue failed keys until it is full. */
function fill(queue: KeyQueue, messagesOfKey: number, errorOf: (n: number) => string): KeyQueue {
  for (let n = 0; !queue.isFull; n++) {
    const key = scan(queue, n)!;
    for (let more = 1; more < messagesOfKey; more++) scan(queue, n);
    queue.deliver(key, { popTime: 1_800_000_000_000, invisibleTimeMs: 1, isLease: true });
    queue.change(key, { kind: 'failure', lastError: errorOf(n) }, 1_900_000_000_000);
  }
  return queue;
}

const ownError = (n: number): string => `statement ${n} has timed out`.padEnd(400, '.');

for (const [what, messagesOfKey, errorOf] of [
  ['a failed key', 1, () => 'away'],
  ['a key with its own error', 1, ownError],
  ['a key with later messages', 3, () => 'away'],
] as const) {
  test(`the budget counts about as much as ${what} takes`, (t) => {
    const budget = new JobBudget(Number.POSITIVE_INFINITY);
    // The first queue also makes V8 compile the code.
    const queues = [fill(queueUnder(budget), messagesOfKey, errorOf)];
    const [before, chargedBefore] = [usedBytes(), budget.usedBytes];
    for (let n = 0; n < 2; n++) queues.push(fill(queueUnder(budget), messagesOfKey, errorOf));
    const [taken, charged] = [usedBytes() - before, budget.usedBytes - chargedBefore];
    t.diagnostic(`${taken / 2 / MAX_OPEN_KEYS} bytes taken, ${charged / 2 / MAX_OPEN_KEYS} counted`);
    assert.ok(taken < 1.15 * charged, `${taken} bytes taken, ${charged} counted`);
    for (const queue of queues) queue.remove();
    assert.equal(budget.usedBytes, 0);
  });
}

test('groups that fail one after the other stay within the budget, and leave room for a further group', () => {
  const budget = new JobBudget(8_000_000);
  for (let n = 0; n < 20; n++) fill(queueUnder(budget), 40, ownError);
  assert.ok(budget.usedBytes < 0.75 * budget.limitBytes);
  assert.ok(fill(queueUnder(budget), 1, () => 'away').open.size > 4 * MIN_OPEN_KEYS);
});

async function withKeys(t: TestContext) {
  const limit = { bytes: LIMIT_BYTES };
  t.mock.getter(JobBudget.prototype, 'limitBytes', () => limit.bytes);
  const w = await PopBroker.open();
  for (let n = 0; n < KEYS; n++) {
    const properties = new Map([[PropertyName.SHARDING_KEY, `account-${n}`]]);
    await w.broker.put(messageWith({ topic: 'T', body: Buffer.from(`${n}`), properties }));
  }
  await w.broker.dispatched();
  return { w, limit };
}

/** Handles a group's messages until it gets no more, and returns them. */
async function work(w: PopBroker, consumerGroup: string, outcome: 'fail' | 'finish'): Promise<Popped[]> {
  const all: Popped[] = [];
  for (;;) {
    const { popped } = await w.pop({ ...BY_KEY, consumerGroup });
    if (popped.length === 0) return all;
    for (const one of popped) {
      const failure = { consumerGroup, gantryFailed: true, gantryLastError: ownError(all.push(one)) };
      await (outcome === 'fail' ? w.change(one, HOUR_MS, failure) : w.ack(one, { consumerGroup }));
    }
  }
}

test('an outage first costs its group errors and then further keys, and no other group anything', async (t) => {
  const { w } = await withKeys(t);
  const { budget } = w.context.pop.queues;
  const failed = await work(w, 'G', 'fail');
  assert.ok(failed.length > 100 && failed.length < KEYS, `${failed.length}`);
  assert.ok(budget.usedBytes < 0.51 * LIMIT_BYTES);
  assert.equal((await work(w, 'healthy', 'finish')).length, KEYS);

  w.clock.advance(HOUR_MS);
  const finished = await work(w, 'G', 'finish');
  assert.equal(new Set(finished.map(({ body }) => body)).size, KEYS);
  const errors = finished.filter(({ message }) => message.properties.has(PropertyName.LAST_ERROR)).length;
  assert.ok(errors > 10 && errors < failed.length, `${errors}`);
  assert.equal(budget.usedBytes, 0);
});

test('with enough memory, an outage costs neither errors nor keys', async (t) => {
  const { limit, w } = await withKeys(t);
  limit.bytes *= 10;
  assert.equal((await work(w, 'G', 'fail')).length, KEYS);
  w.clock.advance(HOUR_MS);
  const finished = await work(w, 'G', 'finish');
  assert.equal(finished.filter(({ message }) => message.properties.has(PropertyName.LAST_ERROR)).length, KEYS);
});

test('saved keys are all loaded into a budget that is too small, and every group goes on', async (t) => {
  const { limit, w } = await withKeys(t);
  const failed = await work(w, 'G', 'fail');
  const { groups, offsets, orders } = w.context;
  await w.settle(w.context.store.flushLog());
  for (const table of [groups, orders.byKey, offsets]) table.persist();
  limit.bytes /= 10;
  await w.kill();
  w.context.orders.byKey.load();
  const keys = w.context.orders.byKey.peek({ topic: 'T', group: 'G', queueId: 0 })!;
  assert.deepEqual([keys.open.size, keys.isFull], [failed.length, true]);
  await w.pass(10_000);
  assert.equal((await work(w, 'healthy', 'finish')).length, KEYS);
  w.clock.advance(HOUR_MS);
  assert.equal((await work(w, 'G', 'finish')).length, KEYS);
  assert.equal(w.context.pop.queues.budget.usedBytes, 0);
});

test("a master's copy replaces what the keys take, and a deletion or a reset releases it", async (t) => {
  const { w } = await withKeys(t);
  const { orders, pop } = w.context;
  const place = { topic: 'T', group: 'G', queueId: 0 };
  await work(w, 'G', 'fail');
  const entry = orders.byKey.entry('T@G@0') as JsonObject;
  for (const end of [() => orders.removeGroup('G'), () => orders.removeTopic('T'), () => orders.clearBlock(place)]) {
    orders.byKey.adoptEntry('T@G@0', entry);
    const once = pop.queues.budget.usedBytes;
    orders.byKey.adoptEntry('T@G@0', entry);
    assert.ok(once > 0.4 * LIMIT_BYTES);
    assert.equal(pop.queues.budget.usedBytes, once);
    end();
    assert.equal(pop.queues.budget.usedBytes, 0);
  }
});
