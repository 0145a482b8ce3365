import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { loggedFinding } from '../../../../common/findings.test.support.ts';
import { recallHandleOf } from '../../../../message/index.ts';
import { TIMER_TOPIC, TRANS_GROUP, TRANS_HALF_TOPIC } from '../../../../protocol/index.ts';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import type { BrokerConfig } from '../../../base/broker-config.ts';
import { putInternal } from '../../../base/internal-put.ts';
import { messagesOf, selectLater } from '../../../base/store-reads.ts';
import { renewed } from '../../../produce/transaction/half-message.ts';
import { INVISIBLE_MS, Readers } from '../../../state/subscription/cluster-readers.test.support.ts';
import { GROUP, Group, HOUR_MS, offsetOf, stored, TOPIC } from './group.test.support.ts';

const ACTING = { enableSlaveActingMaster: true, enableRemoteEscape: true, totalReplicas: 2 };
const OTHER = { ...ACTING, brokerName: 'other', totalReplicas: 1 };

/** A master with a slave. `fail` stops the master, and waits until the slave acts for it. */
async function pair(t: TestContext, config: Partial<BrokerConfig> = ACTING) {
  const cluster = new Group(t);
  const master = await cluster.start(config);
  await cluster.send(master, {}, 'Other');
  const slave = await cluster.startSlave(config);
  const fail = async (): Promise<void> => {
    await cluster.copied(master, slave);
    await cluster.until(() => slave.internals.topics.size === master.internals.topics.size);
    await master.stop();
    await cluster.until(() => slave.internals.role.isActing);
  };
  return { cluster, readers: new Readers(cluster), master, slave, fail };
}

test('a lone acting slave serves pops, and the master goes on at the first message that is not acknowledged', async (t) => {
  const { cluster, readers, master, slave, fail } = await pair(t);
  await readers.send(master, TOPIC, ['a', 'b', 'c', 'd']);
  await fail();
  await cluster.until(() => slave.internals.pop.revive.log.sink.popRefusal !== undefined);
  const [a, b] = await readers.pop(slave, GROUP, TOPIC, { maxMsgNums: 2 });
  const [c, d] = await readers.pop(slave, GROUP, TOPIC);
  for (const { ack } of [b!, c!]) await readers.ok(slave, RequestCode.ACK_MESSAGE, ack);
  await readers.ok(slave, RequestCode.CHANGE_MESSAGE_INVISIBLETIME, { ...d!.ack, invisibleTime: HOUR_MS });
  // The handle of an earlier master may mean a lost message, and changes nothing.
  const earlier = { ...a!.ack, extraInfo: String(a!.ack['extraInfo']).replace(/ \d+/, ' 1') };
  await readers.ok(slave, RequestCode.CHANGE_MESSAGE_INVISIBLETIME, { ...earlier, invisibleTime: HOUR_MS });
  await readers.ok(slave, RequestCode.ACK_MESSAGE, earlier);
  assert.deepEqual([a!.body, offsetOf(slave), await readers.popBodies(slave, GROUP, TOPIC)], ['a', 0, []]);

  cluster.aheadMs += INVISIBLE_MS;
  const again = await readers.pop(slave, GROUP, TOPIC);
  assert.deepEqual(
    again.map(({ body, message }) => [body, message.reconsumeTimes]),
    [['a', 1]],
  );
  await readers.ok(slave, RequestCode.ACK_MESSAGE, again[0]!.ack);
  assert.equal(offsetOf(slave), 2);

  const back = await cluster.start(ACTING, {}, master);
  await cluster.until(() => back.internals.role.isOnline);
  assert.deepEqual(await readers.popBodies(back, GROUP, TOPIC), ['c', 'd']);
});

