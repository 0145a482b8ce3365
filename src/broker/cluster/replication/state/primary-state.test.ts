// Whichever copy leads, it knows all that the master knew. test/sim/brokers has the same under seeded faults.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { systemClock } from '../../../../common/index.ts';
import { MemoryFileSystem, readWhole, writeWhole } from '../../../../io/index.ts';
import { JOURNAL_TOPIC, TRANS_OP_HALF_TOPIC } from '../../../../protocol/index.ts';
import { type ExtFields, RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { putInternal } from '../../../base/internal-put.ts';
import { messagesOf, selectLater } from '../../../base/store-reads.ts';
import type { Broker } from '../../../broker.ts';
import { GROUP, HOUR_MS, offsetOf, stored, TOPIC } from '../role/group.test.support.ts';
import { ACL, FILES, findings, MASTER, Pair, passwordOf, SLAVE } from './pair.test.support.ts';

test('a new replica continues queues whose records have expired, and has the compacted keys', async (t) => {
  const pair = new Pair(t);
  const master = await pair.group.start({}, FILES);
  await pair.createTopic(master, 'Prices', '+cleanup.policy=COMPACTION');
  await pair.createTopic(master, 'Batches', '+queue.type=BatchCQ');
  for (const key of ['apple', 'pear']) await pair.send(master, 'Prices', 1, { KEYS: key });
  await pair.send(master, TOPIC, 10);
  await pair.send(master, 'Batches', 3);
  await pair.group.pull(master, 0);
  master.internals.offsets.commit('test', GROUP, TOPIC, 0, 10);
  await pair.expire(master);
  await pair.send(master, 'Prices', 1, { KEYS: 'plum' });

  const next = await pair.promote(master, await pair.slaveOf(master));
  const { store } = next.internals;
  assert.deepEqual([stored(next), stored(next, 'Batches'), offsetOf(next)], [10, 3, 10]);
  const keys = await messagesOf(store, await selectLater(store, 'Prices', 0, 0, 32, 1 << 20));
  assert.deepEqual(
    keys.map(({ properties }) => properties.get('KEYS')),
    ['apple', 'pear', 'plum'],
  );
  await pair.send(next, TOPIC, 1);
  assert.deepEqual([store.minOffsetInQueue(TOPIC, 0), stored(next)], [10, 11]);
});

for (const [how, attributes] of [
  ['the same', ''],
  ['another', '+queue.type=BatchCQ'],
] as const) {
  test(`a replica adopts a deletion after the topic was created again with ${how} kind of queue`, async (t) => {
    const pair = new Pair(t);
    const [master, slave] = await pair.start();
    for (const topic of [TOPIC, 'Gone']) await pair.send(master, topic, 3);
    await pair.current(master, slave);
    await pair.group.holdState(master, slave);
    for (const topic of [TOPIC, 'Gone']) await pair.must(master, 'DELETE_TOPIC_IN_BROKER', { topic });
    await pair.createTopic(master, TOPIC, attributes);
    await pair.send(master, TOPIC, 1);

    const next = await pair.promote(master, slave);
    const { store, topics } = next.internals;
    assert.deepEqual([stored(next), stored(next, 'Gone'), topics.has('Gone')], [1, 0, false]);
    assert.equal(store.replication.hasBatchQueues(TOPIC), attributes !== '');
    assert.equal(store.deletedBelow(TOPIC), master.internals.store.deletedBelow(TOPIC));
  });
}

test('a deletion that is repeated after its record could not be written survives a failover', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  const retries = `%RETRY%${GROUP}`;
  await pair.must(master, 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: GROUP });
  await pair.createTopic(master, retries);
  await pair.send(master, retries, 3);
  await pair.current(master, slave);
  await pair.group.holdState(master, slave);
  const remove = async (): Promise<number> =>
    (await pair.group.ask(master, RequestCode.DELETE_SUBSCRIPTIONGROUP, { groupName: GROUP, cleanOffset: true })).code;
  // The failure must hit the record of the changes, not the one ahead of them.
  t.mock.method(master.internals.state, 'journalFirst', async () => {}, { times: 1 });
  (master.internals.fs as MemoryFileSystem).fail({ operation: 'write', path: 'commitlog' });
  assert.equal(await remove(), ResponseCode.SYSTEM_ERROR);
  await pair.group.until(async () => (await remove()) === ResponseCode.SUCCESS);

  const next = await pair.promote(master, slave);
  assert.deepEqual([stored(next, retries), next.internals.topics.has(retries)], [0, false]);
});

