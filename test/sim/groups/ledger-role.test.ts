import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { Broker } from '../../../src/broker/broker.ts';
import { Group, HOUR_MS, stored } from '../../../src/broker/cluster/replication/role/group.test.support.ts';
import { hostOf } from '../../../src/broker/cluster/replication/role/host.test.support.ts';
import { ledgerPeers } from '../../../src/broker/cluster/replication/role/ledger-peers.test.support.ts';
import { replicationState } from '../../../src/broker/operate/diagnosis/replication.ts';
import { readBrokerSettings } from '../../../src/common/config/index.ts';
import { silentLogger } from '../../../src/common/index.ts';
import { MASTER_ID, parseJson, RemotingClient, RequestCode, ResponseCode } from '../../../src/remoting/index.ts';
import { test } from './simulated-host.ts';

test('the next leader has the topic, and delivers the delayed and timed messages of the last', (t) => failOver(t));

/** `prepare` gets each member before that one can be elected. */
async function startMembers(
  t: TestContext,
  group: Group,
  settings: object,
  prepare?: (broker: Broker) => void,
): Promise<Broker[]> {
  const dLegerPeers = await ledgerPeers(t);
  const brokers: Broker[] = [];
  for (const i of [0, 1, 2]) {
    const member = { enableDLegerCommitLog: true, dLegerGroup: 'g', dLegerPeers, dLegerSelfId: `n${i}` };
    brokers.push(await group.start({}, { ...settings, ...member }));
    prepare?.(brokers[i]!);
  }
  return brokers;
}

test('a leader whose promotion has failed tries again', async (t) => {
  const group = new Group(t);
  const tries: Broker[] = [];
  const brokers = await startMembers(t, group, {}, (broker) =>
    broker.internals.role.beforeLeading(async () => {
      if (tries.push(broker) === 1) throw new Error('the disk is busy');
    }),
  );
  await group.until(() => brokers.some((broker) => !broker.internals.role.isSlave));
  assert.match(group.logger.texts().join(), /the role was not changed: .*the disk is busy/);
  assert.equal(await group.send(tries.at(-1)!), ResponseCode.SUCCESS);
});

test('a leader that has lost its majority withdraws its route as master', async (t) => {
  const group = new Group(t);
  const brokers = await startMembers(t, group, {});
  const client = new RemotingClient({ ...hostOf(t).deps, logger: silentLogger });
  t.after(() => client.close());
  const routedMaster = async (): Promise<string | undefined> => {
    const { body } = await client.invoke(
      await group.namesrvAddr(),
      RequestCode.GET_BROKER_CLUSTER_INFO,
      {},
      null,
      30_000,
    );
    const { brokerAddrTable } = parseJson(body) as { brokerAddrTable: Record<string, { brokerAddrs: string[] }> };
    return Object.values(brokerAddrTable)[0]?.brokerAddrs[MASTER_ID];
  };
  const leader = () => brokers.find(({ internals }) => !internals.role.isSlave);
  await group.until(async () => leader() !== undefined && (await routedMaster()) === leader()?.internals.brokerAddress);
  const first = leader();
  await Promise.all(brokers.filter((broker) => broker !== first).map((broker) => broker.stop()));
  await group.until(async () => (await routedMaster()) === undefined);
});

async function failOver(t: TestContext): Promise<void> {
  const group = new Group(t);
  let brokers = await startMembers(t, group, {});
  const master = () => brokers.find(({ internals: context }) => !context.role.isSlave) ?? brokers[0]!;
  const send = (properties = {}) => group.until(async () => (await group.send(master(), properties)) === 0);
  for (const properties of [{}, { DELAY: '1' }, { TIMER_DELAY_SEC: '3600', KEYS: 'k' }]) await send(properties);
  await group.until(() => brokers.every(({ internals: context }) => !context.role.isSlave || context.role.hasMaster));
  await Promise.all(brokers.map(({ internals: context }) => context.role.synchronized()));

  const first = master();
  brokers = brokers.filter((broker) => broker !== first);
  await first.stop();
  await group.until(async () => (await group.pull(master(), 0)).code === ResponseCode.SUCCESS);
  await send();
  const before = stored(master());
  group.aheadMs = HOUR_MS + 60_000;
  await group.until(() => brokers.every((broker) => stored(broker) >= before + 2));
  await group.until(
    () =>
      replicationState(master().internals)
        .replicas.map((one) => one.behindBytes)
        .join() === '0',
  );
  const { records } = await master().internals.store.queryMessage('T', 'k', 1, 0, Number.MAX_SAFE_INTEGER, 'K');
  assert.equal(records.length, 1);
}

test('settings of a DLedger group that cannot work refuse the start', () => {
  const sound = 'enableDLegerCommitLog=true\ndLegerGroup=g\ndLegerSelfId=n0\ndLegerPeers= n0-a-1.svc:1 ; n1-[::1]:2;\n';
  const read = (line: string) => readBrokerSettings({ file: { path: 'broker.conf', text: sound + line } });
  assert.deepEqual(read('').warnings, []);
  assert.throws(() => read('dLegerGroup='), /needs dLegerGroup/);
  assert.throws(() => read('dLegerSelfId=n7'), /is not one of n0, n1/);
  assert.throws(() => read('dLegerPeers=n0-a:1,n1-b:1'), /a semicolon between two/);
  assert.throws(() => read('dLegerPeers=n0-a:1;m0-b:1'), /different numbers/);
  assert.throws(() => read('dLegerPeers=n0-a:1;n1-a:1'), /repeats a name or an address/);
  assert.throws(() => read('enableSlaveActingMaster=true'), /cannot be combined/);
});
