// The servers here are scripted, and answer as Java's do. So all that is found is found by RocketMQ's own requests.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { AdminRequests } from '../../client/index.ts';
import { BUILD, type ErrorDetail, FakeClock, GantryError, withDetail } from '../../common/index.ts';
import { type Invoke, RequestCode } from '../../remoting/index.ts';
import { diagnoseCluster } from './diagnose-cluster.ts';
import { groupFindings } from './group-checks.ts';
import { differingSettings } from './setting-checks.ts';
import { type MemberState, type Survey, surveyCluster } from './survey.ts';

const A = 'a:10911';
const B = 'b:10911';
const C = 'c:10911';
const CONTROLLERS = ['x:9878', 'y:9878', 'z:9878'];
const CONTROLLED = {
  enableControllerMode: 'true',
  controllerAddr: CONTROLLERS.join(';'),
  allAckInSyncStateSet: 'true',
};
const LEDGER = { enableDLegerCommitLog: 'true', dLegerPeers: 'na-a:40911;nb-b:40911;nc-c:40911' };

/** A healthy group of three, until a test changes something. */
class Scripted {
  down: string[] = [];
  /** These servers run, but a request fails for this reason. */
  hidden: Record<string, ErrorDetail> = {};
  masters = [A];
  /** What the name server lists, by broker id. */
  routed: Record<number, string> = { 0: A, 1: B, 2: C };
  lost: object[] = [];
  inSync = [A, B, C];
  notInSync: string[] = [];
  stopped: object[] = [];
  logBegins: Record<string, number> = {};
  firstMs = -1;
  /** These members answer with a report, as Gantry does. */
  reports: Record<string, () => object> = {};
  logEnds: Record<string, number> = {};
  settings: Record<string, string>;

  constructor(settings: Record<string, string>) {
    this.settings = settings;
  }

  kill(address: string): void {
    this.down.push(address);
    this.routed = Object.fromEntries(Object.entries(this.routed).filter(([, one]) => one !== address));
  }

  async survey(): Promise<Survey> {
    const clock = new FakeClock();
    const requests = new AdminRequests(this.#invoke);
    const survey = surveyCluster({ requests, clock, start: { nameServers: ['n:9876', 'm:9876'] } });
    while ((await Promise.race([survey, setImmediate()])) === undefined) clock.advance(250);
    return await survey;
  }

  /** Subject and id of each finding, but for the one that every Java broker gets. */
  async findings(): Promise<string[]> {
    return diagnoseCluster(await this.survey()).flatMap(({ subject, findings }) =>
      findings.filter(({ text }) => !text.includes('it is RocketMQ')).map(({ id }) => `${subject}: ${id}`),
    );
  }

  readonly #invoke: Invoke = async (address, code, fields) => {
    if (this.down.includes(address)) {
      throw new GantryError('REMOTING_CONNECT', `cannot connect to ${address}: ECONNREFUSED`);
    }
    if (address in this.hidden) {
      throw withDetail(new GantryError('REMOTING_CONNECT', `cannot connect to ${address}`), this.hidden[address]);
    }
    const up = CONTROLLERS.filter((one) => !this.down.includes(one));
    const leader = up.length > 1 ? up[0]! : '';
    const ext = {
      isLeader: `${address === leader}`,
      controllerLeaderAddress: leader,
      peers: CONTROLLERS.map((one, n) => `n${n}:${one};`).join(''),
    };
    const body = (fields?.['gantryReport'] && this.reports[address]?.()) || this.#body(address, code);
    return {
      code: 0,
      remark: undefined,
      version: 0,
      ext,
      body: Buffer.from(typeof body === 'string' ? body : JSON.stringify(body)),
    };
  };

