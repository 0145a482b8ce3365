// The services that read the log, on a whole broker whose log is truncated or lags behind its answers.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeOffsetMessageId, SysFlag } from '../../../message/index.ts';
import { type RemotingResponse, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import type { Broker } from '../../broker.ts';
import { GROUP, Group, HOUR_MS, stored, TOPIC } from '../../cluster/replication/role/group.test.support.ts';
import { Readers } from '../../state/subscription/cluster-readers.test.support.ts';
import { decodeProgress } from './peer-progress.ts';

const RETRY = `%RETRY%${GROUP}_Popped`;
const SLOW_COMMIT = {
  flushDiskType: 'ASYNC_FLUSH',
  transientStorePoolEnable: true,
  commitIntervalCommitLog: HOUR_MS,
} as const;

function send(readers: Readers, broker: Broker, properties: string, sysFlag = 0): Promise<RemotingResponse> {
  const fixed = {
    producerGroup: 'P',
    topic: TOPIC,
    defaultTopic: 'TBW102',
    defaultTopicQueueNums: 1,
    queueId: 0,
    flag: 0,
  };
  return readers.ok(broker, RequestCode.SEND_MESSAGE, { ...fixed, bornTimestamp: 1, sysFlag, properties }, 'body');
}

/** Sends a half message, and returns the header that commits it. */
async function sendHalf(readers: Readers, broker: Broker) {
  const { ext } = await send(
    readers,
    broker,
    'TRAN_MSG\u0001true\u0002PGROUP\u0001P\u0002',
    SysFlag.TRANSACTION_PREPARED,
  );
  return {
    producerGroup: 'P',
    tranStateTableOffset: Number(ext['queueOffset']),
    commitLogOffset: decodeOffsetMessageId(ext['msgId']!).offset,
    commitOrRollback: SysFlag.TRANSACTION_COMMIT,
  };
}

test('after a cut of the log, delay levels, timer, pops and transactions go on from its new end', async (t) => {
  const cluster = new Group(t);
  const readers = new Readers(cluster);
  const broker = await cluster.start();
  const { store, timer, transactions } = broker.internals;
  /** Each service delivers `count` messages. */
  const work = async (count: number): Promise<void> => {
    const before = stored(broker);
    const retries = stored(broker, RETRY);
    for (let i = 0; i < count; i++) {
      for (const wait of [{ DELAY: '1' }, { TIMER_DELAY_SEC: '3600' }]) {
        await readers.send(broker, TOPIC, ['m'], 0, wait);
      }
      await readers.ok(broker, RequestCode.END_TRANSACTION, await sendHalf(readers, broker));
    }
    await readers.send(broker, 'Popped', Array(count).fill('m'));
    broker.internals.offsets.commit('test', GROUP, RETRY, 0, retries);
    assert.equal((await readers.pop(broker, GROUP, 'Popped')).length, count);
    await transactions.check();
    cluster.aheadMs += HOUR_MS;
    await readers.hurry(() => stored(broker) >= before + 3 * count && stored(broker, RETRY) >= retries + count);
    assert.deepEqual([stored(broker), stored(broker, RETRY)], [before + 3 * count, retries + count]);
  };
  await work(1);
  const { wrote } = store.watermarks;
  await work(3);
  assert.ok(await store.truncateTo(wrote));
  await cluster.until(() => timer.enabled && timer.position!.queueOffset <= stored(broker, 'rmq_sys_wheel_timer'));
  await work(1);
  assert.equal(stored(broker), 6);
});

test('a commit, a recall and a look-up find a record that is acknowledged and not yet in the file', async (t) => {
  const cluster = new Group(t);
  const readers = new Readers(cluster);
  const broker = await cluster.start({ recallMessageEnable: true }, SLOW_COMMIT);
  const { store } = broker.internals;
  const isUnwritten = (): boolean => store.watermarks.committed < store.watermarks.wrote;
  const commit = await sendHalf(readers, broker);
  assert.ok(isUnwritten());
  await readers.ok(broker, RequestCode.END_TRANSACTION, commit);
  assert.equal(store.maxOffsetInQueue(TOPIC, 0, false), 1);

  const timed = await send(readers, broker, 'TIMER_DELAY_SEC\u00013600\u0002UNIQ_KEY\u0001AB12\u0002');
  assert.ok(isUnwritten());
  await readers.ok(broker, RequestCode.RECALL_MESSAGE, { topic: TOPIC, recallHandle: timed.ext['recallHandle']! });

  const { offset } = decodeOffsetMessageId((await send(readers, broker, '')).ext['msgId']!);
  assert.ok(isUnwritten());
  await readers.ok(broker, RequestCode.VIEW_MESSAGE_BY_ID, { topic: TOPIC, offset });
  await readers.ok(broker, RequestCode.CONSUMER_SEND_MSG_BACK, { group: GROUP, offset, delayLevel: 1 });
});

test('a recall, and its repetition, fail until the slave has it', async (t) => {
  const cluster = new Group(t);
  const readers = new Readers(cluster);
  const master = await cluster.start({ recallMessageEnable: true }, { brokerRole: 'SYNC_MASTER', inSyncReplicas: 2 });
  const slave = await cluster.startSlave();
  await cluster.until(async () => (await cluster.send(master)) === ResponseCode.SUCCESS);
  const timed = await send(readers, master, 'TIMER_DELAY_SEC\u00013600\u0002UNIQ_KEY\u0001AB12\u0002');
  const fields = { topic: TOPIC, recallHandle: timed.ext['recallHandle']! };
  const recall = async (): Promise<number> => (await cluster.ask(master, RequestCode.RECALL_MESSAGE, fields)).code;
  await slave.stop();
  await cluster.until(async () => (await cluster.send(master)) === ResponseCode.SLAVE_NOT_AVAILABLE);
  assert.deepEqual([await recall(), await recall()], [ResponseCode.SYSTEM_ERROR, ResponseCode.SYSTEM_ERROR]);
  await cluster.startSlave({}, slave);
  await cluster.until(async () => (await recall()) === ResponseCode.SUCCESS);
});

test('a new master does not store a commit again whose end its predecessor had not noted', async (t) => {
  const cluster = new Group(t);
  const readers = new Readers(cluster);
  const master = await cluster.start({ transactionOpBatchInterval: HOUR_MS });
  const slave = await cluster.startSlave();
  const commit = await sendHalf(readers, master);
  await readers.ok(master, RequestCode.END_TRANSACTION, commit);
  await cluster.copied(master, slave);
  await slave.internals.role.become({ brokerRole: 'ASYNC_MASTER', brokerId: 0 }, async () =>
    slave.ha!.setMaster(undefined),
  );
  await readers.ok(slave, RequestCode.END_TRANSACTION, { ...commit, fromTransactionCheck: true });
  assert.equal(slave.internals.store.maxOffsetInQueue(TOPIC, 0, false), 1);
});

test('the progress for a Gantry slave passes a timer as soon as it has fired, and waits for no save', async (t) => {
  const cluster = new Group(t);
  const readers = new Readers(cluster);
  const broker = await cluster.start({ timerFlushIntervalMs: HOUR_MS });
  const dueMs = broker.internals.clock.now() + 300;
  await readers.send(broker, TOPIC, ['m'], 0, { TIMER_DELAY_MS: '300' });
  await cluster.until(() => stored(broker) === 1 && broker.internals.timer.position!.slotMs < 0);
  const { readMs, queueOffset } = decodeProgress(broker.internals.timer.liveProgress()!);
  assert.deepEqual([readMs >= dueMs, queueOffset], [true, 1]);
});
