// Whole brokers on full disks: at a start, with jobs that fail, and as the master of full slaves.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../common/index.ts';
import type { MemoryFileSystem } from '../io/index.ts';
import { popRetryTopic } from '../message/index.ts';
import { RequestCode, ResponseCode } from '../remoting/index.ts';
import type { Broker } from './broker.ts';
import { GROUP, Group, HOUR_MS, TOPIC } from './cluster/replication/role/group.test.support.ts';
import { MAX_JOBS_ON_LAST_SPACE } from './consume/unordered/last-space.ts';
import { FULL, RESERVE } from './operate/retention/holding.test.support.ts';

const { SERVICE_NOT_AVAILABLE, SUCCESS } = ResponseCode;
const FILLER = { pad: 'x'.repeat(30_000) };

function fill({ internals }: Broker, used: number): void {
  Object.assign(internals.fs as MemoryFileSystem, { reportedBytes: 1e9, reportedUsedFraction: used });
  internals.store.replication.measureDisk();
}

async function addBacklog(group: Group, master: Broker): Promise<void> {
  for (let n = 0; n < 8; n++) assert.equal(await group.send(master, FILLER), SUCCESS);
  master.internals.groups.findOrCreate(GROUP);
  master.internals.offsets.commit('test', GROUP, TOPIC, 0, 0);
}

function refusalOf({ internals }: Broker): string {
  return internals.store.unwritableReason ?? '';
}

/** Returns a clock on which retention's own timers never fire. */
function withoutSlowTimers(clock: Clock): Clock {
  const never = { cancel() {} };
  return {
    now: () => clock.now(),
    monotonic: () => clock.monotonic(),
    after: (ms, run) => (ms < 5000 ? clock.after(ms, run) : never),
    every: (ms, run) => (ms < 5000 ? clock.every(ms, run) : never),
    soon: (run) => clock.soon(run),
  };
}

test('a broker that starts on a full disk looks for the holder at once', async (t) => {
  const group = new Group(t);
  const before = await group.start();
  await addBacklog(group, before);
  fill(before, FULL);
  await before.stop();
  const broker = await group.start({}, {}, before, { deps: { clock: withoutSlowTimers(group.peerClock) } });
  await group.until(() => refusalOf(broker).includes(`the group ${GROUP}`));
  assert.deepEqual([await group.send(broker), await group.send(broker, {}, 'other')], [SERVICE_NOT_AVAILABLE, SUCCESS]);
});

test('the retry of a popped message waits while the disk is down to its reserve, and is not lost', async (t) => {
  const group = new Group(t);
  const broker = await group.start();
  const { config, store } = broker.internals;
  const retries = () => store.maxOffsetInQueue(popRetryTopic(TOPIC, GROUP, config.enableRetryTopicV2), 0);
  await group.send(broker);
  fill(broker, RESERVE);
  assert.equal((await group.pop(broker)).code, SUCCESS);
  group.aheadMs = HOUR_MS + 60_000;
  await group.until(
    () => retries() > 0 || group.logger.texts('warn').some((text) => / waits?: SERVICE_NOT/.test(text)),
  );
  assert.equal(retries(), 0);
  fill(broker, FULL);
  await group.until(() => retries() === 1);
});

test('on the last of a disk, a group gets new jobs only as it finishes others', async (t) => {
  const group = new Group(t);
  const broker = await group.start();
  const pop = (pollTime = 0) => {
    const queue = { consumerGroup: GROUP, topic: TOPIC, queueId: 0, initMode: 0, invisibleTime: HOUR_MS };
    const fields = { ...queue, maxMsgNums: 1, pollTime, bornTime: group.peerClock.now() };
    return group.ask(broker, RequestCode.POP_MESSAGE, fields);
  };
  for (let n = 0; n < MAX_JOBS_ON_LAST_SPACE + 3; n++) await group.send(broker);
  fill(broker, 0.99);
  const { ext } = await pop();
  for (let n = 0; n < MAX_JOBS_ON_LAST_SPACE; n++) assert.equal((await pop()).code, SUCCESS);
  assert.notEqual((await pop()).code, SUCCESS);

  const waiting = pop(HOUR_MS);
  const extraInfo = `0 ${ext['popTime']} ${HOUR_MS} ${ext['reviveQid']} 0 ${broker.internals.config.brokerName} 0 0`;
  const ack = { consumerGroup: GROUP, topic: TOPIC, queueId: 0, offset: 0, extraInfo };
  assert.equal((await group.ask(broker, RequestCode.ACK_MESSAGE, ack)).code, SUCCESS);
  assert.equal((await waiting).code, SUCCESS);
  assert.notEqual((await pop()).code, SUCCESS);
  fill(broker, RESERVE);
  assert.equal((await pop()).code, SUCCESS);
});

test('a master spends the disk of a slave that it needs like its own, and no other', async (t) => {
  const group = new Group(t);
  const master = await group.start({}, { brokerRole: 'SYNC_MASTER', cleanResourceInterval: 50 });
  const startSlave = async (brokerId: number): Promise<Broker> => {
    const slave = await group.start({ brokerId }, { brokerRole: 'SLAVE', cleanResourceInterval: 50 });
    await group.until(() => slave.internals.role.hasMaster && master.internals.state.countSlaves() === brokerId);
    return slave;
  };
  const sends = async () => [await group.send(master), await group.send(master, {}, 'other')];
  const small = await startSlave(1);
  await addBacklog(group, master);
  fill(small, FULL);
  await group.until(() => /full on a replica.*only sends to T /.test(refusalOf(master)));
  assert.deepEqual(await sends(), [SERVICE_NOT_AVAILABLE, SUCCESS]);
  fill(small, RESERVE);
  await group.until(() => !refusalOf(master).includes('only sends'));
  assert.deepEqual(await sends(), [SERVICE_NOT_AVAILABLE, SERVICE_NOT_AVAILABLE]);
  assert.equal((await group.pop(master)).code, SUCCESS);

  const large = await startSlave(2);
  await group.until(() => refusalOf(master) === '');
  assert.deepEqual(await sends(), [SUCCESS, SUCCESS]);
  await large.stop();
  await group.until(() => refusalOf(master).includes('full on a replica'));
  fill(small, 0.5);
  await group.until(() => refusalOf(master) === '');
});