test('a pop whose check point the other master refuses is refused at once, and the next one gets its messages', async (t) => {
  const { cluster, readers, master, slave, fail } = await pair(t);
  await cluster.start({ ...OTHER, timerMaxDelaySec: 1 });
  await readers.send(master, TOPIC, ['a']);
  await fail();
  const refused = await readers.popAnswer(slave, GROUP, TOPIC);
  assert.equal(refused.code, ResponseCode.SYSTEM_ERROR);
  assert.match(refused.remark!, /check point of this pop cannot be stored: other refuses/);
  assert.deepEqual(await readers.popBodies(slave, GROUP, TOPIC), ['a']);
});

test('without enableRemoteEscape an acting slave refuses pops, and names the setting', async (t) => {
  const { readers, master, slave, fail } = await pair(t, { ...ACTING, enableRemoteEscape: false });
  await readers.send(master, TOPIC, ['a']);
  await fail();
  assert.match((await readers.popAnswer(slave, GROUP, TOPIC)).remark!, /enableRemoteEscape is false/);
});

test('timed messages and retries pass those that no other master takes, which the master delivers', async (t) => {
  const { cluster, readers, master, slave, fail } = await pair(t);
  const other = await cluster.start(OTHER);
  await readers.makeTopic(other, TOPIC);
  for (const [i, topic] of ['OnlyHere', TOPIC].entries()) {
    await readers.send(master, topic, ['popped']);
    assert.equal((await readers.pop(master, GROUP, topic, { invisibleTime: INVISIBLE_MS + 5000 * i })).length, 1);
    await readers.send(master, topic, ['timed'], 0, { TIMER_DELAY_SEC: String(600 + 5 * i) });
  }
  await fail();
  cluster.aheadMs += HOUR_MS;
  await readers.hurry(() => stored(other) === 1 && stored(other, `%RETRY%${GROUP}_${TOPIC}`) === 1);
  assert.match(
    cluster.logger.texts('warn').join('\n'),
    /timed messages are due, but must wait for the master.*OnlyHere/,
  );

  const back = await cluster.start(ACTING, {}, master);
  await readers.hurry(() => stored(back, 'OnlyHere') === 2 && stored(back, `%RETRY%${GROUP}_OnlyHere`) === 1);
  assert.equal(slave.internals.role.isActing, false);
});

test('a slave that becomes master delivers what no other master has taken from it', async (t) => {
  const { cluster, readers, master, slave, fail } = await pair(t);
  for (const wait of [{ DELAY: '1' }, { TIMER_DELAY_SEC: '3600' }]) await readers.send(master, TOPIC, ['m'], 0, wait);
  await fail();
  cluster.aheadMs += 1.5 * HOUR_MS;
  await cluster.until(
    () => cluster.logger.texts('warn').filter((line) => line.includes('wait for the master')).length === 2,
  );
  await slave.internals.role.become({ brokerRole: 'ASYNC_MASTER', brokerId: 0 }, async () =>
    slave.ha!.setMaster(undefined),
  );
  await cluster.until(() => stored(slave) === 2);
});

test('any number of delayed messages pass one that no other master takes, and a master that refuses them', async (t) => {
  const config = { ...ACTING, enableScheduleAsyncDeliver: true, scheduleAsyncDeliverMaxPendingLimit: 1 };
  const { cluster, readers, master, fail } = await pair(t, config);
  const other = await cluster.start(OTHER);
  await readers.makeTopic(other, TOPIC);
  const refusing = await cluster.start({ ...OTHER, brokerName: 'refusing', startAcceptSendRequestTimeStamp: 2 ** 42 });
  await readers.makeTopic(refusing, TOPIC);
  await readers.send(master, 'OnlyHere', ['m'], 0, { DELAY: '1' });
  await readers.send(master, TOPIC, Array(40).fill('m'), 0, { DELAY: '1' });
  await fail();
  cluster.aheadMs += 1.5 * HOUR_MS;
  await cluster.until(() => stored(other) === 40);
  assert.doesNotMatch(cluster.logger.texts('warn').join('\n'), /refusing refuses/);
});

