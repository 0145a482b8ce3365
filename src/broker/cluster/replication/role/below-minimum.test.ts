// A master whose sync state set is below minInSyncReplicas confirms nothing more.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { PutResult } from '../../../../store/index.ts';
import { putRequest } from '../../../../store/write/put/put-request.test.support.ts';
import type { Broker } from '../../../broker.ts';
import { controlledGroup, controlledPair } from '../handover/elected.test.support.ts';
import { Group, stored, TOPIC } from './group.test.support.ts';

const isShort = ({ internals }: Broker): boolean => internals.store.replication.shortage !== undefined;

test('an empty replica joins a master that holds unconfirmed messages and a deletion', async (t) => {
  const group = new Group(t);
  const start = await controlledGroup(t, group);
  const master = await start();
  for (const topic of ['Gone', TOPIC]) {
    // The send is refused, but makes the topic. The put stands for a send whose replicas went away meanwhile.
    await group.send(master, {}, topic);
    const put = putRequest(topic, Buffer.from('body'));
    put.waitStoreMsgOK = false;
    master.internals.store.put(put, new PutResult());
  }
  // This stands for replicas that go away just after they have confirmed the record ahead of the deletion.
  t.mock.method(master.internals.state, 'journalFirst', async () => {});
  await group.ask(master, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'Gone' });
  assert.deepEqual([stored(master), master.internals.store.maxOffsetInQueue(TOPIC, 0, false)], [0, 1]);
  const slave = await start();
  await group.until(() => !isShort(master) && stored(master) === 1 && stored(slave) === 1);
  assert.equal(stored(slave, 'Gone'), 0);
});

test('a new master that is alone has the changes and topics of its unconfirmed log, and moves no consumer', async (t) => {
  const group = new Group(t);
  const [master, slave] = await controlledPair(t, group);
  await group.send(master);
  await group.send(master, {}, 'Again');
  await group.copied(master, slave);
  await group.holdState(master, slave);
  const confirm = t.mock.method(slave.internals.store.replication, 'confirm', () => {});
  await group.send(master);
  const deletion = await group.ask(master, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'Again' });
  assert.equal(deletion.code, ResponseCode.SUCCESS);
  for (const topic of ['Again', 'Again', 'New']) {
    assert.equal(await group.send(master, {}, topic), ResponseCode.SUCCESS);
  }
  await master.stop();
  await group.until(() => slave.internals.role.isActive);
  confirm.mock.restore();
  const { store, topics } = slave.internals;
  assert.deepEqual([isShort(slave), stored(slave), stored(slave, 'Again')], [true, 1, 0]);
  assert.deepEqual(
    [topics.has('New'), topics.has('Again'), store.maxOffsetInQueue('Again', 0, false)],
    [true, true, 2],
  );
  const { code, ext } = await group.pull(slave, 2);
  assert.deepEqual([code, ext['nextBeginOffset']], [ResponseCode.PULL_NOT_FOUND, '2']);
});