  #body(address: string, code: number): object | string {
    const replicas = (addresses: string[]) =>
      addresses.map((one) => ({ brokerAddress: one, alive: !this.down.includes(one) }));
    const brokerRole = this.masters.includes(address) ? 'SYNC_MASTER' : 'SLAVE';
    const settings = { brokerName: 'g', brokerRole, dLegerSelfId: `n${address[0]}`, ...this.settings };
    const set = {
      masterAddress: A,
      inSyncReplicas: replicas(this.inSync),
      notInSyncReplicas: replicas(this.notInSync),
    };
    switch (code) {
      case RequestCode.GET_BROKER_CLUSTER_INFO:
        return {
          brokerAddrTable: { g: { cluster: 'c', brokerName: 'g', brokerAddrs: this.routed } },
          gantryLostBrokers: this.lost,
          gantryStoppedBrokers: this.stopped,
        };
      case RequestCode.GET_BROKER_CONFIG:
      case RequestCode.GET_NAMESRV_CONFIG:
        return Object.entries(settings)
          .map((pair) => `${pair.join('=')}\n`)
          .join('');
      case RequestCode.GET_BROKER_RUNTIME_INFO:
        return {
          table: {
            commitLogMinOffset: `${this.logBegins[address] ?? 0}`,
            earliestMessageTimeStamp: `${this.firstMs}`,
            commitLogMaxOffset: `${this.logEnds[address] ?? 100}`,
          },
        };
      case RequestCode.CONTROLLER_GET_SYNC_STATE_DATA:
        return { replicasInfoTable: this.inSync.length === 0 ? {} : { g: set } };
      default:
        return {};
    }
  }
}

const GROUP = 'broker group g';
const STATES: Array<[string, Record<string, string>, (cluster: Scripted) => unknown, string[]]> = [
  ['a whole group under controllers', CONTROLLED, () => {}, []],
  ['a whole DLedger group', LEDGER, () => {}, []],
  ['a slave that has only the last file', {}, (c) => (c.logBegins[B] = 50), [`g at ${B}: replica-incomplete`]],
  ['a leader that lacks old messages', LEDGER, (c) => (c.logBegins[A] = 50), [`g at ${A}: replica-incomplete`]],
  [
    'old messages that only one follower has',
    LEDGER,
    (c) => (c.logBegins = { [A]: 50, [B]: 50 }),
    [A, B].map((one) => `g at ${one}: replica-incomplete`),
  ],
  [
    'a master that lacks only expired messages',
    { fileReservedTime: '72' },
    (c) => Object.assign(c, { logBegins: { [A]: 50 }, firstMs: new FakeClock().now() - 73 * 3_600_000 }),
    [],
  ],
  [
    'members that keep to their limit of bytes',
    { gantryLocalReservedBytes: '50' },
    (c) => (c.logBegins = { [A]: 50, [B]: 50 }),
    [],
  ],
  [
    'a slave that lacks only expired messages',
    { fileReservedTime: '72' },
    (c) => Object.assign(c, { logBegins: { [B]: 50 }, firstMs: new FakeClock().now() - 73 * 3_600_000 }),
    [],
  ],
  [
    'a slave that lacks messages which are about to expire',
    { fileReservedTime: '72' },
    (c) => Object.assign(c, { logBegins: { [B]: 50 }, firstMs: new FakeClock().now() - 71 * 3_600_000 }),
    [`g at ${B}: replica-incomplete`],
  ],
  [
    'an empty master that was started before its slaves',
    {},
    (c) => {
      Object.assign(c.logEnds, { [A]: 0 });
      Object.assign(c.logBegins, { [B]: 50, [C]: 50 });
    },
    [`g at ${A}: master-behind-slave`, `g at ${A}: master-behind-slave`],
  ],
  [
    'a group that was stopped',
    {},
    (c) => c.stopped.push({ brokerName: 'h' }, { brokerName: 'g' }),
    ['stopped brokers: group-stopped'],
  ],
  ['a dead DLedger member', LEDGER, (c) => c.kill(C), [`${GROUP}: member-missing`]],
  ['a DLedger group of two', { ...LEDGER, dLegerPeers: 'na-a:1;nb-b:1' }, (c) => c.kill(C), [`${GROUP}: no-spare`]],
  ['fewer members than totalReplicas', { totalReplicas: '3' }, (c) => c.kill(B), [`${GROUP}: member-missing`]],
  ['a dead replica that only the controller names', CONTROLLED, (c) => c.kill(C), [`g at ${C}: member-missing`]],
  ['a dead master', {}, (c) => c.kill(A), [`${GROUP}: group-without-master`]],
  ['one dead controller', CONTROLLED, (c) => c.down.push('x:9878'), ['controllers of g: member-missing']],
  [
    'a lone controller that is dead',
    { ...CONTROLLED, controllerAddr: 'x:9878' },
    (c) => c.down.push('x:9878'),
    ['controllers of g: no-controller', 'controllers of g: member-missing'],
  ],
  [
    'a dead controller that the brokers do not name',
    { ...CONTROLLED, controllerAddr: 'x:9878' },
    (c) => c.down.push('z:9878'),
    ['controllers of g: member-missing'],
  ],
  ['a replica out of sync', CONTROLLED, (c) => c.notInSync.push(c.inSync.pop()!), [`${GROUP}: not-in-sync`]],
  [
    'a controller that has forgotten the group',
    CONTROLLED,
    (c) => c.inSync.splice(0),
    [A, B, C].map(() => `${GROUP}: unknown-to-controller`),
  ],
  [
    'a slave whose log stands still',
    LEDGER,
    (c) => Object.assign(c.logEnds, { [B]: 40 }),
    [`g at ${B}: replica-behind`],
  ],
  [
    'a deposed leader that the routes still name',
    LEDGER,
    (c) => c.masters.splice(0, 1, B),
    [0, 1, 2, 3].map(() => `${GROUP}: wrong-route`),
  ],
  ['a dead name server', {}, (c) => c.down.push('m:9876'), ['name servers: member-missing']],
  [
    'another group that is lost as a whole',
    {},
    (c) => [c.down.push('d:10911'), c.lost.push({ cluster: 'c', brokerName: 'h', address: 'd:10911' })],
    ['h at d:10911: member-missing'],
  ],
  [
    'name servers that take changes from anybody',
    { authenticationEnabled: 'true', gantrySignatureRequired: 'false' },
    () => {},
    ['name servers: unsigned-changes', 'name servers: unsigned-changes'],
  ],
];

