import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HOUR_MS } from '../../../common/index.ts';
import { TRANS_CHECK_MAX_TIME_TOPIC, TRANS_HALF_TOPIC } from '../../../protocol/index.ts';
import type { MessageStoreConfig } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { messageWith } from '../../broker-fixture.test.support.ts';
import { COMMIT, ROLLBACK, TransactionBroker } from './transaction-broker.test.support.ts';

const FILE_BYTES = 256 * 1024;
const MINUTE_MS = 60_000;

function started(store: Partial<MessageStoreConfig>, config: Partial<BrokerConfig> = {}): Promise<TransactionBroker> {
  return new TransactionBroker(config, { mappedFileSizeCommitLog: FILE_BYTES, ...store }).start();
}

/** Lets some time pass, and runs a round. */
async function roundAfter(w: TransactionBroker, ms: number): Promise<void> {
  await w.pass(ms, ms);
  await w.settle(w.context.transactions.check());
  await w.pass(100, 50);
}

/** Begins a new file of the log, and returns its start. */
async function nextFile(w: TransactionBroker): Promise<number> {
  const filler = messageWith({ topic: 'RMQ_SYS_TRACE_TOPIC', body: Buffer.alloc(150_000) });
  for (let i = 0; i < 2; i++) await w.settle(w.broker.put(filler));
  const { wrote } = w.context.store.watermarks;
  return wrote - (wrote % FILE_BYTES);
}

/** Lets all files expire, and returns where the log begins then. */
async function expire(w: TransactionBroker): Promise<number> {
  await w.pass(100 * HOUR_MS, 100 * HOUR_MS);
  w.context.store.retention.request();
  await w.pass(2000, 50);
  return w.context.store.watermarks.minimum;
}

test(`after fifteen checks, a transaction is checked every ten minutes, also days later`, async () => {
  const w = await started({});
  await w.half('a');
  for (let i = 0; i < 15; i++) await roundAfter(w, 30_000);
  assert.equal(w.checks.length, 15);
  for (let i = 0; i < 60; i++) await roundAfter(w, MINUTE_MS);
  assert.equal(w.checks.length, 21);
  assert.ok((await w.all(TRANS_HALF_TOPIC)).length <= 22, 'only a check stores a copy');
  await w.stop();
  w.startClockAt(w.clock.now() + 96 * HOUR_MS);
  await w.start();
  await roundAfter(w, 1000);
  await w.settle(w.answer(0, COMMIT));
  assert.deepEqual([await w.delivered(), await w.all(TRANS_CHECK_MAX_TIME_TOPIC)], [['a'], []]);
  await w.stop();
});

test(`a written limit parks a transaction`, async () => {
  const counted = await started({}, { transactionCheckMax: 15 });
  await counted.half('a');
  for (let i = 0; i < 18; i++) await roundAfter(counted, 30_000);
  assert.deepEqual([counted.checks.length, (await counted.all(TRANS_CHECK_MAX_TIME_TOPIC)).length], [15, 1]);
  await counted.stop();

  const aged = await started({ fileReservedTime: 72 });
  await aged.half('a');
  aged.producer.close('the producer has stopped');
  await roundAfter(aged, 71 * HOUR_MS);
  assert.equal((await aged.all(TRANS_CHECK_MAX_TIME_TOPIC)).length, 0);
  await roundAfter(aged, 2 * HOUR_MS);
  assert.equal((await aged.all(TRANS_CHECK_MAX_TIME_TOPIC)).length, 1);
  await aged.stop();
});

test(`open transactions are kept aside, and a check settles them after a crash`, async () => {
  const w = await started({});
  assert.equal(await w.settle(w.context.transactions.holder()), undefined);
  await w.settle(w.end(await w.half('ended'), ROLLBACK));
  const sinceMs = w.clock.now();
  const first = await w.half('a');
  await w.settle(w.end(await w.half('ended between'), ROLLBACK));
  await w.half('immune', { CHECK_IMMUNITY_TIME_IN_SECONDS: '3600' });
  w.producer.close('the producer has stopped');
  await roundAfter(w, 30_000);
  const holder = (await w.settle(w.context.transactions.holder()))!;
  const { kind, topic, group, count, position } = holder;
  assert.deepEqual([kind, topic, group, count, position], ['transactions', 'T', 'PG', 2, first.offset]);
  assert.equal(holder.sinceMs, sinceMs);

  const end = await nextFile(w);
  assert.equal(await expire(w), end);
  assert.equal(w.context.store.kept.all.length, 1);
  w.die();
  await w.start();
  await roundAfter(w, 1000);
  assert.deepEqual(w.asked, ['a', 'immune']);
  for (const index of [0, 1]) await w.settle(w.answer(index, COMMIT));
  assert.deepEqual([await w.delivered(), w.context.transactions.counts.setAside], [['a', 'immune'], 0]);
  await w.stop();
});

test(`the end of a transaction finds its kept half message`, async () => {
  for (const restarts of [false, true]) {
    const w = await started({});
    const [kept, dropped] = [await w.half('kept'), await w.half('dropped')];
    w.producer.close('the producer has stopped');
    const end = await nextFile(w);
    assert.equal(await expire(w), end);
    if (restarts) {
      await w.stop();
      await w.start();
    }
    await w.settle(w.end(kept, COMMIT));
    await w.settle(w.end(dropped, ROLLBACK));
    await roundAfter(w, 30_000);
    await w.pass(10_000, 1000);
    assert.deepEqual([await w.delivered(), await w.settle(w.context.transactions.holder())], [['kept'], undefined]);
    await expire(w);
    assert.equal(w.context.store.kept.all.length, 0);
    await w.stop();
  }
});

test('the answer to a check of long ago still ends a transaction once', async () => {
  const w = await started({});
  await w.half('a');
  for (let i = 0; i < 30; i++) await roundAfter(w, 10 * MINUTE_MS);
  await w.settle(w.answer(1, COMMIT));
  await roundAfter(w, 10 * MINUTE_MS);
  assert.deepEqual([await w.delivered(), w.checks.length], [['a'], 30]);
  await w.stop();
});

test('a broker that checks no transactions keeps those after the saved position', async () => {
  const w = await started({});
  await w.half('a');
  const filler = messageWith({ topic: 'RMQ_SYS_TRACE_TOPIC', body: Buffer.alloc(150_000) });
  for (let i = 0; i < 2; i++) await w.settle(w.broker.put(filler));
  await w.settle(w.context.transactions.stop());
  w.context.transactions.forget();
  assert.deepEqual([await expire(w), w.context.store.kept.all.length], [FILE_BYTES, 1]);
  w.context.offsets.commit('master', 'CID_RMQ_SYS_TRANS', TRANS_HALF_TOPIC, 0, 1);
  assert.deepEqual([await expire(w), w.context.store.kept.all.length], [FILE_BYTES, 0]);
  await w.stop();
});
