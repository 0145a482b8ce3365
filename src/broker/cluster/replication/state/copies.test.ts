// What a slave copies besides the log, and what that costs.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { readBrokerSettings } from '../../../../common/config/index.ts';
import {
  CollectingLogger,
  FakeClock,
  GantryError,
  onlyLogging,
  Rounds,
  StandingFindings,
  systemClock,
} from '../../../../common/index.ts';
import { MemoryFileSystem, readWhole, writeWhole } from '../../../../io/index.ts';
import { RequestCode, ResponseCode, TOPIC_PAGES } from '../../../../remoting/index.ts';
import { TimerLog } from '../../../../store/index.ts';
import { defaultBrokerConfig } from '../../../base/broker-config.ts';
import type { Broker } from '../../../broker.ts';
import { TimerSaving } from '../../../produce/timer/timer-saving.ts';
import { GROUP, Group, HOUR_MS, offsetOf, stored, TOPIC } from '../role/group.test.support.ts';
import { PeerBroker } from '../role/peer-broker.ts';
import { CopyStatus } from './copy-status.ts';

/** The names so long that the offsets of these groups take more than the 16 MiB of a frame. */
const MANY = Array.from({ length: 2200 }, (_, i) => `${'g'.repeat(8000)}${i}`);

async function pair(t: TestContext, slaveConfig = {}, conf?: string) {
  const group = new Group(
    t,
    conf === undefined ? undefined : readBrokerSettings({ file: { path: '/b.conf', text: conf } }),
  );
  const unsaved = { flushConsumerOffsetInterval: HOUR_MS };
  const master = await group.start(unsaved);
  for (let i = 0; i < 3; i++) await group.send(master);
  return { group, master, slave: await group.startSlave({ ...unsaved, ...slaveConfig }) };
}

/** Lets the master answer some requests with a code, as a Java master does for Gantry's own request. */
function refuse(master: Broker, answers: Record<number, number>): void {
  master.server.setGate((request, handle) => {
    const code = answers[request.code];
    if (code === undefined) handle(request);
    else request.respond(code, 'refused by the test');
  });
}

const AS_JAVA = { [RequestCode.GANTRY_GET_STATE_CHANGES]: ResponseCode.REQUEST_CODE_NOT_SUPPORTED };

for (const [kind, answers] of Object.entries({ Gantry: {}, Java: AS_JAVA })) {
  test(`more than 16 MiB of offsets come from a ${kind} master`, async (t) => {
    // A Java master sends an answer of any length.
    const conf = kind === 'Java' ? 'gantryMaxAnswerBytes=100000000' : undefined;
    const { group, master, slave } = await pair(t, { gantrySlaveSyncInterval: 500 }, conf);
    refuse(master, answers);
    for (const name of MANY) master.internals.offsets.commit('test', name, TOPIC, 0, 1);
    master.internals.offsets.commit('test', GROUP, TOPIC, 0, 2);
    await group.until(() => offsetOf(slave) === 2);
    assert.equal(slave.internals.offsets.groupsOf(TOPIC).length, MANY.length + 1);
    for (const { internals: context } of [master, slave]) context.offsets.removeTopic(TOPIC);
  });
}

test('an answer holds only what has changed, and everything again after one was missed', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  const { offsets, reach } = master.internals;
  const peer = new PeerBroker(reach.invoke, master.address);
  const size = { maxChars: 512 * 1024 };
  const ask = async (page: number) => {
    const changes = (await peer.changes(page, ['offsets'], false, size))!;
    const entries = Object.entries(changes['offsets']!).filter(([key]) => key.startsWith(`${TOPIC}@`));
    return [changes['page'], JSON.stringify(Object.fromEntries(entries))];
  };
  for (const name of ['a', 'b', 'c']) offsets.commit('test', name, TOPIC, 0, 1);
  assert.deepEqual(await ask(0), [0, '{"T@a":{"0":1},"T@b":{"0":1},"T@c":{"0":1}}']);
  assert.deepEqual(await ask(1), [1, '{}']);
  for (const offset of [2, 3]) offsets.commit('test', 'b', TOPIC, 0, offset);
  offsets.removeGroup('c');
  assert.deepEqual(await ask(2), [2, '{"T@b":{"0":3},"T@c":null}']);
  assert.deepEqual(await ask(2), [0, '{"T@a":{"0":1},"T@b":{"0":3}}']);

  for (const name of MANY.slice(0, 100)) offsets.commit('test', name, TOPIC, 0, 1);
  assert.equal((await peer.changes(1, ['offsets'], false, size))!['hasMore'], true);
  const { parts } = await master.internals.state.readFrom(peer);
  const all = Object.keys([...parts].find(([{ name }]) => name === 'offsets')![1].entries);
  assert.equal(all.filter((key) => key.startsWith(`${TOPIC}@`)).length, 102);
});

