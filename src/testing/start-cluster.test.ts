import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { PushConsumer } from '../client/index.ts';
import { CollectingLogger, GantryError, silentLogger, systemClock } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { RawClient } from '../proxy/grpc-client.test.support.ts';
import { RemotingClient, RequestCode, ResponseCode } from '../remoting/index.ts';
import { startCluster, type TestCluster } from './index.ts';
import type { StartClusterOptions } from './start-options.ts';

const LONG_MS = 60_000;
const GRPC_OK = 20_000;
/** With these, a stall of a loaded machine replaces nobody. */
const PATIENT = {
  config: { controllerHeartBeatTimeoutMills: LONG_MS },
  storeConfig: { haMaxTimeSlaveNotCatchup: LONG_MS, slaveTimeout: LONG_MS, syncFlushTimeout: LONG_MS },
};

async function started(t: TestContext, options: StartClusterOptions): Promise<TestCluster> {
  const cluster = await startCluster(options);
  t.after(() => cluster.stop());
  return cluster;
}

/** Returns the different bodies. A send that a fault has hit may be stored twice. */
async function bodies(cluster: TestCluster, topic = 'T'): Promise<string[]> {
  return [...new Set((await cluster.messages(topic)).map((message) => message.text()))].sort();
}

/** Sends as an application would: again, until the send is acknowledged. */
function publish(cluster: TestCluster, body: string): Promise<unknown> {
  const isStored = () =>
    cluster.publish('T', body).then(
      ({ status }) => status === 'SEND_OK',
      () => false,
    );
  return until(isStored, { limitMs: LONG_MS });
}

/** Sends to one broker, whatever the routes say, and returns the code of its answer. */
async function sendTo(t: TestContext, address: string, body: string): Promise<number> {
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => client.close());
  const queue = { topic: 'T', queueId: 0, defaultTopic: 'TBW102', defaultTopicQueueNums: 1 };
  const header = { ...queue, producerGroup: 'P', sysFlag: 0, flag: 0, bornTimestamp: 1 };
  return (await client.invoke(address, RequestCode.SEND_MESSAGE, header, Buffer.from(body), LONG_MS)).code;
}

test('the helpers cover all brokers, and name a broker that is away', async (t) => {
  const cluster = await started(t, { brokers: 2 });
  for (const body of 'abcdefgh') await cluster.publish('T', body);
  await cluster.publish('T', { body: 'late', delaySeconds: 600 });
  const names = (await cluster.messages('T')).map(({ queue }) => queue.brokerName);
  assert.deepEqual([...new Set(names)].sort(), ['broker-a', 'broker-b']);
  assert.equal(cluster.lag('G', 'T'), 8);
  await assert.rejects(
    cluster.waitUntilConsumed('G', { topic: 'T', timeoutMs: 0 }),
    /left on broker-a .* left on broker-b/,
  );
  await cluster.advance('10m');
  assert.equal(cluster.lag('G', 'T'), 9);

  await cluster.kill('broker-b');
  await assert.rejects(cluster.messages('T'), /broker-b has no master at present \(broker-b-1 is killed\)/);
  await assert.rejects(cluster.failover(), /needs two running brokers in broker-a: start the cluster with replicas/);
  await publish(cluster, 'one is left');
  await cluster.restart('broker-b');
  assert.equal((await bodies(cluster)).length, 10);

  cluster.faults.busy = true;
  cluster.master('broker-b').faults.clear();
  const codes = await Promise.all(cluster.members.map(({ address }) => sendTo(t, address, 'x')));
  assert.deepEqual(codes, [ResponseCode.SYSTEM_BUSY, ResponseCode.SUCCESS]);
});

test('clients of both protocols lose nothing in failovers', async (t) => {
  const cluster = await startCluster({ brokers: 2, replicas: 3, topics: ['T'], ...PATIENT });
  const seen = new Set<string>();
  const consumer = new PushConsumer({
    namesrvAddr: cluster.namesrvAddress,
    group: 'G',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    logger: silentLogger,
    handler: (message) => void seen.add(message.text()),
  });
  const grpc = new RawClient(cluster.grpcAddress);
  t.after(async () => {
    grpc.shutdown();
    await consumer.close();
    await cluster.stop();
  });
  consumer.subscribe('T');
  await consumer.start();
  const sendByGrpc = async (body: string): Promise<boolean> => {
    const systemProperties = { messageId: `id-${body}`, messageType: 1 };
    const request = { messages: [{ topic: { name: 'T' }, systemProperties, body: Buffer.from(body) }] };
    return (await grpc.call<{ status: { code: number } }>('SendMessage', request)).messages[0]?.status.code === GRPC_OK;
  };

  const sent: string[] = [];
  for (const brokerName of ['broker-a', 'broker-b', 'broker-a']) {
    const before = cluster.master(brokerName);
    const [after] = await Promise.all([cluster.failover(brokerName), publish(cluster, `${sent.length}`)]);
    assert.deepEqual([before.role, before.state, after.role], ['slave', 'running', 'master']);
    await until(() => sendByGrpc(`${sent.length + 1}`), { limitMs: LONG_MS });
    sent.push(`${sent.length}`, `${sent.length + 1}`);
  }
  await cluster.publish('T', { body: 'late', delaySeconds: 60 });
  await cluster.advance('1m');
  await cluster.waitUntilConsumed('G', { timeoutMs: LONG_MS });
  assert.deepEqual(await bodies(cluster), [...sent, 'late']);
  assert.deepEqual([...seen].sort(), [...sent, 'late']);
});

