import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type MemoryFileSystem, readWhole, writeWhole } from '../../../../io/index.ts';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import type { MessageStoreConfig } from '../../../../store/index.ts';
import { batchesFrom } from '../../../base/queue-batches.ts';
import type { Broker } from '../../../broker.ts';
import { GROUP, Group, HOUR_MS, stored, TOPIC } from '../role/group.test.support.ts';
import { PeerBroker } from '../role/peer-broker.ts';

const STORE: Partial<MessageStoreConfig> = {
  gantrySelfRepair: true,
  deleteCommitLogFilesInterval: 0,
  deleteConsumeQueueFilesInterval: 0,
};
const SLAVE: Partial<MessageStoreConfig> = { ...STORE, brokerRole: 'SLAVE' };
const FILLER = { pad: 'x'.repeat(30_000) };

const diskOf = ({ internals }: Broker) => internals.fs as MemoryFileSystem;
const namesOf = ({ internals }: Broker) => internals.store.kept.all.map(({ name }) => name);
const startOf = ({ internals }: Broker) => internals.store.watermarks.minimum;

async function backlogOf({ internals }: Broker) {
  return (await Array.fromAsync(batchesFrom(internals.store, TOPIC, 0, 0))).flat();
}

/** Three messages and a timed one wait at the beginning of a log that is otherwise consumed. */
async function withBacklog(t: TestContext) {
  const group = new Group(t);
  const master = await group.start({}, STORE);
  const startSlave = async (brokerId: number) => {
    const slave = await group.start({ brokerId }, SLAVE);
    await group.until(() => slave.internals.role.hasMaster);
    return slave;
  };
  const slave = await startSlave(1);
  for (const key of ['a', 'b', 'c']) await group.send(master, { KEYS: key });
  await group.send(master, { TIMER_DELIVER_MS: String(master.internals.clock.now() + HOUR_MS), UNIQ_KEY: 'timed' });
  for (let n = 0; n < 12; n++) await group.send(master, FILLER, 'clicks');
  master.internals.groups.findOrCreate(GROUP);
  master.internals.offsets.commit('test', GROUP, 'clicks', 0, 12);
  master.internals.offsets.commit('test', GROUP, TOPIC, 0, 0);
  await group.copied(master, slave);
  await group.until(() => slave.internals.timer.position?.queueOffset === 1 && !slave.internals.state.lacksSnapshot);
  /** Lets these brokers look for old files until the condition holds. */
  const clean = (brokers: readonly Broker[], isDone: () => boolean) =>
    group.until(() => {
      for (const { internals } of brokers) internals.store.retention.request();
      return isDone();
    });
  const move = async (): Promise<void> => {
    diskOf(master).reportedUsedFraction = 0.87;
    await clean([master], () => master.internals.store.watermarks.wrote - startOf(master) < 65_536);
  };
  return { group, master, slave, startSlave, clean, move, backlog: await backlogOf(master) };
}

/** Refuses all requests for the bytes of kept files, while the result's `isOn` is true. */
function withholdFiles(master: Broker): { refusals: number; isOn: boolean } {
  const hold = { refusals: 0, isOn: true };
  master.server.setGate((request, handle) => {
    if (!hold.isOn || request.code !== RequestCode.GANTRY_GET_KEPT_RANGE) return handle(request);
    hold.refusals++;
    request.respond(ResponseCode.SYSTEM_BUSY, 'refused by the test');
  });
  return hold;
}

async function expectAllAfterFailover(group: Group, master: Broker, slave: Broker, backlog: unknown): Promise<void> {
  await master.stop();
  await slave.internals.role.become({ brokerRole: 'ASYNC_MASTER', brokerId: 0 });
  assert.deepEqual(await backlogOf(slave), backlog);
  group.aheadMs += 2 * HOUR_MS;
  await group.until(() => stored(slave) === 4);
  assert.equal(slave.internals.timer.statistics.setAside, 0);
}

