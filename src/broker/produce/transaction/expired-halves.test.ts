import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TRANS_GROUP, TRANS_HALF_TOPIC, TRANS_OP_HALF_TOPIC } from '../../../protocol/index.ts';
import { HalfQueue } from './half-queue.ts';
import { COMMIT, TransactionBroker } from './transaction-broker.test.support.ts';

/**
 * Stores ten half messages, which then expire, and an open one that stays. Starts again with the saved positions 0, or
 * without any.
 */
async function afterExpiry(options: { areEnded: boolean; hasPositions: boolean }): Promise<TransactionBroker> {
  const w = await new TransactionBroker({}, { mappedFileSizeCommitLog: 16_384 }).start();
  for (let i = 0; i < 10; i++) {
    const half = await w.half(`u${i}`);
    if (options.areEnded) await w.end(half, COMMIT);
  }
  await w.pass(4000);
  for (let i = 0; i < 2; i++) await w.send(`plain${i}`, { TRAN_MSG: 'false', pad: 'x'.repeat(8200) }, { sysFlag: '0' });
  await w.half('open');
  await w.stop();
  const { offsets } = w.broker.context;
  offsets.removeGroup(TRANS_GROUP);
  for (const topic of options.hasPositions ? [TRANS_HALF_TOPIC, TRANS_OP_HALF_TOPIC] : []) {
    offsets.commit('test', TRANS_GROUP, topic, 0, 0);
  }
  offsets.persist();
  w.fs.remove('/store/commitlog/00000000000000000000');
  await w.start();
  await w.pass(7000);
  await w.round();
  assert.deepEqual(w.asked, ['open']);
  return w;
}

for (const hasPositions of [false, true]) {
  test(`expired half messages whose ends have expired too are unknown, ${hasPositions ? 'with outdated' : 'without'} positions`, async () => {
    const { broker } = await afterExpiry({ areEnded: true, hasPositions });
    assert.equal(broker.context.transactions.counts.setAside, 0);
    assert.deepEqual(broker.logger.texts('error'), []);
    assert.match(broker.logger.texts('warn').join(), /half messages 0 to 9 of queue 0 have expired.* it is unknown/);
  });
}

test('expired half messages that are known to be open are lost', async () => {
  const { broker } = await afterExpiry({ areEnded: false, hasPositions: true });
  assert.equal(broker.context.transactions.counts.setAside, 10);
  assert.match(broker.logger.texts('error').join(), /half messages 0 to 9 of queue 0 cannot be read \(10 open\)/);
});

test('a range of half messages is counted and passed over at once, however long it is', () => {
  const end = 2 ** 50;
  const queue = new HalfQueue(0, 5, 0);
  queue.kept.set(3, { offset: 3, dueMs: 0, endMs: 0, group: 'PG' });
  queue.read(0, [7, 2 ** 40, end]);
  assert.equal(queue.openIn(0, end), end - 6);
  assert.equal(queue.passOver(3, end), end - 5);
  assert.deepEqual([queue.position, [...queue.ended.keys()]], [end, [end]]);
});
