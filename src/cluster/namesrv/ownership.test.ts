// Two brokers that claim the same, each on a connection of its own.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { FakeClock, silentLogger } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import { type ExtFields, parseJson, RemotingClient, RequestCode, toJsonBytes } from '../../remoting/index.ts';
import { NameServer } from './namesrv.ts';
import type { Conflict } from './ownership.ts';

const FIRST = { clusterName: 'C', brokerName: 'a', brokerAddr: 'one:1', brokerId: 0, gantryRunId: 1 };
const SECOND = { ...FIRST, brokerAddr: 'two:1', gantryRunId: 2 };
const FIXED = { gantryFixedRole: true };

async function start(t: TestContext) {
  const clock = new FakeClock();
  const deps = { fs: new MemoryFileSystem(), clock, logger: silentLogger };
  const server = await NameServer.start({ host: '127.0.0.1', port: 0, kvConfigPath: '/kv.json', deps });
  t.after(() => server.stop());
  const connect = (own: ExtFields) => {
    const client = new RemotingClient({ clock: new FakeClock(), logger: silentLogger });
    t.after(() => client.close());
    const ask = (code: number, ext: ExtFields, body?: object) =>
      client.invoke(server.address, code, { ...own, ...ext }, body === undefined ? null : toJsonBytes(body), 1);
    /** Returns the reason of a refusal. */
    const register = async (ext: ExtFields = {}, stateVersion = 0): Promise<string | undefined> => {
      const topicConfigSerializeWrapper = { dataVersion: { stateVersion }, topicConfigTable: {} };
      const { code, remark } = await ask(RequestCode.REGISTER_BROKER, ext, { topicConfigSerializeWrapper });
      return code === 0 ? undefined : remark!;
    };
    return { ask, client, register };
  };
  const doctor = connect({ gantryLost: true });
  const look = async (): Promise<{ master: string | undefined; conflicts: string[] }> => {
    type Info = { brokerAddrTable: Record<string, { brokerAddrs: string[] }>; gantryConflicts: Conflict[] };
    const info = parseJson((await doctor.ask(RequestCode.GET_BROKER_CLUSTER_INFO, {})).body) as unknown as Info;
    const conflicts = info.gantryConflicts.map(
      ({ first, kind, second }) => `${kind} ${first.brokerAddr} ${second.brokerAddr}`,
    );
    return { master: info.brokerAddrTable['a']?.brokerAddrs[0], conflicts };
  };
  return { address: server.address, clock, connect, look };
}

