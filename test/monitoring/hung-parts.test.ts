// Diagnosis never waits for the part that it examines. The parts here never answer, so a test that waits never ends.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { BucketBrokers } from '../../src/broker/cluster/replication/backup/bucket-brokers.test.support.ts';
import { GROUP, HOUR_MS, stored } from '../../src/broker/cluster/replication/role/group.test.support.ts';
import { brokerSnapshot, groupSnapshots } from '../../src/broker/index.ts';
import { Patience } from '../../src/broker/operate/diagnosis/patience.ts';
import { WaitingRetries } from '../../src/broker/operate/diagnosis/waiting-retries.ts';
import { AdminRequests } from '../../src/client/index.ts';
import { FakeClock, GantryError, silentLogger, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { diagnoseCluster, promptReport, surveyCluster } from '../../src/monitoring/survey/index.ts';
import { RemotingClient, RequestCode } from '../../src/remoting/index.ts';
import type { MessageStore } from '../../src/store/index.ts';

const LIMIT_MS = 2000;
const never = <T>(): Promise<T> => new Promise(() => {});

/** Makes the bucket's reads wait, and returns the function that lets them go on. */
function hang({ bucket }: BucketBrokers): () => void {
  let release!: () => void;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  bucket.before = (operation) => (operation === 'get' ? released : undefined);
  return release;
}

async function agesOf({ broker: { internals } }: BucketBrokers): Promise<Record<string, number | undefined>> {
  const groups = await groupSnapshots(internals, GROUP);
  return Object.fromEntries(groups[0]!.topics.map(({ topic, lagMs }) => [topic, lagMs]));
}

async function withGroupBehind(t: Parameters<typeof BucketBrokers.start>[0]): Promise<BucketBrokers> {
  const world = await BucketBrokers.start(t);
  for (const topic of ['Old', 'New']) await world.setTopic(topic);
  await world.fill('Old', 50);
  await world.freeze();
  await world.fill('New', 5);
  await world.pull('New', 0);
  for (const topic of ['Old', 'New']) world.broker.internals.offsets.commit('test', GROUP, topic, 0, 1);
  return world;
}

test('a bucket that hangs makes the age of an old message unknown, and nothing else', async (t) => {
  const world = await withGroupBehind(t);
  const release = hang(world);
  const { Old, New } = await agesOf(world);
  assert.deepEqual([Old, typeof New], [undefined, 'number']);
  assert.equal((await brokerSnapshot(world.broker.internals)).bucket?.state, 'uploading');
  release();
  await until(async () => (await agesOf(world))['Old'] !== undefined);
});

test('a disk whose reads hang makes the ages of its messages unknown', async (t) => {
  const world = await withGroupBehind(t);
  const { store } = world.broker.internals;
  for (const read of ['recordAt', 'messageStoreTimestamp', 'offsetInQueueByTime'] as const) {
    t.mock.method(store, read, never);
  }
  assert.equal((await brokerSnapshot(world.broker.internals)).log.firstMs, undefined);
  assert.deepEqual(await agesOf(world), { Old: undefined, New: undefined });
});

test('however many reads of a snapshot are slow, together they keep to the limit', async () => {
  for (const startMs of [0, 1500, 1999]) {
    const clock = new FakeClock(0, { manual: true });
    const patience = new Patience(clock);
    await patience.learn(async () => 1);
    clock.advance(startMs);
    let isDone = false;
    void (async () => {
      for (let n = 0; n < 1000; n++) await patience.learn(() => new Promise<void>((end) => clock.after(300, end)));
      isDone = true;
    })();
    await until(() => isDone, { step: () => clock.advance(50) });
    assert.ok(clock.monotonic() - startMs < LIMIT_MS, `${clock.monotonic() - startMs} ms`);
  }
});

for (const part of ['replica', 'name server'] as const) {
  test(`a ${part} that hangs is named, and its one unanswered request has a limit within 2 s`, async (t) => {
    const world = await BucketBrokers.start(t);
    const slave = await world.add({ config: { brokerId: 1 }, store: { brokerRole: 'SLAVE' } });
    await world.group.copied(world.broker, slave);
    const nameServers = [await world.group.namesrvAddr(), '127.0.0.1:9'].slice(0, part === 'replica' ? 1 : 2);
    const hung = part === 'replica' ? slave.address : nameServers[1]!;
    const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
    t.after(() => client.close());
    const limits: number[] = [];
    const requests = new AdminRequests((address, code, fields, body, timeoutMs) => {
      if (address !== hung) return client.invoke(address, code, fields, body, 60_000);
      if (timeoutMs >= LIMIT_MS) return never();
      limits.push(timeoutMs);
      return Promise.reject(new GantryError('REMOTING_TIMEOUT', `${address} did not answer`));
    });
    const survey = await surveyCluster({ requests, clock: systemClock, start: { nameServers } });
    assert.equal(limits.length, 1);
    assert.ok(JSON.stringify(diagnoseCluster(survey)).includes(`${hung} did not answer`));
    assert.ok(survey.members.some(({ report }) => report !== undefined));
    await assert.rejects(promptReport(requests, hung), { code: 'REMOTING_TIMEOUT' });
  });
}

test('the waits for a name server, a controller and a replica that hang overlap', async () => {
  const namesrv = '127.0.0.1:1';
  const broker = '127.0.0.1:2';
  const leader = '127.0.0.1:3';
  const hung = { given: '127.0.0.1:4', named: '127.0.0.1:5', controller: '127.0.0.1:6', replica: '127.0.0.1:7' };
  const settings = `enableControllerMode=true\ncontrollerAddr=${leader};${hung.controller}\nnamesrvAddr=${hung.named}`;
  const bodies: Record<number, unknown> = {
    [RequestCode.GET_BROKER_CLUSTER_INFO]: {
      brokerAddrTable: { a: { cluster: 'c', brokerName: 'a', brokerAddrs: { 0: broker } } },
    },
    [RequestCode.CONTROLLER_GET_SYNC_STATE_DATA]: {
      replicasInfoTable: { a: { notInSyncReplicas: [{ brokerId: 2, brokerAddress: hung.replica }] } },
    },
  };
  const open: string[] = [];
  const timeUp = new AbortController();
  const requests = new AdminRequests(async (address, code) => {
    if (Object.values(hung).includes(address)) {
      open.push(address);
      if (!timeUp.signal.aborted) await once(timeUp.signal, 'abort');
      throw new GantryError('REMOTING_TIMEOUT', `${address} did not answer`);
    }
    const text = code === RequestCode.GET_BROKER_CONFIG ? settings : JSON.stringify(bodies[code] ?? { table: {} });
    return { code: 0, remark: undefined, version: 0, ext: { isLeader: 'true' }, body: Buffer.from(text) };
  });
  const survey = surveyCluster({ requests, clock: systemClock, start: { nameServers: [namesrv, hung.given] } });
  await until(() => open.length === 4);
  timeUp.abort();
  assert.equal((await survey).members.length, 2);
  assert.deepEqual(open.sort(), Object.values(hung));
});

test('a client that is being closed can give up on a server that hangs, and on one that it still dials', async (t) => {
  const server = createServer({ pauseOnConnect: true }, (socket) => t.after(() => socket.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  for (const isConnected of [true, false]) {
    // The clock stands still, so no time limit ends the wait.
    const client = new RemotingClient({ clock: new FakeClock(), logger: silentLogger });
    const asking = client.invoke(address, RequestCode.GET_BROKER_CONFIG, null, null, 1000);
    const refused = assert.rejects(asking, { code: isConnected ? 'REMOTING_CLOSED' : 'REMOTING_CONNECT' });
    if (isConnected) await until(() => client.channel(address) !== undefined);
    const closing = client.close();
    client.destroy();
    await Promise.all([closing, refused]);
  }
});

test('a disk that hangs makes the count of waiting retries incomplete', async (t) => {
  const clock = new FakeClock();
  const select = t.mock.fn(never);
  const store = { watchLog() {}, maxOffsetInQueue: () => 1, cursor: () => ({ select }) } as unknown as MessageStore;
  const retries = new WaitingRetries(clock, store);
  for (let snapshot = 0; snapshot < 2; snapshot++) {
    const counts = retries.count({ of: () => 0 });
    clock.advance(250);
    assert.equal((await counts).isComplete, false);
  }
  assert.equal(select.mock.callCount(), 1);
});

test('a timed message in a bucket that hangs holds up none on the disk, and its recall still applies', async (t) => {
  const world = await BucketBrokers.start(t);
  const { broker, group } = world;
  const dueMs = world.clock.now() + HOUR_MS;
  const timed = (key: string, ms: number) => ({ TIMER_DELIVER_MS: String(ms), UNIQ_KEY: key });
  for (const key of ['kept', 'recalled']) await group.send(broker, timed(key, dueMs), 'Old');
  await group.send(broker, { ...timed('order', dueMs), TIMER_DEL_UNIQKEY: 'recalled' }, 'Old');
  await group.until(() => broker.internals.timer.position!.queueOffset === 3);
  await world.freeze();
  await group.send(broker, timed('new', dueMs + 2000), 'New');
  const release = hang(world);
  group.aheadMs = HOUR_MS + 4000;
  await group.until(() => stored(broker, 'New') === 1);
  assert.equal(stored(broker, 'Old'), 0);
  release();
  await group.until(() => {
    group.aheadMs += 1000;
    return stored(broker, 'Old') > 0;
  });
  await group.until(() => broker.internals.timer.position!.slotMs < 0);
  assert.deepEqual(
    (await world.drain('Old')).map(({ properties }) => properties.get('UNIQ_KEY')),
    ['kept'],
  );
});