test('a master that is partitioned or paused is replaced, acknowledges nothing, and returns as a slave', async (t) => {
  const cluster = await started(t, { replicas: 3, topics: ['T'], storeConfig: { haMaxTimeSlaveNotCatchup: LONG_MS } });
  const acknowledged: string[] = [];
  for (const fault of ['partition', 'pause'] as const) {
    await publish(cluster, `before the ${fault}`);
    await cluster.waitUntilReady();
    const old = cluster.master();
    cluster[fault](old);
    const lost = sendTo(t, old.address, 'lost').catch(() => undefined);
    await until(() => cluster.members.some((member) => member !== old && member.role === 'master'), {
      limitMs: LONG_MS,
    });
    assert.deepEqual([old.role, old.state], ['master', fault === 'pause' ? 'paused' : 'partitioned']);
    cluster.heal();
    assert.notEqual(await lost, ResponseCode.SUCCESS);
    await cluster.waitUntilReady();
    assert.equal(old.state, 'running');
    acknowledged.push(`before the ${fault}`);
    assert.deepEqual(await bodies(cluster), acknowledged);
  }
});

test('a group with one broker left refuses sends and says so, and a power cut of all loses nothing', async (t) => {
  const cluster = await started(t, { replicas: 2, topics: ['T'], ...PATIENT });
  await publish(cluster, 'kept');
  await cluster.kill('broker-a-2', 'power cut');
  await assert.rejects(cluster.waitUntilReady({ timeoutMs: 0 }), /minInSyncReplicas is 2 .*broker-a-2 is killed/);
  assert.notEqual(await sendTo(t, cluster.master().address, 'refused'), ResponseCode.SUCCESS);
  await cluster.kill('broker-a', 'power cut');
  for (const member of cluster.members) await cluster.restart(member);
  await cluster.waitUntilReady();
  assert.ok((await bodies(cluster)).includes('kept'));
});

test('a stop leaves no handle, whatever state the brokers are in', async () => {
  const handles = (): string[] => process.getActiveResourcesInfo().filter((name) => /TCP|Timeout/.test(name));
  await until(() => handles().every((name) => !name.startsWith('TCP')));
  const before = handles().length;
  const cluster = await startCluster({ replicas: 3, ...PATIENT });
  await cluster.publish('T', 'x');
  cluster.pause('broker-a');
  cluster.partition('broker-a-2');
  await cluster.kill('broker-a-3');
  await Promise.all([cluster.stop(), cluster.stop()]);
  await until(() => handles().length <= before, { what: () => handles().join() });
  await assert.rejects(cluster.restart('broker-a-1'), /the test cluster is stopped/);
});

test('wrong arguments, and settings that the cluster chooses, are refused by name', async (t) => {
  for (const options of [{ brokers: 0 }, { brokers: 9 }, { replicas: 1.5 }, { replicas: 6 }, { topics: 7 }, null]) {
    await assert.rejects(startCluster(options as never), { code: 'CONFIG_VALUE', message: /options of startCluster/ });
  }
  await assert.rejects(startCluster({ replicas: 2, topics: ['no such name'] }), GantryError);
  await assert.rejects(startCluster({ replica: 3 } as never), /did you mean replicas/);
  await assert.rejects(startCluster({ dir: 'x' } as never), /a disk in memory/);
  await assert.rejects(startCluster({ config: { brokerName: 'mine' } }), /named broker-a/);
  const cluster = await started(t, {});
  assert.throws(() => cluster.pause('broker-c'), /member is "broker-c"; .* one of broker-a, broker-a-1/);
  await assert.rejects(cluster.kill('broker-a', 'gently' as never), /kind is "gently"/);
  assert.equal(cluster.master().state, 'running');
});

test("a broker's log lines have its name and keep their fields", async (t) => {
  const logger = new CollectingLogger();
  await started(t, { logger, topics: ['T'] });
  assert.ok(logger.lines.some(({ text, fields }) => /^broker-a\S*: topic T is/.test(text) && fields !== undefined));
});
