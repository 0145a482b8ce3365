import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClientInstance } from '../../../../client/index.ts';
import { readBrokerSettings } from '../../../../common/config/index.ts';
import { type Clock, silentLogger, systemClock } from '../../../../common/index.ts';
import { decodeMessages, encodeBatch } from '../../../../message/index.ts';
import { type ExtFields, parseJson, RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import type { Broker } from '../../../broker.ts';
import { GROUP, Group, HOUR_MS, offsetOf, stored, TOPIC } from '../role/group.test.support.ts';
import { controlledPair, handOver, ledgerGroup, PATIENT, stateOf } from './elected.test.support.ts';

const QUEUE = { consumerGroup: GROUP, topic: TOPIC, queueId: 0 };

/** Sends to one broker, whatever its role, while `work` runs and a little longer. Returns the codes of the answers. */
async function underLoad(group: Group, broker: Broker, work: () => Promise<void>): Promise<number[]> {
  const codes: number[] = [];
  let isOver = false;
  const senders = Array.from({ length: 4 }, async () => {
    do codes.push(await group.send(broker));
    while (!isOver);
    codes.push(await group.send(broker));
  });
  await work().finally(() => {
    isOver = true;
  });
  await Promise.all(senders);
  return codes;
}

/** Makes a broker answer some requests with a code in place of its handlers. */
function refuse(broker: Broker, code: number, isChosen: (request: { code: number; step: unknown }) => boolean): void {
  broker.server.setGate((request, handle) => {
    if (isChosen({ code: request.code, step: request.header.get('step') })) {
      request.respond(code, 'refused by the test');
    } else {
      handle(request);
    }
  });
}

test('a client that never gets a new route loses no send while the master moves there and back', async (t) => {
  const credentials = '{"accessKey":"root","secretKey":"secret-of-root"}';
  const text = `authenticationEnabled=true\nauthorizationEnabled=true\ninnerClientAuthenticationCredentials=${credentials}
initAuthenticationUser={"username":"root","password":"secret-of-root"}`;
  const group = new Group(t, readBrokerSettings({ file: { path: '/broker.conf', text } }));
  const [first, second] = await controlledPair(t, group);
  const codes = await underLoad(group, first, async () => {
    for (const master of [first, second, first]) {
      assert.equal((await handOver(group, master)).attempt?.error, undefined);
    }
  });
  assert.deepEqual(new Set(codes), new Set([ResponseCode.SUCCESS]));
  assert.ok(first.internals.role.isSlave);
  await group.until(() => stored(second) === codes.length);

  const [direct, forwarded] = await Promise.all(
    [0, codes.length - 1].map(async (offset) => decodeMessages((await group.pull(first, offset)).body)[0]!),
  );
  assert.deepEqual([forwarded!.bornHost, forwarded!.storeHost], [direct!.bornHost, second.address]);
  assert.ok(!group.logger.texts('info').some((line) => line.includes(`request = ${RequestCode.GANTRY_FORWARD}`)));
});

test('offsets, pops, locks, transactions and delayed messages go on at the successor', async (t) => {
  const group = new Group(t);
  const [first, second] = await controlledPair(t, group);
  const send = { producerGroup: 'P', topic: TOPIC, defaultTopic: 'TBW102', defaultTopicQueueNums: 1, queueId: 0 };
  const sendWith = (more: ExtFields, body: string) =>
    group.ask(
      first,
      RequestCode.SEND_MESSAGE,
      { ...send, sysFlag: 0, flag: 0, bornTimestamp: Date.now(), ...more },
      body,
    );
  const lock = async (broker: Broker, clientId: string): Promise<number> => {
    const mqSet = [{ topic: TOPIC, brokerName: 'broker-a', queueId: 0 }];
    const wish = JSON.stringify({ consumerGroup: 'ordered', clientId, mqSet });
    const { body } = await group.ask(broker, RequestCode.LOCK_BATCH_MQ, {}, wish);
    return (parseJson(body) as { lockOKMQSet: [] }).lockOKMQSet.length;
  };
  for (const properties of [{}, { DELAY: '1' }]) assert.equal(await group.send(first, properties), 0);
  const half = await sendWith({ sysFlag: 4, properties: 'TRAN_MSG\x01true\x02PGROUP\x01P\x02' }, 'half');
  const popped = await group.pop(first);
  const waiting = group.pop(first);
  await group.until(() => first.internals.pop.waiting.size === 1);
  await group.ask(first, RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, '{"groupName":"ordered"}');
  await group.ask(first, RequestCode.UPDATE_CONSUMER_OFFSET, { ...QUEUE, consumerGroup: 'ordered', commitOffset: 1 });
  assert.equal(await lock(first, 'one'), 1);

  assert.equal((await handOver(group, first)).attempt?.error, undefined);
  assert.equal((await waiting).code, ResponseCode.POLLING_TIMEOUT);
  assert.deepEqual([offsetOf(second), second.internals.offsets.query('ordered', TOPIC, 0)], [1, 1]);
  assert.deepEqual([await lock(second, 'other'), await lock(first, 'one')], [0, 1]);

  const { invisibleTime, popTime, reviveQid } = popped.ext;
  const extraInfo = `0 ${popTime} ${invisibleTime} ${reviveQid} 0 broker-a 0 0`;
  assert.equal((await group.ask(first, RequestCode.ACK_MESSAGE, { ...QUEUE, extraInfo, offset: 0 })).code, 0);
  const ended = await group.ask(first, RequestCode.END_TRANSACTION, {
    producerGroup: 'P',
    commitOrRollback: 8,
    tranStateTableOffset: half.ext['queueOffset'],
    commitLogOffset: Number.parseInt(half.ext['msgId']!.slice(-16), 16),
  });
  assert.equal(ended.code, 0);
  assert.equal(Buffer.from(decodeMessages((await group.pop(first)).body)[0]!.body).toString(), 'half');

  const member = { flag: 0, body: Buffer.from('b'), properties: Buffer.alloc(0) };
  const batch = await sendWith({ batch: true }, Buffer.from(encodeBatch([member, member])).toString('latin1'));
  assert.deepEqual([batch.code, batch.ext['queueOffset']], [0, '2']);
  group.aheadMs = HOUR_MS + 60_000;
  await group.until(() => stored(second) === 5);
});

test('a forwarded pull needs no heartbeat at the new master', async (t) => {
  const group = new Group(t);
  const [first] = await controlledPair(t, group);
  for (const TAGS of ['a', 'b']) await group.send(first, { TAGS });
  const subscriptionDataSet = [{ topic: TOPIC, subString: 'b', tagsSet: ['b'], codeSet: [98], subVersion: 1 }];
  const behaviour = { consumeType: 'CONSUME_PASSIVELY', messageModel: 'CLUSTERING' };
  const heartbeat = { clientID: 'c', consumerDataSet: [{ groupName: GROUP, ...behaviour, subscriptionDataSet }] };
  assert.equal((await group.ask(first, RequestCode.HEART_BEAT, {}, JSON.stringify(heartbeat))).code, 0);
  await handOver(group, first);
  const pull = { ...QUEUE, queueOffset: 0, maxMsgNums: 32, sysFlag: 0, subVersion: 1 };
  const { body } = await group.ask(first, RequestCode.PULL_MESSAGE, pull);
  assert.deepEqual(
    decodeMessages(body).map(({ queueOffset }) => queueOffset),
    [1],
  );
});

test('a handover that fails leaves the master as it was, and a foreign successor is named', async (t) => {
  const group = new Group(t);
  const [first, second] = await controlledPair(t, group);
  assert.equal(await group.send(first, { DELAY: '1' }), 0);
  refuse(second, ResponseCode.SYSTEM_ERROR, ({ step }) => step === 'expect');
  const codes = await underLoad(group, first, async () => {
    const { attempt, isMaster } = await handOver(group, first);
    assert.deepEqual([attempt?.error, isMaster], [`${second.address}: refused by the test`, true]);
  });
  assert.deepEqual(new Set(codes), new Set([ResponseCode.SUCCESS]));
  group.aheadMs = HOUR_MS + 60_000;
  await group.until(() => stored(first) === codes.length + 1);

  refuse(second, ResponseCode.REQUEST_CODE_NOT_SUPPORTED, ({ code }) => code === RequestCode.GANTRY_GET_HANDOVER);
  const { plan } = await stateOf(group, first, PATIENT, RequestCode.GANTRY_HAND_OVER);
  assert.match(plan?.obstacle ?? '', /RocketMQ's broker/);
  assert.match(plan?.warnings.join() ?? '', /needs 2 brokers in sync, and only 1 would be left/);
  assert.match((await stateOf(group, first, { plan: true, to: 7 })).plan?.obstacle ?? '', /no other replica 7/);
  const forward = { gantryClient: 1, gantryCode: RequestCode.UPDATE_BROKER_CONFIG };
  assert.match((await group.ask(first, RequestCode.GANTRY_FORWARD, forward)).remark ?? '', /cannot be forwarded/);
});

test('a change that arrives during a handover waits for it, and is then refused by the former master', async (t) => {
  const group = new Group(t);
  const [first, second] = await controlledPair(t, group);
  let answer: ReturnType<Group['ask']> | undefined;
  second.server.setGate((request, handle) => {
    if (request.header.get('step') !== 'expect' || answer !== undefined) return handle(request);
    const held = request.hold();
    const before = first.server.inFlight;
    answer = group.ask(first, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: TOPIC });
    void group.until(() => first.server.inFlight > before).finally(() => held.again());
  });
  assert.equal((await handOver(group, first)).attempt?.error, undefined);
  assert.match((await answer)?.remark ?? '', /not the master of its group now; try again/);
  assert.equal(await group.send(second), ResponseCode.SUCCESS);
});

test('the leader of a DLedger group hands over, and forwards', async (t) => {
  const group = new Group(t);
  const brokers = await ledgerGroup(t, group);
  const leader = () => brokers.find(({ internals: context }) => !context.role.isSlave);
  // On a loaded machine the members may begin an election of their own, and sends fail then. Such a round is repeated.
  await group.until(async () => {
    const first = leader();
    const state = first && (await stateOf(group, first, { plan: true }).catch(() => undefined));
    if (first === undefined || state?.plan?.successor === undefined) return false;
    const codes = await underLoad(group, first, async () => {
      await stateOf(group, first, PATIENT, RequestCode.GANTRY_HAND_OVER).catch(() => {});
      await group.until(async () => /done|failed/.test((await stateOf(group, first)).attempt?.phase ?? 'failed'));
    });
    const { attempt, forwarding } = await stateOf(group, first);
    return attempt?.phase === 'done' && (forwarding?.requests ?? 0) > 0 && codes.every((code) => code === 0);
  });
});

test("Gantry's client does not give up a request that the former master forwards", async (t) => {
  const group = new Group(t);
  const [first, second] = await controlledPair(t, group);
  await group.send(first);
  // No time limit of the client runs out, and it asks for routes only when the test says so.
  const clock: Clock = {
    now: () => systemClock.now(),
    monotonic: () => systemClock.monotonic(),
    after: (ms, run) => systemClock.after(1000 * ms, run),
    every: (ms, run) => systemClock.every(1000 * ms, run),
    soon: (run) => systemClock.soon(run),
  };
  const client = new ClientInstance({ namesrvAddr: await group.namesrvAddr(), clock, logger: silentLogger });
  client.acquire();
  t.after(() => client.release());
  const masterOf = async (): Promise<string | undefined> => {
    await client.routes.refresh(TOPIC);
    return client.routes.masterAddress({ topic: TOPIC, brokerName: 'broker-a', queueId: 0 });
  };
  await group.until(async () => (await masterOf()) === first.address);
  await handOver(group, first);
  let isAsked = false;
  first.server.setGate((request, handle) => {
    isAsked ||= request.code === RequestCode.GANTRY_IS_RELAYING;
    handle(request);
  });
  const wait = { sysFlag: 6, subscription: '*', suspendTimeoutMillis: 60_000 };
  const pull = { ...QUEUE, ...wait, queueOffset: 1, maxMsgNums: 1 };
  const pulled = client.invokeBroker(first.address, RequestCode.PULL_MESSAGE, pull, null, 60_000);
  await group.until(async () => (await masterOf()) === second.address && isAsked);
  assert.equal(await group.send(second), 0);
  assert.equal((await pulled).code, ResponseCode.SUCCESS);
});