test('a slave drops the offsets that its master has lost or removed while they were apart', async (t) => {
  const { group, master, slave } = await pair(t);
  for (const name of [GROUP, 'gone']) master.internals.offsets.commit('test', name, TOPIC, 0, 1);
  await group.until(() => slave.internals.offsets.query('gone', TOPIC, 0) === 1);
  await slave.stop();
  master.internals.offsets.removeGroup('gone');
  const again = await group.startSlave({}, slave);
  await group.until(() => again.internals.offsets.query('gone', TOPIC, 0) === -1);
  assert.equal(offsetOf(again), 1);
});

test('progress does not wait for gantrySlaveSyncInterval, and a new master goes on with an ordered pop', async (t) => {
  const { group, master, slave } = await pair(t, { gantrySlaveSyncInterval: HOUR_MS });
  await slave.internals.role.synchronized();
  assert.equal(slave.internals.groups.has(GROUP), false);
  const queue = { consumerGroup: GROUP, topic: TOPIC, queueId: 0 };
  const pop = (broker: Broker) => {
    const wants = { maxMsgNums: 2, initMode: 0, order: true, invisibleTime: 10 * HOUR_MS };
    return group.ask(broker, RequestCode.POP_MESSAGE, { ...queue, ...wants, pollTime: 0, bornTime: Date.now() });
  };
  const { popTime, reviveQid } = (await pop(master)).ext;
  const ack = (broker: Broker, offset: number) => {
    const extraInfo = `0 ${popTime} ${10 * HOUR_MS} ${reviveQid} 0 broker-a 0 ${offset}`;
    return group.ask(broker, RequestCode.ACK_MESSAGE, { ...queue, offset, extraInfo });
  };
  await ack(master, 1);
  for (const wait of [{ DELAY: '1' }, { TIMER_DELAY_SEC: '3600' }]) await group.send(master, wait, 'Later');
  group.aheadMs += 1.5 * HOUR_MS;
  await group.until(() => stored(master, 'Later') === 2);
  master.internals.offsets.commit('test', 'last', TOPIC, 0, 1);
  await group.until(() => slave.internals.offsets.query('last', TOPIC, 0) === 1);
  assert.ok(slave.internals.groups.has(GROUP), 'a group arrives before its progress');
  assert.equal(
    slave.internals.offsets.starts.sinceMs(GROUP, TOPIC),
    master.internals.offsets.starts.sinceMs(GROUP, TOPIC),
  );

  await slave.internals.role.become({ brokerRole: 'ASYNC_MASTER', brokerId: 0 }, async () =>
    slave.ha!.setMaster(undefined),
  );
  assert.equal((await pop(slave)).body.length, 0);
  assert.equal((await ack(slave, 0)).code, ResponseCode.SUCCESS);
  assert.equal(offsetOf(slave), 2);
  for (const wait of [{ DELAY: '1' }, { TIMER_DELAY_SEC: '3600' }]) await group.send(slave, wait, 'Last');
  group.aheadMs += 1.5 * HOUR_MS;
  await group.until(() => stored(slave, 'Last') === 2);
  assert.equal(stored(slave, 'Later'), 2);
});

