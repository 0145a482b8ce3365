// The runbooks for groups of brokers and their controller.

import assert from 'node:assert/strict';
import { cpSync, existsSync } from 'node:fs';
import type { TestContext } from 'node:test';
import { ledgerGroup } from '../../src/broker/cluster/replication/handover/elected.test.support.ts';
import { Group, stored } from '../../src/broker/cluster/replication/role/group.test.support.ts';
import type { Broker } from '../../src/broker/index.ts';
import { base, Run } from '../../src/cli/run.test.support.ts';
import { Controller } from '../../src/cluster/controller/index.ts';
import { readNamesrvSettings } from '../../src/common/config/index.ts';
import { onlyLogging, systemClock, systemRandom } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { MemoryFileSystem } from '../../src/io/index.ts';
import { splitAddress } from '../../src/remoting/index.ts';
import { startCluster } from '../../src/testing/index.ts';
import type { StartClusterOptions } from '../../src/testing/start-options.ts';
import { ANY, follow, type Runbook } from './runbook.ts';

async function clusterFor(book: Runbook, t: TestContext, options: StartClusterOptions) {
  const cluster = await startCluster({ topics: ['orders'], ...options });
  t.after(() => cluster.stop());
  book.use(cluster, { BROKER: 'broker-a' });
  return cluster;
}

/** Starts a controller with two brokers named g, whose disks a test can keep or lose. */
async function pairFor(book: Runbook, t: TestContext) {
  const group = new Group(t);
  const startController = async (fs: MemoryFileSystem, port = 0): Promise<Controller> => {
    const text = `controllerDLegerSelfId=n0\ncontrollerDLegerPeers=n0-127.0.0.1:${port}`;
    const started = await Controller.start({
      settings: readNamesrvSettings({ file: { path: '/controller/controller.conf', text } }),
      storePath: '/controller',
      deps: { fs, clock: systemClock, ...onlyLogging(group.logger), random: systemRandom },
    });
    t.after(() => started.stop());
    return started;
  };
  const disk = new MemoryFileSystem({ clock: systemClock });
  const controller = await startController(disk);
  book.use({ namesrvAddress: await group.namesrvAddr() }, { BROKER: 'g', CONTROLLER: controller.address });
  const config = { controllerAddr: controller.address, brokerName: 'g', brokerIP1: '127.0.0.1' };
  const start = (listenPort = 0, before?: Broker): Promise<Broker> =>
    group.start({ ...config, listenPort }, { enableControllerMode: true, haMaxTimeSlaveNotCatchup: 2000 }, before);
  const master = await start();
  const slave = await start();
  await group.until(() => slave.internals.role.isInSyncSet);
  const restartController = (isEmpty: boolean): Promise<Controller> =>
    startController(isEmpty ? new MemoryFileSystem({ clock: systemClock }) : disk, portOf(controller));
  return { controller, group, master, restartController, slave, start };
}

/** Starts a DLedger group of three brokers, in which every member has one message. */
async function ledgerFor(book: Runbook, t: TestContext) {
  const group = new Group(t);
  book.use({ namesrvAddress: await group.namesrvAddr() });
  const members = await ledgerGroup(t, group);
  const isMaster = ({ internals: { role } }: Broker): boolean => role.isOnline && !role.isSlave;
  await group.until(() => members.some(isMaster));
  const master = members.find(isMaster)!;
  await group.until(async () => (await group.send(master)) === 0);
  await group.until(() => members.every((member) => stored(member) === 1));
  return { followers: members.filter((member) => member !== master), group, isMaster, master };
}

const portOf = ({ address }: { address: string }): number => splitAddress(address).port;

follow('Sends refused', 'a read-only broker, and one that is drained by mistake', async (book, t) => {
  const cluster = await clusterFor(book, t, { brokers: 2 });
  await book.gantry('config set brokerPermission 4');
  await book.gantry('produce orders refused', 1);
  await book.sees('sends-refused');
  assert.match(await book.run('gantry status', { exitCode: ANY }), /broker-a/);
  await book.run('gantry config set brokerPermission 6');
  await book.gantry('produce orders taken');
  await cluster.advance('2m');
  await book.resolved('sends-refused');
  await book.gantry('cluster drain -b broker-a --yes --no-wait');
  await book.sees('draining');
  await book.run('gantry cluster drain -b BROKER --undo');
  await book.resolved('draining');
});