for (const [name, settings, change, expected] of STATES) {
  test(`the diagnosis of ${name}`, async () => {
    const cluster = new Scripted(settings);
    change(cluster);
    assert.deepEqual(await cluster.findings(), expected);
  });
}

test('the diagnosis of two masters', async () => {
  const cluster = new Scripted(LEDGER);
  cluster.masters.push(B);
  assert.ok((await cluster.findings()).includes(`${GROUP}: two-masters`));
});

test('a member that waits for an election, as after a restore, is not expected in the routes', async () => {
  const cluster = new Scripted(CONTROLLED);
  delete cluster.routed[2];
  assert.ok((await cluster.findings()).includes(`${GROUP}: wrong-route`));
  cluster.masters = [];
  cluster.routed = { 1: B };
  assert.deepEqual(await cluster.findings(), [`${GROUP}: group-without-master`]);
});

test('an election by hand is advised only if an unlimited wait has a member without its snapshot', async () => {
  const advises = async (gantryElectionWaitMillis: string, hasSnapshot: boolean): Promise<boolean> => {
    const cluster = new Scripted({ ...CONTROLLED, gantryElectionWaitMillis });
    cluster.masters = [];
    const survey = await cluster.survey();
    const report = { broker: { replication: { hasSnapshot } }, findings: [] as unknown };
    const members = survey.members.map((one, n) => (n === 1 ? ({ ...one, report } as MemberState) : one));
    const { advice } = groupFindings(survey, members).find(({ id }) => id === 'group-without-master')!;
    return advice.includes('gantry replicas elect');
  };
  assert.deepEqual(
    [await advises('-1', false), await advises('-1', true), await advises('20000', false)],
    [true, false, false],
  );
});

test('a follower gets a moment to find its new leader, but not for ever', async () => {
  const isConnectedAfter = async (reports: number): Promise<boolean | undefined> => {
    const cluster = new Scripted(LEDGER);
    cluster.reports[B] = () => {
      const replication = { role: 'SLAVE', master: { connected: reports-- <= 0 } };
      return { broker: { address: B, build: BUILD, network: { nameServers: [] }, replication } };
    };
    const { members } = await cluster.survey();
    return members.find(({ address }) => address === B)?.report?.broker.replication.master?.connected;
  };
  assert.deepEqual([await isConnectedAfter(2), await isConnectedAfter(Infinity)], [true, false]);
});