/** A copy of the disk as a kill would leave it, in the form that `Group.start` takes. */
function killed({ internals: { fs } }: Broker): Broker {
  const copy = new MemoryFileSystem({ clock: systemClock });
  const copyFolder = (folder: string): void => {
    copy.makeDirectory(folder);
    for (const path of fs.list(folder).map((name) => `${folder}/${name}`)) {
      if (fs.stat(path)!.isDirectory) copyFolder(path);
      else writeWhole(copy, path, readWhole(fs, path)!);
    }
  };
  copyFolder('/store');
  return { internals: { fs: copy } } as unknown as Broker;
}

test("after a crash a master goes on from its slave's progress, unless it has lost messages", async (t) => {
  const { group, master, slave } = await pair(t);
  await group.send(master, { DELAY: '1' }, 'Later');
  const earlier = killed(master);
  group.aheadMs += 1.5 * HOUR_MS;
  await group.until(() => stored(master, 'Later') === 1);
  master.internals.offsets.commit('test', GROUP, TOPIC, 0, 2);
  await group.until(() => offsetOf(slave) === 2 && slave.internals.schedule.offsets.of(1) === 1);
  const latest = killed(master);
  // The slave keeps its log as it is now.
  t.mock.method(slave.ha!, 'setMaster', () => {});
  await master.stop();

  const again = await group.start({}, {}, latest);
  assert.deepEqual([offsetOf(again), again.internals.schedule.offsets.of(1), stored(again, 'Later')], [2, 1, 1]);
  await again.stop();
  // Without this setting, the master would copy the lost messages back.
  const shorter = await group.start({}, { gantryUncleanElections: true }, earlier);
  assert.equal(offsetOf(shorter), -1);
  for (let i = 0; i < 5; i++) await group.send(shorter);
  assert.ok(shorter.internals.store.watermarks.wrote > slave.internals.store.watermarks.wrote);
  const different = killed(shorter);
  await shorter.stop();
  assert.equal(offsetOf(await group.start({}, {}, different)), -1);
});

test("a new copy saves the timer's progress before it is in sync, and a master takes it back after a crash", async (t) => {
  const group = new Group(t);
  const unsaved = { timerFlushIntervalMs: HOUR_MS };
  const master = await group.start(unsaved);
  await group.send(master, { TIMER_DELAY_SEC: '1' }, 'Later');
  await group.until(() => stored(master, 'Later') === 1);
  const slave = await group.startSlave(unsaved);
  await group.until(() => !slave.internals.state.lacksSnapshot);
  const ofMaster = killed(master);
  const ofSlave = killed(slave);
  t.mock.method(slave.ha!, 'setMaster', () => {});
  await master.stop();

  for (const [disk, config] of [
    [ofMaster, {}],
    [ofSlave, { brokerName: 'alone' }],
  ] as const) {
    const again = await group.start(config, {}, disk);
    await group.send(again, { TIMER_DELAY_SEC: '1' }, 'Next');
    await group.until(() => stored(again, 'Next') === 1);
    assert.equal(stored(again, 'Later'), 1);
    await again.stop();
  }
});

test("a new copy lacks its snapshot while it cannot save the timer's progress", async (t) => {
  const group = new Group(t);
  const master = await group.start({});
  await group.send(master, { TIMER_DELAY_SEC: '3600' }, 'Later');
  const flush = t.mock.method(TimerLog.prototype, 'flush', () => Promise.reject(new GantryError('IO', 'EIO')));
  const saves = t.mock.method(TimerSaving.prototype, 'saveNow');
  const { state } = (await group.start({ brokerId: 1 }, { brokerRole: 'SLAVE' })).internals;
  await group.until(() => saves.mock.callCount() > 1 || !state.lacksSnapshot);
  assert.ok(state.lacksSnapshot);
  flush.mock.restore();
  await group.until(() => !state.lacksSnapshot);
});

test('members that read a long timer at different times put it into the same intermediate slot', async (t) => {
  const group = new Group(t);
  const config = { timerRollWindowSlot: 7200 };
  const master = await group.start(config);
  await group.send(master, { TIMER_DELAY_SEC: '9000' }, 'Later');
  const { clock, timer } = master.internals;
  await group.until(() => timer.position!.queueOffset === 1);
  const hours = [0.9, 1.1, 3].map((count) => clock.now() + count * HOUR_MS);
  group.aheadMs += 0.75 * HOUR_MS;
  const late = (await group.startSlave(config)).internals.timer;
  await group.until(() => late.position!.queueOffset === 1);
  assert.deepEqual(timer.dueBefore(hours), [0, 1, 0]);
  assert.deepEqual(late.dueBefore(hours), [0, 1, 0]);
});

