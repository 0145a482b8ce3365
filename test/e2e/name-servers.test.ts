// Brokers, proxies and clients find real name servers, follow changes of the list, and tell their zones. Every address
// server here is the test's own, and the DNS is a fake.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type TestContext, test } from 'node:test';
import { Broker, type BrokerOptions, defaultBrokerConfig } from '../../src/broker/index.ts';
import { AdminClient, type ClientOptions } from '../../src/client/index.ts';
import { NameServer } from '../../src/cluster/namesrv/index.ts';
import { readBrokerSettings, readNamesrvSettings, readProxySettings } from '../../src/common/config/index.ts';
import { CollectingLogger, onlyLogging, silentLogger, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { MemoryFileSystem } from '../../src/io/index.ts';
import { zoneIn } from '../../src/protocol/index.ts';
import type { Brokers } from '../../src/proxy/brokers/brokers.ts';
import { localBrokers } from '../../src/proxy/index.ts';
import { nodeLookupNetwork } from '../../src/remoting/discovery/index.ts';
import { type ExtFields, RemotingClient, RequestCode, ResponseCode } from '../../src/remoting/index.ts';
import { Gantry } from '../monitoring/gantry.ts';

const HOST = '127.0.0.1';
const file = (lines: string[]) => ({ file: { path: '/test.conf', text: lines.join('\n') } });

/** Starts servers and clients, and stops them in reverse order when the test ends. */
function world(t: TestContext) {
  const stops: Array<() => unknown> = [];
  t.after(async () => {
    for (const stop of stops.reverse()) await stop();
  });
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  stops.push(() => client.close());
  const logger = new CollectingLogger();
  const dns: Record<string, string[]> = {};
  const ask = async (address: string, code: number, ext: ExtFields | null, body = '') => {
    const response = await client.invoke(address, code, ext, Buffer.from(body), 10_000);
    assert.equal(response.code, ResponseCode.SUCCESS, response.remark ?? '');
    return Buffer.from(response.body).toString();
  };
  return {
    stops,
    logger,
    dns,
    client,
    ask,
    set: (broker: Broker, text: string) => ask(broker.address, RequestCode.UPDATE_BROKER_CONFIG, null, text),
    async nameServer(...lines: string[]) {
      const deps = { fs: new MemoryFileSystem(), clock: systemClock, ...onlyLogging(silentLogger) };
      const settings = readNamesrvSettings(file(lines));
      const server = await NameServer.start({ settings, host: HOST, port: 0, kvConfigPath: '/kv.json', deps });
      stops.push(() => server.stop());
      return server.address;
    },
    async broker(lines: string[], options: Partial<BrokerOptions> = {}) {
      const settings = readBrokerSettings(file(lines));
      const broker = await Broker.start({
        host: HOST,
        settings,
        namesrvAddrs: settings.text('namesrvAddr') ?? '',
        config: { ...settings.fill(defaultBrokerConfig()), listenPort: 0, timerWheelEnable: false },
        storeConfig: {
          storePathRootDir: '/store',
          mappedFileSizeCommitLog: 8 << 20,
          maxHashSlotNum: 8,
          maxIndexNum: 64,
        },
        deps: {
          fs: new MemoryFileSystem(),
          logger,
          lookupNetwork: { get: nodeLookupNetwork.get, resolve: async (host) => dns[host] ?? [] },
        },
        ...options,
      });
      stops.push(() => broker.stop());
      return broker;
    },
    async admin(options: ClientOptions) {
      const admin = new AdminClient({ logger: silentLogger, ...options });
      await admin.start();
      stops.push(() => admin.close());
      return admin;
    },
    async addressServer(answer: () => string) {
      const server = createServer(({ url }, response) => response.end(url === '/rocketmq/east' ? answer() : ''));
      await once(server.listen(0, HOST), 'listening');
      stops.push(() => server.close());
      return `${HOST}:${(server.address() as AddressInfo).port}`;
    },
  };
}

async function brokersOf(admin: AdminClient, topic = 'DefaultCluster'): Promise<string> {
  const route = await admin.topicRoute(topic);
  return (route?.brokerDatas ?? [])
    .map(({ brokerName }) => brokerName)
    .sort()
    .join();
}

test('a broker and a client find the name servers by an address server, also one that fails at first', async (t) => {
  const w = world(t);
  const first = await w.nameServer();
  const second = await w.nameServer();
  let answer = '<html>';
  const domain = await w.addressServer(() => answer);
  const broker = await w.broker([
    'fetchNamesrvAddrByAddressServer=true',
    `rmqAddressServerDomain=${domain}`,
    'rmqAddressServerSubGroup=east',
    'fetchNamesrvAddrInterval=100',
  ]);
  const admin = await w.admin({ namesrvAddr: `http://${domain}/rocketmq/east` });
  assert.match(broker.whyUnregistered!, /^the address server .* answers with HTML/);
  await assert.rejects(brokersOf(admin), { code: 'REMOTING_CONNECT', message: /answers with HTML/ });

  answer = first;
  await until(() => broker.whyUnregistered === undefined);
  await until(async () => (await brokersOf(admin).catch(() => '')) === 'broker-a');
  answer = second;
  await until(async () => broker.registration.knownAt().join() === second && (await brokersOf(admin)) === '');
});

test('a named name server is preferred to the address server', async (t) => {
  const w = world(t);
  const named = await w.nameServer();
  let asked = 0;
  const domain = await w.addressServer(() => `${HOST}:${++asked}`);
  const lines = [`rmqAddressServerDomain=${domain}`, 'rmqAddressServerSubGroup=east', `namesrvAddr=${named}`];
  const broker = await w.broker([...lines, 'fetchNamesrvAddrByAddressServer=true']);
  assert.deepEqual([broker.registration.knownAt(), asked], [[named], 0]);
});

test('a broker registers with the addresses of a DNS name', async (t) => {
  const w = world(t);
  const address = await w.nameServer();
  w.dns['ns.test'] = [HOST];
  const broker = await w.broker([
    `namesrvAddr=${address.replace(HOST, 'ns.test')}`,
    'fetchNameSrvAddrByDnsLookup=true',
  ]);
  assert.deepEqual(broker.registration.knownAt(), [address]);
});

test('after a change of namesrvAddr, the broker and its proxy use the new name servers', async (t) => {
  const w = world(t);
  const own = await w.nameServer();
  const first = await w.nameServer();
  const second = await w.nameServer();
  const broker = await w.broker([`namesrvAddr=${first}`], { ownNamesrvAddr: own });
  await w.broker([`namesrvAddr=${second}`, 'brokerName=broker-b']);
  const proxy = (await localBrokers(broker, false, { refreshMs: 1 })) as Brokers;
  w.stops.push(() => proxy.close());
  assert.equal(await proxy.topic('broker-b'), undefined);

  await w.set(broker, `namesrvAddr=${second}`);
  await until(() => broker.internals.reach.nameServers().join() === `${second},${own}`);
  assert.equal(await brokersOf(await w.admin({ namesrvAddr: second })), 'broker-a,broker-b');
  const left = await w.admin({ namesrvAddr: first });
  await until(async () => (await brokersOf(left)) === '');
  await until(async () => (await proxy.topic('broker-b')) !== undefined);
});

test('a broker with a name server of its own finds the other brokers at the configured one', async (t) => {
  const w = world(t);
  const own = await w.nameServer();
  const shared = await w.nameServer();
  const a = await w.broker([`namesrvAddr=${shared}`], { ownNamesrvAddr: own });
  const b = await w.broker([`namesrvAddr=${shared}`, 'brokerName=broker-b']);
  // The queue of a static topic has moved from broker-b to broker-a, and the group's offset has stayed behind.
  const parts = [
    { gen: 0, bname: 'broker-b', queueId: 0, logicOffset: 0, endOffset: 10 },
    { gen: 1, bname: 'broker-a', queueId: 0, logicOffset: 10_000 },
  ];
  const topic = { topic: 'T', defaultTopic: 'TBW102', topicFilterType: 'SINGLE_TAG', perm: 6 };
  const header = { ...topic, readQueueNums: 1, writeQueueNums: 1 };
  for (const { address, internals: context } of [a, b]) {
    const mapping = { topic: 'T', bname: context.config.brokerName, epoch: 1, totalQueues: 1, scope: '__global__' };
    const body = JSON.stringify({ ...mapping, hostedQueues: { 0: parts } });
    await w.ask(address, RequestCode.UPDATE_AND_CREATE_STATIC_TOPIC, header, body);
  }
  b.internals.offsets.commit(HOST, 'G', 'T', 0, 7);

  const query = { topic: 'T', queueId: 0, consumerGroup: 'G' };
  const { remark, ext } = await w.client.invoke(a.address, RequestCode.QUERY_CONSUMER_OFFSET, query, null, 10_000);
  assert.equal(ext['offset'], '7', remark);
});

test('a broker without a name server says so, gets one by a request, and keeps it after a wrong value', async (t) => {
  const w = world(t);
  const address = await w.nameServer();
  const broker = await w.broker([]);
  assert.equal(broker.whyUnregistered, 'none is configured');
  await w.set(broker, `namesrvAddr=${address}`);
  await until(() => broker.whyUnregistered === undefined);
  await assert.rejects(w.set(broker, 'namesrvAddr=nonsense'), /is not an address/);
  assert.deepEqual(broker.registration.knownAt(), [address]);
  await w.set(broker, 'namesrvAddr=');
  assert.ok(broker.internals.findings.list().some(({ id }) => id === 'no-name-server'));
});

test('an address server that is no host is refused at the start', () => {
  const lines = ['fetchNamesrvAddrByAddressServer=true', 'rmqAddressServerDomain=http://as.test'];
  assert.throws(() => readBrokerSettings(file(lines)), /rmqAddressServerDomain.*use host or host:port/);
  assert.throws(() => readProxySettings(file(['namesrvDomain=a b'])), /namesrvDomain.*use host or host:port/);
});

test('a client in zone mode sees only the brokers of its zone, also if it signs its requests', async (t) => {
  const w = world(t);
  const credentials = { accessKey: 'inner', secretKey: 'a-long-enough-secret' };
  const signing = `innerClientAuthenticationCredentials=${JSON.stringify(credentials)}`;
  const namesrvAddr = await w.nameServer(signing, 'gantrySignatureRequired=true');
  for (const zone of ['east', 'west']) {
    await w.broker([`namesrvAddr=${namesrvAddr}`, `brokerName=${zone}`, signing], { zone });
  }
  assert.equal(await brokersOf(await w.admin({ namesrvAddr, credentials, zone: 'east', zoneMode: true })), 'east');
  assert.equal(await brokersOf(await w.admin({ namesrvAddr, zone: 'east' })), 'east,west');
  assert.deepEqual(zoneIn({ ROCKETMQ_ZONE: 'east', ROCKETMQ_ZONE_MODE: 'TRUE' }), { zone: 'east', zoneMode: true });
  assert.deepEqual(zoneIn({ ROCKETMQ_ZONE: ' ', ROCKETMQ_ZONE_MODE: '1' }), { zone: undefined, zoneMode: false });
});

const SPLIT = ['enableSplitRegistration=true', 'splitRegistrationSize=1'];
const FORMATS = {
  split: SPLIT,
  compressed: ['compressedRegister=true'],
  'split and compressed': [...SPLIT, 'compressedRegister=true'],
};

for (const [name, lines] of Object.entries(FORMATS)) {
  test(`a registration that is ${name} brings all topics and their changes, and leaves a wiped permission`, async (t) => {
    const w = world(t);
    const namesrvAddr = await w.nameServer();
    const broker = await w.broker([`namesrvAddr=${namesrvAddr}`, ...lines]);
    const admin = await w.admin({ namesrvAddr });
    const header = { topic: 'Unit', readQueueNums: 2, writeQueueNums: 3, perm: 6, topicFilterType: 'SINGLE_TAG' };
    await w.ask(broker.address, RequestCode.UPDATE_AND_CREATE_TOPIC, { ...header, topicSysFlag: 1, order: false });
    const topics = [...broker.internals.topics.all()];
    const expectRoutes = async (mask: number): Promise<void> => {
      for (const { topicName, perm, readQueueNums, writeQueueNums, topicSysFlag } of topics) {
        const body = await w.ask(namesrvAddr, RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: topicName });
        const wanted = { brokerName: 'broker-a', perm: perm & mask, readQueueNums, topicSysFlag, writeQueueNums };
        assert.deepEqual(JSON.parse(/"queueDatas":(\[.*?\])/.exec(body)![1]!), [wanted], topicName);
      }
    };
    await broker.registration.registerAll();
    await expectRoutes(7);
    await w.ask(namesrvAddr, RequestCode.WIPE_WRITE_PERM_OF_BROKER, { brokerName: 'broker-a' });
    await broker.registration.registerAll();
    await expectRoutes(5);
    // A request would send the changed topics at once. Here only the registration of all topics brings the change.
    broker.internals.config.brokerPermission = 4;
    broker.internals.topics.dataVersion.next(systemClock.now());
    await broker.registration.registerAll();
    await expectRoutes(4);
    assert.equal(await brokersOf(admin), 'broker-a');
  });
}

