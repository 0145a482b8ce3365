import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { readNamesrvSettings } from '../../common/config/index.ts';
import { CollectingLogger, FakeClock, silentLogger } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import { type ExtFields, RemotingClient, RequestCode, toJsonBytes } from '../../remoting/index.ts';
import { NameServer } from './index.ts';

const LEASE = { gantryLeaseMs: 10_000 };
const topic = (topicName: string) => ({ topicName, readQueueNums: 1, writeQueueNums: 1, perm: 6, topicSysFlag: 0 });
const TABLES = toJsonBytes({
  topicConfigSerializeWrapper: {
    dataVersion: { counter: 1, stateVersion: 0, timestamp: 1 },
    topicConfigTable: { T: topic('T'), U: topic('U') },
  },
  filterServerList: [],
});

async function started(t: TestContext, hasQuorum?: () => boolean) {
  const clock = new FakeClock();
  const deps = { fs: new MemoryFileSystem({ clock }), clock, logger: new CollectingLogger(), hasQuorum };
  const peers = {
    key: 'controllerDLegerPeers',
    value: 'n0-127.0.0.1:1;n1-127.0.0.1:2;n2-127.0.0.1:3',
    from: 'the test',
  };
  const settings = readNamesrvSettings({ overrides: hasQuorum ? [peers] : [] });
  const server = await NameServer.start({ host: '127.0.0.1', port: 0, kvConfigPath: '/kv.json', settings, deps });
  const clients: RemotingClient[] = [];
  t.after(() => {
    for (const client of clients) client.destroy();
    return server.stop();
  });
  const connect = () => {
    clients.push(new RemotingClient({ clock: new FakeClock(), logger: silentLogger }));
    return clients.at(-1)!.connect(server.address);
  };
  const broker = async (brokerId: number, brokerAddr: string, more: ExtFields = {}) => {
    const channel = await connect();
    const names = { clusterName: 'C', brokerName: more['brokerName'] ?? 'a', brokerAddr, brokerId };
    const ask = (code: number, ext: ExtFields) => channel.invoke(code, { ...names, ...ext }, null, 1000);
    const { code } = await channel.invoke(RequestCode.REGISTER_BROKER, { ...names, ...more }, TABLES, 1000);
    assert.equal(code, 0);
    return { ask, channel, heartbeat: (ext: ExtFields = LEASE) => ask(RequestCode.BROKER_HEARTBEAT, ext) };
  };
  const isMarked = async (): Promise<boolean> => {
    const { ext } = await (await connect()).invoke(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'T' }, null, 1000);
    return ext['gantryCutOff'] === 'true';
  };
  return { broker, clock, connect, isMarked };
}

test('a name server that has lost touch with a master sends its clients away, until it hears a master again', async (t) => {
  const { broker, clock, connect, isMarked } = await started(t);
  const master = await broker(0, '10.0.0.1:10911');
  await master.heartbeat();
  const asking = await connect();
  const unused = await connect();
  const tool = await connect();
  await asking.invoke(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'T' }, null, 1000);
  await tool.invoke(RequestCode.GET_BROKER_CLUSTER_INFO, null, null, 1000);
  clock.advance(4000);
  assert.equal(await isMarked(), false);
  clock.advance(1500);
  await until(() => !asking.isOpen && !unused.isOpen);
  assert.deepEqual([await isMarked(), tool.isOpen, master.channel.isOpen], [true, true, true]);
  await master.heartbeat();
  clock.advance(1000);
  assert.equal(await isMarked(), false);
});

test('a silent slave, a master that ends, and a master without a lease cause no doubt', async (t) => {
  const { broker, clock, isMarked } = await started(t);
  const master = await broker(0, '10.0.0.1:10911');
  const slave = await broker(1, '10.0.0.2:10911');
  await Promise.all([master.heartbeat({}), slave.heartbeat()]);
  clock.advance(8000);
  assert.equal(await isMarked(), false);
  await master.heartbeat();
  await Promise.all([master, slave].map(({ ask }) => ask(RequestCode.UNREGISTER_BROKER, {})));
  clock.advance(8000);
  assert.equal(await isMarked(), false);
});

