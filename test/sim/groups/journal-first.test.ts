// Deletions whose first attempt fails.

import assert from 'node:assert/strict';
import { controlledPair, ledgerGroup } from '../../../src/broker/cluster/replication/handover/elected.test.support.ts';
import { GROUP, stored, TOPIC } from '../../../src/broker/cluster/replication/role/group.test.support.ts';
import { FILES, MASTER, Pair, SLAVE } from '../../../src/broker/cluster/replication/state/pair.test.support.ts';
import { ResponseCode } from '../../../src/remoting/index.ts';
import { test } from './simulated-host.ts';

const DELETIONS = ['DELETE_TOPIC_IN_BROKER', 'DELETE_SUBSCRIPTIONGROUP'] as const;

for (const start of [controlledPair, ledgerGroup]) {
  test(`a deletion changes nothing while replicas are missing (${start.name})`, async (t) => {
    const pair = new Pair(t);
    const members = await start(t, pair.group);
    const find = () => members.find(({ internals }) => internals.role.isActive);
    await pair.group.until(async () => !!find() && (await pair.group.send(find()!)) === ResponseCode.SUCCESS);
    const master = find()!;
    const { groups, store, topics } = master.internals;
    await pair.group.pull(master, 0);
    Object.assign(store.config, { slaveTimeout: 50 });
    await Promise.all(members.filter((one) => one !== master).map((one) => one.stop()));
    for (const request of [...DELETIONS, 'DELETE_TOPIC_IN_BROKER_LIST'] as const) {
      const deletion = pair.must(master, request, { topic: TOPIC, groupName: GROUP }, { topicList: [TOPIC] });
      await assert.rejects(deletion, /has changed nothing/);
    }
    assert.deepEqual([topics.has(TOPIC), stored(master), groups.has(GROUP)], [true, 1, true]);
  });
}

test('a repeated deletion removes on the next master what a forgotten attempt has removed, and nothing newer', async (t) => {
  const pair = new Pair(t);
  const { group } = pair;
  const lite = { enableLmq: true, enableMultiDispatch: true };
  const master = await group.start({}, { ...MASTER, ...lite });
  const slave = await group.start({ brokerId: 1 }, { ...SLAVE, ...lite });
  await group.until(() => slave.internals.role.hasMaster && !slave.internals.state.lacksSnapshot);
  const fillChats = async (...rooms: string[]): Promise<void> => {
    await pair.createTopic(master, 'Chats', '+message.type=LITE');
    for (const room of rooms) await pair.send(master, 'Chats', 1, { __LITE_TOPIC: room });
  };
  await fillChats('old', 'both', 'both');
  await pair.send(master, TOPIC, 1);
  await group.pull(master, 0);
  await pair.must(master, 'SET_MESSAGE_REQUEST_MODE', {}, { topic: TOPIC, consumerGroup: GROUP, mode: 'POP' });
  master.internals.offsets.commit('test', `${GROUP}@broadcast`, TOPIC, 0, 1);
  await group.until(() => slave.internals.offsets.query(`${GROUP}@broadcast`, TOPIC, 0) === 1);
  await group.holdState(master, slave);
  for (const request of DELETIONS) {
    const remove = () => pair.must(master, request, { groupName: GROUP, cleanOffset: true, topic: 'Chats' });
    // As after a crash or a truncation, neither the log nor the memory has the changes of the first attempt.
    t.mock.method(master.internals.state.journal, 'write', () => Promise.reject(new Error('lost')), { times: 1 });
    await assert.rejects(remove(), /lost/);
    await remove();
  }
  await fillChats('both', 'new');
  await Promise.all([master.stop(), slave.stop()]);
  const next = await group.start({}, { ...FILES, ...lite }, slave);
  const { offsets, requestModes } = next.internals;
  assert.deepEqual(
    ['old', 'both', 'new'].map((room) => stored(next, `%LMQ%$Chats$${room}`)),
    [0, 1, 1],
  );
  assert.deepEqual([offsets.topicsOf(`${GROUP}@broadcast`), [...requestModes.keys()]], [[], []]);
});
