import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { readBrokerSettings } from '../common/config/index.ts';
import { loggedFinding } from '../common/findings.test.support.ts';
import { encodeBatch } from '../message/index.ts';
import { TRANS_HALF_TOPIC } from '../protocol/index.ts';
import { RequestCode, ResponseCode } from '../remoting/index.ts';
import type { Broker } from './broker.ts';
import { GROUP, Group, HOUR_MS, offsetOf, stored, TOPIC } from './cluster/replication/role/group.test.support.ts';
import { TopicConfig } from './state/topic/topic-config.ts';

const ACTING = { enableSlaveActingMaster: true, enableRemoteEscape: true, totalReplicas: 2 };
const BATCH = { '+queue.type': 'BatchCQ' };

function create(broker: Broker, attributes: Record<string, string>): Promise<void> {
  const topic = new TopicConfig(TOPIC, { readQueueNums: 1, writeQueueNums: 1 });
  return broker.internals.topics.update([{ topic, attributes: new Map(Object.entries(attributes)) }]);
}

/** A pair whose slave learns of the topic only when the test says so. */
async function lateTopic(t: TestContext, attributes: Record<string, string>) {
  const group = new Group(t);
  const master = await group.start();
  const slave = await group.startSlave();
  await slave.internals.role.synchronized();
  const learn = await group.holdState(master, slave);
  await create(master, attributes);
  return { group, master, slave, learn };
}

async function sendThree(group: Group, master: Broker): Promise<void> {
  const member = { flag: 0, body: Buffer.from('x'), properties: Buffer.alloc(0) };
  const header = { a: 'P', b: TOPIC, c: 'TBW102', d: 1, e: 0, f: 0, g: 1, h: 0, i: 'UNIQ_KEY\u0001AB\u0002', m: true };
  const body = Buffer.from(encodeBatch([member, member, member])).toString();
  assert.equal((await group.ask(master, RequestCode.SEND_BATCH_MESSAGE, header, body)).code, ResponseCode.SUCCESS);
}

test('a slave that gets messages of a BatchCQ topic before its settings ends up with batch queues', async (t) => {
  const { group, master, slave, learn } = await lateTopic(t, BATCH);
  await group.send(master);
  for (let i = 0; i < 2; i++) await sendThree(group, master);
  await group.copied(master, slave);
  await learn();
  assert.equal(stored(slave), 7);
  await sendThree(group, master);
  await group.copied(master, slave);
  assert.deepEqual((await group.pull(slave, 2)).body, (await group.pull(master, 2)).body);
  await slave.stop();
  const again = await group.startSlave({}, slave);
  assert.deepEqual((await group.pull(again, 0)).body, (await group.pull(master, 0)).body);
});

test('a slave that has stopped with queues of the wrong kind builds them again', async (t) => {
  const { group, master, slave } = await lateTopic(t, BATCH);
  await group.send(master);
  await sendThree(group, master);
  for (let i = 0; i < 12; i++) await group.send(master, { FILL: 'x'.repeat(30_000) }, 'Other');
  await group.copied(master, slave);
  await create(slave, BATCH);
  await slave.stop();
  master.server.setGate((request, handle) => handle(request));
  assert.equal(stored(await group.startSlave({}, slave)), 4);
});

test('a new master restores a topic with batch queues as BatchCQ', async (t) => {
  const { group, master, slave } = await lateTopic(t, BATCH);
  await sendThree(group, master);
  await group.copied(master, slave);
  await master.stop();
  await slave.internals.role.become({ brokerRole: 'ASYNC_MASTER', brokerId: 0 });
  await slave.stop();
  assert.equal(stored(await group.start({}, {}, slave)), 3);
});

test('a slave that gets messages of a compaction topic before its settings starts again', async (t) => {
  const { group, master, slave, learn } = await lateTopic(t, { '+cleanup.policy': 'COMPACTION' });
  await group.send(master, { KEYS: 'k' });
  await group.copied(master, slave);
  await learn();
  await slave.stop();
  const again = await group.startSlave({}, slave);
  await group.until(async () => (await group.pull(again, 0)).code === ResponseCode.SUCCESS);
});

test('a record with an impossible queue offset is set aside, also at the next start', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  for (let i = 0; i < 3; i++) await group.send(master);
  const log = Buffer.from((await group.pull(master, 0)).body);
  await master.stop();
  const queueOffsetAt = 20;
  log.writeBigInt64BE(2n ** 21n, log.readInt32BE(0) + queueOffsetAt);
  const slave = await group.start({ brokerId: 1 }, { brokerRole: 'SLAVE' });
  assert.equal(slave.internals.store.appendRaw(0, log), undefined);
  await group.until(() => slave.internals.store.watermarks.dispatched === log.length);
  assert.equal(stored(slave), 3);
  assert.match(loggedFinding(group.logger, 'record-set-aside'), /claims queue offset 2097152/);
  await slave.stop();
  const again = await group.start({}, {}, slave);
  await group.send(again);
  await group.until(() => stored(again) === 4);
});

test('delayed and half messages pass one that no other master takes, which is kept for the master', async (t) => {
  const group = new Group(t);
  const other = await group.start({ ...ACTING, brokerName: 'other', totalReplicas: 1 });
  const master = await group.start(ACTING);
  await group.send(other);
  for (const topic of ['OnlyHere', TOPIC]) await group.send(master, { TRAN_MSG: 'true', PGROUP: 'P' }, topic);
  await group.send(master, { DELAY: '1' }, 'OnlyHere');
  for (let i = 0; i < 40; i++) await group.send(master, { DELAY: '1' });
  await group.send(master, { DELAY: '2' });
  const slave = await group.startSlave(ACTING);
  await group.copied(master, slave);
  await master.stop();
  group.aheadMs += 1.5 * HOUR_MS;
  await group.until(() => stored(other) === 41 && stored(other, TRANS_HALF_TOPIC) === 1);
  group.aheadMs += HOUR_MS;
  await group.until(() => stored(other) === 42);
  const again = await group.start(ACTING, {}, master);
  await group.until(() => stored(again, 'OnlyHere') === 1);
  await group.until(() => [...again.internals.transactions.progress()][0]?.open === 2);
});

test('a slave copies the log from haMasterAddress, whatever the name server says', async (t) => {
  const group = new Group(t);
  const master = await group.start({ brokerName: 'unrelated' });
  await group.send(master);
  const slave = await group.start({ brokerId: 1 }, { brokerRole: 'SLAVE', haMasterAddress: master.haAddress! });
  await group.until(() => stored(slave) === 1);
});

test('with access control, a slave copies log and tables, and gives its progress back', async (t) => {
  const credentials = { accessKey: 'inner', secretKey: 'inner-secret' };
  const text = `tls.config.file=\nauthenticationEnabled=true\nauthorizationEnabled=true
innerClientAuthenticationCredentials=${JSON.stringify(credentials)}`;
  const group = new Group(t, readBrokerSettings({ file: { path: '/broker.conf', text } }));
  const master = await group.start(ACTING);
  assert.ok(master.access.config.authentication.enabled);
  const slave = await group.startSlave(ACTING);
  for (let i = 0; i < 2; i++) await group.send(master);
  master.internals.offsets.commit('test', GROUP, TOPIC, 0, 1);
  await group.until(() => offsetOf(slave) === 1 && slave.internals.topics.has(TOPIC));
  await master.stop();
  await group.until(() => slave.internals.role.isActing);
  slave.internals.offsets.commit('test', GROUP, TOPIC, 0, 2);
  const again = await group.start(ACTING, {}, master);
  await group.until(() => offsetOf(again) === 2);
});