test('a master that withdraws leaves its name server cut off', async (t) => {
  const { broker, clock, isMarked } = await started(t);
  const master = await broker(0, '10.0.0.1:10911');
  await master.ask(RequestCode.UNREGISTER_BROKER, { ...LEASE, gantryWithdrawn: true });
  clock.advance(1000);
  assert.equal(await isMarked(), true);
});

test('a slave that follows a master which never registers here shows that this name server is cut off', async (t) => {
  const { broker, clock, isMarked } = await started(t);
  const slave = await broker(1, '10.0.0.2:10911');
  for (const gantryHasMaster of [false, true]) {
    for (let second = 0; second < 6; second++) {
      await slave.heartbeat({ ...LEASE, gantryHasMaster });
      clock.advance(1000);
    }
    assert.equal(await isMarked(), gantryHasMaster);
  }
});

test('a broker that another peer unregisters loses its connection, also before its first heartbeat', async (t) => {
  const { broker, connect } = await started(t);
  const master = await broker(0, '10.0.0.1:10911', { gantryRunId: 7 });
  const names = { clusterName: 'C', brokerName: 'a', brokerAddr: '10.0.0.1:10911', brokerId: 0 };
  const { code } = await (await connect()).invoke(RequestCode.UNREGISTER_BROKER, names, null, 1000);
  assert.equal(code, 0);
  await until(() => !master.channel.isOpen);
});

/** A broker is its group and its id. With `-` it falls silent, and with `+` it says that it follows a master. */
const SCENES: Array<[what: string, brokers: string, isDismissed: boolean, hasQuorum?: (second: number) => boolean]> = [
  ["another team's broker vanishes", 'a0 b0-', false],
  ['most single brokers vanish', 'a0 b0- c0- d0-', false],
  ['a master vanishes, and its slaves remain', 'a0- a1 a2', false],
  ['it hears only one slave of a group', 'a0- a1- a2', true],
  ['it hears only one member of each group', 'a0- a1- a2 b0 b1- b2-', true],
  ['all brokers vanish, and its controller has a quorum', 'a0- a1- a2-', false, () => true],
  ['a broker has vanished, and the controllers elect a leader', 'a0 b0-', false, (second) => second % 8 < 6],
  ['a master is silent, and its controller has no quorum', 'a0 b0-', true, () => false],
  ['its controller has no quorum, but it hears all masters', 'a0 a1- a2-', false, () => false],
  ["another team's master does not register, and it has a quorum", 'a0 b1+', false, () => true],
  ['the only master lives, but does not reach it', 'a0- a1+ a2+', true, () => true],
];

for (const [what, brokers, isDismissed, hasQuorum] of SCENES) {
  test(`a name server ${isDismissed ? 'dismisses' : 'keeps'} its clients if ${what}`, async (t) => {
    let second = 0;
    const { broker, clock, connect } = await started(t, hasQuorum && (() => hasQuorum(second)));
    const heartbeats = [];
    for (const [at, [brokerName, id, fate]] of brokers.split(' ').entries()) {
      const { heartbeat } = await broker(Number(id), `127.0.0.1:${at + 1}`, { brokerName });
      await heartbeat();
      if (fate !== '-') heartbeats.push(() => heartbeat({ ...LEASE, gantryHasMaster: fate === '+' }));
    }
    const client = await connect();
    const ask = () => client.invoke(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'T' }, null, 1000);
    await ask();
    for (; second < 30; second++) {
      await Promise.all(heartbeats.map((send) => send()));
      clock.advance(1000);
    }
    await (isDismissed ? assert.rejects(ask) : assert.doesNotReject(ask));
  });
}

test('a name server tells a proxy which of its brokers it has not heard lately', async (t) => {
  const { broker, clock, connect } = await started(t);
  await broker(0, '127.0.0.1:1');
  const other = await broker(0, '127.0.0.1:2', { brokerName: 'b' });
  clock.advance(20_000);
  await other.heartbeat({});
  const proxy = await connect();
  const { ext } = await proxy.invoke(RequestCode.GET_BROKER_CLUSTER_INFO, { gantryHeardWithinMs: 15_000 }, null, 1000);
  assert.equal(ext['gantryUnheard'], '127.0.0.1:1');
});
