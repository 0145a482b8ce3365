import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { restoreStore } from '../../../bucket/index.ts';
import { onlyLogging, silentLogger, systemClock, systemRandom } from '../../../common/index.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import { RawClient } from '../../../proxy/grpc-client.test.support.ts';
import { clusterBrokers, GrpcProxy, localBrokers } from '../../../proxy/index.ts';
import { Code } from '../../../proxy/protocol/codes.ts';
import type { PullMessageResponse } from '../../../proxy/protocol/responses.test.support.ts';
import { RemotingClient, RequestCode, ResponseCode, toJsonBytes } from '../../../remoting/index.ts';
import type { Broker } from '../../broker.ts';
import { GROUP, Group, HOUR_MS, offsetOf, TOPIC } from '../../cluster/replication/role/group.test.support.ts';

import { namedGroups } from './loss.test.support.ts';

const { PULL_OFFSET_MOVED, SUCCESS } = ResponseCode;

const LIGHT_QUEUE = '%LMQ%room';
const LIGHT = { enableLmq: true, enableMultiDispatch: true };
const QUEUE = { consumerGroup: GROUP, topic: TOPIC, queueId: 0 };
const PULL = { ...QUEUE, maxMsgNums: 32, sysFlag: 4, subscription: '*' };

/** The backup has three messages. The restored broker has got five more, and has been restarted. */
async function restoredAfter(t: TestContext, read: (group: Group, first: Broker) => Promise<unknown>, store = {}) {
  const group = new Group(t);
  const send = (to: Broker) => group.send(to, store === LIGHT ? { INNER_MULTI_DISPATCH: LIGHT_QUEUE } : {});
  const first = await group.start({ gantryBucket: 'file:///unused', gantryBucketMaxLagMillis: HOUR_MS }, store);
  await send(first);
  group.aheadMs = 1000;
  await read(group, first);
  for (let i = 0; i < 2; i++) await send(first);
  await first.stop();
  const fs = new MemoryFileSystem({ clock: systemClock, directories: ['/store'] });
  await restoreStore(group.bucket, '/store', {}, { fs, clock: systemClock, logger: group.logger });
  const second = await group.start({}, store, { internals: { fs } });
  for (let i = 0; i < 5; i++) await send(second);
  await second.stop();
  return { group, broker: await group.start({ brokerIP1: '127.0.0.1' }, store, second) };
}

/** Lets a new slave copy `master`, and makes it the master. */
async function failOver(group: Group, master: Broker): Promise<Broker> {
  const slave = await group.startSlave();
  await group.copied(master, slave);
  const since = systemClock.monotonic();
  await group.until(() => slave.internals.role.hasCopiedSince(since));
  await master.stop();
  await slave.stop();
  return await group.start({}, {}, slave);
}

/** Connects a member of the group, and returns its way to pull. */
async function member(
  t: TestContext,
  { address }: { address: string },
  clientID: string,
  messageModel = 'BROADCASTING',
  earlyOffset?: number,
) {
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => client.close());
  const consumer = {
    groupName: GROUP,
    consumeType: 'CONSUME_PASSIVELY',
    consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
    messageModel,
    subscriptionDataSet: [{ topic: TOPIC, subString: '*', subVersion: 0, expressionType: 'TAG' }],
  };
  if (earlyOffset !== undefined) {
    await client.invoke(address, RequestCode.PULL_MESSAGE, { ...PULL, queueOffset: earlyOffset }, null, HOUR_MS);
  }
  const heartbeat = toJsonBytes({ clientID, consumerDataSet: [consumer], producerDataSet: [] });
  assert.equal((await client.invoke(address, RequestCode.HEART_BEAT, {}, heartbeat, HOUR_MS)).code, SUCCESS);
  const pull = async (queueOffset: number, bname?: string) => {
    const fields = { ...PULL, queueOffset, bname };
    const { code, ext } = await client.invoke(address, RequestCode.PULL_MESSAGE, fields, null, HOUR_MS);
    return [code, Number(ext['nextBeginOffset'])];
  };
  const commit = (commitOffset: number, bname?: string) =>
    client.invoke(address, RequestCode.UPDATE_CONSUMER_OFFSET, { ...QUEUE, commitOffset, bname }, null, HOUR_MS);
  const askEnd = (bname?: string) =>
    client.invoke(address, RequestCode.GET_MAX_OFFSET, { ...QUEUE, bname }, null, HOUR_MS);
  return Object.assign(pull, { commit, askEnd });
}