test('a name server that deletes what a registration lacks gets it in one part', async (t) => {
  const w = world(t);
  const namesrvAddr = await w.nameServer('deleteTopicWithBrokerRegistration=true');
  const broker = await w.broker([`namesrvAddr=${namesrvAddr}`, ...SPLIT]);
  const { topicList } = JSON.parse(await w.ask(namesrvAddr, RequestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER, null));
  assert.equal(topicList.length, [...broker.internals.topics.all()].length);
});

test('a new topic deletes no other route at such a name server, with enableSingleTopicRegister', async (t) => {
  const w = world(t);
  const namesrvAddr = await w.nameServer('deleteTopicWithBrokerRegistration=true');
  await w.broker([`namesrvAddr=${namesrvAddr}`, 'enableSingleTopicRegister=true']);
  const gantry = new Gantry(namesrvAddr);
  await gantry.run('topics create first');
  await gantry.run('topics create second');
  const { topicList } = JSON.parse(await w.ask(namesrvAddr, RequestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER, null));
  for (const topic of ['first', 'second']) assert.ok(topicList.includes(topic), topic);
});

test('commands that change name servers find them through an address server', async (t) => {
  const w = world(t);
  const nameServer = await w.nameServer();
  const gantry = new Gantry(`http://${await w.addressServer(() => nameServer)}/rocketmq/east`);
  assert.deepEqual(await gantry.json('kv set space key value'), { changed: [nameServer], failed: [] });
  assert.match(await gantry.run('config get clusterTest --namesrv'), /clusterTest +false/);
  assert.match(await gantry.run('writes stop -b nobody', 1), /no route to a broker named nobody/);
});
