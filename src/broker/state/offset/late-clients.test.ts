// Clients that come long after a loss, that the broker did not know, or whose loss the store could not notice.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { CollectingLogger, MAX_SUBJECTS, StandingFindings, systemClock } from '../../../common/index.ts';
import { readWhole, writeWhole } from '../../../io/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import type { Broker } from '../../broker.ts';
import { GROUP, Group, HOUR_MS, offsetOf, TOPIC } from '../../cluster/replication/role/group.test.support.ts';
import { ASYNC, committing, connect, diskAfter, findings, namedGroups, QUEUE } from './loss.test.support.ts';
import { SkippingGroups } from './skipping-groups.ts';

/** The group exists, and the tables don't show that it has read the topic. */
const unrecorded = (t: TestContext) => (broker: Broker) => connect(t, broker, 'first', 'CLUSTERING');

/** One member has been back for a day. It has pulled up to 8 and committed 4, unless the group never commits. */
async function dayAfter(t: TestContext, commits = true) {
  const pulling = async (broker: Broker) => (await connect(t, broker)).nextAfter(0);
  const { group, restart } = await diskAfter(t, commits ? committing(t) : pulling);
  const broker = await restart();
  const first = await connect(t, broker, 'first', 'CLUSTERING');
  await first.nextAfter(2);
  if (commits) await first.commit(4);
  group.aheadMs += 24 * HOUR_MS;
  broker.internals.limits.tidy();
  return { group, broker };
}

for (const id of ['late', undefined]) {
  test(`a clustering member that returns a day after the others is moved: ${id ?? 'no heartbeat'}`, async (t) => {
    const { broker } = await dayAfter(t);
    const { commit, nextAfter } = await connect(t, broker, id, 'CLUSTERING');
    await commit(6);
    assert.deepEqual([offsetOf(broker), await nextAfter(6), await nextAfter(4), await nextAfter(6)], [4, 4, 8, 8]);
    assert.deepEqual(findings(broker), []);
  });
}

test('a late member that does not go back is named', async (t) => {
  const { group, broker } = await dayAfter(t);
  const { nextAfter } = await connect(t, broker, 'late', 'CLUSTERING');
  assert.deepEqual([await nextAfter(6), await nextAfter(6)], [4, 4]);
  group.aheadMs += HOUR_MS;
  assert.deepEqual([await nextAfter(6), namedGroups(broker)], [8, [GROUP]]);
});

for (const code of ['GET_MAX_OFFSET', 'SEARCH_OFFSET_BY_TIMESTAMP'] as const) {
  test(`a day after a loss, a seek stands: ${code}`, async (t) => {
    const { broker } = await dayAfter(t);
    const { ask, nextAfter } = await connect(t, broker, 'job', 'CLUSTERING');
    await ask(RequestCode[code], { ...QUEUE, timestamp: 0 });
    assert.deepEqual([await nextAfter(6), findings(broker)], [8, []]);
  });
}

test('a job that never commits does not go back to the loss when it and the broker restart', async (t) => {
  const { group, broker } = await dayAfter(t, false);
  await broker.stop();
  const again = await group.start({}, ASYNC, broker);
  assert.equal(await (await connect(t, again, 'restarted', 'CLUSTERING')).nextAfter(7), 8);
});

test('a broadcasting member that the broker did not know is named if it comes late', async (t) => {
  const { group, restart } = await diskAfter(t, async (broker) => (await connect(t, broker, 'a')).nextAfter(0));
  const broker = await restart();
  await (await connect(t, broker, 'a')).nextAfter(3);
  group.aheadMs += HOUR_MS;
  assert.deepEqual([await (await connect(t, broker, 'unknown')).nextAfter(5), namedGroups(broker)], [8, [GROUP]]);
  assert.match(findings(broker)[0]!.advice, /--queue 0 --offset 3 /);
});

test('a group that the broker did not know is moved a day and a restart later, and a new one is not', async (t) => {
  for (const isNew of [false, true]) {
    const { group, restart } = await diskAfter(t, unrecorded(t));
    await (await restart()).stop();
    group.aheadMs += 24 * HOUR_MS;
    const broker = await restart();
    const { ask, commit, nextAfter } = await connect(t, broker);
    if (isNew) await ask(RequestCode.GET_MAX_OFFSET, QUEUE);
    await commit(6);
    assert.deepEqual([offsetOf(broker), await nextAfter(6)], isNew ? [6, 13] : [-1, 3]);
  }
});

test('a group that the broker did not know is moved by the next master too', async (t) => {
  const { group, restart } = await diskAfter(t, unrecorded(t));
  const master = await restart();
  const slave = await group.startSlave();
  await group.until(() => slave.internals.offsets.losses.size === 1);
  await group.copied(master, slave);
  await master.stop();
  await slave.stop();
  assert.equal(await (await connect(t, await group.start({}, {}, slave))).nextAfter(6), 3);
});

