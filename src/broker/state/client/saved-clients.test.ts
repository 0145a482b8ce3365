import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseJson } from '../../../remoting/index.ts';
import { PopBroker } from '../../consume/pop/pop-broker.test.support.ts';

const queues = [0, 1].map((queueId) => ({ topic: 'T', brokerName: 'broker-a', queueId }));

function becomeMaster({ context: { savedClients } }: PopBroker): void {
  savedClients.locks.load();
  savedClients.start();
}

function lockAll({ context }: PopBroker, clientId: string): number[] {
  return context.locks.tryLockBatch('G', queues, clientId).map(({ queueId }) => queueId);
}

/** A master at which the clients A and B have one lock each. */
async function withTwoLocks(): Promise<PopBroker> {
  const w = await PopBroker.open();
  becomeMaster(w);
  w.context.locks.tryLockBatch('G', [queues[1]!], 'B');
  assert.deepEqual(lockAll(w, 'A'), [0]);
  await w.pass(100);
  return w;
}

test('a lock outlasts a crash for its whole time, and its owner gets it back at once', async () => {
  const w = await withTwoLocks();
  for (let i = 0; i < 5; i++) {
    await w.pass(19_000, 1000);
    w.context.locks.tryLockBatch('G', [queues[1]!], 'B');
    lockAll(w, 'A');
  }
  await w.kill();
  becomeMaster(w);
  assert.deepEqual(lockAll(w, 'A'), [0]);
  await w.pass(45_000, 1000);
  assert.deepEqual(lockAll(w, 'A'), [0]);
  await w.pass(30_000, 1000);
  assert.deepEqual(lockAll(w, 'A'), [0, 1]);
});

test('a lock that was released, or has expired during the stop, holds nobody up', async () => {
  const w = await withTwoLocks();
  w.context.locks.unlockBatch('G', queues, 'B');
  await w.pass(100);
  await w.kill();
  becomeMaster(w);
  assert.deepEqual(lockAll(w, 'C'), [1]);
  await w.kill();
  w.clock.advance(80_000);
  becomeMaster(w);
  assert.deepEqual(lockAll(w, 'D'), [0, 1]);
});

test("a slave that becomes master honours the locks in its copy of the master's table", async () => {
  const master = await withTwoLocks();
  const slave = await PopBroker.open();
  const entry = JSON.stringify(master.context.savedClients.locks.entry('G'));
  slave.context.savedClients.locks.adoptEntry('G', parseJson(Buffer.from(entry)) as Record<string, never>);
  slave.context.savedClients.start();
  assert.deepEqual([lockAll(slave, 'B'), lockAll(slave, 'A')], [[1], [0]]);
});

test('a master that leads again forgets the locks that were released at its successor', async () => {
  const w = await withTwoLocks();
  const { savedClients } = w.context;
  savedClients.stop();
  savedClients.start();
  assert.deepEqual(lockAll(w, 'C'), []);
  savedClients.stop();
  savedClients.locks.adoptEntry('G', { locks: [] });
  savedClients.start();
  assert.deepEqual(lockAll(w, 'C'), [0, 1]);
});

test('a slave forgets the locks of a failed handover once its master has released them', async () => {
  const master = await withTwoLocks();
  const slave = await PopBroker.open();
  slave.context.locks.replace(master.context.locks.held());
  slave.context.savedClients.locks.adoptEntry('G', { locks: [] });
  slave.context.savedClients.start();
  assert.deepEqual(lockAll(slave, 'C'), [0, 1]);
});
