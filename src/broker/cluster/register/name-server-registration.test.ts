import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, crc32, FakeClock, GantryError } from '../../../common/index.ts';
import {
  type Channel,
  type ExtFields,
  FrameWriter,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
  SlabPool,
} from '../../../remoting/index.ts';
import { DataVersion } from '../../base/data-version.ts';
import { TopicConfig, type TopicConfigFields } from '../../state/topic/topic-config.ts';
import { NameServerRegistration, type RegistrationOptions, type TopicTable } from './name-server-registration.ts';

interface Asked {
  code: number;
  ext: ExtFields;
  body: Buffer;
}

/** Topics by name with a version, like TopicConfigManager. */
class Topics implements TopicTable {
  readonly dataVersion: DataVersion = new DataVersion(1000);
  readonly #table = new Map<string, TopicConfig>();

  constructor(...names: string[]) {
    for (const name of names) this.#table.set(name, new TopicConfig(name, { readQueueNums: 8, writeQueueNums: 8 }));
  }

  put(name: string, fields: TopicConfigFields = {}): void {
    this.#table.set(name, new TopicConfig(name, fields));
    this.dataVersion.next(2000);
  }

  remove(name: string): void {
    this.#table.delete(name);
    this.dataVersion.next(2000);
  }

  all(): Iterable<TopicConfig> {
    return this.#table.values();
  }

  select(topic: string): TopicConfig | undefined {
    return this.#table.get(topic);
  }
}

/** A name server behind fake connections. It answers at once unless `hold` is set. */
class FakeNameServer {
  /** All requests but those for its settings, which `settings` answers. */
  readonly asked: Asked[] = [];
  settings: Partial<RemotingResponse> = {};
  /** Responses to the next requests, in order; afterwards success. */
  readonly answers: Array<Partial<RemotingResponse>> = [];
  refuseConnections = false;
  hold = false;
  connections = 0;
  underWay = 0;
  mostUnderWay = 0;
  closedFor: string | undefined;
  /** Whether its machine has restarted without a reset, so that the next write ends the connection. */
  hasForgotten = false;
  #held: Array<() => void> = [];
  #end: ((reason: string) => void) | undefined;
  #replaced: ((successor: Channel, release: () => void) => void) | undefined;

  connect(): Promise<Channel> {
    if (this.refuseConnections) return Promise.reject(new GantryError('REMOTING_CONNECT', 'connection refused'));
    this.connections++;
    let open = true;
    const listeners: Array<() => void> = [];
    const failures = new Set<(error: Error) => void>();
    const end = (reason: string): void => {
      if (!open) return;
      open = false;
      this.closedFor = reason;
      for (const fail of failures) fail(new GantryError('REMOTING_CLOSED', 'the connection was closed'));
      for (const listener of listeners) listener();
    };
    this.#end = end;
    const channel: Channel = {
      id: this.connections,
      remoteAddress: '127.0.0.1:9876',
      remoteHost: new Uint8Array(8),
      localAddress: '127.0.0.1:5555',
      get isOpen() {
        return open;
      },
      slabs: new SlabPool(0),
      output: new FrameWriter(),
      language: 'JAVA',
      version: 513,
      inFlight: 0,
      unsentBytes: 0,
      sendOneway: () => {
        if (this.hasForgotten) end('read ECONNRESET');
        this.hasForgotten = false;
      },
      send() {},
      drop() {},
      holdInput() {},
      resumeInput() {},
      request() {},
      invoke: (code, ext, body) =>
        new Promise((resolve, reject) => {
          const empty = { code: 0, remark: undefined, ext: {}, body: new Uint8Array(), version: 513 };
          if (code === RequestCode.GET_NAMESRV_CONFIG) return resolve({ ...empty, ...this.settings });
          this.asked.push({ code, ext: ext ?? {}, body: Buffer.from(body ?? []) });
          this.mostUnderWay = Math.max(this.mostUnderWay, ++this.underWay);
          failures.add(reject);
          const answer = (): void => {
            this.underWay--;
            failures.delete(reject);
            resolve({ ...empty, ...this.answers.shift() });
          };
          if (this.hold) this.#held.push(answer);
          else queueMicrotask(answer);
        }),
      close: end,
      onClose: (fn) => listeners.push(fn),
      sendAll: () => {},
      sendWithBody: () => {},
      onReplaced: (fn) => {
        this.#replaced = fn;
      },
    };
    return Promise.resolve(channel);
  }