async function proxyOf(t: TestContext, group: Group, broker: Broker, mode: string) {
  const deps = { clock: systemClock, random: systemRandom, ...onlyLogging(silentLogger), config: {} };
  const cluster = { namesrvAddr: await group.namesrvAddr(), clusterName: 'DefaultCluster' };
  const brokers = () =>
    mode === 'local'
      ? localBrokers(broker, false)
      : clusterBrokers({ ...cluster, ...deps, refreshMs: 20_000, heartbeatMs: 20_000 });
  const proxy = await GrpcProxy.start({ ...deps, host: '127.0.0.1', port: 0, brokers });
  t.after(() => proxy.close());
  return { address: `127.0.0.1:${proxy.port}`, bname: broker.internals.config.brokerName };
}

function restoredBroadcast(t: TestContext) {
  return restoredAfter(t, async (_, first) => {
    await (await member(t, first, 'a'))(1);
    first.internals.broadcasts.scan();
  });
}

async function restored(t: TestContext, committed?: number) {
  const { group, broker } = await restoredAfter(t, (group, first) => {
    // A group with an offset from before its first pull has no recorded start, like one from a Java broker.
    if (committed !== undefined) first.internals.offsets.commit('client', GROUP, TOPIC, 0, committed);
    return group.pull(first, 1);
  });
  const pull = (offset: number) =>
    group.pull(broker, offset).then(({ code, ext }) => [code, Number(ext['nextBeginOffset'])]);
  const commit = (commitOffset: number) =>
    group.ask(broker, RequestCode.UPDATE_CONSUMER_OFFSET, {
      consumerGroup: GROUP,
      topic: TOPIC,
      queueId: 0,
      commitOffset,
    });
  return { group, broker, pull, commit };
}

for (const committed of [2, undefined]) {
  test(`a consumer that had read what a restore lost skips no new message: committed offset ${committed}`, async (t) => {
    const { broker, pull, commit } = await restored(t, committed);
    await commit(6);
    for (let i = 0; i < 2; i++) assert.deepEqual(await pull(6), [PULL_OFFSET_MOVED, committed ?? 1]);
    assert.deepEqual(await pull(committed ?? 1), [SUCCESS, 8]);
    assert.deepEqual(await pull(6), [SUCCESS, 8]);
    await commit(6);
    assert.equal(offsetOf(broker), 6);
  });
}

test('a restore moves no consumer whose offset is within the restored queue', async (t) => {
  for (const offset of [0, 3]) assert.deepEqual(await (await restored(t, 2)).pull(offset), [SUCCESS, 8]);
});

test('a group that has popped past the restored end is not moved back', async (t) => {
  const { group, broker, pull } = await restored(t, 3);
  assert.equal((await group.pop(broker)).code, SUCCESS);
  await group.until(() => offsetOf(broker) === 4);
  assert.deepEqual(await pull(5), [SUCCESS, 8]);
});

test('commits that are ignored after a restore are logged once, and answered with the reason', async (t) => {
  const { group, commit } = await restored(t, 2);
  for (const offset of [6, 7]) assert.match((await commit(offset)).remark!, /T@G queue 0 .* restore .* pulls from 2/);
  assert.equal(JSON.stringify(group.logger.lines).match(/pulls from 2/g)?.length, 1);
});

test('a limit survives a failover right after the restore, and so does its end', async (t) => {
  const { group, broker } = await restored(t, 2);
  const heir = await failOver(group, broker);
  await group.ask(heir, RequestCode.UPDATE_CONSUMER_OFFSET, { ...QUEUE, commitOffset: 6 });
  const pull = await member(t, heir, 'a', 'CLUSTERING');
  assert.deepEqual(await pull(6), [PULL_OFFSET_MOVED, 2]);
  assert.deepEqual(await pull(2), [SUCCESS, 8]);
  await pull.commit(6);
  assert.equal((await group.pull(await failOver(group, heir), 6)).code, SUCCESS);
});