test('a master that copies back from an acting slave delivers the timed message that was set aside', async (t) => {
  const { cluster, readers, master, fail } = await pair(t);
  await readers.send(master, TOPIC, ['m'], 0, { TIMER_DELAY_SEC: '600' });
  await fail();
  cluster.aheadMs += HOUR_MS;
  await cluster.until(() => loggedFinding(cluster.logger, 'message-not-taken').includes('wait for the master'));
  const back = await cluster.start(ACTING);
  await cluster.until(() => back.internals.role.isOnline);
  await readers.send(back, 'Later', ['m'], 0, { TIMER_DELAY_SEC: '5' });
  await readers.hurry(() => stored(back, 'Later') === 1);
  assert.equal(stored(back), 1);
});

for (const [masterReturns, restarts] of [
  [false, false],
  [false, true],
  [true, false],
  [true, true],
]) {
  const title = masterReturns
    ? 'the returning master can recall it'
    : 'delivers it when it is due, unless it was recalled';
  test(`an acting master keeps a long timer${restarts ? ' across a restart' : ''}, and ${title}`, async (t) => {
    const config = { ...ACTING, recallMessageEnable: true, timerRollWindowSlot: 600 };
    const { cluster, readers, master, slave, fail } = await pair(t, config);
    const other = await cluster.start(OTHER);
    await readers.makeTopic(other, TOPIC);
    for (const UNIQ_KEY of ['recalled', 'kept']) {
      await readers.send(master, TOPIC, [UNIQ_KEY], 0, { TIMER_DELAY_SEC: '7200', UNIQ_KEY });
    }
    await cluster.copied(master, slave);
    const { store, timer } = slave.internals;
    const [timed] = await messagesOf(store, await selectLater(store, TIMER_TOPIC, 0, 0, 1, 1));
    const recall = {
      topic: TOPIC,
      recallHandle: recallHandleOf(timed!.properties, master.internals.config.brokerName),
    };
    if (!masterReturns) await readers.ok(master, RequestCode.RECALL_MESSAGE, recall);
    await cluster.until(() => timer.position!.queueOffset === (masterReturns ? 2 : 3));
    await fail();
    const pass = async (ms: number, { internals }: typeof master): Promise<void> => {
      cluster.aheadMs += ms;
      const now = internals.clock.now();
      await readers.hurry(() => internals.timer.position!.readMs > now && internals.timer.log.isSafe);
    };
    for (let i = 0; i < 2; i++) await pass(HOUR_MS / 2, slave);
    assert.deepEqual([stored(other, TIMER_TOPIC), stored(other)], [0, 0]);

    if (restarts) await slave.stop();
    const acting = restarts ? await cluster.start({ ...config, brokerId: 1 }, { brokerRole: 'SLAVE' }, slave) : slave;
    await cluster.until(() => acting.internals.role.isActing);
    const back = masterReturns ? await cluster.start(config, {}, master) : undefined;
    if (back !== undefined) {
      await cluster.until(() => back.internals.role.isOnline);
      await readers.ok(back, RequestCode.RECALL_MESSAGE, recall);
    }
    for (let i = 0; i < 3; i++) await pass(HOUR_MS / 2, back ?? acting);
    assert.deepEqual(await readers.popBodies(back ?? other, GROUP, TOPIC, { initMode: 0 }), ['kept']);
    assert.equal(stored(other), masterReturns ? 0 : 1);
    // The postponed messages must not keep the slave from following its master's progress.
    await pass(0, acting);
  });
}