  release(): void {
    this.hold = false;
    for (const answer of this.#held.splice(0)) answer();
  }

  /** Replaces the connection. The returned function ends the old one. */
  async replaceConnection(): Promise<() => void> {
    const [end, replaced] = [this.#end!, this.#replaced!];
    replaced(await this.connect(), () => {});
    return () => end('another has replaced it');
  }

  endConnection(): void {
    this.#end?.('the name server went away');
  }

  codes(): number[] {
    return this.asked.splice(0).map((request) => request.code);
  }

  /** Topic names in each registration since the last call. */
  topics(): string[][] {
    return this.asked.splice(0).map((request) => {
      assert.equal(request.code, RequestCode.REGISTER_BROKER);
      return Object.keys(wrapperOf(request)['topicConfigTable'] as object);
    });
  }
}

function wrapperOf(request: Asked): Record<string, unknown> {
  return JSON.parse(request.body.toString('utf8'))['topicConfigSerializeWrapper'];
}

const IDENTITY = {
  clusterName: 'C',
  brokerName: 'a',
  brokerAddr: '10.0.0.1:10911',
  brokerId: 0,
  haServerAddr: '10.0.0.1:10912',
};

interface Harness {
  clock: FakeClock;
  logger: CollectingLogger;
  topics: Topics;
  servers: Record<string, FakeNameServer>;
  registration: NameServerRegistration;
}

function harness(change: Partial<RegistrationOptions> = {}): Harness {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const topics = new Topics('T', 'U');
  const servers: Record<string, FakeNameServer> = { 'n:1': new FakeNameServer(), 'n:2': new FakeNameServer() };
  const options = { identity: IDENTITY, topics, nameServers: 'n:1', ...change };
  const connect = (address: string): Promise<Channel> => servers[address]!.connect();
  return {
    clock,
    logger,
    topics,
    servers,
    registration: new NameServerRegistration(options, { clock, logger, connect }),
  };
}

/** Runs everything that needs no time. */
async function settle(): Promise<void> {
  for (let i = 0; i < 5; i++) await new Promise<void>((resolve) => setImmediate(resolve));
}

test('the start registers the whole table as RocketMQ does', async () => {
  const { registration, servers } = harness();
  await registration.start();
  const [request, ...others] = servers['n:1']!.asked;
  assert.equal(others.length, 0);
  assert.equal(request!.code, RequestCode.REGISTER_BROKER);
  assert.deepEqual(request!.ext, {
    bodyCrc32: crc32(request!.body),
    brokerAddr: '10.0.0.1:10911',
    brokerId: 0,
    brokerName: 'a',
    clusterName: 'C',
    compressed: false,
    enableActingMaster: false,
    haServerAddr: '10.0.0.1:10912',
  });
  assert.equal(
    request!.body.toString('utf8'),
    '{"filterServerList":[],"topicConfigSerializeWrapper":{"dataVersion":{"counter":0,"stateVersion":0,"timestamp":1000},' +
      '"mappingDataVersion":{"counter":0,"stateVersion":0,"timestamp":0},"topicConfigTable":{' +
      '"T":{"attributes":{},"order":false,"perm":6,"readQueueNums":8,"topicFilterType":"SINGLE_TAG","topicName":"T","topicSysFlag":0,"writeQueueNums":8},' +
      '"U":{"attributes":{},"order":false,"perm":6,"readQueueNums":8,"topicFilterType":"SINGLE_TAG","topicName":"U","topicSysFlag":0,"writeQueueNums":8}},' +
      '"topicQueueMappingDetailMap":{},"topicQueueMappingInfoMap":{}}}',
  );
  assert.deepEqual(registration.states(), [{ address: 'n:1', registered: true, error: undefined }]);
});

test('it registers again after 10 s and then each period, which is held between 10 and 60 s', async () => {
  for (const [periodMs, expected] of [
    [undefined, 30_000],
    [1, 10_000],
    [600_000, 60_000],
  ] as const) {
    const { registration, servers, clock } = harness(periodMs === undefined ? {} : { periodMs });
    await registration.start();
    const registrationsWithinMs = async (ms: number): Promise<number> => {
      servers['n:1']!.asked.length = 0;
      clock.advance(ms);
      await settle();
      return servers['n:1']!.asked.length;
    };
    assert.equal(await registrationsWithinMs(9_999), 0);
    assert.equal(await registrationsWithinMs(1), 1);
    assert.equal(await registrationsWithinMs(expected - 1), 0);
    assert.equal(await registrationsWithinMs(1), 1);
    assert.equal(await registrationsWithinMs(expected), 1);
  }
});

test('disappearTimeAfterStart: the start registers, and no period does until that time is over', async () => {
  const { registration, servers, clock, topics } = harness({ quietMs: 45_000, periodMs: 10_000 });
  await registration.start();
  assert.equal(servers['n:1']!.codes().length, 1);
  clock.advance(44_999);
  await settle();
  assert.deepEqual(servers['n:1']!.codes(), []);
  topics.put('V');
  await registration.registerTopics(['V']);
  assert.deepEqual(servers['n:1']!.topics(), [['V']]);
  clock.advance(5001);
  await settle();
  assert.deepEqual(servers['n:1']!.topics(), [['T', 'U', 'V']]);
});

test('equal tables have equal bytes, and a new version new ones', async () => {
  const { registration, servers, topics } = harness();
  await registration.start();
  await registration.registerAll();
  topics.put('V');
  await registration.registerAll();
  const [first, second, third] = servers['n:1']!.asked;
  assert.equal(first!.body.toString(), second!.body.toString());
  assert.match(third!.body.toString(), /"counter":1.*"V":/);
});

test('a new topic is registered at once, alone, under the version of the table', async () => {
  const { registration, servers, topics } = harness();
  await registration.start();
  servers['n:1']!.asked.length = 0;
  topics.put('V', { attributes: new Map([['message.type', 'FIFO']]), order: true });
  await registration.registerTopics(['V']);
  const wrapper = wrapperOf(servers['n:1']!.asked[0]!);
  assert.deepEqual(wrapper['dataVersion'], { counter: 1, stateVersion: 0, timestamp: 2000 });
  assert.deepEqual(wrapper['topicConfigTable'], {
    V: {
      attributes: { 'message.type': 'FIFO' },
      order: true,
      perm: 6,
      readQueueNums: 16,
      topicFilterType: 'SINGLE_TAG',
      topicName: 'V',
      topicSysFlag: 0,
      writeQueueNums: 16,
    },
  });
});

test('a topic that is announced late does not come under the version that the name server has', async () => {
  const { registration, servers, topics } = harness();
  await registration.start();
  for (const name of 'VWX') topics.put(name);
  for (const name of 'VWX') await registration.registerTopics([name]);
  const versions = servers['n:1']!.asked.map((request) => wrapperOf(request)['dataVersion']);
  for (const at of [1, 2, 3]) assert.notDeepEqual(versions[at], versions[at - 1]);
});

test('one request is under way at a time; what changes meanwhile shares the next one', async () => {
  const { registration, servers, topics } = harness();
  const server = servers['n:1']!;
  await registration.start();
  server.asked.length = 0;
  server.hold = true;
  topics.put('V1');
  const first = registration.registerTopics(['V1']);
  await settle();
  const done: string[] = [];
  for (const name of ['V2', 'V3', 'V4']) {
    topics.put(name);
    void registration.registerTopics([name]).then(() => done.push(name));
  }
  await settle();
  assert.equal(server.asked.length, 1);
  assert.deepEqual(done, []);
  server.release();
  await first;
  await settle();
  assert.deepEqual(server.topics(), [['V1'], ['V2', 'V3', 'V4']]);
  assert.deepEqual(done, ['V2', 'V3', 'V4']);
  assert.equal(server.mostUnderWay, 1);
});

test('a topic that is gone by then is left out', async () => {
  const { registration, servers, topics } = harness();
  await registration.start();
  servers['n:1']!.asked.length = 0;
  topics.put('V');
  topics.put('W');
  topics.remove('V');
  await registration.registerTopics(['V', 'W']);
  assert.deepEqual(servers['n:1']!.topics(), [['W']]);
});

const DELETES = { body: Buffer.from('deleteTopicWithBrokerRegistration=true\n') };
const REFUSES = { code: ResponseCode.NO_PERMISSION };

for (const [nameServer, settings, singleTopicRegister, expected] of [
  ['keeps other topics', {}, false, ['V']],
  ['keeps other topics', {}, true, ['V']],
  ['deletes other topics', DELETES, true, ['T', 'U', 'V']],
  ['does not tell its settings', REFUSES, false, ['V']],
  ['does not tell its settings', REFUSES, true, ['T', 'U', 'V']],
] as const) {
  test(`with singleTopicRegister=${singleTopicRegister}, a name server that ${nameServer} gets ${expected}`, async () => {
    const { registration, servers, topics } = harness({ singleTopicRegister });
    const server = servers['n:1']!;
    server.settings = settings;
    await registration.start();
    await settle();
    server.asked.length = 0;
    topics.put('V');
    await registration.registerTopics(['V']);
    assert.deepEqual(server.topics(), [expected]);
  });
}

for (const singleTopicRegister of [false, true]) {
  test(`with singleTopicRegister=${singleTopicRegister}, no request delays the route of a new topic`, async () => {
    const { registration, servers, topics } = harness({ singleTopicRegister });
    const server = servers['n:1']!;
    await registration.start();
    await settle();
    server.asked.length = 0;
    topics.put('V');
    void registration.registerTopics(['V']);
    assert.deepEqual(server.topics(), [['V']]);
  });
}

test('a name server that has begun to delete other topics gets them back at once', async () => {
  const { registration, servers, topics } = harness({ singleTopicRegister: true });
  const server = servers['n:1']!;
  await registration.start();
  await settle();
  server.asked.length = 0;
  server.settings = DELETES;
  topics.put('V');
  await registration.registerTopics(['V']);
  await settle();
  assert.deepEqual(server.topics(), [['V'], ['T', 'U', 'V']]);
});

test('the changes that a late registration may have undone are sent again when its connection has ended', async () => {
  const { registration, servers, topics } = harness();
  const server = servers['n:1']!;
  await registration.start();
  const endOld = await server.replaceConnection();
  for (const name of ['V', 'W']) {
    topics.put(name);
    await registration.registerTopics([name]);
  }
  server.asked.length = 0;
  server.answers.push({ ext: { changed: 'false' } });
  endOld();
  await settle();
  assert.equal(server.asked.shift()?.code, RequestCode.QUERY_DATA_VERSION);
  assert.deepEqual(server.topics(), [['V', 'W']]);
});

test('what a broker may not do, its topics may not', async () => {
  const { registration, servers, topics } = harness({ permission: () => 4 });
  topics.put('V', { perm: 7 });
  await registration.start();
  const table = wrapperOf(servers['n:1']!.asked[0]!)['topicConfigTable'] as Record<string, { perm: number }>;
  assert.deepEqual([table['T']!.perm, table['V']!.perm], [4, 4]);
  const full = harness({ permission: () => 6 });
  full.topics.put('V', { perm: 7 });
  await full.registration.start();
  const other = wrapperOf(full.servers['n:1']!.asked[0]!)['topicConfigTable'] as Record<string, { perm: number }>;
  assert.equal(other['V']!.perm, 7, 'a broker with read and write permission leaves the inherit bit');
});

test('a name server that forgot the broker refuses a single topic, and gets the whole table', async () => {
  const { registration, servers, topics } = harness();
  await registration.start();
  servers['n:1']!.asked.length = 0;
  topics.put('V');
  servers['n:1']!.answers.push({ code: ResponseCode.SYSTEM_ERROR, remark: 'register broker failed' });
  await registration.registerTopics(['V']);
  await settle();
  assert.deepEqual(servers['n:1']!.topics(), [['V'], ['T', 'U', 'V']]);
  assert.equal(registration.states()[0]!.registered, true);
});

test('a name server that cannot be reached is tried again every second, with one line in the log', async () => {
  const { registration, servers, clock, logger } = harness();
  servers['n:1']!.refuseConnections = true;
  await registration.start();
  assert.match(registration.states()[0]!.error ?? '', /refused/);
  assert.equal(registration.states()[0]!.registered, false);
  let attempts = 0;
  const server = servers['n:1']!;
  const connect = server.connect.bind(server);
  server.connect = () => {
    attempts++;
    return connect();
  };
  const seen: number[] = [];
  for (let second = 1; second <= 5; second++) {
    clock.advance(1000);
    await settle();
    if (attempts > 0) seen.push(second);
    attempts = 0;
  }
  assert.deepEqual(seen, [1, 2, 3, 4, 5]);
  assert.equal(logger.texts('warn').length, 1);
  server.refuseConnections = false;
  clock.advance(1000);
  await settle();
  assert.equal(registration.states()[0]!.registered, true);
  assert.equal(logger.texts('info').length, 1);
});

test('a failing name server does not hold up the others, nor a new topic', async () => {
  const { registration, servers, topics } = harness({ nameServers: 'n:1;n:2' });
  servers['n:1']!.refuseConnections = true;
  await registration.start();
  servers['n:2']!.asked.length = 0;
  topics.put('V');
  await registration.registerTopics(['V']);
  assert.deepEqual(servers['n:2']!.topics(), [['V']]);
});

test('a name server that does not answer holds up a new topic for 3 s at the most', async () => {
  const { registration, servers, topics, clock } = harness({ nameServers: 'n:1;n:2' });
  await registration.start();
  servers['n:1']!.hold = true;
  topics.put('V');
  let done = false;
  void registration.registerTopics(['V']).then(() => {
    done = true;
  });
  clock.advance(2_999);
  await settle();
  assert.equal(done, false);
  clock.advance(1);
  await settle();
  assert.equal(done, true);
});

test('what a name server did not confirm is sent again, with the whole table', async () => {
  const { registration, servers, topics, clock } = harness();
  const server = servers['n:1']!;
  await registration.start();
  topics.put('V');
  server.asked.length = 0;
  server.hold = true;
  void registration.registerTopics(['V']);
  await settle();
  server.hold = false;
  server.endConnection();
  await settle();
  assert.equal(registration.states()[0]!.registered, false);
  clock.advance(1000);
  await settle();
  assert.deepEqual(server.topics(), [['V'], ['T', 'U', 'V']]);
  assert.equal(server.connections, 2);
});

test('when a connection ends the broker registers again at once', async () => {
  const { registration, servers, clock } = harness();
  const server = servers['n:1']!;
  await registration.start();
  clock.advance(1000);
  server.asked.length = 0;
  server.endConnection();
  clock.advance(0);
  await settle();
  assert.deepEqual(server.topics(), [['T', 'U']]);
  assert.equal(server.connections, 2);
});

test('with something that hangs up at once it takes a second between two attempts', async () => {
  const { registration, servers, clock } = harness();
  await registration.start();
  servers['n:1']!.endConnection();
  clock.advance(999);
  await settle();
  assert.equal(servers['n:1']!.connections, 1);
  clock.advance(1);
  await settle();
  assert.equal(servers['n:1']!.connections, 2);
});

test('without forceRegister a periodic registration asks first, the start does not', async () => {
  const { registration, servers, clock } = harness({ forceRegister: false });
  const server = servers['n:1']!;
  await registration.start();
  assert.deepEqual(server.codes(), [RequestCode.REGISTER_BROKER]);
  const same = Buffer.from('{"counter":0,"stateVersion":0,"timestamp":1000}');
  const next = async (...answers: Array<Partial<RemotingResponse>>): Promise<number[]> => {
    server.answers.push(...answers);
    clock.advance(30_000);
    await settle();
    return server.codes();
  };
  clock.advance(10_000);
  await settle();
  server.asked.length = 0;
  const { QUERY_DATA_VERSION: query, REGISTER_BROKER: register } = RequestCode;
  assert.deepEqual(await next({ ext: { changed: 'false' }, body: same }), [query]);
  assert.deepEqual(await next({ ext: { changed: 'true' }, body: same }), [query, register]);
  const other = Buffer.from('{"counter":9,"stateVersion":0,"timestamp":1000}');
  assert.deepEqual(await next({ ext: { changed: 'false' }, body: other }), [query, register]);
  assert.deepEqual(await next({}), [query, register]);
  assert.deepEqual(await next({ code: 1 }), [query, register]);
});

test('the ordered topics come from the first name server of the list that answers', async () => {
  const heard: string[][] = [];
  const { registration, servers } = harness({
    nameServers: 'n:1;n:2',
    onOrderTopics: (topics) => heard.push([...topics]),
  });
  servers['n:1']!.answers.push({ body: Buffer.from('{"table":{"T":"a:4"}}') });
  servers['n:2']!.answers.push({ body: Buffer.from('{"table":{"U":"a:4"}}') });
  await registration.start();
  assert.ok(heard.some((topics) => topics[0] === 'T'));
  heard.length = 0;
  servers['n:1']!.answers.push({ body: Buffer.from('{"table":{"T":"a:4"}}') });
  servers['n:2']!.answers.push({ body: Buffer.from('{"table":{"U":"a:4"}}') });
  await registration.registerAll();
  assert.deepEqual(heard, [['T']]);
  servers['n:1']!.refuseConnections = true;
  servers['n:1']!.endConnection();
  await settle();
  heard.length = 0;
  servers['n:2']!.answers.push({ body: Buffer.from('{"table":{"U":"a:4"}}') });
  await registration.registerAll();
  assert.deepEqual(heard, [['U']]);
});

test('a table of ordered topics that cannot be read is ignored with a line', async () => {
  const { registration, servers, logger } = harness({ onOrderTopics: () => assert.fail('not called') });
  servers['n:1']!.answers.push({ body: Buffer.from('{"table":') });
  await registration.start();
  assert.equal(logger.texts('warn').length, 1);
  assert.equal(registration.states()[0]!.registered, true);
});

test('a stop leaves every name server, closes the connections and registers no more', async () => {
  const { registration, servers, clock, topics } = harness({ nameServers: 'n:1; n:2' });
  await registration.start();
  for (const server of Object.values(servers)) server.asked.length = 0;
  await registration.stop();
  for (const server of Object.values(servers)) {
    assert.deepEqual(server.asked, [
      {
        code: RequestCode.UNREGISTER_BROKER,
        ext: { brokerAddr: '10.0.0.1:10911', brokerId: 0, brokerName: 'a', clusterName: 'C' },
        body: Buffer.alloc(0),
      },
    ]);
    assert.match(server.closedFor ?? '', /stops/);
    server.asked.length = 0;
  }
  topics.put('V');
  await registration.registerTopics(['V']);
  await registration.registerAll();
  clock.advance(120_000);
  await settle();
  assert.deepEqual(servers['n:1']!.asked, []);
});

test('a stop waits for the request under way, so that it cannot come after the farewell', async () => {
  const { registration, servers } = harness();
  const server = servers['n:1']!;
  await registration.start();
  server.asked.length = 0;
  server.hold = true;
  void registration.registerAll();
  await settle();
  const stopped = registration.stop();
  await settle();
  assert.deepEqual(
    server.asked.map((request) => request.code),
    [RequestCode.REGISTER_BROKER],
  );
  server.release();
  await stopped;
  assert.deepEqual(server.codes(), [RequestCode.REGISTER_BROKER, RequestCode.UNREGISTER_BROKER]);
});

test('a stop takes 1 s for a request under way and goes on, also when a name server never answers', async () => {
  const { registration, servers, clock } = harness();
  const server = servers['n:1']!;
  await registration.start();
  server.hold = true;
  void registration.registerAll();
  await settle();
  let stopped = false;
  void registration.stop().then(() => {
    stopped = true;
  });
  await settle();
  clock.advance(1000);
  await settle();
  assert.equal(server.codes().at(-1), RequestCode.UNREGISTER_BROKER);
  server.endConnection();
  await settle();
  assert.equal(stopped, true);
});

test('name servers can be added and left while it runs', async () => {
  const { registration, servers, clock } = harness();
  await registration.start();
  servers['n:1']!.asked.length = 0;
  await registration.setNameServers('n:2');
  assert.deepEqual(servers['n:2']!.topics(), [['T', 'U']]);
  assert.match(servers['n:1']!.closedFor ?? '', /no longer in the list/);
  clock.advance(10_000);
  await settle();
  assert.deepEqual(servers['n:1']!.asked, []);
  assert.deepEqual(servers['n:2']!.topics(), [['T', 'U']]);
  assert.deepEqual(
    registration.states().map((state) => state.address),
    ['n:2'],
  );
});

test('without name servers nothing is awaited', async () => {
  const { registration } = harness({ nameServers: ' ; ' });
  await registration.start();
  await registration.registerTopics(['T']);
  await registration.stop();
  assert.deepEqual(registration.states(), []);
});

test('a table of many topics is built in slices, and all of it arrives', async () => {
  const { registration, servers, topics } = harness();
  for (let i = 0; i < 2_000; i++) topics.put(`topic-${i}`);
  let turns = 0;
  let done = false;
  const count = (): void => {
    turns++;
    if (!done) setImmediate(count);
  };
  setImmediate(count);
  await registration.start();
  done = true;
  assert.ok(turns >= 4, `other work ran ${turns} times meanwhile`);
  assert.equal(servers['n:1']!.topics()[0]!.length, 2_002);
});

test('a registration is a lease only while there are several name servers', async () => {
  const { registration, servers } = harness({ lease: { ms: 10_000, everyMs: 1000, hasMaster: () => false } });
  const leases = () =>
    servers['n:1']!.asked.splice(0).map(({ ext }) => [ext['heartbeatTimeoutMillis'], ext['enableActingMaster']]);
  await registration.start();
  assert.deepEqual(leases(), [[undefined, false]]);
  await registration.setNameServers('n:1;n:2');
  await settle();
  assert.deepEqual(leases(), [[10_000, false]]);
});

test('the only name server gets the registration again after one heartbeat, if its machine has restarted', async () => {
  const { clock, registration, servers } = harness({ lease: { ms: 10_000, everyMs: 1000, hasMaster: () => false } });
  const server = servers['n:1']!;
  await registration.start();
  server.topics();
  server.hasForgotten = true;
  clock.advance(1001);
  await settle();
  assert.deepEqual(server.topics(), [['T', 'U']]);
});

test('a master that has withdrawn registers nothing until it returns, and then all topics', async () => {
  const { clock, registration, servers, topics } = harness();
  const server = servers['n:1']!;
  await registration.start();
  server.codes();
  registration.setWithdrawn(true);
  await settle();
  topics.put('V');
  await registration.registerTopics(['V']);
  await registration.registerAll();
  clock.advance(60_000);
  await settle();
  assert.deepEqual([server.codes(), registration.knownAt()], [[RequestCode.UNREGISTER_BROKER], []]);
  registration.setWithdrawn(false);
  await settle();
  assert.deepEqual([server.topics(), registration.knownAt()], [[['T', 'U', 'V']], ['n:1']]);
});
