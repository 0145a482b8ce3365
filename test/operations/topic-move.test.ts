// `gantry topics move`, between brokers with access control. The consumers are only heartbeats and commits.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { Broker } from '../../src/broker/index.ts';
import { Run } from '../../src/cli/run.test.support.ts';
import { Worker } from '../../src/client/index.ts';
import { fingerprintOf } from '../../src/client/operations/move/fingerprints.ts';
import { GantryError } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { Gantry } from '../monitoring/gantry.ts';
import {
  ACL_CONF,
  ADMIN,
  ConfiguredCluster,
  createShop,
  createTopic,
  ok,
  SHOP,
  sendFields,
} from '../security/configured-cluster.ts';
import { countSyncs } from './sync-count.ts';

const topic = 'orders';
const KEYS = { ROCKETMQ_ACCESS_KEY: ADMIN.accessKey, ROCKETMQ_SECRET_KEY: ADMIN.secretKey };

/** The topic is on the broker a, where the group `shop` has read it. */
async function shop(t: TestContext) {
  const world = new ConfiguredCluster(t);
  const start = (brokerName: string) => world.broker({ ...ACL_CONF, brokerName }, `/${brokerName}`);
  const a = await start('a');
  const b = await start('b');
  const gantry = new Gantry(world.namesrvAddr, KEYS);
  const at = (broker: Broker) => world.asker(broker.address, ADMIN);
  const setGroup = (broker: Broker, groupName: string, fields = {}) =>
    ok(at(broker)('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName, ...fields }));
  const commit = (broker: Broker, consumerGroup: string, commitOffset: number) =>
    ok(at(broker)('UPDATE_CONSUMER_OFFSET', { consumerGroup, topic, queueId: 0, commitOffset }));
  const addGroup = (broker: Broker, group: string, offset = 0) =>
    setGroup(broker, group).then(() => commit(broker, group, offset));
  const connect = (broker: Broker, groupName: string, subString = '*') => {
    const subscriptionDataSet = [{ topic, subString, expressionType: 'TAG', subVersion: 1 }];
    const consumer = { groupName, consumeType: 'CONSUME_ACTIVELY', messageModel: 'CLUSTERING', subscriptionDataSet };
    return ok(at(broker)('HEART_BEAT', {}, { clientID: 'c', consumerDataSet: [consumer], producerDataSet: [] }));
  };
  await createShop(at(a));
  await addGroup(a, 'shop');
  return {
    ...{ a, b, world, gantry, start, at, setGroup, commit, addGroup, connect },
    send: (broker: Broker, fields = {}) => ok(at(broker)('SEND_MESSAGE_V2', { ...sendFields(topic), ...fields }, 'x')),
    move: (words: string, exitCode = 0) => gantry.run(`topics move orders --yes --grace 0 ${words}`, exitCode),
    background: (words: string) =>
      new Run(`topics move orders --yes ${words}`.split(' '), { ...KEYS, NAMESRV_ADDR: world.namesrvAddr }),
    async doctor(): Promise<string> {
      const run = new Run(['doctor', '--json', '--timeout', '30s', '-n', world.namesrvAddr], KEYS);
      await run.end();
      return run.stdout;
    },
  };
}

function perms(...brokers: Broker[]): unknown[] {
  return brokers.map(({ internals }) => internals.topics.select(topic)?.perm);
}

test('a move does not begin to wait for a forgotten group, and leaves it its backlog until that is given up', async (t) => {
  const { a, b, doctor, gantry, move, send, world } = await shop(t);
  await send(a);
  await move('--to b', 1);
  assert.match(gantry.stderr, /does not begin.*shop \(1 not consumed on a; no consumer is connected\)/);
  assert.deepEqual(perms(a, b), [6, undefined]);
  assert.match(await move('--to b --ignore shop'), /are idle.*"gantry topics move orders --finish --yes"/s);
  assert.deepEqual(b.internals.groups.find('shop'), a.internals.groups.find('shop'));
  await ok(world.asker(b.address, SHOP)('SEND_MESSAGE_V2', sendFields(topic), 'new'));
  assert.match(await doctor(), /a is still in its route/);
  await move('--finish', 1);
  assert.deepEqual(perms(a, b), [4, 6]);
  await move('--finish --ignore shop');
  assert.deepEqual(perms(a, b), [0, 6]);
  assert.doesNotMatch(await doctor(), /topics move/);
  assert.match(await move('--to b'), /only on b already/);
});

test('with --timeout, a move waits for a group that starts later, and serves the others meanwhile', async (t) => {
  const { a, b, background, commit, send } = await shop(t);
  await send(a);
  const run = background('--to b --grace 0 --timeout 1h');
  await run.until(/waiting for: shop .*no consumer is connected/);
  assert.deepEqual(perms(a, b), [4, 6]);
  await commit(a, 'shop', 1);
  assert.equal(await run.end(), 0, run.stderr);
  assert.deepEqual(perms(a, b), [0, 6]);
  assert.equal(b.internals.groups.find('shop')!.consumeEnable, true);
});

test('a move waits for --grace, with a write-only target if the order of a group is unknown', async (t) => {
  const { a, addGroup, b, background, connect, doctor, move, send } = await shop(t);
  await connect(a, 'shop');
  const run = background('--to b --grace 1h');
  await run.until(/waiting for: the routes of clients/);
  assert.match(run.stdout, /shop does not say whether it consumes in order.*44 to 106 s/s);
  assert.deepEqual(perms(a, b), [4, 2]);
  await run.stop('SIGKILL');
  assert.match(await doctor(), /orders is write-only on b/);
  // A group that begins during the wait must get what the target has taken meanwhile.
  await send(b);
  await addGroup(a, 'late');
  assert.match(await move('--to a', 1), /finish that move first/);
  await move('--to b');
  assert.equal(b.internals.offsets.query('late', topic, 0), 0);
  assert.deepEqual(perms(a, b), [0, 6]);
});

for (const way of ['--to b', '--back']) {
  test(`after a time-out only the group that is behind is held, and ${way} releases it`, async (t) => {
    const { a, addGroup, b, commit, connect, doctor, move, send } = await shop(t);
    const reading = () => ['shop', 'quick'].map((group) => b.internals.groups.find(group)!.consumeEnable);
    await send(a);
    await Promise.all([connect(a, 'shop'), addGroup(a, 'quick', 1)]);
    await move('--to b --timeout 0', 1);
    assert.deepEqual([...perms(a, b), ...reading()], [4, 6, false, true]);
    assert.match(await doctor(), /suspended group shop on b/);
    if (way === '--back') assert.match(await move(way), /can change places.*shop has older messages/);
    else await commit(a, 'shop', 1).then(() => move(way));
    assert.deepEqual([...perms(a, b), ...reading()], [...(way === '--back' ? [6, 0] : [0, 6]), true, true]);
    assert.equal(a.internals.groups.find('shop')!.consumeEnable, true);
  });
}

test('a move does not wait for a group that has unsubscribed, or whose filter wants nothing', async (t) => {
  const { a, addGroup, b, connect, gantry, move, send } = await shop(t);
  await send(a);
  await addGroup(a, 'refunds');
  await connect(a, 'refunds', 'refund');
  await gantry.run('groups unsubscribe shop orders');
  await move('--to b --timeout 1m');
  assert.deepEqual(perms(a, b), [0, 6]);
  await connect(a, 'newer');
  await addGroup(b, 'newer');
  assert.doesNotMatch(await gantry.run('lag newer --json'), /"lag": ?1/);
});

test('a source stays in the route for its own delays, timers and transactions, and returns for a late send', async (t) => {
  const { a, b, doctor, gantry, move, send } = await shop(t);
  const late = [
    { i: 'DELAY\u000118\u0002' },
    { i: 'TIMER_DELAY_SEC\u00013600\u0002' },
    { f: 4, i: 'TRAN_MSG\u0001true\u0002PGROUP\u0001p\u0002' },
  ];
  for (const fields of late) for (const name of [topic, 'secret']) await send(a, { ...fields, b: name });
  await until(() => a.internals.timer.metrics.count('secret') === 1);
  const { isFinished, remains, stage } = JSON.parse(await move('--to b --json'));
  assert.deepEqual([stage, isFinished, ...perms(a, b)], ['done', false, 4, 6]);
  assert.deepEqual(
    remains.map(({ count, text }: { count: number; text: string }) => `${count} ${text}`),
    ['1 open transactions on a', '1 delayed messages on a', '1 timed messages on a'],
  );
  await move('--finish --ignore transactions --ignore delayed --ignore timers');
  await send(a);
  assert.match(await doctor(), /1 message on a after the topic was moved off/);
  await move('--to b --from a');
  assert.deepEqual(perms(a, b), [4, 6]);
  await gantry.run('topics delete orders');
  assert.match(await gantry.run('kv get GANTRY_TOPIC_MOVES'), /No values/);
});

test('a job with a retry in days does not hold up a move, but keeps its source in the route', async (t) => {
  const { a, b, move, send, world } = await shop(t);
  const { logger, namesrvAddr } = world;
  const worker = new Worker({
    namesrvAddr,
    logger,
    credentials: ADMIN,
    group: 'shop',
    retryDelayMs: 4 * 86_400_000,
    handler: () => assert.fail(),
  });
  world.atEnd.push(() => worker.close());
  worker.subscribe(topic);
  await send(a);
  await worker.start();
  assert.match(await move('--to b --timeout 40s'), /cannot end yet.*shop \(1 retries on a/);
  assert.deepEqual(perms(a, b), [4, 6]);
});

test('the way back restores both brokers, and copies only what has changed on the target alone', async (t) => {
  const { a, addGroup, at, b, commit, move, send, setGroup, start } = await shop(t);
  const c = await start('c');
  await createTopic(at(c), topic, 3);
  await send(a);
  await commit(a, 'shop', 1);
  await move('--to b');
  assert.deepEqual(perms(a, b, c), [0, 6, 0]);
  await ok(at(a)('AUTH_DELETE_USER', { username: 'shop' }));
  await setGroup(a, 'shop', { retryMaxTimes: 5, consumeTimeoutMinute: 1 });
  await setGroup(b, 'shop', { retryMaxTimes: 7, retryQueueNums: 2 });
  await addGroup(b, 'newer');
  assert.match(await move('--back'), /user shop is not copied.*a keeps its own retries of the group shop/s);
  assert.deepEqual(perms(a, b, c), [6, 0, 6]);
  assert.deepEqual(
    [a, c].map(({ internals }) => internals.topics.select(topic)!.writeQueueNums),
    [1, 3],
  );
  const { consumeTimeoutMinute, retryMaxTimes, retryQueueNums } = a.internals.groups.find('shop')!;
  assert.deepEqual([retryMaxTimes, consumeTimeoutMinute, retryQueueNums], [5, 1, 2]);
  for (const broker of [a, c]) {
    assert.doesNotMatch(Buffer.from((await ok(at(broker)('AUTH_LIST_USER'))).body).toString(), /shop/);
  }
  assert.equal(a.internals.offsets.query('newer', topic, 0), 1);
});

for (const way of ['--back', '--to a']) {
  test(`${way} reopens the source at once if the target is dead, and drains the target when it returns`, async (t) => {
    const { a, b, commit, doctor, move, send, start } = await shop(t);
    await move('--to b');
    await send(b);
    await b.stop();
    assert.match(await move(`${way} --grace 1h`), /b is away.*stranded/);
    assert.deepEqual(perms(a), [6]);
    const returned = await start('b');
    assert.match(await doctor(), /b accepts sends for it again/);
    await move(way, 1);
    assert.deepEqual(perms(a, returned), [6, 4]);
    await commit(returned, 'shop', 1);
    await move(way);
    assert.deepEqual(perms(a, returned), [6, 0]);
  });
}

test("another topic's move neither lifts a hold nor takes it back to the source", async (t) => {
  const { a, at, b, connect, gantry, move, send } = await shop(t);
  await ok(at(a)('UPDATE_CONSUMER_OFFSET', { consumerGroup: 'shop', topic: 'secret', queueId: 0, commitOffset: 0 }));
  await send(a);
  await connect(a, 'shop');
  await move('--to b --timeout 0', 1);
  for (const way of ['--to b', '--back']) {
    await gantry.run(`topics move secret --yes --grace 0 ${way}`);
    assert.deepEqual(
      [a, b].map(({ internals }) => internals.groups.find('shop')!.consumeEnable),
      [true, false],
    );
  }
});

test('the way back stops waiting when the trial broker dies, and doctor notices its return', async (t) => {
  const { a, b, background, connect, doctor, gantry, move, send, start } = await shop(t);
  await move('--to b');
  await send(b);
  await connect(b, 'shop');
  const run = background('--back --grace 1h');
  await run.until(/waiting for/);
  await b.stop();
  assert.equal(await run.end(), 0, run.stderr);
  assert.deepEqual([...perms(a), a.internals.groups.find('shop')!.consumeEnable], [6, true]);
  await move('--finish --ignore b');
  await start('b');
  await gantry.run('topics set orders --perm 6 -b b');
  assert.match(await doctor(), /b accepts sends for it again/);
});

test('sources that have moved one by one all come back, and a user that only the target has deleted is named', async (t) => {
  const { a, at, b, move, start } = await shop(t);
  const c = await start('c');
  await createTopic(at(c), topic, 3);
  for (const from of ['a', 'c']) await move(`--to b --from ${from}`);
  await ok(at(b)('AUTH_DELETE_USER', { username: 'shop' }));
  assert.match(await move('--back'), /a keeps the user shop, which was deleted on b/);
  assert.deepEqual(perms(a, b, c), [6, 0, 6]);
});

test('a move that has begun, and has no record, is finished and taken back', async (t) => {
  const { a, b, gantry, move } = await shop(t);
  for (const words of ['--perm 2 -b b', '--perm 4 -b a']) await gantry.run(`topics set orders ${words}`);
  assert.match(await move('--back', 1), /no record/);
  await move('--to b');
  assert.deepEqual(perms(a, b), [0, 6]);
  await move('--back');
  assert.deepEqual(perms(a, b), [6, 0]);
  await gantry.run('kv set GANTRY_TOPIC_MOVES orders {}');
  assert.match(await move('--to b', 1), /unreadable.*gantry kv delete/);
  await gantry.run('kv delete GANTRY_TOPIC_MOVES orders');
  await gantry.run('topics create prices --attributes +cleanup.policy=COMPACTION -b a');
  assert.match(await gantry.run('topics move prices --to b', 1), /is compacted/);
});

test('a move whose record is lost does not report success while a group stays suspended', async (t) => {
  const { a, b, commit, connect, gantry, move, send } = await shop(t);
  await send(a);
  await connect(a, 'shop');
  await move('--to b --timeout 0', 1);
  await commit(a, 'shop', 1);
  const failsWithoutRecord = async (): Promise<string> => {
    await gantry.run('kv delete GANTRY_TOPIC_MOVES orders');
    assert.doesNotMatch(await move('--to b', 1), /has moved|already/);
    return /suspended group: shop on b.*Run "gantry (.*?)"/.exec(gantry.stderr)![1]!;
  };
  await failsWithoutRecord();
  await move('--to b --ignore shop');
  assert.match(gantry.stderr, /shop is suspended on b/);
  await gantry.run(await failsWithoutRecord());
  await move('--to b');
  assert.deepEqual(perms(a, b), [0, 6]);
});

test('the groups of a move share the syncs that copy, suspend and resume them', async (t) => {
  const { a, addGroup, b, commit, connect, move, send, world } = await shop(t);
  const groups = Array.from({ length: 30 }, (_, at) => `group${at}`);
  await send(a);
  await commit(a, 'shop', 1);
  await Promise.all(groups.map((group) => addGroup(a, group).then(() => connect(a, group))));
  const suspended = () => groups.filter((group) => !b.internals.groups.find(group)!.consumeEnable);
  const syncs = countSyncs(world.fs, /subscriptionGroup\.json|kvConfig/);
  await move('--to b --timeout 0', 1);
  assert.deepEqual(suspended(), groups);
  await Promise.all(groups.map((group) => commit(a, group, 1)));
  await move('--to b');
  assert.deepEqual(suspended(), []);
  assert.ok(syncs() < groups.length, `${syncs()} syncs`);
});

test('a move that has ended still succeeds after an operator has suspended a group', async (t) => {
  const { gantry, move } = await shop(t);
  await move('--to b');
  await gantry.run('groups set shop --consume false -b b');
  assert.match(await move('--to b'), /already/);
  assert.match(gantry.stderr, /shop is suspended on b/);
});

test('the way back notes a removal only if there was one, and ends with the drain', async (t) => {
  const { gantry, move } = await shop(t);
  await gantry.run('topics set orders --keep 1d -b a');
  await move('--to b');
  assert.doesNotMatch(await gantry.run('topics move orders --back'), /was removed/);
  await gantry.run('topics set orders --keep default -b b');
  assert.match(
    await move('--back'),
    /a keeps what was removed from the topic.*"gantry cluster drain -b b --yes"\.\n$/s,
  );
  assert.match(await move('--back'), /already.*cluster drain -b b/s);
});

/** Lets a broker refuse each change of the topic, until the returned function is called. */
function refuseChanges(t: TestContext, { internals }: Broker): () => void {
  const { mock } = t.mock.method(internals.topics, 'update', () => {
    throw new GantryError('CONFIG_VALUE', 'no changes today', { responseCode: 16 });
  });
  return () => mock.restore();
}

test('a refused move leaves the earlier record, unless it has opened the target', async (t) => {
  const { a, b, doctor, gantry, move } = await shop(t);
  let allow = refuseChanges(t, b);
  await move('--to b', 1);
  assert.match(gantry.stderr, /no changes today/);
  assert.doesNotMatch(await doctor(), /topics move/);
  allow();

  allow = refuseChanges(t, a);
  await move('--to b', 1);
  assert.match(await doctor(), /The move of orders to b is not finished/);
  allow();
  await move('--to b');

  allow = refuseChanges(t, a);
  await move('--back', 1);
  assert.deepEqual(perms(a, b), [0, 6]);
  assert.doesNotMatch(await doctor(), /topics move/);
  allow();
  await move('--back');
  assert.deepEqual(perms(a, b), [6, 0]);
});

test('a fingerprint does not depend on a password', () => {
  assert.equal(fingerprintOf({ super: true, password: 'a' }), fingerprintOf({ super: true }));
});
