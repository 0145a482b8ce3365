import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  CollectingLogger,
  FakeClock,
  NO_FAIL_STOP,
  noHistory,
  onlyLogging,
  StandingFindings,
} from '../../../common/index.ts';
import { until } from '../../../common/until.test.support.ts';
import { MemoryFileSystem, readWhole, writeWhole } from '../../../io/index.ts';
import { type JsonObject, parseJson, toJsonBytes } from '../../../remoting/index.ts';
import { type BrokerConfig, defaultBrokerConfig } from '../../base/broker-config.ts';
import { defaultGroupConfig, type GroupRetryPolicy } from './subscription-group-config.ts';
import { FORBIDDEN_READ, SubscriptionGroupManager } from './subscription-group-manager.ts';

function manager(
  config: Partial<BrokerConfig> = {},
  fs = new MemoryFileSystem({ directories: ['/config'] }),
): { fs: MemoryFileSystem; groups: SubscriptionGroupManager } {
  const deps = { fs, clock: new FakeClock(), ...onlyLogging(new CollectingLogger()), folder: '/config' };
  return { fs, groups: new SubscriptionGroupManager(deps, { ...defaultBrokerConfig(), ...config }) };
}

test('what consumes creates its group, what asks does not', () => {
  const { groups } = manager();
  assert.equal(groups.find('G'), undefined);
  assert.equal(groups.findOrCreate('G')!.retryMaxTimes, 16);
  assert.equal(groups.find('G')!.groupName, 'G');
  assert.equal(groups.findOrCreate('bad group!'), undefined);
  assert.equal(groups.findOrCreate('g'.repeat(121)), undefined);
});

test('with autoCreateSubscriptionGroup off only system groups are created', () => {
  const { groups } = manager({ autoCreateSubscriptionGroup: false });
  assert.equal(groups.findOrCreate('G'), undefined);
  assert.equal(groups.findOrCreate('CID_RMQ_SYS_REVIVE_GROUP')!.groupName, 'CID_RMQ_SYS_REVIVE_GROUP');
  assert.equal(
    manager({ autoCreateSubscriptionGroup: false, enableCreateSysGroup: false }).groups.findOrCreate('CID_RMQ_SYS_X'),
    undefined,
  );
});

test('forbidden topics last over a restart and end one by one', async () => {
  const { groups, fs } = manager();
  groups.setForbidden('G', 'T', FORBIDDEN_READ, true);
  groups.setForbidden('G', 'U', FORBIDDEN_READ, true);
  groups.setForbidden('G', 'T', FORBIDDEN_READ, false);
  await groups.saved();
  const again = manager({}, fs).groups;
  again.load();
  assert.equal(again.isForbidden('G', 'T', FORBIDDEN_READ), false);
  assert.equal(again.isForbidden('G', 'U', FORBIDDEN_READ), true);
  assert.equal(again.isForbidden('G', 'U', 1), false);
});

test('deleting a group that does not exist ends its forbidden topics for good', async () => {
  const { groups, fs } = manager();
  groups.setForbidden('G', 'T', FORBIDDEN_READ, true);
  await groups.saved();
  assert.equal(groups.delete('G'), false);
  await groups.saved();
  const again = manager({}, fs).groups;
  again.load();
  assert.equal(again.isForbidden('G', 'T', FORBIDDEN_READ), false);
});

test('retry policies of a group last over a restart, in the form in which RocketMQ reads and writes them', async () => {
  const { groups, fs } = manager();
  const policies: Record<string, GroupRetryPolicy> = {
    E: { type: 'EXPONENTIAL', exponential: { initial: 1000, max: 60_000, multiplier: 3 } },
    C: { type: 'CUSTOMIZED', customizedNext: [1000, 2000, 3_600_000] },
    D: { type: 'CUSTOMIZED' },
  };
  groups.update(
    Object.entries(policies).map(([name, groupRetryPolicy]) => ({ ...defaultGroupConfig(name), groupRetryPolicy })),
  );
  await groups.saved();
  const text = Buffer.from(readWhole(fs, '/config/subscriptionGroup.json')!).toString();
  for (const [name, wanted] of [
    ['E', '{"exponentialRetryPolicy":{"initial":1000,"max":60000,"multiplier":3},"type":"EXPONENTIAL"}'],
    ['C', '{"customizedRetryPolicy":{"next":[1000,2000,3600000]},"type":"CUSTOMIZED"}'],
    ['D', '{"type":"CUSTOMIZED"}'],
  ] as const) {
    const group = (JSON.parse(text) as { subscriptionGroupTable: Record<string, { groupRetryPolicy: object }> })
      .subscriptionGroupTable[name]!;
    assert.equal(JSON.stringify(group.groupRetryPolicy), wanted);
  }
  const again = manager({}, fs).groups;
  again.load();
  for (const [name, policy] of Object.entries(policies)) assert.deepEqual(again.find(name)!.groupRetryPolicy, policy);
  writeWhole(fs, '/config/subscriptionGroup.json', text.replace('EXPONENTIAL', 'exponential'));
  const edited = manager({}, fs).groups;
  edited.load();
  assert.deepEqual(edited.find('E')!.groupRetryPolicy, policies['E']);
});