test('a broker of too old a release is not taken for one that is down', async () => {
  const cluster = new Scripted(CONTROLLED);
  for (const address of [A, B]) {
    cluster.reports[address] = () => ({ broker: { build: { version: '0.11.0', storeFormat: 11 } } });
  }
  const found = diagnoseCluster(await cluster.survey()).flatMap(({ findings }) => findings);
  const own = found.filter(({ text }) => text.includes('runs Gantry 0.11.0'));
  assert.equal(own.length, 2);
  for (const { advice } of own) assert.match(advice!, /upgrade\.md/);
  assert.ok(!found.some(({ id }) => id === 'no-master' || id === 'member-missing'), JSON.stringify(found));
});

test('a live setting that only a Java master has is named before a failover changes it', async () => {
  const survey = await new Scripted(CONTROLLED).survey();
  const chosen = { fileReservedTime: '168', transactionCheckMax: '30', syncFlushTimeout: '5000', regionId: 'north' };
  const usual = { fileReservedTime: '72', transactionCheckMax: '15', syncFlushTimeout: '5000.0', regionId: 'south' };
  const members = survey.members.map((one) => ({
    ...one,
    settings: new Map(Object.entries(one.isMaster ? chosen : usual)),
  }));
  const found = groupFindings(survey, members).filter(({ id }) => id === 'live-settings-differ');
  assert.deepEqual(found.map(({ figures, severity }) => `${severity} ${figures['setting']}`).sort(), [
    'note transactionCheckMax',
    'warning fileReservedTime',
  ]);
});

test('a SYNC_MASTER that waits for one slave by default does not differ from that slave', async () => {
  const survey = await new Scripted(CONTROLLED).survey();
  // Only Gantry's brokers have a report.
  const report = { broker: { address: A } } as NonNullable<(typeof survey.members)[number]['report']>;
  const differ = (ofMaster: string, ofSlave: string): boolean => {
    const members = survey.members.map((one, at) => {
      const [brokerRole, inSyncReplicas] = at === 0 ? ['SYNC_MASTER', ofMaster] : ['SLAVE', ofSlave];
      return { ...one, report, settings: new Map(Object.entries({ brokerRole, inSyncReplicas })) };
    });
    return [...differingSettings(members)].length > 0;
  };
  assert.deepEqual([differ('2', '1'), differ('2', '2'), differ('3', '1')], [false, false, true]);
});

test('two brokers with one address are both named, once for all name servers', async () => {
  const survey = await new Scripted(CONTROLLED).survey();
  const first = { clusterName: 'c', brokerName: 'broker-a', brokerAddr: A, brokerId: 0, from: '10.0.0.1:5000' };
  const conflicts = [
    { kind: 'address', first, second: { ...first, brokerName: 'broker-b' }, isRefused: true } as const,
  ];
  const nameServers = survey.nameServers.map((one) => ({ ...one, routes: { ...one.routes!, conflicts } }));
  const found = diagnoseCluster({ ...survey, nameServers }).flatMap(({ findings }) => findings);
  const texts = found.flatMap(({ id, text }) => (id === 'identity-taken' ? text : []));
  assert.equal(texts.length, 1);
  assert.match(
    texts[0]!,
    /broker-a .* and broker-b .* claim the address a:10911\. The second broker's registration is refused/,
  );
});

test('servers that cannot be asked from here are not taken for absent', async () => {
  for (const [reason, state] of [
    ['connect-timeout', 'unreachable'],
    ['tls-timeout', 'slow'],
    ['tls-failed', 'refusing'],
  ] as const) {
    const cluster = new Scripted(CONTROLLED);
    for (const address of [...CONTROLLERS, 'm:9876']) cluster.hidden[address] = reason;
    const findings = diagnoseCluster(await cluster.survey()).flatMap((one) => one.findings);
    const missing = findings.filter(({ id }) => id === 'member-missing');
    assert.deepEqual(
      missing.map(({ figures }) => figures['state']),
      [state, state, state, state],
    );
    assert.ok(
      findings.some(({ text }) => text.includes('unknown whether the controllers could replace a failed master')),
    );
    assert.deepEqual(
      findings.filter(({ advice, id }) => id === 'no-controller' || advice.includes('Start')),
      [],
    );
  }
});