for (const [what, second, reason, conflict] of [
  ['master', SECOND, /master's role in a belongs to broker a \(one:1/, 'brokerId one:1 two:1'],
  ['Java master', { ...SECOND, gantryRunId: undefined }, /master's role/, 'brokerId one:1 two:1'],
  ['group at one address', { ...SECOND, brokerName: 'b', brokerAddr: 'one:1' }, /address one:1/, 'address one:1 one:1'],
  ['process with one file', { ...FIRST, gantryRunId: 2 }, /address one:1/, 'address one:1 one:1'],
  ['cluster', { ...SECOND, clusterName: 'D', brokerId: 1 }, /brokerName a .* cluster C/, 'brokerName one:1 two:1'],
] as const) {
  test(`a second ${what} is refused, and its departure leaves the first its route`, async (t) => {
    const { connect, look } = await start(t);
    const owner = connect({ ...FIRST, ...FIXED });
    const rival = connect(second);
    await owner.register();
    assert.match((await rival.register({}, 9))!, reason);
    assert.equal(await owner.register(), undefined);
    assert.deepEqual(await look(), { master: 'one:1', conflicts: [conflict] });
    await rival.ask(RequestCode.UNREGISTER_BROKER, {});
    assert.deepEqual(await look(), { master: 'one:1', conflicts: [] });
  });
}

test('a broker that has moved takes the place of one that no longer answers', async (t) => {
  const { address, clock, connect, look } = await start(t);
  const old = connect({ ...FIRST, ...FIXED });
  await old.register();
  old.client.channel(address)!.holdInput();
  let answer: { refusal: string | undefined } | undefined;
  void connect({ ...SECOND, ...FIXED })
    .register()
    .then((refusal) => {
      answer = { refusal };
    });
  await until(() => answer, { what: 'the answer', step: () => clock.advance(100) });
  assert.deepEqual([answer?.refusal, await look()], [undefined, { master: 'two:1', conflicts: [] }]);
});

test('a slave that is back at another address before its old connection has ended is not listed as lost', async (t) => {
  const { address, clock, connect } = await start(t);
  const old = connect({ ...FIRST, brokerId: 1 });
  await old.register();
  const channel = old.client.channel(address)!;
  channel.holdInput();
  const moved = connect({ ...SECOND, brokerId: 1 });
  assert.equal(await moved.register(), undefined);
  clock.advance(3000);
  channel.resumeInput();
  await until(() => !channel.isOpen, { what: 'the end of the old connection' });
  const { body } = await moved.ask(RequestCode.GET_BROKER_CLUSTER_INFO, { gantryLost: true });
  assert.deepEqual((parseJson(body) as { gantryLostBrokers: unknown }).gantryLostBrokers, []);
});

test('a later election replaces a master that still runs, and so does a Java master, but the same epoch does not', async (t) => {
  const { connect, look } = await start(t);
  await connect(FIRST).register({}, 1);
  const second = connect(SECOND);
  assert.match((await second.register({}, 1))!, /master's role/);
  assert.deepEqual([await second.register({}, 2), (await look()).master], [undefined, 'two:1']);
  const java = connect({ ...FIRST, brokerAddr: 'java:1', gantryRunId: undefined });
  assert.deepEqual([await java.register({}, 2), (await look()).master], [undefined, 'java:1']);
});

test('after its restart a name server prefers the earlier owner, whoever registers first', async (t) => {
  const { connect, look } = await start(t);
  assert.match((await connect({ ...SECOND, gantryRunId: 3 }).register({ gantryRefused: true }))!, /just started/);
  const junior = connect({ ...SECOND, ...FIXED });
  await junior.register();
  assert.equal(await connect({ ...FIRST, ...FIXED }).register({ gantryHeldMs: 60_000 }), undefined);
  assert.equal((await look()).master, 'one:1');
});

test('a group of the same name under other controllers is refused, whatever its epoch', async (t) => {
  const { connect } = await start(t);
  await connect({ ...FIRST, gantryElectors: 'x:1;y:1' }).register({}, 1);
  assert.match(
    (await connect({ ...SECOND, gantryElectors: 'p:1;q:1' }).register({}, 9))!,
    /brokerName a .* by x:1;y:1/,
  );
  assert.equal(await connect({ ...SECOND, gantryRunId: 3, gantryElectors: 'y:1;z:1' }).register({}, 2), undefined);
});

test('another cluster does not get a name while its owner restarts', async (t) => {
  const { clock, connect } = await start(t);
  const owner = connect(FIRST);
  const outsider = connect({ ...SECOND, clusterName: 'D' });
  await owner.register();
  await outsider.register();
  await owner.ask(RequestCode.UNREGISTER_BROKER, {});
  for (const isRefused of [true, false]) {
    clock.advance(61_000);
    assert.equal((await outsider.register()) !== undefined, isRefused);
  }
});

test('a deposed master does not get the route back when its successor fails, but that of a new group does', async (t) => {
  const { clock, connect, look } = await start(t);
  const deposed = connect(FIRST);
  const successor = connect(SECOND);
  await deposed.register({}, 1);
  clock.advance(5000);
  await successor.register({}, 2);
  await successor.ask(RequestCode.UNREGISTER_BROKER, {});
  clock.advance(1000);
  await deposed.register({ gantryHeldMs: 6000 }, 1);
  assert.equal((await look()).master, undefined);
  await connect({ ...FIRST, brokerAddr: 'new:1', gantryRunId: 3 }).register({}, 1);
  assert.equal((await look()).master, 'new:1');
});

test('a deposed master that still registers is no rival of its successor', async (t) => {
  const { clock, connect, look } = await start(t);
  const deposed = connect(FIRST);
  await deposed.register({}, 1);
  clock.advance(5000);
  await connect(SECOND).register({}, 2);
  clock.advance(1000);
  await deposed.register({ gantryHeldMs: 6000 }, 1);
  assert.deepEqual(await look(), { master: 'two:1', conflicts: [] });
});

test('a broker that has restarted twice without a reset is not refused for the process in between', async (t) => {
  const { address, clock, connect, look } = await start(t);
  const [first, second, third] = [1, 2, 3].map((gantryRunId) => connect({ ...FIRST, gantryRunId }));
  await first!.register();
  first!.client.channel(address)!.holdInput();
  await second!.ask(RequestCode.GET_BROKER_CLUSTER_INFO, {});
  second!.register().catch(() => {});
  second!.client.channel(address)!.holdInput();
  await look();
  clock.advance(1000);
  let answer: { refusal: string | undefined } | undefined;
  void third!.register().then((refusal) => {
    answer = { refusal };
  });
  await until(() => answer, { what: 'the answer', step: () => clock.advance(100) });
  assert.deepEqual([answer?.refusal, await look()], [undefined, { master: 'one:1', conflicts: [] }]);
});