test('each broadcasting member that had read what a restore lost is moved back once, whoever leads', async (t) => {
  const { group, broker } = await restoredBroadcast(t);
  const first = await member(t, broker, 'a');
  for (let i = 0; i < 2; i++) assert.deepEqual(await first(6), [PULL_OFFSET_MOVED, 3]);
  for (const offset of [3, 6]) assert.deepEqual(await first(offset), [SUCCESS, 8]);
  broker.internals.broadcasts.scan();
  const heir = await failOver(group, broker);
  assert.deepEqual(await (await member(t, heir, 'a'))(6), [SUCCESS, 8]);
  assert.deepEqual(await (await member(t, heir, 'b'))(6), [PULL_OFFSET_MOVED, 3]);
  assert.deepEqual(await (await member(t, heir, 'behind'))(1), [SUCCESS, 8]);
});

test('once a broadcasting group has been back for a while, a member that has asked for the end counts as new', async (t) => {
  const { group, broker } = await restoredBroadcast(t);
  group.aheadMs += 2 * HOUR_MS;
  const first = await member(t, broker, 'a');
  assert.deepEqual(await first(6), [PULL_OFFSET_MOVED, 3]);
  await first(3);
  group.aheadMs += 2 * HOUR_MS;
  const fresh = await member(t, broker, 'new');
  await fresh.askEnd();
  assert.deepEqual([await fresh(6), namedGroups(broker)], [[SUCCESS, 8], []]);
});

for (const mode of ['local', 'cluster']) {
  test(`a late new broadcasting member is neither moved nor named behind a ${mode} proxy`, async (t) => {
    const { group, broker } = await restoredBroadcast(t);
    const proxy = await proxyOf(t, group, broker, mode);
    await (await member(t, proxy, 'a'))(3, proxy.bname);
    group.aheadMs += HOUR_MS;
    const fresh = await member(t, proxy, 'new');
    await fresh.askEnd(proxy.bname);
    assert.deepEqual([await fresh(6, proxy.bname), namedGroups(broker)], [[SUCCESS, 8], []]);
  });
}

for (const [consumerGroup, pulls] of [
  [GROUP, true],
  ['%LMQ%reader', true],
  ['%LMQ%device', false],
] as const) {
  test(`a restore moves a group in a light queue, or names it if it only commits: ${consumerGroup}`, async (t) => {
    const fields = { ...PULL, consumerGroup, topic: LIGHT_QUEUE };
    const { group, broker } = await restoredAfter(
      t,
      async (group, first) => {
        // A backup lists only the pulls since the broker's start, and an ordinary group is limited without any.
        if (pulls && consumerGroup !== GROUP) {
          await group.ask(first, RequestCode.PULL_MESSAGE, { ...fields, queueOffset: 0 });
        }
        await group.pull(first, 0);
        await group.ask(first, RequestCode.UPDATE_CONSUMER_OFFSET, { ...fields, commitOffset: 1 });
      },
      LIGHT,
    );
    await group.ask(broker, RequestCode.UPDATE_CONSUMER_OFFSET, { ...fields, commitOffset: 6 });
    assert.equal(broker.internals.offsets.query(consumerGroup, LIGHT_QUEUE, 0), pulls ? 1 : 6);
    assert.deepEqual(namedGroups(broker), pulls ? [] : [consumerGroup]);
    if (!pulls) return;
    for (const [queueOffset, next] of [
      [6, 1],
      [3, 8],
      [6, 8],
    ]) {
      const { ext } = await group.ask(broker, RequestCode.PULL_MESSAGE, { ...fields, queueOffset });
      assert.equal(Number(ext['nextBeginOffset']), next);
    }
  });
}

for (const mode of ['local', 'cluster']) {
  test(`a gRPC client is moved back after a restore: ${mode} proxy`, async (t) => {
    const { group, broker } = await restored(t, 2);
    const { address, bname } = await proxyOf(t, group, broker, mode);
    const client = new RawClient(address);
    t.after(() => client.session.destroy());
    const queue = { group: { name: GROUP }, messageQueue: { topic: { name: TOPIC }, id: 0, broker: { name: bname } } };
    for (const [offset, code, next, committed] of [
      [6, Code.ILLEGAL_OFFSET, 2, 2],
      [2, Code.OK, 8, 2],
      [6, Code.OK, 8, 6],
    ]) {
      await client.call('UpdateOffset', { ...queue, offset });
      const { messages } = await client.call<PullMessageResponse>('PullMessage', { ...queue, offset, batchSize: 32 });
      assert.deepEqual(
        [messages[0]!.status?.code, messages.at(-1)!.nextOffset, offsetOf(broker)],
        [code, next, committed],
      );
    }
  });

  for (const model of ['CLUSTERING', 'BROADCASTING']) {
    test(`a remoting client is moved back after a restore: ${mode} proxy, ${model}`, async (t) => {
      const { group, broker } = await (model === 'CLUSTERING' ? restored(t, 3) : restoredBroadcast(t));
      const proxy = await proxyOf(t, group, broker, mode);
      for (const id of model === 'CLUSTERING' ? ['a'] : ['a', 'b']) {
        const pull = await member(t, proxy, id, model);
        assert.deepEqual(await pull(6, proxy.bname), [PULL_OFFSET_MOVED, 3]);
        for (const offset of [3, 6]) assert.deepEqual(await pull(offset, proxy.bname), [SUCCESS, 8]);
      }
    });
  }
}

