// A DLedger leader whose majority is late answers with an error, but the record stays in its log and takes effect.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { ledgerGroup } from '../../../src/broker/cluster/replication/handover/elected.test.support.ts';
import { Group, HOUR_MS, stored, TOPIC } from '../../../src/broker/cluster/replication/role/group.test.support.ts';
import { decodeOffsetMessageId, propertiesText, SysFlag } from '../../../src/message/index.ts';
import { TRANS_HALF_TOPIC } from '../../../src/protocol/index.ts';
import { type ExtFields, RequestCode, ResponseCode } from '../../../src/remoting/index.ts';
import { test } from './simulated-host.ts';

/** Starts three members. Their topic has one message. */
async function start(t: TestContext) {
  const group = new Group(t);
  const members = await ledgerGroup(t, group);
  const find = () => members.find(({ internals }) => !internals.role.isSlave);
  await group.until(async () => find() !== undefined && (await group.send(find()!)) === ResponseCode.SUCCESS);
  const leader = find()!;
  const { store } = leader.internals;
  const ask = (code: number, fields: ExtFields) => group.ask(leader, code, { producerGroup: 'P', ...fields }, 'body');
  const send = async (sysFlag: number, more: Record<string, string>) => {
    const properties = propertiesText(new Map(Object.entries({ UNIQ_KEY: 'A1', ...more })));
    const queue = { topic: TOPIC, defaultTopic: 'TBW102', defaultTopicQueueNums: 1, queueId: 0 };
    const answer = await ask(RequestCode.SEND_MESSAGE, {
      ...queue,
      sysFlag,
      flag: 0,
      bornTimestamp: group.peerClock.now(),
      properties,
    });
    assert.equal(answer.code, ResponseCode.SUCCESS);
    return answer.ext;
  };
  const half = async () =>
    String((await send(SysFlag.TRANSACTION_PREPARED, { TRAN_MSG: 'true', PGROUP: 'P' }))['msgId']);
  /** Keeps the majority's confirmations from the leader's store until `work` is done. */
  const whileLate = async (work: () => Promise<void>): Promise<void> => {
    const { slaveTimeout } = store.config;
    const held = t.mock.method(store.ledger!, 'commit', () => {});
    Object.assign(store.config, { slaveTimeout: 1 });
    try {
      await work();
    } finally {
      Object.assign(store.config, { slaveTimeout });
      held.mock.restore();
    }
    assert.equal(await group.send(leader, {}, 'Other'), ResponseCode.SUCCESS);
  };
  return { group, leader, ask, send, half, whileLate };
}

const DECIDERS = {
  'a producer': {},
  'a check': { fromTransactionCheck: true },
  'an operator': { fromTransactionCheck: true, gantryOperator: true },
};

for (const [decider, fields] of Object.entries(DECIDERS)) {
  test(`a commit by ${decider} is stored once, and succeeds only when the majority has it`, async (t) => {
    const { group, leader, ask, half, whileLate } = await start(t);
    const place = { commitLogOffset: decodeOffsetMessageId(await half()).offset, tranStateTableOffset: 0 };
    const commit = () =>
      ask(RequestCode.END_TRANSACTION, { ...place, commitOrRollback: SysFlag.TRANSACTION_COMMIT, ...fields });
    await whileLate(async () => {
      if ('gantryOperator' in fields) {
        assert.match((await commit()).remark!, /has changed nothing/);
        assert.equal(leader.internals.store.maxOffsetInQueue(TOPIC, 0, false), 1);
        // The majority can also fall behind after it has confirmed the record of the journal.
        t.mock.method(leader.internals.state, 'journalFirst', async () => {}, { times: 2 });
      }
      for (const { code, remark } of [await commit(), await commit()]) {
        assert.deepEqual([code, remark], [ResponseCode.SYSTEM_ERROR, 'UNKNOWN_ERROR DEFAULT']);
      }
    });
    assert.equal((await commit()).code, ResponseCode.SUCCESS);
    await group.copied(leader, leader);
    assert.equal(stored(leader), 2);
  });
}

test('the unconfirmed copy of a half message replaces its original', async (t) => {
  const { group, leader, ask, half, whileLate } = await start(t);
  const { store, transactions } = leader.internals;
  const msgId = await half();
  const open = () => transactions.queue(0).openIn(0, store.maxOffsetInQueue(TRANS_HALF_TOPIC, 0, false));
  await whileLate(async () => {
    assert.equal((await ask(RequestCode.RESUME_CHECK_HALF_MESSAGE, { msgId })).code, ResponseCode.SYSTEM_ERROR);
  });
  assert.equal(open(), 1);
  await group.copied(leader, leader);
  await whileLate(async () => {
    group.aheadMs = HOUR_MS;
    await transactions.check();
    await new Promise((resolve) => store.whenDurable(store.watermarks.wrote, false, resolve));
  });
  assert.equal(open(), 1);
});

test('an unconfirmed recall stays in force, and succeeds only when the majority has it', async (t) => {
  const { group, leader, ask, send, whileLate } = await start(t);
  Object.assign(leader.internals.config, { recallMessageEnable: true });
  const { recallHandle } = await send(0, { TIMER_DELAY_SEC: '3600' });
  const recall = async () => (await ask(RequestCode.RECALL_MESSAGE, { topic: TOPIC, recallHandle })).code;
  await whileLate(async () => {
    for (const code of [await recall(), await recall()]) assert.equal(code, ResponseCode.SYSTEM_ERROR);
  });
  assert.equal(await recall(), ResponseCode.SUCCESS);
  await group.send(leader, { TIMER_DELAY_SEC: '3700' }, 'Later');
  group.aheadMs = 2 * HOUR_MS;
  await group.until(() => stored(leader, 'Later') === 1);
  assert.equal(stored(leader), 1);
});
