import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../../common/index.ts';
import { readRows } from '../../../io/rocksdb/rows.test.support.ts';
import {
  ROCKSDB_TRANS_HALF_TOPIC,
  ROCKSDB_TRANS_OP_HALF_TOPIC,
  TRANS_CHECK_MAX_TIME_TOPIC,
} from '../../../protocol/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { messageWith } from '../../broker-fixture.test.support.ts';
import { transactionState } from '../../operate/diagnosis/waiting-messages.ts';
import { originOf } from './half-message.ts';
import { COMMIT, ROLLBACK, ROUNDS, TransactionBroker } from './transaction-broker.test.support.ts';

const DB = '/store/rocksdbstore';
const ROWS = { transRocksDBEnable: true, transWriteOriginTransHalfEnable: false, mappedFileSizeCommitLog: 65_536 };

function started(config: Partial<BrokerConfig> = {}): Promise<TransactionBroker> {
  return new TransactionBroker(config, ROWS).start();
}

async function askedNext(w: TransactionBroker): Promise<string[]> {
  w.connect();
  await w.pass(7000);
  await w.round();
  return w.asked;
}

test('each transaction ends once, and an open one keeps its row', async () => {
  const w = await started(ROUNDS);
  const a = await w.half('a');
  const b = await w.half('b');
  await w.half('open');
  await Promise.all([w.end(a, COMMIT), w.end(a, COMMIT), w.end(b, ROLLBACK)]);
  await w.pass(35_000);
  for (const half of [a, b]) await w.end(half, COMMIT);
  assert.deepEqual([await w.delivered(), w.asked], [['a'], ['open']]);
  const { open, oldest } = await transactionState(w.broker.context);
  assert.deepEqual([open, oldest?.group, w.broker.context.transactions.metrics.count('T')], [1, 'PG', 1]);
  const ends = await w.all(ROCKSDB_TRANS_OP_HALF_TOPIC);
  assert.deepEqual(
    ends.map(({ properties }) => Number(properties.get('TRANS_OFFSET'))),
    [a.offset, b.offset],
  );
  const { physicalOffset, storeSize } = (await w.all(ROCKSDB_TRANS_HALF_TOPIC)).at(-1)!;
  await w.stop();
  const offset = physicalOffset.toString(16).padStart(16, '0');
  assert.deepEqual((await readRows(w.fs, DB))['trans'], [
    [offset + Buffer.from('@T@open').toString('hex'), `00000001${storeSize.toString(16).padStart(8, '0')}`],
    [Buffer.from('lastOffsetPy').toString('hex'), offset],
  ]);
});

test('checks are counted across a restart, and the last one parks the message', async () => {
  const w = await started({ transactionCheckMax: 2 });
  await w.half('a');
  await w.half('immune', { CHECK_IMMUNITY_TIME_IN_SECONDS: '9999' });
  await w.half('alone', { PGROUP: 'Nobody' });
  assert.deepEqual(await askedNext(w), ['a']);
  await w.stop();
  await w.start();
  assert.deepEqual([await askedNext(w), await askedNext(w), await askedNext(w)], [['a'], [], []]);
  assert.deepEqual(
    (await w.all(TRANS_CHECK_MAX_TIME_TOPIC)).map(({ messageId }) => messageId),
    ['a'],
  );
});

test('a transaction whose parked copy is not written is parked by a later round', async () => {
  const w = await started({ transactionCheckMax: 1 });
  await w.half('a');
  assert.deepEqual(await askedNext(w), ['a']);
  w.fs.fail({ operation: 'write', path: 'commitlog' });
  await w.round();
  assert.deepEqual(await w.all(TRANS_CHECK_MAX_TIME_TOPIC), []);
  await w.round();
  assert.equal((await w.all(TRANS_CHECK_MAX_TIME_TOPIC)).length, 1);
});

for (const isRemoved of [false, true]) {
  test(`open transactions of both kinds outlive the setting${isRemoved ? ' and the database' : ''}`, async () => {
    const w = await started();
    await w.half('row');
    await w.end(await w.half('no'), ROLLBACK);
    w.broker.context.store.config.transWriteOriginTransHalfEnable = true;
    await w.half('queue');
    await w.stop();
    w.store.transRocksDBEnable = false;
    if (isRemoved) w.fs.removeTree(DB);
    await w.start();
    assert.deepEqual(await askedNext(w), ['queue', 'row']);
    for (const i of [0, 1]) await w.answer(i, COMMIT);
    assert.deepEqual([await w.delivered(), await askedNext(w)], [['queue', 'row'], []]);
  });
}

test('a cut of the log takes back half messages and ends', async () => {
  const w = await started();
  const kept = await w.half('kept');
  const cut = await w.half('cut');
  await w.end(kept, COMMIT);
  await w.pass(2000);
  assert.ok(await w.broker.context.store.truncateTo(cut.offset));
  await w.half('new');
  assert.deepEqual(await askedNext(w), ['kept', 'new']);
});

test('retention keeps the file of an open transaction', async () => {
  const w = await new TransactionBroker({}, { ...ROWS, fileReservedTime: 0 }).start();
  const { retention } = w.broker.context.store;
  const removed = async (): Promise<number> => {
    await w.pass(2000);
    retention.request();
    await w.pass(5000);
    return retention.counts.files;
  };
  const half = await w.half('a');
  for (let i = 0; i < 2; i++) await w.broker.put(messageWith({ topic: 'Filler', body: Buffer.alloc(40_000) }));
  assert.equal(await removed(), 0);
  await w.end(half, COMMIT);
  assert.equal(await removed(), 1);
});

test('after power cuts, each half message that is left ends once', async () => {
  for (let seed = 1; seed <= Number(process.env['SEEDS'] ?? 20); seed++) {
    const random = new SeededRandom(seed);
    const w = await new TransactionBroker(
      {},
      { ...ROWS, indexRocksDBEnable: true, indexFileWriteEnable: false },
    ).start();
    const outcomeOf = (id: string): number => (id.endsWith('0') ? ROLLBACK : COMMIT);
    for (let run = 0; run < 3; run++) {
      for (let i = 0; i < 12; i++) {
        const id = `m${run}.${i}.${random.int(3)}`;
        const half = await w.half(id);
        await w.pass(random.int(200));
        if (random.int(3) > 0) await w.end(half, outcomeOf(id));
      }
      w.fs.powerCut(random);
      w.die();
      w.fs = w.fs.clone();
      await w.start();
    }
    for (const [i, id] of (await askedNext(w)).entries()) await w.answer(i, outcomeOf(id));
    // A half message with torn properties is parked, unless its commit has survived.
    const halves = await w.all(ROCKSDB_TRANS_HALF_TOPIC);
    const whole = halves.filter(originOf).map(({ messageId }) => messageId);
    const delivered = await w.delivered();
    const lost = whole.filter((id) => outcomeOf(id) === COMMIT && !delivered.includes(id));
    const wrong = delivered.filter((id, i) => outcomeOf(id) === ROLLBACK || delivered.indexOf(id) < i);
    assert.deepEqual([lost, wrong, await askedNext(w)], [[], [], []], `seed ${seed}`);
    assert.ok(delivered.length > 0);
  }
});