test('of several losses, a group keeps only the limits that still matter', async (t) => {
  const { group, broker } = await dayAfter(t);
  await broker.stop();
  writeWhole(broker.internals.fs, '/store/gantry/lost-end', '');
  const again = await group.start({}, ASYNC, broker);
  const limits = () => {
    again.internals.limits.tidy();
    return again.internals.offsets.starts.limitsOf(GROUP, TOPIC)!.map(({ offset }) => offset);
  };
  assert.deepEqual(limits(), [3, 8]);
  const { commit, nextAfter } = await connect(t, again, 'first', 'CLUSTERING');
  await nextAfter(4);
  await commit(8);
  assert.deepEqual(limits(), [8]);
});

test("a gateway's session is named if it commits on, and not if it has asked for its offset again", async (t) => {
  const group = new Group(t);
  const light = { ...ASYNC, enableLmq: true, enableMultiDispatch: true };
  const session = (name: string) => ({ consumerGroup: `%LMQ%${name}`, topic: '%LMQ%room', queueId: 0 });
  const commit = (broker: Broker, name: string, commitOffset: number) =>
    group.ask(broker, RequestCode.UPDATE_CONSUMER_OFFSET, { ...session(name), commitOffset });
  const send = (broker: Broker) => group.send(broker, { INNER_MULTI_DISPATCH: '%LMQ%room' });
  const first = await group.start({}, light);
  await send(first);
  for (const name of ['runs', 'asks']) await commit(first, name, 1);
  await first.stop();
  writeWhole(first.internals.fs, '/store/gantry/lost-end', '');
  const broker = await group.start({}, light, first);
  for (let i = 0; i < 3; i++) await send(broker);
  for (const name of ['asks', 'new']) await group.ask(broker, RequestCode.QUERY_CONSUMER_OFFSET, session(name));
  for (const name of ['runs', 'asks', 'new', 'unknown']) await commit(broker, name, 3);
  assert.deepEqual(namedGroups(broker), ['%LMQ%runs', '%LMQ%unknown']);
  const reset = { topic: '%LMQ%room', group: '%LMQ%runs', queueId: 0, offset: 1, timestamp: 0 };
  await group.ask(broker, RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, reset);
  assert.deepEqual(namedGroups(broker), ['%LMQ%unknown']);
  await commit(broker, 'runs', 4);
  assert.equal((await group.ask(broker, RequestCode.QUERY_CONSUMER_OFFSET, session('runs'))).ext['offset'], '1');
  await commit(broker, 'runs', 2);
  assert.equal(broker.internals.offsets.query('%LMQ%runs', '%LMQ%room', 0), 2);
});

test('groups beyond the number of findings are named in the log', () => {
  const lines = new CollectingLogger();
  const standing = new StandingFindings(lines, systemClock);
  const skipping = new SkippingGroups(lines, standing, () => 'b');
  const skip = { topic: TOPIC, queues: [{ queueId: 0, offset: 3 }], reason: 'so on', forMs: HOUR_MS };
  for (let n = 0; n < 2 * MAX_SUBJECTS; n++) skipping.name(`${TOPIC}@g${n}`, { ...skip, group: `g${n}` });
  assert.match(standing.list().at(-1)!.text, /^More groups/);
  assert.match(JSON.stringify(lines.lines), /gantry reset g199 T -b b --queue 0 --offset 3/);
});

/** Returns a broker that was shut down gracefully with three messages, and has got five more since its start. */
async function rolledBack(t: TestContext, isCopy: boolean): Promise<Broker> {
  const { fs, restart } = await diskAfter(t, committing(t), false);
  fs.remove('/store/abort');
  if (isCopy) {
    const bytes = readWhole(fs, '/store/gantry/boot')!;
    fs.remove('/store/gantry/boot');
    writeWhole(fs, '/store/gantry/boot', bytes);
  }
  return await restart();
}

test('a single broker whose files were copied back moves its consumers', async (t) => {
  assert.equal(await (await connect(t, await rolledBack(t, true))).nextAfter(5), 2);
});

test('after the rollback of a disk, a member that is beyond the end goes back, whatever it has committed', async (t) => {
  for (const commits of [false, true]) {
    const { commit, nextAfter } = await connect(t, await rolledBack(t, false), 'a', 'CLUSTERING');
    if (commits) await commit(10);
    assert.deepEqual([await nextAfter(10), await nextAfter(2), await nextAfter(10)], [commits ? 3 : 2, 8, 8]);
  }
});

for (const setsLimits of [false, true]) {
  test(`a replica that truncates what consumers could read names their groups unless its master sets limits: ${setsLimits}`, async (t) => {
    const group = new Group(t);
    const first = await group.start({}, ASYNC);
    await group.send(first);
    const { wrote } = first.internals.store.watermarks;
    await group.send(first);
    await group.pull(first, 0);
    await first.stop();
    const replica = await group.start({ brokerId: 1 }, { brokerRole: 'SLAVE' }, first);
    await replica.internals.store.truncateTo(wrote);
    replica.internals.store.lostEnd.caughtUp(setsLimits);
    assert.deepEqual(namedGroups(replica), setsLimits ? [] : [GROUP]);
    if (!setsLimits) assert.match(findings(replica)[0]!.advice, /"gantry reset G T -b \S+ --queue 0 --offset 1 --yes"/);
  });
}