/** Deletes a group on a master that is replaced in the middle of the request and then leads again. */
async function deleteWhileDeposed(t: TestContext, pair: Pair, master: Broker): Promise<void> {
  const { groups, state } = master.internals;
  const role = t.mock.getter(state, 'slaveRole', () => (groups.has(GROUP) ? undefined : 'elected'));
  const deletion = pair.must(master, 'DELETE_SUBSCRIPTIONGROUP', { groupName: GROUP, cleanOffset: true });
  await assert.rejects(deletion, /no longer the master/);
  role.mock.restore();
}

test('a deletion that a deposed master repeats once it leads again survives a failover', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  await pair.send(master, TOPIC, 3);
  await pair.group.pull(master, 0);
  master.internals.offsets.commit('test', GROUP, TOPIC, 0, 3);
  await pair.current(master, slave);
  await pair.group.holdState(master, slave);
  await deleteWhileDeposed(t, pair, master);
  await pair.must(master, 'DELETE_SUBSCRIPTIONGROUP', { groupName: GROUP, cleanOffset: true });
  assert.equal(offsetOf(await pair.promote(master, slave)), -1);
});

for (const request of ['DELETE_SUBSCRIPTIONGROUP', 'DELETE_TOPIC_IN_BROKER'] as const) {
  test(`a repeated ${request} journals the offsets and retries that a forgotten attempt has removed`, async (t) => {
    const pair = new Pair(t);
    const [master, slave] = await pair.start();
    const retries = `%RETRY%${GROUP}_${TOPIC}`;
    await pair.must(master, 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: GROUP });
    for (const topic of [TOPIC, retries]) {
      await pair.createTopic(master, topic);
      await pair.send(master, topic, 3);
      master.internals.offsets.commit('test', GROUP, topic, 0, 2);
    }
    // A send to a retry topic creates the group that the rest of its name spells.
    master.internals.groups.delete(`${GROUP}_${TOPIC}`);
    await pair.current(master, slave);
    await pair.group.holdState(master, slave);
    const remove = () => pair.must(master, request, { groupName: GROUP, cleanOffset: true, topic: TOPIC });
    // As after a crash or a truncation, neither the log nor the memory has the changes of the first attempt.
    t.mock.method(master.internals.state.journal, 'write', () => Promise.reject(new Error('lost')), { times: 1 });
    await assert.rejects(remove(), /lost/);
    await remove();
    const next = await pair.promote(master, slave);
    const { offsets, topics } = next.internals;
    assert.deepEqual([offsets.topicsOf(GROUP), topics.has(retries), stored(next, retries)], [[], false, 0]);
  });
}

test("a deposed master forgets its failed requests once it has adopted another master's state", async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  const { state } = master.internals;
  await pair.must(master, 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: GROUP });
  await pair.current(master, slave);
  await deleteWhileDeposed(t, pair, master);
  const peer = state.peer(slave.address);
  await state.adoptProgress(await state.readFrom(peer), peer, () => true);
  const { end } = state.journal;
  await pair.createTopic(master, TOPIC);
  assert.equal(state.journal.end, end + 1);
});

test('a change that is repeated after its table could not be saved survives a failover', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  await pair.current(master, slave);
  await pair.group.holdState(master, slave);
  (master.internals.fs as MemoryFileSystem).fail({ operation: 'write', path: 'topics.json' });
  await assert.rejects(pair.createTopic(master, 'late'));
  await pair.createTopic(master, 'late');
  assert.ok((await pair.promote(master, slave)).internals.topics.has('late'));
});

test('a copy builds the queues again of a topic that it has deleted alone', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  await pair.send(master, TOPIC, 3);
  await pair.current(master, slave);
  await pair.must(slave, 'DELETE_TOPIC_IN_BROKER', { topic: TOPIC });
  await slave.stop();
  const next = await pair.promote(master, await pair.slaveOf(master, slave));
  assert.deepEqual([stored(next), next.internals.store.minOffsetInQueue(TOPIC, 0)], [3, 0]);
  assert.ok(next.internals.topics.has(TOPIC));
});

