// Send de-duplication of a transactional message, when its two commits arrive together or far apart, or the disk fails.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type MessageStoreConfig, PutMessageStatus, type PutResult } from '../../../store/index.ts';
import { SendDeduplication } from '../send/send-deduplication.ts';
import { COMMIT, type Half, ROLLBACK, TransactionBroker } from './transaction-broker.test.support.ts';

const WINDOW_MS = 60_000;

function start(store: Partial<MessageStoreConfig> = {}): Promise<TransactionBroker> {
  const config = { gantrySendDeduplicationEnable: true, gantrySendDeduplicationWindowMs: WINDOW_MS };
  return new TransactionBroker(config, store).start();
}

async function sendTwice(
  store: Partial<MessageStoreConfig> = {},
): Promise<{ w: TransactionBroker; halves: [Half, Half] }> {
  const w = await start(store);
  const first = await w.half('a');
  // With equal born timestamps, the outcome of one half message could end the other without de-duplication.
  await w.pass(10);
  return { w, halves: [first, await w.half('a')] };
}

/** Answers each check of the next round with a commit, and returns their number. */
async function commitChecked(w: TransactionBroker): Promise<number> {
  w.connect();
  await w.pass(7000);
  await w.round();
  for (const index of w.checks.keys()) {
    const { code, remark } = await w.answer(index, COMMIT);
    assert.equal(code, 0, remark ?? undefined);
  }
  return w.checks.length;
}

test('two commits in one turn deliver once, and end both transactions', async () => {
  const { w, halves } = await sendTwice();
  const answers = await Promise.all(halves.map((half) => w.end(half, COMMIT)));
  assert.deepEqual([answers.map(({ code }) => code), await commitChecked(w)], [[0, 0], 0]);
  assert.deepEqual(await w.delivered(), ['a']);
});

test('a failed write of the first commit also reopens the transaction of its duplicate', async () => {
  const { w, halves } = await sendTwice();
  w.fs.fail({ operation: 'write', path: 'commitlog' });
  const answers = await Promise.all(halves.map((half) => w.end(half, COMMIT)));
  assert.equal(w.context.stats.putDuplicates, 1);
  assert.deepEqual([answers.filter(({ code }) => code === 0), await w.delivered()], [[], []]);
  assert.deepEqual([await commitChecked(w), await commitChecked(w), await w.delivered()], [2, 0, ['a']]);
});

test('a half message is a repeat only once the first commit is written', async (t) => {
  const { w, halves } = await sendTwice();
  const repeats = t.mock.method(SendDeduplication.prototype, 'isRepeat');
  const { committed } = w.context.store.watermarks;
  await w.end(halves[0], COMMIT);
  const watermarks = { ...w.context.store.watermarks, committed };
  const unwritten = t.mock.getter(w.context.store, 'watermarks', () => watermarks);
  w.connect();
  await w.pass(7000);
  await w.round();
  unwritten.mock.restore();
  assert.deepEqual([...new Set(repeats.mock.calls.map(({ result }) => result))], [false]);
  assert.equal(w.context.stats.putDuplicates, 0);
});

test('a commit that the store refuses does not make the next one a duplicate', async (t) => {
  const { w, halves } = await sendTwice();
  const put = t.mock.method(w.context.store, 'put', (_: unknown, result: PutResult) => {
    result.status = PutMessageStatus.SERVICE_NOT_AVAILABLE;
  });
  assert.notEqual((await w.end(halves[0], COMMIT)).code, 0);
  put.mock.restore();
  assert.deepEqual([(await w.end(halves[1], COMMIT)).code, await w.delivered()], [0, ['a']]);
  assert.deepEqual([await commitChecked(w), await w.delivered()], [0, ['a']]);
});

for (const isPostponed of [false, true]) {
  const when = isPostponed ? 'after its check was postponed' : 'before its first check';
  test(`a half message that is repeated and committed ${when} ends without its producer`, async () => {
    const { w, halves } = await sendTwice();
    w.producer.close('the producer has ended');
    w.context.producers.unregister('PG', w.producer);
    await w.pass(7000);
    if (isPostponed) await w.round();
    await w.end(halves[1], COMMIT);
    await w.round();
    await w.pass(WINDOW_MS);
    assert.deepEqual([await commitChecked(w), await w.delivered()], [0, ['a']]);
    assert.deepEqual([w.context.stats.putDuplicates, w.context.transactions.metrics.count('T')], [1, 0]);
  });
}

test('a repeat that has ended that way accepts either end from its producer', async () => {
  for (const outcome of [COMMIT, ROLLBACK]) {
    const { w, halves } = await sendTwice();
    await w.end(halves[0], COMMIT);
    assert.equal(await commitChecked(w), 0);
    await w.pass(WINDOW_MS);
    assert.deepEqual([(await w.end(halves[1], outcome)).code, await w.delivered()], [0, ['a']]);
    assert.equal(w.context.transactions.outcomes.contradictions, 0);
  }
});

test('a repeat that is rolled back leaves the first half message to its check', async () => {
  const { w, halves } = await sendTwice();
  await w.end(halves[1], ROLLBACK);
  assert.deepEqual([await commitChecked(w), await w.delivered()], [1, ['a']]);
});

test('two half messages that are committed long after the window are delivered once', async () => {
  const { w } = await sendTwice();
  await w.pass(2 * WINDOW_MS);
  assert.deepEqual([await commitChecked(w), await w.delivered()], [2, ['a']]);
});

for (const order of ['older', 'newer'] as const) {
  test(`sends that are more than the window apart are both delivered, if the ${order} commits first`, async () => {
    const w = await start();
    const older = await w.half('a');
    await w.pass(WINDOW_MS + 1000);
    const newer = await w.half('a');
    await w.end(order === 'older' ? older : newer, COMMIT);
    assert.deepEqual([await commitChecked(w), await w.delivered()], [1, ['a', 'a']]);
  });
}

test('after a restart, the window of a committed message still counts from its send', async () => {
  const w = await start();
  const older = await w.half('a');
  await w.pass(WINDOW_MS / 2);
  await w.end(older, COMMIT);
  await w.stop();
  await w.start();
  await w.end(await w.half('a'), COMMIT);
  assert.deepEqual(await w.delivered(), ['a']);
  await w.pass(WINDOW_MS / 2 + 1000);
  await w.end(await w.half('a'), COMMIT);
  assert.deepEqual(await w.delivered(), ['a', 'a']);
});

test("an operator's commit of a duplicate fails if the first message cannot be synced", async () => {
  const { w, halves } = await sendTwice({ flushDiskType: 'SYNC_FLUSH' });
  w.fs.fail({ operation: 'sync', path: 'commitlog', times: Number.POSITIVE_INFINITY });
  const byOperator = { fromTransactionCheck: true, gantryOperator: true };
  const [, second] = await w.settle(Promise.all([w.end(halves[0], COMMIT), w.end(halves[1], COMMIT, byOperator)]));
  assert.equal(w.context.stats.putDuplicates, 1);
  assert.match(second.remark ?? '', /not durable/);
});
