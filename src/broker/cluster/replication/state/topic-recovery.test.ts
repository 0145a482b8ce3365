// A delivery into a deleted topic just before a failover. primary-state.test.ts has the simple cases.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ROCKSDB_TRANS_HALF_TOPIC } from '../../../../protocol/index.ts';
import { putInternal } from '../../../base/internal-put.ts';
import type { Broker } from '../../../broker.ts';
import { MASTER, Pair, SLAVE } from './pair.test.support.ts';

/** Stores a message as the broker's own services do. */
function put(
  { internals: { store, storeHost } }: Broker,
  topic: string,
  realTopic: string,
  bornTimestamp: number,
): void {
  const fields = { queueId: 0, flag: 0, sysFlag: 0, reconsumeTimes: 0, preparedTransactionOffset: 0 };
  const content = { body: Buffer.from('x'), properties: new Map([['REAL_TOPIC', realTopic]]) };
  const message = { ...fields, ...content, topic, bornTimestamp, bornHost: storeHost, waitStoreMsgOK: false };
  putInternal(store, message, storeHost, () => {});
}

test('a delivery does not restore a topic whose deletion is older than the log, but its copy from a client does', async (t) => {
  const pair = new Pair(t);
  const master = await pair.group.start({}, { ...MASTER, inSyncReplicas: 1 });
  const bornMs = master.internals.clock.now();
  await pair.send(master, 'Other', 1);
  await pair.expire(master);
  const slave = await pair.slaveOf(master);
  await pair.group.holdState(master, slave);
  put(master, 'Gone', 'Gone', bornMs);
  await pair.send(master, 'Sent', 1, { REAL_TOPIC: 'Sent' });
  await pair.group.copied(master, slave);
  const { topics } = (await pair.promote(master, slave)).internals;
  assert.deepEqual([topics.has('Gone'), topics.has('Sent')], [false, true]);
});

test('a send is ruled out, or found, however many other messages have begun to wait', async (t) => {
  const pair = new Pair(t);
  const files = { mappedFileSizeCommitLog: 1 << 22, mappedFileSizeConsumeQueue: 600_000 };
  const master = await pair.group.start({}, { ...MASTER, ...files });
  const slave = await pair.group.start({ brokerId: 1 }, { ...SLAVE, ...files });
  await pair.current(master, slave);
  const names = ['Gone', 'Sent'];
  for (const topic of names) {
    await pair.send(master, topic, 1);
    await pair.must(master, 'DELETE_TOPIC_IN_BROKER', { topic });
  }
  await pair.current(master, slave);
  await pair.group.holdState(master, slave);
  for (let i = 0; i < 21_000; i++) put(master, ROCKSDB_TRANS_HALF_TOPIC, i === 0 ? 'Sent' : 'Other', 0);
  for (const topic of names) put(master, topic, topic, 0);
  await pair.group.copied(master, slave);
  await Promise.all([master.stop(), slave.stop()]);
  const { topics } = (await pair.group.start({}, files, slave)).internals;
  assert.deepEqual([topics.has('Gone'), topics.has('Sent')], [false, true]);
});