test('a member that takes a queue for a moment does not lift the limit for its owner', async (t) => {
  const { broker } = await restored(t, 3);
  assert.deepEqual(await (await member(t, broker, 'b', 'CLUSTERING'))(3), [SUCCESS, 8]);
  assert.deepEqual(await (await member(t, broker, 'a', 'CLUSTERING'))(6), [PULL_OFFSET_MOVED, 3]);
});

for (const mode of ['direct', 'local', 'cluster']) {
  test(`a returning member's commits count once it has pulled from the group's offset: ${mode}`, async (t) => {
    const { group, broker } = await restored(t, 3);
    const to =
      mode === 'direct' ? { address: broker.address, bname: undefined } : await proxyOf(t, group, broker, mode);
    const a = await member(t, to, 'a', 'CLUSTERING');
    const b = await member(t, to, 'b', 'CLUSTERING');
    await b(3, to.bname);
    await b.commit(4, to.bname);
    await a.commit(6, to.bname);
    assert.equal(offsetOf(broker), 4);
    assert.deepEqual(await a(6, to.bname), [PULL_OFFSET_MOVED, 4]);
    for (const offset of [4, 6]) assert.deepEqual(await a(offset, to.bname), [SUCCESS, 8]);
    await a.commit(6, to.bname);
    assert.equal(offsetOf(broker), 6);
    assert.deepEqual(await (await member(t, to, 'new', 'CLUSTERING'))(6, to.bname), [SUCCESS, 8]);
  });
}

test('clustering members are checked one by one, whoever leads and however late they come', async (t) => {
  const { group, broker } = await restored(t, 3);
  // This member's first pull precedes its heartbeat.
  assert.deepEqual(await (await member(t, broker, 'b', 'CLUSTERING', 3))(6), [SUCCESS, 8]);
  const heir = await failOver(group, broker);
  assert.deepEqual(await (await member(t, heir, 'b', 'CLUSTERING'))(6), [SUCCESS, 8]);
  assert.deepEqual(await (await member(t, heir, 'a', 'CLUSTERING'))(6), [PULL_OFFSET_MOVED, 3]);
  group.aheadMs += HOUR_MS;
  assert.deepEqual(await (await member(t, heir, 'late', 'CLUSTERING'))(6), [PULL_OFFSET_MOVED, 3]);
});

test('the checked members are forgotten once a limit has expired', async (t) => {
  const { group, broker, pull } = await restored(t, 3);
  const { limits, offsets } = broker.internals;
  await pull(3);
  limits.tidy();
  assert.match(offsets.starts.text(), /checked/);
  group.aheadMs += 31 * 24 * HOUR_MS;
  // Tidying works in time slices, and the first round may not have ended yet.
  await group.until(() => {
    limits.tidy();
    return !/limits|checked/.test(offsets.starts.text());
  });
  assert.equal(offsets.losses.size, 0);
});

test('a client that connects anew for each pull does not fill the list of checked members', async (t) => {
  const { broker } = await restored(t, 3);
  for (let i = 0; i < 40; i++) {
    const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
    await client.invoke(broker.address, RequestCode.PULL_MESSAGE, { ...PULL, queueOffset: 3 }, null, HOUR_MS);
    await client.close();
  }
  assert.equal(broker.internals.offsets.starts.limitsOf(GROUP, TOPIC)![0]!.checked!.length, 16);
  const pull = await member(t, broker, 'a', 'CLUSTERING');
  for (const offset of [3, 6]) assert.deepEqual(await pull(offset), [SUCCESS, 8]);
});