test('what an operator was told is done reaches the next master by the log alone', async (t) => {
  const pair = new Pair(t, ACL);
  const [master, slave] = await pair.start();
  await pair.send(master, TOPIC, 5);
  await pair.group.pull(master, 0);
  master.internals.offsets.commit('test', GROUP, TOPIC, 0, 5);
  await pair.createUser(master, 'leaver', 'old-secret');
  await pair.current(master, slave);
  await pair.group.holdState(master, slave);

  await pair.must(master, 'INVOKE_BROKER_TO_RESET_OFFSET', { topic: TOPIC, group: GROUP, timestamp: 0, isForce: true });
  await pair.createUser(master, 'shop', 'shop-secret');
  await pair.must(master, 'AUTH_DELETE_USER', { username: 'leaver' });
  await pair.must(master, 'UPDATE_COLD_DATA_FLOW_CTR_CONFIG', {}, `${GROUP}=77`);
  await pair.must(master, 'SET_MESSAGE_REQUEST_MODE', {}, { topic: TOPIC, consumerGroup: GROUP, mode: 'POP' });
  assert.deepEqual([offsetOf(slave), passwordOf(slave, 'leaver')], [5, 'old-secret']);

  const next = await pair.promote(master, slave);
  const { coldData, fs, offsets, requestModes } = next.internals;
  assert.deepEqual([offsetOf(next), offsets.hasReset(GROUP, TOPIC, 0)], [0, true]);
  assert.deepEqual([passwordOf(next, 'shop'), passwordOf(next, 'leaver')], ['shop-secret', undefined]);
  assert.equal(requestModes.find(TOPIC, GROUP)?.mode, 'POP');
  assert.match(JSON.stringify(coldData.info()), /"G":77/);
  for (const name of fs.list('/store/commitlog')) {
    assert.ok(!Buffer.from(readWhole(fs, `/store/commitlog/${name}`)!).includes('shop-secret'));
  }
});

test("a drain, its undoing and an operator's rollback reach the next master by the log alone", async (t) => {
  for (const isUndone of [false, true]) {
    const pair = new Pair(t);
    const [master, slave] = await pair.start();
    const commitLogOffset = master.internals.store.watermarks.wrote;
    await pair.send(master, TOPIC, 1, { TRAN_MSG: 'true', PGROUP: 'P', UNIQ_KEY: 'order' });
    if (isUndone) await pair.must(master, 'GANTRY_DRAIN', { graceMs: HOUR_MS });
    await pair.current(master, slave);
    await pair.group.holdState(master, slave);

    const end = { producerGroup: 'P', tranStateTableOffset: 0, commitLogOffset, fromTransactionCheck: true };
    await pair.must(master, 'END_TRANSACTION', { ...end, commitOrRollback: 12, gantryOperator: true });
    await pair.must(master, 'GANTRY_DRAIN', isUndone ? { undo: true } : { graceMs: HOUR_MS });
    assert.equal(slave.internals.drain.isOn, isUndone);
    await pair.group.until(() => stored(slave, TRANS_OP_HALF_TOPIC) === 1);

    const next = await pair.promote(master, slave);
    assert.equal(next.internals.drain.isOn, !isUndone);
    const { remark } = await pair.group.ask(next, RequestCode.END_TRANSACTION, { ...end, commitOrRollback: 8 });
    assert.equal(remark, 'the transaction is already rolled back by an operator');
  }
});

test("an operator's rollback fails while the record of its end cannot be written", async (t) => {
  const pair = new Pair(t);
  const [master] = await pair.start();
  const commitLogOffset = master.internals.store.watermarks.wrote;
  await pair.send(master, TOPIC, 1, { TRAN_MSG: 'true', PGROUP: 'P', UNIQ_KEY: 'order' });
  const end = { producerGroup: 'P', tranStateTableOffset: 0, commitLogOffset, fromTransactionCheck: true };
  const rollback = { ...end, commitOrRollback: 12, gantryOperator: true };
  const flush = t.mock.method(master.internals.transactions.ops, 'flush', () => false);
  const { remark } = await pair.group.ask(master, RequestCode.END_TRANSACTION, rollback);
  assert.match(remark ?? '', /a failover may reopen it/);
  flush.mock.restore();
  await pair.must(master, 'END_TRANSACTION', rollback);
});