test('an update merges attributes, a deletion lasts', async () => {
  const { groups, fs } = manager();
  groups.update([{ ...defaultGroupConfig('G'), retryMaxTimes: 3, attributes: new Map([['+priority.factor', '7']]) }]);
  groups.update([{ ...defaultGroupConfig('G'), retryMaxTimes: 4, attributes: new Map() }]);
  assert.deepEqual([...groups.find('G')!.attributes], [['priority.factor', '7']]);
  assert.throws(
    () => groups.update([{ ...defaultGroupConfig('G'), attributes: new Map([['+priority.factor', '101']]) }]),
    { responseCode: 1 },
  );
  assert.equal(groups.find('G')!.retryMaxTimes, 4);
  await groups.saved();
  const again = manager({}, fs).groups;
  again.load();
  assert.equal(again.find('G')!.retryMaxTimes, 4);
  assert.ok(again.delete('G'));
  await again.saved();
  const third = manager({}, fs).groups;
  third.load();
  assert.equal(third.find('G'), undefined);
});

test('a consumer of a missing group, or of one whose name is too long, is named in the log', () => {
  const logger = new CollectingLogger();
  const deps = { fs: new MemoryFileSystem(), clock: new FakeClock(), ...onlyLogging(logger), folder: '/config' };
  const groups = new SubscriptionGroupManager(deps, { ...defaultBrokerConfig(), autoCreateSubscriptionGroup: false });
  for (const group of ['billing', 'g'.repeat(100_000)]) assert.equal(groups.findOrCreate(group), undefined);
  const [missing, tooLong] = logger.texts('warn');
  assert.match(missing!, /group billing get no messages: it does not exist.* "gantry groups create billing"/);
  assert.match(tooLong!, /group: g{255}, is longer than group max length: 120\. Give the group another name/);
});

test('the finding about a missing group ends when the group is copied from the master', () => {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const findings = new StandingFindings(logger, clock);
  const deps = {
    fs: new MemoryFileSystem(),
    clock,
    logger,
    findings,
    failStop: NO_FAIL_STOP,
    recordEvent: noHistory,
    folder: '/config',
  };
  const groups = new SubscriptionGroupManager(deps, { ...defaultBrokerConfig(), autoCreateSubscriptionGroup: false });
  groups.findOrCreate('G');
  assert.equal(findings.list().length, 1);
  const master = manager().groups;
  master.findOrCreate('G');
  groups.adoptEntry('G', parseJson(toJsonBytes(master.entry('G'))) as JsonObject);
  assert.deepEqual(findings.list(), []);
});

test('after a long save, the groups that clients create are saved together', async () => {
  const fs = new MemoryFileSystem({ directories: ['/config'] });
  const clock = new FakeClock();
  const deps = { fs, clock, ...onlyLogging(new CollectingLogger()), folder: '/config' };
  const groups = new SubscriptionGroupManager(deps, defaultBrokerConfig());
  for (let i = 0; i < 1000; i++) groups.findOrCreate(`old${i}`);
  await groups.saved();
  for (let i = 0; i < 20; i++) {
    groups.findOrCreate(`new${i}`);
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
  }
  assert.doesNotMatch(Buffer.from(readWhole(fs, groups.path)!).toString(), /new0/);
  clock.advance(500);
  await until(() => !groups.changed, { what: 'the save' });
  assert.match(Buffer.from(readWhole(fs, groups.path)!).toString(), /new19/);
});