test('a returning master stores a kept long timer again, and repeats nothing that its slave has delivered', async (t) => {
  const config = { ...ACTING, timerRollWindowSlot: 600 };
  const { cluster, readers, master, slave, fail } = await pair(t, config);
  const other = await cluster.start(OTHER);
  await readers.makeTopic(other, TOPIC);
  for (const [body, seconds] of Object.entries({ long: 7200, kept: 2400, short: 500 })) {
    await readers.send(master, TOPIC, [body], 0, { TIMER_DELAY_SEC: String(seconds) });
  }
  await fail();
  cluster.aheadMs += HOUR_MS;
  const now = slave.internals.clock.now();
  await readers.hurry(() => stored(other) === 2 && (slave.internals.timer.deliveredPastKeptMs ?? 0) > now);
  const back = await cluster.start(config, {}, master);
  await cluster.until(() => back.internals.role.isOnline);
  cluster.aheadMs += 2 * HOUR_MS;
  const end = back.internals.clock.now();
  await readers.hurry(() => back.internals.timer.position!.readMs > end && stored(back) > 0);
  assert.deepEqual(await readers.popBodies(back, GROUP, TOPIC, { initMode: 0 }), ['long']);
  assert.equal(stored(other), 2);
});

test('a message that the other master could not replicate still waits for the master', async (t) => {
  const { cluster, readers, master, slave, fail } = await pair(t);
  const other = await cluster.start(OTHER);
  await readers.makeTopic(other, TOPIC);
  other.server.setGate((request, handle) => {
    if (request.code === RequestCode.SEND_MESSAGE) request.respond(ResponseCode.FLUSH_SLAVE_TIMEOUT);
    else handle(request);
  });
  await readers.send(master, TOPIC, ['m'], 0, { DELAY: '1' });
  await fail();
  const { log } = slave.internals.schedule;
  const { committed } = log.watermarks;
  cluster.aheadMs += 1.5 * HOUR_MS;
  await cluster.until(() => log.watermarks.committed > committed);
  assert.equal(log.isSafe, false);
  const back = await cluster.start(ACTING, {}, master);
  await cluster.until(() => stored(back) === 1);
});

test('an acting slave hands over one copy of an open transaction, and none of an ended one', async (t) => {
  const { cluster, readers, master, slave, fail } = await pair(t);
  const other = await cluster.start(OTHER);
  await readers.makeTopic(other, TOPIC);
  await readers.send(master, TOPIC, ['ended', 'rolled back', 'open'], 0, { TRAN_MSG: 'true', PGROUP: 'P' });
  await cluster.until(() => stored(master, TRANS_HALF_TOPIC) === 3);
  const { store, storeHost, transactions } = master.internals;
  const halves = await messagesOf(store, await selectLater(store, TRANS_HALF_TOPIC, 0, 0, 3, 65_536));
  for (const half of halves) {
    putInternal(store, renewed(half, { TRAN_PREPARED_QUEUE_OFFSET: String(half.queueOffset) }), storeHost, () => {});
  }
  transactions.ended(0, 0, TOPIC);
  transactions.ops.flush();
  transactions.outcomes.set(halves[1]!, { commit: false, by: 'operator' });
  await cluster.until(() => slave.internals.transactions.outcomes.rollbacks.size === 1);
  await fail();
  await cluster.until(() => slave.internals.offsets.query(TRANS_GROUP, TRANS_HALF_TOPIC, 0) === 6);
  assert.equal(other.internals.store.maxOffsetInQueue(TRANS_HALF_TOPIC, 0, false), 1);
});

test('a slave that has the log but no progress yet does not act as master', async (t) => {
  const cluster = new Group(t);
  const master = await cluster.start(ACTING);
  await cluster.send(master, { DELAY: '1' });
  cluster.aheadMs += 1.5 * HOUR_MS;
  await cluster.until(() => stored(master) === 1);
  master.server.setGate((request, handle) => {
    if (request.code === RequestCode.GANTRY_GET_STATE_CHANGES) request.respond(ResponseCode.SYSTEM_BUSY);
    else handle(request);
  });
  const slave = await cluster.start({ ...ACTING, brokerId: 1 }, { brokerRole: 'SLAVE' });
  const { role } = slave.internals;
  await cluster.copied(master, slave);
  await master.stop();
  await cluster.until(() => role.isOnline && role.members.size === 0);
  const rounds = t.mock.method(role, 'act');
  await cluster.until(() => rounds.mock.callCount() >= 3);
  assert.equal(role.isActing, false);
});