test('a reset outlasts a restart, and a broker without replicas writes no journal', async (t) => {
  const pair = new Pair(t);
  const first = await pair.group.start();
  await pair.send(first, TOPIC, 5);
  await pair.group.pull(first, 0);
  await pair.must(first, 'INVOKE_BROKER_TO_RESET_OFFSET', { topic: TOPIC, group: GROUP, timestamp: 0, isForce: true });
  const crashed = { internals: { fs: (first.internals.fs as MemoryFileSystem).clone() } };
  await first.stop();
  const again = await pair.group.start({}, {}, crashed);
  const commit = { bname: 'broker-a', consumerGroup: GROUP, topic: TOPIC, queueId: 0, commitOffset: 5 };
  await assert.rejects(pair.must(again, 'UPDATE_CONSUMER_OFFSET', commit), /is not stored/);
  assert.deepEqual([offsetOf(again), stored(again, JOURNAL_TOPIC)], [0, 0]);
});

test('without its replica a master refuses to call a deletion done, and warns of a new topic', async (t) => {
  const pair = new Pair(t);
  const master = await pair.group.start({}, MASTER);
  await pair.createTopic(master, TOPIC);
  assert.match(pair.group.logger.texts('warn').join(), /no replica has confirmed it/);
  const { code, remark } = await pair.group.ask(master, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: TOPIC });
  assert.equal(code, ResponseCode.SYSTEM_ERROR);
  assert.match(remark!, /has changed nothing, because no replica has confirmed it/);
  assert.ok(master.internals.topics.has(TOPIC));
  const drained = await pair.group.ask(master, RequestCode.GANTRY_DRAIN, { graceMs: 0 });
  assert.equal(drained.code, ResponseCode.SUCCESS);
  assert.match(drained.remark!, /no replica has confirmed it/);
});

test("a live setting follows the master, and a machine's setting stays", async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  await pair.must(master, 'UPDATE_BROKER_CONFIG', {}, 'timerMaxDelaySec=77\ndiskMaxUsedSpaceRatio=50');
  await pair.current(master, slave);
  const next = await pair.promote(master, slave);
  const { settings } = next.internals;
  assert.deepEqual([settings.value('timerMaxDelaySec'), settings.value('diskMaxUsedSpaceRatio')], [77, 75]);
});

test('the value before the first change of a setting is on disk before the configuration file loses it', async (t) => {
  const { clock, fs, settings } = (await new Pair(t).group.start({}, FILES)).internals;
  settings.change(Buffer.from('timerMaxDelaySec=77'), 'the test', clock.now());
  const { table } = JSON.parse(Buffer.from(readWhole(fs, '/store/config/gantrySettings.json')!).toString());
  assert.equal(table.timerMaxDelaySec.original, '259200');
});

test('a saved setting that this release does not know is named, kept, and holds up no other', async (t) => {
  const pair = new Pair(t);
  const first = await pair.group.start({}, FILES);
  const { clock, fs, settings } = first.internals;
  const path = '/store/config/gantrySettings.json';
  const saved = (): string => Buffer.from(readWhole(fs, path)!).toString();
  settings.change(Buffer.from('fileReservedTime=100\ntimerMaxDelaySec=77'), 'the test', clock.now());
  await first.stop();
  writeWhole(fs, path, saved().replace('fileReservedTime', 'gantryLaterSetting'), true);
  const master = await pair.group.start({}, FILES, first);
  const slave = await pair.slaveOf(master);
  assert.equal(slave.internals.settings.value('timerMaxDelaySec'), 77);
  assert.match(pair.group.logger.texts('warn').join(), /gantrySettings\.json: .* no setting gantryLaterSetting/);
  await master.stop();
  assert.match(saved(), /gantryLaterSetting/);
});

test('a live setting that only a slave has is reported until the master gets it too', async (t) => {
  const pair = new Pair(t);
  const [first, other] = await pair.start();
  await pair.must(first, 'UPDATE_BROKER_CONFIG', {}, 'timerMaxDelaySec=77');
  await pair.current(first, other);
  await Promise.all([first.stop(), other.stop()]);
  other.internals.fs.remove(`${other.internals.store.config.storePathRootDir}/config/gantrySettings.json`);
  const master = await pair.group.start({}, FILES, other);
  const slave = await pair.slaveOf(master, first);
  assert.ok(findings(slave).includes('live-settings-differ'));
  await pair.must(master, 'UPDATE_BROKER_CONFIG', {}, 'timerMaxDelaySec=77');
  await pair.current(master, slave);
  assert.ok(!findings(slave).includes('live-settings-differ'));
});