/** Sends a timer of 2.5 hours. The slave rolls it after one hour, and the master as its window says. */
async function withLongTimer(t: TestContext, timerRollWindowSlot: number) {
  const group = new Group(t);
  const master = await group.start({ timerRollWindowSlot });
  const slave = await group.startSlave({ timerRollWindowSlot: 7200 });
  await group.send(master, { TIMER_DELAY_SEC: '9000' }, 'Later');
  await group.until(() => slave.internals.timer.position!.queueOffset === 1);
  /** Returns the new time, once the master has reached it and the slave has been told. */
  const pass = async (hours: number): Promise<number> => {
    group.aheadMs += hours * HOUR_MS;
    const nowMs = master.internals.clock.now() - 1000;
    await group.until(() => master.internals.timer.position!.readMs >= nowMs);
    const since = systemClock.monotonic();
    await group.until(() => slave.internals.role.hasCopiedSince(since));
    return nowMs;
  };
  const failOver = async (): Promise<Broker> => {
    await Promise.all([slave.stop(), master.stop()]);
    group.aheadMs += 3 * HOUR_MS;
    const heir = await group.start({ brokerName: 'heir' }, {}, slave);
    await group.send(heir, { TIMER_DELAY_SEC: '1' }, 'Next');
    await group.until(() => stored(heir, 'Next') === 1);
    return heir;
  };
  return { group, slave, pass, failOver };
}

for (const [when, window] of Object.entries({ later: 8800, never: 20_000 })) {
  test(`a failover keeps a long timer that the master rolls ${when}, and the slave warns of repeats`, async (t) => {
    const { group, pass, failOver } = await withLongTimer(t, window);
    await pass(1.1);
    await group.until(() => JSON.stringify(group.logger.lines).includes('the master has not rolled the message'));
    assert.equal(stored(await failOver(), 'Later'), 1);
  });
}

for (const [when, window] of Object.entries({ earlier: 3000, 'in the same slot': 7200, later: 8800, never: 20_000 })) {
  test(`a slave catches up with a master that rolls a long timer ${when}`, async (t) => {
    const { group, slave, pass, failOver } = await withLongTimer(t, window);
    for (const hours of [0.9, 0.2]) await pass(hours);
    const nowMs = await pass(when === 'never' ? 1.5 : 0.2);
    await group.until(() => slave.internals.timer.position!.readMs >= nowMs);
    assert.equal(stored(await failOver(), 'Later'), 1);
  });
}

for (const kind of ['is new', 'was away'] as const) {
  test(`a slave that ${kind} takes each long timer once, however often it was rolled`, async (t) => {
    const group = new Group(t);
    const config = { timerRollWindowSlot: 7200 };
    const master = await group.start(config);
    const before = kind === 'is new' ? undefined : await group.startSlave(config);
    await before?.stop();
    // These need more than one read of the timer's queue.
    const count = 300;
    for (let i = 0; i < count; i++) await group.send(master, { TIMER_DELAY_SEC: '19000', UNIQ_KEY: `${i}` }, 'Later');
    const hasRead = (broker: Broker, rounds: number) =>
      group.until(() => broker.internals.timer.position!.queueOffset === rounds * count);
    for (const round of [1, 2]) {
      await hasRead(master, round);
      group.aheadMs += 2.1 * HOUR_MS;
    }
    await hasRead(master, 3);
    const slave = await group.startSlave(config, before);
    await hasRead(slave, 3);
    await Promise.all([slave.stop(), master.stop()]);
    group.aheadMs += 3 * HOUR_MS;
    const heir = await group.start({ brokerName: 'heir' }, {}, slave);
    await group.send(heir, { TIMER_DELAY_SEC: '1' }, 'Next');
    await group.until(() => stored(heir, 'Next') === 1);
    assert.equal(stored(heir, 'Later'), count);
  });
}