test('a slave keeps its log until it has the kept file, even on a short disk, and then has all after a failover', async (t) => {
  const { backlog, clean, group, master, move, slave } = await withBacklog(t);
  const hold = withholdFiles(master);
  await move();
  diskOf(slave).reportedUsedFraction = 0.87;
  await clean([slave], () => hold.refusals >= 2);
  assert.deepEqual([startOf(slave), master.internals.heldLog.replicas.haveKept()], [0, false]);
  await clean([master], () => slave.internals.heldLog.from > 0);
  slave.internals.heldLog.forgetMaster();
  assert.equal(slave.internals.heldLog.from, 0);
  slave.internals.state.copyAgain();
  hold.isOn = false;
  await clean([slave], () => startOf(slave) === startOf(master) && master.internals.heldLog.replicas.haveKept());
  assert.deepEqual([namesOf(slave).length, namesOf(slave), slave.internals.unread.total], [1, namesOf(master), 0]);
  await expectAllAfterFailover(group, master, slave, backlog);
});

test('an empty replica lacks its snapshot until it has the kept files, and its timer then finds their messages', async (t) => {
  const { backlog, group, master, move, startSlave } = await withBacklog(t);
  await move();
  const hold = withholdFiles(master);
  const fresh = await startSlave(2);
  await group.until(() => hold.refusals >= 3 && fresh.internals.store.watermarks.wrote > startOf(master));
  assert.deepEqual([fresh.internals.state.lacksSnapshot, fresh.internals.heldLog.lacksKept], [true, true]);
  hold.isOn = false;
  await group.until(() => !fresh.internals.state.lacksSnapshot);
  assert.deepEqual(namesOf(fresh), namesOf(master));
  await expectAllAfterFailover(group, master, fresh, backlog);
});

test("a slave's short disk makes its master move, and a consumed file leaves both", async (t) => {
  const { clean, group, master, slave } = await withBacklog(t);
  diskOf(slave).reportedUsedFraction = 0.87;
  await clean([master, slave], () => startOf(slave) >= 5 * 65_536);
  assert.deepEqual([namesOf(slave).length, namesOf(slave)], [1, namesOf(master)]);
  group.aheadMs += 2 * HOUR_MS;
  await group.until(() => stored(master) === 4);
  master.internals.offsets.commit('test', GROUP, TOPIC, 0, 4);
  await clean([master], () => namesOf(slave).length === 0);
  assert.deepEqual(namesOf(master), []);
});

test('a corrupt record and a deleted file are repaired from another member', async (t) => {
  const { backlog, group, master, move, slave } = await withBacklog(t);
  await move();
  await group.until(() => namesOf(slave).length === 1);
  const { path } = master.internals.store.kept.all[0]!;
  const intact = Buffer.from(readWhole(diskOf(master), path)!);
  writeWhole(diskOf(master), path, Buffer.from(intact).fill(7, 200, 210), true);
  assert.deepEqual([await backlogOf(master), Buffer.from(readWhole(diskOf(master), path)!)], [backlog, intact]);
  diskOf(master).remove(path);
  assert.deepEqual([await backlogOf(master), Buffer.from(readWhole(diskOf(master), path)!)], [backlog, intact]);
});

test('a master on a new disk copies the kept files back from its slave', async (t) => {
  const { backlog, clean, group, master, move, slave } = await withBacklog(t);
  await move();
  await clean([slave], () => startOf(slave) > 0);
  await master.stop();
  const returned = await group.start({}, STORE);
  await group.until(() => !returned.internals.role.isSlave && returned.internals.role.isOnline);
  assert.deepEqual([await backlogOf(returned), namesOf(returned)], [backlog, namesOf(slave)]);
});

test('a reader that cannot fetch kept files is told to keep its log from their start', async (t) => {
  const { clean, group, master, move } = await withBacklog(t);
  await move();
  await clean([master], () => master.internals.heldLog.from > 0);
  const peer = new PeerBroker((_, code, ext) => group.ask(master, code, ext), master.address);
  const heldFrom = async (kind: string) => (await peer.changes(0, [kind], false, { maxChars: 1000 }))?.['heldFrom'];
  assert.deepEqual([await heldFrom('topics'), await heldFrom('kept')], [0, master.internals.heldLog.from]);
});