follow('Slow broker', 'a master whose disk is slow, and one whose disk hangs', async (book, t) => {
  const storeConfig = { flushDiskType: 'ASYNC_FLUSH', gantryDiskStallMillis: 120_000 } as const;
  // The cluster can't stop while a sync is held, so this hook comes first.
  let release = (): void => {};
  t.after(() => release());
  const cluster = await clusterFor(book, t, { replicas: 3, storeConfig });
  const holdSyncs = async (ms: number) => {
    await cluster.waitUntilReady({ timeoutMs: 60_000 });
    const master = cluster.master();
    const hold = master.disk.hold('sync', 'commitlog');
    release = () => hold.end();
    await book.gantry('produce orders waits --timeout 30s');
    // A slave's sync must not span the jump of the clock, or its disk would look slow too.
    for (const member of cluster.members) if (member !== master) await member.broker.internals.store.flushLog();
    void master.broker.internals.store.flushLog();
    await cluster.advance(ms);
    return { hold, master };
  };
  const slow = await holdSyncs(60_000);
  slow.hold.end();
  await book.sees('slow-sync');
  assert.match(await book.run('gantry top', { exitCode: ANY }), /Flushing of the CommitLog/);
  await book.run('gantry cluster handover -b BROKER --yes', { more: '--linger 1s --hold 10s' });
  assert.notEqual(cluster.master(), slow.master);
  // The finding is about the last minute, unless the former master is restarted.
  await cluster.restart(slow.master);
  await book.resolved('slow-sync');

  const hung = await holdSyncs(120_000);
  await book.sees('slow-sync');
  book.says('transfers its role automatically');
  await until(() => hung.master.broker.internals.role.isSlave);
  hung.hold.end();
  await cluster.waitUntilReady();
  await book.gantry('produce orders served');
  assert.equal((await cluster.messages('orders')).length, 3);
});

follow('Broker down', 'a master that was killed', async (book, t) => {
  const cluster = await clusterFor(book, t, { replicas: 3 });
  const killed = await cluster.kill('broker-a');
  await book.sees('member-missing');
  await cluster.waitUntilReady();
  assert.match(
    await book.run('gantry status', { exitCode: ANY }),
    new RegExp(`${cluster.master().address}\\n.*\\nrole +SYNC_MASTER`),
  );
  await book.gantry('produce orders served');
  await cluster.restart(killed);
  await book.resolved('member-missing');
  await book.run('gantry doctor');
});

follow('Replica behind', 'a slave whose disk is full', async (book, t) => {
  const cluster = await clusterFor(book, t, { replicas: 3 });
  const slave = cluster.members[2]!;
  const fault = slave.disk.fail({ operation: 'write', path: 'commitlog', code: 'DISK_FULL', times: Infinity });
  await cluster.publish('orders', { body: 'x'.repeat(5000) }).catch(() => {});
  await book.sees('not-in-sync');
  const inSync = async () => (await book.run('gantry replicas progress')).match(/ 0 +yes$/gm)?.length;
  assert.equal(await inSync(), 1);
  fault.clear();
  await cluster.advance('2m');
  await book.resolved('not-in-sync');
  assert.equal(await inSync(), 2);
});

follow('Replica behind', 'a DLedger follower that is down', async (book, t) => {
  const { followers, group, master } = await ledgerFor(book, t);
  const countCaughtUp = async () => (await book.run('gantry replicas progress')).match(/ 0 +-$/gm)?.length;
  await group.until(async () => (await countCaughtUp()) === 2);
  await followers[0]!.stop();
  assert.equal(await group.send(master), 0);
  await group.until(async () => (await countCaughtUp()) === 1);
});

follow('Disk lost', 'one replica, which comes back at another address', async (book, t) => {
  const { group, master, slave, start } = await pairFor(book, t);
  await group.send(master);
  await slave.stop();
  const next = await start();
  await group.until(() => next.internals.role.isInSyncSet && stored(next) === 1);
  book.names['ID'] = 2;
  await book.run('gantry replicas delete -b BROKER ID');
  await book.resolved('member-missing');
  await book.run('gantry doctor');
});

follow('Disk lost', 'every copy', async (book, t) => {
  const { controller, group, master, restartController, slave, start } = await pairFor(book, t);
  // The controller must not learn that one of them has outlived the other.
  await controller.stop();
  await Promise.all([master.stop(), slave.stop()]);
  await restartController(false);
  await group.until(() => group.logger.lines.some((line) => JSON.stringify(line).includes('g waits for a master')));
  for (const lost of [master, slave]) await start(portOf(lost));
  book.names['ID'] = 3;
  const refusal = await book.run('gantry replicas elect -b BROKER ID', { exitCode: 1 });
  assert.match(refusal, /set enableElectUncleanMaster=true/);
  const waiting = JSON.stringify(await book.findings());
  assert.match(waiting, /gantry replicas elect -b g ID/);
  assert.doesNotMatch(waiting, /Start it|Start any/);
  await book.run('gantry config set enableElectUncleanMaster true -a CONTROLLER');
  assert.match(await book.run('gantry replicas elect -b BROKER ID'), /replica 3 .* is master/);

  book.goTo('Replicas diverged');
  assert.match((await book.sees('unclean-election')).advice, /gantry reset GROUP TOPIC -b g --to \d{4}-/);
  assert.match(await book.run('gantry replicas acknowledge -b BROKER'), /is acknowledged/);
  assert.doesNotMatch(JSON.stringify(await book.findings()), /unclean-election/);
  assert.match(await book.run('gantry replicas acknowledge -b BROKER', { exitCode: ANY }), /no unclean election/);
});

