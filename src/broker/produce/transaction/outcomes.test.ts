import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loggedFinding } from '../../../common/findings.test.support.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import { COMMIT, type Half, ROLLBACK, TransactionBroker } from './transaction-broker.test.support.ts';

const OPERATOR = { fromTransactionCheck: true, gantryOperator: true };

async function restart(w: TransactionBroker): Promise<void> {
  await w.stop();
  await w.start();
  w.broker.context.transactions.outcomes.rollbacks.load();
}

function contradictions(w: TransactionBroker): string[] {
  const lines = w.broker.logger.texts('warn').flatMap((text) => /^half message .* was (.*)/.exec(text)?.[1] ?? []);
  assert.equal(w.broker.context.transactions.outcomes.contradictions, lines.length);
  assert.equal(loggedFinding(w.broker.logger, 'transaction-contradicted') !== '', lines.length > 0);
  return lines;
}

const checked = async (): Promise<[TransactionBroker, Half]> => {
  const w = await new TransactionBroker().start();
  const half = await w.half('u');
  await w.pass(7000);
  await w.round();
  assert.deepEqual(w.asked, ['u']);
  return [w, half];
};

test(`the producer's commit wins over a check's rollback, and is delivered once`, async () => {
  for (const between of [async () => {}, (w: TransactionBroker) => w.round(), restart]) {
    const [w, half] = await checked();
    await w.answer(0, ROLLBACK);
    await between(w);
    for (const { code } of await Promise.all([w.end(half, COMMIT), w.end(half, COMMIT)])) assert.equal(code, 0);
    await w.round();
    await w.end(half, COMMIT);
    await w.round();
    assert.deepEqual(await w.delivered(), ['u']);
    assert.equal(w.broker.context.transactions.open, false);
    if (between === restart) continue;
    assert.equal(w.broker.context.transactions.metrics.count('T'), 0);
    assert.deepEqual(contradictions(w), [
      'rolled back by the answer to a check, and then committed by its producer. The message is delivered.',
    ]);
  }
});

test(`a commit that is marked as a check's answer wins over a check's rollback, as Flink needs`, async () => {
  for (const between of [async () => {}, (w: TransactionBroker) => w.round(), restart]) {
    const [w, half] = await checked();
    await w.answer(0, ROLLBACK);
    await between(w);
    for (let repeat = 0; repeat < 2; repeat++) {
      assert.equal((await w.settle(w.end(half, COMMIT, { fromTransactionCheck: true }))).code, 0);
    }
    assert.deepEqual(await w.delivered(), ['u']);
  }
});

test(`a commit after the producer's own rollback is refused, since it stores nothing`, async () => {
  const w = await new TransactionBroker().start();
  const half = await w.half('u');
  await w.settle(w.end(half, ROLLBACK));
  const { code, remark } = await w.settle(w.end(half, COMMIT));
  assert.deepEqual([code, remark], [ResponseCode.ILLEGAL_OPERATION, 'the transaction is already rolled back']);
  assert.deepEqual(await w.delivered(), []);
});

test(`a check's late answer does not undo the producer's end, and is logged`, async () => {
  for (const [own, answer, delivered] of [
    [COMMIT, ROLLBACK, ['u']],
    [ROLLBACK, COMMIT, []],
  ] as const) {
    const [w, half] = await checked();
    await w.end(half, own);
    await w.answer(0, answer);
    assert.deepEqual(await w.delivered(), delivered);
    assert.match(contradictions(w).join(), /by its producer, and then .* by the answer to a check/);
  }
});

test(`an operator cannot roll back what was committed before a restart`, async () => {
  const w = await new TransactionBroker().start();
  const half = await w.half('u');
  assert.equal((await w.settle(w.end(half, COMMIT, OPERATOR))).code, 0);
  await restart(w);
  const { remark } = await w.settle(w.end(half, ROLLBACK, OPERATOR));
  assert.equal(remark, 'the transaction is already committed');
  assert.deepEqual(await w.delivered(), ['u']);
});

test(`an operator is not told of success if the producer has ended the transaction first`, async () => {
  const w = await new TransactionBroker().start();
  for (const [key, first, second] of [
    ['committed', COMMIT, ROLLBACK],
    ['rolled back', ROLLBACK, COMMIT],
  ] as const) {
    const half = await w.half(key);
    await w.settle(w.end(half, first));
    const { code, remark } = await w.settle(w.end(half, second, OPERATOR));
    assert.equal(code, ResponseCode.ILLEGAL_OPERATION, key);
    assert.match(remark!, /already/);
  }
  assert.deepEqual(await w.delivered(), ['committed']);
});

test(`an operator's rollback stands after a round of checks has passed it`, async () => {
  const w = await new TransactionBroker().start();
  const half = await w.half('u');
  assert.equal((await w.settle(w.end(half, ROLLBACK, OPERATOR))).code, 0);
  await w.round();
  assert.equal((await w.settle(w.end(half, COMMIT))).code, ResponseCode.ILLEGAL_OPERATION);
  assert.deepEqual(await w.delivered(), []);
});

test(`an operator's rollback stands, also after a restart, and the producer is told`, async () => {
  const w = await new TransactionBroker().start();
  const half = await w.half('u');
  assert.equal((await w.settle(w.end(half, ROLLBACK, OPERATOR))).code, 0);
  for (let start = 0; start < 2; start++) {
    const { code, remark } = await w.settle(w.end(half, COMMIT));
    assert.deepEqual(
      [code, remark],
      [ResponseCode.ILLEGAL_OPERATION, 'the transaction is already rolled back by an operator'],
    );
    assert.equal(contradictions(w).length, 1);
    await restart(w);
  }
  assert.deepEqual(await w.delivered(), []);
});

test('a commit stands, and is not repeated, after a round of checks has passed it', async () => {
  const w = await new TransactionBroker().start();
  const repeated = await w.half('r');
  const contradicted = await w.half('c');
  for (const half of [repeated, contradicted]) await w.settle(w.end(half, COMMIT));
  await w.round();
  assert.equal((await w.settle(w.end(repeated, COMMIT))).code, 0);
  const { remark } = await w.settle(w.end(contradicted, ROLLBACK, OPERATOR));
  assert.deepEqual([await w.delivered(), remark], [['r', 'c'], 'the transaction is already committed']);
});

test(`a rollback does not end a later send with the same id and born timestamp`, async () => {
  const w = await new TransactionBroker().start();
  await w.end(await w.half('a'), ROLLBACK);
  await w.half('a');
  await w.pass(7000);
  await w.round();
  assert.deepEqual(w.asked, ['a']);
  assert.deepEqual([(await w.answer(0, COMMIT)).code, await w.delivered()], [0, ['a']]);
});