test("under ASYNC_FLUSH too, a change is confirmed only when the master's log has it durably", async (t) => {
  const pair = new Pair(t);
  const master = await pair.group.start({}, { ...MASTER, flushDiskType: 'ASYNC_FLUSH' });
  await pair.slaveOf(master);
  const { store } = master.internals;
  const before = store.watermarks.wrote;
  await pair.createTopic(master, 'Prices');
  assert.ok(store.watermarks.wrote > before);
  assert.equal(store.watermarks.flushed, store.watermarks.wrote);
});

test('a copy says so when a truncation undoes changes that it has applied', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  await pair.send(master, TOPIC, 1);
  const { wrote } = master.internals.store.watermarks;
  await pair.createTopic(master, 'Prices');
  await pair.current(master, slave);
  await pair.group.until(() => slave.internals.state.journal.applied === master.internals.state.journal.end);
  await master.stop();
  await slave.internals.store.truncateTo(wrote);
  assert.match(pair.group.logger.texts('warn').join(), /the master lacks the last 1 records of the journal/);
});

test('a repeated request is written to the journal again, since its first attempt may not be', async (t) => {
  const pair = new Pair(t, ACL);
  const [master] = await pair.start();
  const { state, store } = master.internals;
  await pair.send(master, TOPIC, 2);
  await pair.group.pull(master, 0);
  master.internals.offsets.commit('test', GROUP, TOPIC, 0, 2);
  master.internals.offsets.commit('test', GROUP, 'B', 0, 0);
  const queues = { readQueueNums: 2, writeQueueNums: 2, perm: 6, topicFilterType: 'SINGLE_TAG' };
  const user = { username: 'shop' };
  const subject = 'User:shop';
  const acl = { subject, policies: [{ entries: [{ resource: 'Topic:A', actions: ['Pub'], decision: 'Allow' }] }] };
  const requests: Array<[keyof typeof RequestCode, ExtFields, unknown?]> = [
    ['UPDATE_AND_CREATE_TOPIC', { topic: 'A', defaultTopic: 'TBW102', ...queues }],
    ['UPDATE_AND_CREATE_TOPIC_LIST', {}, { topicConfigList: [{ topicName: 'B', ...queues }] }],
    ['UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: 'H' }],
    ['UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST', {}, { groupConfigList: [{ groupName: 'I' }] }],
    ['UPDATE_AND_GET_GROUP_FORBIDDEN', { group: 'H', topic: 'A', readable: false }],
    ['SET_MESSAGE_REQUEST_MODE', {}, { topic: 'A', consumerGroup: 'H', mode: 'POP' }],
    ['UPDATE_BROKER_CONFIG', {}, 'timerMaxDelaySec=77'],
    ['UPDATE_COLD_DATA_FLOW_CTR_CONFIG', {}, 'H=1'],
    ['REMOVE_COLD_DATA_FLOW_CTR_CONFIG', {}, 'H'],
    ['AUTH_UPDATE_USER', user, { password: 'second' }],
    ['AUTH_CREATE_ACL', { subject }, acl],
    ['AUTH_UPDATE_ACL', { subject }, acl],
    ['AUTH_DELETE_USER', user],
    ['CLONE_GROUP_OFFSET', { srcGroup: GROUP, destGroup: 'H', topic: TOPIC, offline: true }],
    ['INVOKE_BROKER_TO_RESET_OFFSET', { topic: TOPIC, group: GROUP, timestamp: 0, isForce: true }],
    ['DELETE_SUBSCRIPTIONGROUP', { groupName: 'I', cleanOffset: true }],
    ['DELETE_TOPIC_IN_BROKER', { topic: 'B' }],
    ['GANTRY_DRAIN', { graceMs: HOUR_MS }],
    ['GANTRY_DRAIN', { undo: true }],
  ];
  // To create a user or to delete an ACL is refused the second time.
  await pair.createUser(master, user.username, 'first');
  const lacking: string[] = [];
  for (const [name, ext, body] of requests) {
    const kindsWritten = async (): Promise<string[]> => {
      const from = state.journal.end;
      await pair.must(master, name, ext, body);
      await store.whenDispatched(store.watermarks.wrote);
      const records = await messagesOf(store, await selectLater(store, JOURNAL_TOPIC, 0, from, 32, 1 << 20));
      return records.map((record) => JSON.parse(Buffer.from(record.body).toString()).kind);
    };
    const first = await kindsWritten();
    const second = await kindsWritten();
    if (first.length === 0) lacking.push(name);
    for (const kind of first) if (!second.includes(kind)) lacking.push(`${name}: ${kind}`);
  }
  assert.deepEqual(lacking, []);
});

test('the journal has the bound of a purge beside its marks', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  const { state, store } = master.internals;
  await pair.send(master, TOPIC, 2);
  await pair.current(master, slave);
  const from = state.journal.end;
  const { body } = await pair.group.ask(master, RequestCode.GANTRY_PREVIEW_PURGE, { topic: TOPIC }, '');
  await pair.must(master, 'GANTRY_PURGE_TOPIC', { topic: TOPIC }, Buffer.from(body).toString());
  await store.whenDispatched(store.watermarks.wrote);
  const records = await messagesOf(store, await selectLater(store, JOURNAL_TOPIC, 0, from, 32, 1 << 20));
  const kinds = records.map((record) => JSON.parse(Buffer.from(record.body).toString()).kind);
  assert.ok(kinds.includes('offsets') && kinds.includes('purges'), kinds.join());
});

