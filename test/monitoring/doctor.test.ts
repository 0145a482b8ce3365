// Faults, each seeded in a running broker, and what `gantry doctor` says about them.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Broker, type BrokerOptions, type Finding } from '../../src/broker/index.ts';
import { FakeClock, silentLogger, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { MemoryFileSystem } from '../../src/io/index.ts';
import { type ExtFields, RemotingClient, RemotingServer, RequestCode } from '../../src/remoting/index.ts';
import { PutRequest, PutResult } from '../../src/store/index.ts';
import { sendFields } from '../e2e/wire-peer.ts';
import { Gantry } from './gantry.ts';

const HOST = '127.0.0.1';
const KIB = 1024;
const STORE = {
  storePathRootDir: '/store',
  mappedFileSizeCommitLog: 512 * KIB,
  mappedFileSizeConsumeQueue: 2000,
  maxHashSlotNum: 100,
  maxIndexNum: 400,
};

/** A broker on a disk in memory, whose clock stands still while the doctor looks. */
class Patient {
  readonly clock = new FakeClock();
  readonly disk = new MemoryFileSystem({ clock: this.clock, directories: ['/store'] });
  readonly #client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  broker!: Broker;

  constructor(t: TestContext) {
    t.after(() => this.#client.close().then(() => this.stop()));
  }

  async start(store: Partial<BrokerOptions['storeConfig']> = {}, more: Partial<BrokerOptions> = {}): Promise<this> {
    const deps = { fs: this.disk, clock: this.clock, memoryBytes: 1024 * KIB };
    this.broker = await Broker.start({
      config: { brokerIP1: HOST, listenPort: 0 },
      storeConfig: { ...STORE, ...store },
      host: HOST,
      deps,
      ...more,
    });
    return this;
  }

  async stop(): Promise<void> {
    let isStopped = false;
    const stopping = this.broker.stop().finally(() => {
      isStopped = true;
    });
    while (!isStopped) await this.pass(1);
    await stopping;
  }

  ask(code: number, fields: ExtFields, body: Uint8Array | null = null) {
    return this.#client.invoke(`${HOST}:${this.broker.port}`, code, fields, body, 60_000);
  }

  async send(count: number, properties = '', bytes = 10): Promise<void> {
    const fields = sendFields('T', {
      g: this.clock.now(),
      i: properties.replaceAll('=', '\x01').replaceAll(',', '\x02'),
    }) as ExtFields;
    for (let i = 0; i < count; i++) await this.ask(RequestCode.SEND_MESSAGE_V2, fields, new Uint8Array(bytes));
    await this.pass(1);
  }

  /** Pulls one message for the group G, and commits the offset before it. */
  pull(offset: number) {
    const place = { consumerGroup: 'G', topic: 'T', queueId: 0, queueOffset: offset, commitOffset: offset };
    return this.ask(RequestCode.PULL_MESSAGE, {
      ...place,
      maxMsgNums: 1,
      sysFlag: 5,
      suspendTimeoutMillis: 0,
      subscription: '*',
      subVersion: 0,
    });
  }

  async pass(seconds: number): Promise<void> {
    for (let i = 0; i < 2 * seconds; i++) {
      this.clock.advance(500);
      for (let turn = 0; turn < 8; turn++) await setImmediate();
    }
  }

  doctor(options: string, exitCode: number): Promise<string> {
    const address = `${HOST}:${this.broker.port}`;
    return new Gantry(address).run(`doctor -b ${address}${options}`, exitCode);
  }

  /** The doctor names this fault, and no other. */
  async has(id: string, text: RegExp, exitCode = 1): Promise<void> {
    const [{ findings }] = JSON.parse(await this.doctor(' --json', exitCode)) as [{ findings: Finding[] }];
    assert.deepEqual(
      findings.map((finding) => finding.id),
      [id],
    );
    assert.match(findings[0]!.text, text);
  }
}

test('a broker with messages that wait as they should is healthy', async (t) => {
  const patient = await new Patient(t).start();
  for (const properties of ['KEYS=a,', 'DELAY=1,', 'DELAY=18,', 'TIMER_DELAY_SEC=900,']) {
    await patient.send(1, properties);
  }
  await patient.pass(70);
  await patient.pull(2);
  await patient.send(1, 'TRAN_MSG=true,PGROUP=P,');
  assert.match(await patient.doctor('', 0), /^\S+ at \S+: healthy\n {2}Gantry \S+ \(commit .*\)\n$/);
});

test('a sync that hangs, and then was slow', async (t) => {
  // No send notices it in this mode.
  const patient = await new Patient(t).start({ flushDiskType: 'ASYNC_FLUSH' });
  await patient.send(1);
  const hold = patient.disk.hold('sync', 'commitlog');
  await patient.send(1, '', 64 * KIB);
  await patient.pass(20);
  await patient
    .has('slow-sync', /^Flushing of the CommitLog is stalled, with 64.\d KiB not yet on disk/)
    .finally(() => hold.end());
  await patient.has('slow-sync', /CommitLog is slow/);
  await patient.pass(70);
  await patient.doctor('', 0);
});

for (const [target, path] of [
  ['ConsumeQueues', '/consumequeue/'],
  ['IndexFile', '/index/'],
] as const) {
  test(`dispatch that cannot write to ${path}`, async (t) => {
    const patient = await new Patient(t).start();
    const fault = patient.disk.fail({ operation: 'write', path, times: Infinity });
    await patient.send(3, 'KEYS=a,');
    await patient.pass(70);
    await patient
      .has('dispatch-behind', new RegExp(`^Dispatch to the ${target} is not reaching the disk.*${path}`))
      .finally(() => fault.clear());
    await patient.pass(70);
    await patient.doctor('', 0);
  });
}

test('a disk that is nearly full', async (t) => {
  const patient = await new Patient(t).start();
  patient.disk.reportedUsedFraction = 0.82;
  assert.match(
    await patient.doctor('', 1),
    /1 problem\n +Gantry .*\n +warning +The disk is 82% full.*\n.*gantryKeepConsumedHours/,
  );
});

test('sends that are refused after a failed write', async (t) => {
  const patient = await new Patient(t).start();
  await patient.send(1);
  const fault = patient.disk.fail({ operation: 'write', path: /commitlog|probe/, times: Infinity });
  await patient.send(1);
  await patient.has('sends-refused', /refuses sends.*commitlog/).finally(() => fault.clear());
});

test("only sends of clients count as refused, and not the puts of the broker's own services", async (t) => {
  const patient = await new Patient(t).start();
  const { store } = patient.broker.internals;
  await patient.send(1);
  const role = store.config.brokerRole;
  const asSlave = async (act: () => unknown): Promise<void> => {
    Object.assign(store.config, { brokerRole: 'SLAVE' });
    await act();
    Object.assign(store.config, { brokerRole: role });
  };
  await asSlave(() => store.put(new PutRequest(), new PutResult()));
  assert.equal(store.refusals.get('slave'), 1);
  await patient.doctor('', 0);
  await asSlave(() => patient.send(1));
  await patient.has('sends-refused', /^1 send did not get SEND_OK .*: the broker was a slave\.$/);
});

test('a flush that times out is named, and not called a failed write', async (t) => {
  const patient = await new Patient(t).start({ flushDiskType: 'SYNC_FLUSH' });
  await patient.send(1);
  const hold = patient.disk.hold('sync', 'commitlog');
  const sent = patient.ask(RequestCode.SEND_MESSAGE_V2, sendFields('T', { i: '' }) as ExtFields, new Uint8Array(10));
  while (!patient.broker.internals.store.refusals.has('timedOut')) await patient.pass(1);
  await sent;
  hold.end();
  assert.match(await patient.doctor('', 1), /started: the flush to disk timed out \(FLUSH_DISK_TIMEOUT\)\./);
});

test('top names the busiest topics and clients', async (t) => {
  const patient = await new Patient(t).start();
  await patient.pass(11);
  await patient.send(20, '', 10 * KIB);
  await patient.pull(0);
  await patient.pass(10);
  const address = `${HOST}:${patient.broker.port}`;
  const screen = await new Gantry(address).run(`top -b ${address}`);
  assert.match(screen, /^BUSIEST TOPIC +IN +OUT\nT +[\d.]+\/s +0\.1\/s$/m);
  assert.match(screen, /^BUSIEST CLIENT +IN +OUT\n127.0.0.1:\d+, on \S+ +1\d\.\d KiB\/s +[\d.]+ (Ki)?B\/s$/m);
});

test('reads of messages that are too old for memory', async (t) => {
  const patient = await new Patient(t).start();
  await patient.send(12, '', 200 * KIB);
  for (let offset = 0; offset < 6; offset++) await patient.pull(offset);
  await patient.has('cold-reads', /such as G read 1.2 MiB/);
});

test('a delay level that was taken out of the settings', async (t) => {
  const patient = await new Patient(t).start();
  await patient.send(2, 'DELAY=17,');
  await patient.stop();
  await patient.start({ messageDelayLevel: '1s 5s' });
  await patient.has('delay-level-stuck', /level 17 holds back 2 messages: messageDelayLevel/);
});

test('a transaction whose producer is gone', async (t) => {
  const patient = await new Patient(t).start();
  await patient.send(1, 'TRAN_MSG=true,PGROUP=P,');
  await patient.pass(200);
  await patient.has('hanging-transactions', /on T has been open for 3 min .*no producer of P/);
});

test('a group without consumers', async (t) => {
  const patient = await new Patient(t).start();
  await patient.send(5);
  await patient.pull(1);
  await patient.pass(90);
  await patient.has('consumers-behind', /^G is 4 messages and 1 min 31 s behind in T: no consumer/);
});

test('a start that had to build the queues from a slow disk', async (t) => {
  const patient = await new Patient(t).start();
  await patient.send(5);
  await patient.stop();
  patient.disk.removeTree('/store/consumequeue');
  patient.disk.onOperation = (operation, path) => {
    if (operation !== 'read' || !path.includes('commitlog')) return;
    patient.disk.onOperation = undefined;
    patient.clock.advance(40_000);
  };
  await patient.start();
  await patient.has('long-restart', /took 40 s.*because .*queue/i, 0);
});

test('an expired file that cannot be deleted', async (t) => {
  const patient = await new Patient(t).start({ fileReservedTime: 0 });
  await patient.send(3, '', 200 * KIB);
  const fault = patient.disk.fail({ operation: 'remove', path: 'commitlog', times: Infinity });
  await patient.ask(RequestCode.DELETE_EXPIRED_COMMITLOG, {});
  await until(() => fault.hits > 0);
  await patient
    .has('files-not-deleted', /^Disk space is not being freed.*commitlog\/0{20}/)
    .finally(() => fault.clear());
  await patient.pass(150);
  await patient.doctor('', 0);
});

test('a key with the same hash as a frequent one', async (t) => {
  const patient = await new Patient(t).start();
  await patient.send(1, 'KEYS=Aa,');
  await patient.send(30, 'KEYS=BB,');
  await patient.ask(RequestCode.QUERY_MESSAGE, {
    topic: 'T',
    key: 'Aa',
    maxNum: 9,
    beginTimestamp: 0,
    endTimestamp: 2 ** 50,
  });
  await patient.has('key-strangers', /30 of the 31 records/);
});

test('an advertised address at which another server listens', async (t) => {
  const other = new RemotingServer({ clock: systemClock, logger: silentLogger });
  t.after(() => other.close(0));
  const advertisedPort = await other.listen(HOST, 0);
  const patient = await new Patient(t).start({}, { advertisedPort });
  await patient.has('wrong-address', new RegExp(`told to connect to ${HOST}:${advertisedPort}`));
});

test('a master that lacks a slave, and a slave that has lost its master', async (t) => {
  const master = await new Patient(t).start({ brokerRole: 'SYNC_MASTER', inSyncReplicas: 2 }, { haPort: 0 });
  await master.pass(1);
  await master.has('replicas-missing', /needs 1 slave in sync, and the broker has 0/);
  const haMasterAddress = (await master.ask(RequestCode.EXCHANGE_BROKER_HA_INFO, {})).ext['masterHaAddress']!;
  const config = { brokerIP1: HOST, listenPort: 0, brokerId: 1 };
  const slave = await new Patient(t).start({ brokerRole: 'SLAVE', haMasterAddress }, { config, haPort: 0 });
  await until(() => slave.broker.ha!.isFollowing && master.broker.ha!.runtimeInfo().inSyncSlaveNums === 1);
  await Promise.all([master.doctor('', 0), slave.doctor('', 0)]);
  await master.stop();
  await until(() => !slave.broker.ha!.isFollowing);
  await slave.has('no-master', /This slave is not replicating the CommitLog/);
});

/** A heartbeat of a consumer of the group G that subscribes to T. */
function heartbeat(patient: Patient, fields: ExtFields = {}) {
  const subscriptionDataSet = [{ topic: 'T', subString: '*', subVersion: 1, expressionType: 'TAG' }];
  const consumer = {
    groupName: 'G',
    consumeType: 'CONSUME_PASSIVELY',
    messageModel: 'CLUSTERING',
    subscriptionDataSet,
  };
  return patient.ask(
    RequestCode.HEART_BEAT,
    fields,
    Buffer.from(JSON.stringify({ clientID: 'c', consumerDataSet: [consumer] })),
  );
}

test('a queue that a connected group subscribes to and never asks for', async (t) => {
  const patient = await new Patient(t).start();
  await patient.send(2);
  await heartbeat(patient);
  await patient.pass(35);
  await patient.has(
    'queues-not-read',
    /^No consumer of G asks for messages from queue 0 of T, where 2 messages waited/,
  );
  await patient.pull(0);
  await patient.doctor('', 0);
});

test('messages in a queue that takes sends and cannot be read', async (t) => {
  const patient = await new Patient(t).start();
  const topic = { topic: 'T', defaultTopic: 'TBW102', readQueueNums: 1, writeQueueNums: 2, perm: 6, order: false };
  await patient.ask(RequestCode.UPDATE_AND_CREATE_TOPIC, { ...topic, topicFilterType: 'SINGLE_TAG' });
  await patient.ask(RequestCode.SEND_MESSAGE_V2, sendFields('T', { e: 1 }) as ExtFields, new Uint8Array(1));
  await heartbeat(patient);
  await patient.pass(1);
  await patient.has('queues-not-readable', /^G cannot consume 1 message of T/);
});

test("a proxy's finding, or a namespace, stands for as long as heartbeats repeat it", async (t) => {
  const patient = await new Patient(t).start();
  const finding = { id: 'namespace-ignored', severity: 'warning', text: 'It separates nothing.', advice: 'Rename.' };
  for (const gantryFindings of ['{', '[null, {"text": 1}]', JSON.stringify([finding])]) {
    assert.equal((await heartbeat(patient, { gantryFindings })).code, 0);
  }
  await patient.has('proxy-reports', /^The proxy at 127.0.0.1 reports: It separates nothing\.$/);
  await patient.pass(91);
  await heartbeat(patient, { ns: 'shop' });
  await patient.has('namespace-ignored', /"shop", but namespaces provide no isolation/);
});
