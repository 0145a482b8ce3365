import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { RequestCode, toJsonBytes } from '../../remoting/index.ts';
import { FakeCluster } from '../fake-cluster.test.support.ts';
import { AdminClient } from './admin-client.ts';

/** Starts the brokers a and b, of which b is a slave without a master. */
async function duringElection(t: TestContext): Promise<{ admin: AdminClient; cluster: FakeCluster }> {
  const cluster = await FakeCluster.open({ T: 1, '%RETRY%G': 1 }, 'a', 'b');
  for (const broker of cluster.brokers) broker.answer = () => ({ code: 0, body: toJsonBytes({ offsetTable: {} }) });
  cluster.addresses.set('b', { 1: cluster.brokers[1]!.address });
  const admin = new AdminClient(cluster.options());
  await admin.start();
  t.after(() => admin.close().then(() => cluster.close()));
  return { admin, cluster };
}

test('a reset is refused until each broker of its topic has a master', async (t) => {
  const { admin, cluster } = await duringElection(t);
  const resets = () => cluster.brokers.map((broker) => broker.of(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET).length);
  await assert.rejects(admin.resetOffset('G', 'T', 0), { code: 'NO_ROUTE' });
  assert.deepEqual(resets(), [0, 0]);
  cluster.addresses.delete('b');
  await admin.resetOffset('G', 'T', 0);
  assert.deepEqual(resets(), [1, 1]);
});

test('without a master, a slave is asked for the members of a group, its progress and the figures of a topic', async (t) => {
  const { admin, cluster } = await duringElection(t);
  cluster.addresses.set('a', { 1: cluster.broker.address });
  assert.notEqual(await admin.consumerConnection('G'), undefined);
  await Promise.all([admin.consumerProgress('G'), admin.topicStats('T')]);
  for (const code of [RequestCode.GET_CONSUME_STATS, RequestCode.GET_TOPIC_STATS_INFO]) {
    assert.deepEqual(
      cluster.brokers.map((broker) => broker.of(code).length),
      [1, 1],
    );
  }
});

test('a change that leaves out a broker without a master warns of it', async (t) => {
  const { admin, cluster } = await duringElection(t);
  const [a, b] = (await admin.topicRoute('T'))!.brokerDatas;
  t.mock.method(admin, 'clusterInfo', async () => ({ clusters: { C: ['a', 'b'] }, brokers: { a, b } }));
  await admin.deleteSubscriptionGroup('G');
  assert.match(cluster.logger.texts('warn').join(), /b has no master and is left out/);
});