test('a table that a Java master refuses holds up no other, and is named', async (t) => {
  const { group, master, slave } = await pair(t);
  const { groups, offsets } = master.internals;
  refuse(master, { ...AS_JAVA, [RequestCode.GET_ALL_TOPIC_CONFIG]: ResponseCode.SYSTEM_ERROR });
  groups.findOrCreate(GROUP);
  offsets.commit('test', GROUP, TOPIC, 0, 1);
  await group.until(() => offsetOf(slave) === 1 && slave.internals.groups.has(GROUP));
  await group.until(() => /cannot copy the topics of the master/.test(group.logger.texts('warn').join()));

  refuse(master, { ...AS_JAVA, [RequestCode.GET_ALL_CONSUMER_OFFSET]: ResponseCode.SYSTEM_ERROR });
  await group.until(() => /cannot copy the consumer offsets of the master/.test(group.logger.texts('warn').join()));
  await group.send(master, { DELAY: '1' });
  group.aheadMs += 1.5 * HOUR_MS;
  await group.until(() => slave.internals.schedule.offsets.of(1) === 1);
});

test('a table that changes between any two of its pages is read all the same', async (t) => {
  const group = new Group(t);
  const master = await group.start({ splitMetadataSize: 3 });
  const { clock, reach, topics } = master.internals;
  master.server.setGate((request, handle) => {
    topics.dataVersion.next(clock.now());
    handle(request);
  });
  const table = await new PeerBroker(reach.invoke, master.address).whole(TOPIC_PAGES);
  assert.equal(Object.keys(table['topicConfigTable']!).length, topics.size);
});

test('a copy that stays behind is a finding until it is current again', () => {
  const peerClock = new FakeClock();
  const logger = new CollectingLogger();
  const findings = new StandingFindings(logger, peerClock);
  const status = new CopyStatus({ config: defaultBrokerConfig(), logger, findings, peerClock }, 'm:1', [
    'topics',
    'groups',
    'timer',
  ]);
  const findingsAfter = ({ seconds, copied = [] }: { seconds: number; copied?: Array<'groups' | 'timer'> }): string => {
    for (let i = 0; i < seconds; i++) {
      for (const table of ['topics', ...copied]) {
        status.copied(table, peerClock.monotonic());
      }
      peerClock.advance(1000);
    }
    return findings
      .list()
      .map(({ text }) => text)
      .join();
  };
  status.failed(['groups'], new Error('no permission'));
  assert.equal(findingsAfter({ seconds: 10 }), '');
  assert.match(
    findingsAfter({ seconds: 10 }),
    /For 20 s .* the groups, timer of its master m:1: no permission; its CommitLog has not caught up/,
  );
  assert.match(findingsAfter({ seconds: 1, copied: ['timer'] }), /the groups of its master m:1: no permission\./);
  assert.equal(findingsAfter({ seconds: 1, copied: ['groups', 'timer'] }), '');
  assert.notEqual(findingsAfter({ seconds: 20 }), '');
  status.stop();
  assert.equal(findingsAfter({ seconds: 20 }), '');
});

test('a master or controller that is away gets a warning only when that has lasted', async () => {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const away = new GantryError('REMOTING_CONNECT', 'nobody listens');
  const deps = { config: { gantrySlaveSyncInterval: 3000 }, ...onlyLogging(logger), peerClock: clock };
  const status = new CopyStatus(deps as unknown as ConstructorParameters<typeof CopyStatus>[0], 'm:1', ['topics']);
  const work = () => Promise.reject(away);
  const rounds = new Rounds({ clock, logger, failure: 'no role', quietMs: 5000, work, pauseMs: () => HOUR_MS });
  const counts: number[] = [];
  for (let i = 0; i < 4; i++) {
    status.failed(['topics'], away);
    await rounds.run();
    counts.push(logger.texts('warn').length);
    clock.advance(3000);
  }
  assert.deepEqual(counts, [0, 0, 2, 2]);
});