test('a master on a new disk copies every kind back', async (t) => {
  const pair = new Pair(t, ACL);
  const [master, slave] = await pair.start();
  await pair.send(master, TOPIC, 3);
  await pair.createUser(master, 'shop', 'shop-secret');
  await pair.must(master, 'SET_MESSAGE_REQUEST_MODE', {}, { topic: TOPIC, consumerGroup: GROUP, mode: 'POP' });
  await pair.expire(master);
  await pair.current(master, slave);
  slave.internals.store.config.fileReservedTime = 48;
  await pair.group.until(() => {
    slave.internals.store.retention.request();
    return slave.internals.store.minOffsetInQueue(TOPIC, 0) === 3;
  });
  await master.stop();
  const next = await pair.group.start({}, MASTER, { internals: { fs: new MemoryFileSystem({ clock: systemClock }) } });
  await pair.group.until(() => next.internals.role.isActive);
  const mode = next.internals.requestModes.find(TOPIC, GROUP)?.mode;
  assert.deepEqual([stored(next), passwordOf(next, 'shop'), mode], [3, 'shop-secret', 'POP']);
});

test('a client cannot write to the journal, and a record that one has sent to another master is not replayed', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  assert.notEqual(await pair.group.send(master, {}, JOURNAL_TOPIC), ResponseCode.SUCCESS);
  await pair.group.holdState(master, slave);
  const { store, storeHost } = master.internals;
  const body = Buffer.from('{"kind":"topics","entries":{"Forged":{}}}');
  const numbers = {
    queueId: 0,
    flag: 0,
    sysFlag: 0,
    bornTimestamp: 0,
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
  };
  const sent = { topic: JOURNAL_TOPIC, bornHost: storeHost, body, properties: new Map([['CLUSTER', 'C']]) };
  await new Promise((done) => putInternal(store, { ...numbers, ...sent, waitStoreMsgOK: true }, storeHost, done));
  const next = await pair.promote(master, slave);
  assert.deepEqual(
    [next.internals.topics.has('Forged'), findings(next).includes('journal-record-set-aside')],
    [false, true],
  );
});

test('a new slave of a Java master gets its snapshot although a table was refused at first', async (t) => {
  const pair = new Pair(t);
  const master = await pair.group.start({}, FILES);
  await pair.send(master, TOPIC, 3);
  let refusals = 3;
  master.server.setGate((request, handle) => {
    if (request.code === RequestCode.GANTRY_GET_STATE_CHANGES) {
      request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED);
    } else if (request.code === RequestCode.GET_ALL_CONSUMER_OFFSET && refusals-- > 0) {
      request.respond(ResponseCode.SYSTEM_BUSY);
    } else {
      handle(request);
    }
  });
  assert.ok(findings(await pair.slaveOf(master)).includes('master-lacks-state-feed'));
});

test('a slave that restarts before it leads restores a topic that a send has created, and no deleted one', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  await pair.send(master, 'Gone', 1);
  await pair.group.holdState(master, slave);
  await pair.send(master, 'Fresh', 2);
  await pair.must(master, 'DELETE_TOPIC_IN_BROKER', { topic: 'Gone' });
  const next = await pair.promote(master, slave);
  assert.deepEqual(
    ['Fresh', 'Gone'].map((topic) => next.internals.topics.has(topic)),
    [true, false],
  );
});