test('a master that refuses the survey is not taken for missing', async () => {
  const cluster = new Scripted(CONTROLLED);
  for (const address of [A, B, C, ...CONTROLLERS]) cluster.hidden[address] = 'tls-failed';
  const isMissing = async () => (await cluster.findings()).some((one) => one.includes('group-without-master'));
  assert.equal(await isMissing(), false);
  cluster.routed = { 1: B, 2: C };
  assert.equal(await isMissing(), true);
});

test('controllers have no leader if too few of them are left that could follow one', async () => {
  const cluster = new Scripted(CONTROLLED);
  cluster.down.push('x:9878', 'y:9878');
  cluster.hidden['z:9878'] = 'connect-timeout';
  assert.ok((await cluster.findings()).includes('controllers of g: no-controller'));
});

test('the former address of a replica is not reported, although a name server remembers it', async () => {
  const cluster = new Scripted(CONTROLLED);
  cluster.kill('old:10911');
  const [{ cluster: name, brokerName }] = (await cluster.survey()).members as [MemberState];
  cluster.lost = [{ cluster: name, brokerName, address: 'old:10911' }];
  assert.deepEqual(await cluster.findings(), []);
  cluster.down.push(...CONTROLLERS);
  assert.ok((await cluster.findings()).includes(`${brokerName} at old:10911: member-missing`));
});

test('a group without a master names the members that have every acknowledged message, if none of them is heard', async () => {
  const adviceWith = async (alive: boolean): Promise<string> => {
    const cluster = new Scripted(CONTROLLED);
    cluster.masters = [];
    cluster.kill(A);
    const survey = await cluster.survey();
    const notInSyncReplicas = [
      { brokerId: 2, brokerAddress: B, alive: true },
      { brokerId: 3, brokerAddress: C, alive },
    ];
    const g = {
      gantryEligible: [3],
      inSyncReplicas: [{ brokerId: 1, brokerAddress: A, alive: false }],
      notInSyncReplicas,
    };
    const controllers = survey.controllers.map((group) => ({ ...group, sets: { g } }));
    const findings = groupFindings({ ...survey, controllers }, survey.members);
    return findings.find(({ id }) => id === 'group-without-master')!.advice;
  };
  assert.ok((await adviceWith(false)).includes(`must hear from ${A} or ${C} again`));
  assert.doesNotMatch(await adviceWith(true), /must hear from/);
  assert.match(await adviceWith(true), /messages that only those replicas had are then lost/);
});

test("a Java member is named beside one of Gantry's, but not among its own kind", async () => {
  const survey = await new Scripted(CONTROLLED).survey();
  const named = (members: readonly MemberState[]) =>
    groupFindings(survey, members).find(({ id }) => id === 'member-copies-less')?.figures;
  const report = { broker: { replication: { hasSnapshot: true } }, findings: [] as unknown };
  assert.equal(named(survey.members), undefined);
  assert.deepEqual(
    named(survey.members.map((one) => (one.address === B ? one : ({ ...one, report } as MemberState)))),
    { addresses: B },
  );
});

test('a value that gives up messages is named if only some members have it written', async () => {
  const survey = await new Scripted(CONTROLLED).survey();
  const report = { broker: { address: A } } as NonNullable<(typeof survey.members)[number]['report']>;
  const differ = (key: string, value: string, ofOthers: string[] | undefined): string[] => {
    const members = survey.members.map((one, at) => {
      const written = at === 0 ? [key] : ofOthers;
      return { ...one, report, settings: new Map([[key, value]]), written: written && new Set(written) };
    });
    return [...differingSettings(members)].map(({ id, severity }) => `${severity} ${id}`);
  };
  const lossy = { fileReservedTime: '72', cleanFileForciblyEnable: 'true', transactionCheckMax: '15' };
  for (const [key, value] of Object.entries(lossy)) {
    assert.deepEqual(differ(key, value, []), ['warning live-settings-differ']);
    assert.deepEqual([differ(key, value, [key]), differ(key, value, undefined)], [[], []]);
  }
  const harmless = { cleanFileForciblyEnable: 'false', gantryBucketReservedHours: '168', traceOn: 'true' };
  for (const [key, value] of Object.entries(harmless)) assert.deepEqual(differ(key, value, []), []);
});