follow('No master', 'a master that is gone for good, and a slave that is out of sync', async (book, t) => {
  const { group, master, slave, start } = await pairFor(book, t);
  assert.doesNotMatch(JSON.stringify(await book.findings()), /unclean-election/);
  await slave.stop();
  await group.until(async () => (await group.send(master)) === 0);
  await group.until(async () => JSON.parse(await book.gantry('replicas --json')).some(isOutOfSync));
  await master.stop();
  const left = await start(portOf(slave), slave);
  await book.sees('group-without-master');
  assert.match(await book.run('gantry controllers'), /leader/);
  assert.match(await book.run('gantry replicas'), new RegExp(`2 +${left.address}`));
  book.names['ID'] = 2;
  await book.run('gantry replicas elect -b BROKER ID', { exitCode: 1 });
  await book.run('gantry config set enableElectUncleanMaster true -a CONTROLLER');
  await book.run('gantry replicas elect -b BROKER ID');
  await group.until(async () => (await group.send(left)) === 0);
  assert.doesNotMatch(JSON.stringify(await book.findings()), /group-without-master/);
});

follow('No master', 'a DLedger group that has lost two of its three stores', async (book, t) => {
  const { followers, group, isMaster, master } = await ledgerFor(book, t);
  const [survivor, lost] = followers as [Broker, Broker];
  await Promise.all([master.stop(), lost.stop()]);
  // With one replacement there is a quorum, but its empty store waits for the third member.
  const { dLegerGroup, dLegerPeers, dLegerSelfId } = lost.internals.store.config;
  const replacement = await group.start({}, { enableDLegerCommitLog: true, dLegerGroup, dLegerPeers, dLegerSelfId });
  await book.sees('election-waits', `-b ${replacement.address}`);
  assert.equal(isMaster(survivor), false);
  book.names['HOST:PORT'] = replacement.address;
  await book.run('gantry config set gantryUncleanElections true -b HOST:PORT');
  await group.until(() => isMaster(survivor) && stored(replacement) === 1);
  await group.until(async () => (await group.send(survivor)) === 0);
});

const isOutOfSync = (replica: object): boolean => /"inSync":false/i.test(JSON.stringify(replica));

follow('No quorum', 'a lone controller that has lost its store', async (book, t) => {
  const { controller, group, master, restartController } = await pairFor(book, t);
  await controller.stop();
  await book.sees('no-controller');
  await book.run('gantry controllers', { exitCode: 1 });
  assert.equal(await group.send(master), 0);
  await restartController(true);
  await book.resolved('no-controller');
  assert.match(await book.run('gantry controllers'), /leader/);
  assert.equal(await group.send(master), 0);
});

follow('Replicas diverged', 'a slave that has messages which its master lacks', async (book, t) => {
  const namesrvAddress = await new Group(t).namesrvAddr();
  const start = async (name: string, settings: string): Promise<Run> => {
    book.configure(name, `brokerName=pair\nbindAddress=127.0.0.1\nlistenPort=0\nhaListenPort=0\n${settings}`);
    const broker = new Run(['broker', '-c', `${name}.conf`, '-n', namesrvAddress]);
    await broker.until(/boot success|Ctrl-C stops it/);
    return broker;
  };
  // Logs diverge only if a master acknowledges without its slave.
  const asMaster = 'brokerRole=ASYNC_MASTER';
  const asSlave = 'brokerRole=SLAVE\nbrokerId=1';
  book.use({ namesrvAddress });
  // The slave has served as master for a while, with the same first message.
  let master = await start('master', asMaster);
  await book.gantry('topics create orders --queues 1');
  await book.gantry('produce orders common');
  await master.stop();
  cpSync(`${base}/master`, `${base}/slave`, { recursive: true });
  let slave = await start('slave', asMaster);
  await book.gantry('produce orders of-the-slave');
  await slave.stop();
  master = await start('master', asMaster);
  await book.gantry('produce orders of-the-master,-and-longer');
  slave = await start('slave', asSlave);
  await book.sees('replica-stopped');

  await Promise.all([master.stop(), slave.stop()]);
  Object.assign(book.names, { DIRECTORY: `${base}/slave`, OTHER: `${base}/master` });
  assert.match(await book.run('gantry store diff DIRECTORY OTHER', { exitCode: 1 }), /orders.* 1\b/);
  assert.match(await book.run('gantry store export DIRECTORY'), /of-the-slave|b2YtdGhlLXNsYXZl/);
  master = await start('master', asMaster);
  slave = await start('slave', `${asSlave}\n${book.says('gantryUncleanElections=true')}`);
  await until(() => existsSync(`${base}/slave/${book.says('gantry/cut')}`), { everyMs: 50, limitMs: 20_000 });
  await book.resolved('replica-stopped');
  await Promise.all([master.stop(), slave.stop()]);
  await book.run('gantry store diff DIRECTORY OTHER');
});