test('a slave leaves the expiry of a lite topic to its master, which may have newer messages', async (t) => {
  const pair = new Pair(t);
  const lite = { enableLmq: true, enableMultiDispatch: true };
  const master = await pair.group.start({}, { ...MASTER, ...lite });
  const slave = await pair.group.start({ brokerId: 1 }, { ...SLAVE, ...lite });
  await pair.group.until(() => slave.internals.role.hasMaster && !slave.internals.state.lacksSnapshot);
  await pair.createTopic(master, 'Chats', '+message.type=LITE,+lite.topic.expiration=20');
  await pair.send(master, 'Chats', 2, { __LITE_TOPIC: 'room' });
  await pair.current(master, slave);
  const { lifecycle } = slave.internals.lite;
  const paused = t.mock.method(master.internals.lite.lifecycle, 'clean', async () => {});
  pair.group.aheadMs += HOUR_MS;
  await lifecycle.clean();
  assert.equal(lifecycle.queuesOf('Chats').length, 1);
  paused.mock.restore();
  await master.internals.lite.lifecycle.clean();
  await pair.current(master, slave);
  assert.deepEqual(lifecycle.queuesOf('Chats'), []);
});

test('messages that wait for their time or commit are deleted with their topic', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  const commitLogOffset = master.internals.store.watermarks.wrote;
  const half = { TRAN_MSG: 'true', PGROUP: 'P', UNIQ_KEY: 'order' };
  for (const properties of [half, { DELAY: '1' }, { TIMER_DELAY_SEC: '1800' }, {}]) {
    await pair.send(master, TOPIC, 1, properties);
  }
  await pair.must(master, 'DELETE_TOPIC_IN_BROKER', { topic: TOPIC });
  await pair.createTopic(master, TOPIC);
  assert.equal(stored(master), 0);

  for (const properties of [{ DELAY: '1' }, { TIMER_DELAY_SEC: '1801' }]) await pair.send(master, TOPIC, 1, properties);
  await pair.current(master, slave);

  await master.stop();
  pair.group.aheadMs += HOUR_MS;
  const next = await pair.promote(master, slave);
  const end = { producerGroup: 'P', tranStateTableOffset: 0, commitLogOffset, fromTransactionCheck: true };
  const commit = await pair.group.ask(next, RequestCode.END_TRANSACTION, { ...end, commitOrRollback: 8 }, '');
  assert.match(commit.remark!, /was deleted with this message/);
  await pair.group.until(() => next.internals.timer.metrics.count(TOPIC) === 0 && stored(next) >= 2);
  assert.equal(stored(next), 2);
});

for (const [what, properties] of Object.entries<Record<string, string>>({
  'delayed message': { DELAY: '1' },
  'timed message': { TIMER_DELAY_SEC: '1800' },
  commit: { TRAN_MSG: 'true', PGROUP: 'P', UNIQ_KEY: 'order' },
})) {
  test(`a ${what} just before a failover restores a deleted topic only if a send has created it again`, async (t) => {
    const pair = new Pair(t);
    const [master, slave] = await pair.start();
    const names = ['Gone', 'SentPlain', 'SentWaiting'];
    const ends: ExtFields[] = [];
    // A delay level that is already waiting would not notice the step of the clock.
    await master.internals.schedule.stop();
    const sendWaiting = (topic: string): Promise<void> => {
      ends.push({ tranStateTableOffset: ends.length, commitLogOffset: master.internals.store.watermarks.wrote });
      return pair.send(master, topic, 1, properties);
    };
    for (const topic of names) await sendWaiting(topic);
    for (const topic of names) await pair.must(master, 'DELETE_TOPIC_IN_BROKER', { topic });
    pair.group.aheadMs += 6000;
    await pair.current(master, slave);
    await pair.group.holdState(master, slave);
    await pair.send(master, 'SentPlain', 1);
    await sendWaiting('SentWaiting');
    const commit = { producerGroup: 'P', fromTransactionCheck: true, commitOrRollback: 8 };
    if (what === 'commit')
      for (const end of ends) await pair.group.ask(master, RequestCode.END_TRANSACTION, { ...end, ...commit }, '');
    else pair.group.aheadMs += HOUR_MS;
    master.internals.schedule.start();
    await pair.group.until(() => names.map((topic) => stored(slave, topic)).join() === '0,1,1');
    const { topics } = (await pair.promote(master, slave)).internals;
    assert.deepEqual(
      names.filter((topic) => topics.has(topic)),
      ['SentPlain', 'SentWaiting'],
    );
  });
}
