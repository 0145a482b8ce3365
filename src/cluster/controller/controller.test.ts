import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { readWhole, writeWhole } from '../../io/index.ts';
import { RemotingServer, ResponseCode } from '../../remoting/index.ts';
import { LoopbackControllers } from './controller.test.support.ts';
import { decodeRaftMessage } from './raft-wire.ts';

const LOG = '/store/gantry-n0/raft.log';

async function setUp(t: TestContext, inSync = [1, 2, 3]) {
  const world = new LoopbackControllers(t);
  const controller = await world.start();
  const [first, second, third] = await world.brokers(controller, inSync);
  return { world, controller, first, second, third };
}

test('when the connection of the master closes, the longest log wins at once, also by over 2 GiB', async (t) => {
  const { world, controller, first, second, third } = await setUp(t);
  await second.heartbeat(controller, { maxOffset: 5 });
  await third.heartbeat(controller, { maxOffset: 3e9 });
  await first.exit();
  assert.deepEqual(
    { ...(await world.until(() => second.notices[0])) },
    {
      masterBrokerId: '3',
      masterAddress: third.address,
      masterEpoch: '2',
      syncStateSetEpoch: '3',
      gantryUnclean: 'false',
    },
  );
});

test('a silent master is replaced when its heartbeat expires, and priority decides between equals', async (t) => {
  const { world, controller, first, third } = await setUp(t);
  await first.heartbeat(controller, { heartbeatTimeoutMills: 3_000 });
  await third.heartbeat(controller, { electionPriority: 1 });
  world.clock.advance(3_000);
  assert.equal(await world.master(controller), '1@1');
  world.clock.advance(100);
  assert.equal(await world.master(controller), '3@2');
});

test('a group without a master gets a warning only when that has lasted', async (t) => {
  const { world, controller, first } = await setUp(t, [1]);
  const warnings = (): string[] => world.logger.texts('warn').filter((line) => line.includes('b has no master'));
  await first.exit();
  await world.until(async () => (await world.master(controller)) === 'none@2');
  world.clock.advance(4_000);
  assert.equal(warnings().length, 0);
  world.clock.advance(4_000);
  assert.equal(warnings().length, 1);
});

test('a replica that is out of sync is elected only after unclean elections are turned on', async (t) => {
  const { world, controller, first } = await setUp(t, [1]);
  await first.exit();
  await world.until(async () => (await world.master(controller)) === 'none@2');
  const forced = await world.ask(controller, 'CONTROLLER_ELECT_MASTER', { brokerId: 2, designateElect: true });
  assert.equal(forced.code, ResponseCode.CONTROLLER_ELECT_MASTER_FAILED);
  await world.ask(controller, 'UPDATE_CONTROLLER_CONFIG', {}, 'enableElectUncleanMaster=true');
  world.clock.advance(100);
  assert.equal(await world.master(controller), '2@3');
  assert.deepEqual(
    world.logger
      .texts('warn')
      .join()
      .match(/broker \d is elected from outside/g),
    ['broker 2 is elected from outside'],
  );
});

test('a master that restarts before its heartbeat expires does not continue its epoch', async (t) => {
  const { controller, first } = await setUp(t);
  const { ext } = await first.register(controller);
  assert.deepEqual([ext['masterBrokerId'], ext['masterEpoch']], ['2', '2']);
});

test('only the current master, with current epochs, changes the sync state set', async (t) => {
  const { world, controller } = await setUp(t);
  for (const [masterBrokerId, masterEpoch, syncStateSet, syncStateSetEpoch, code] of [
    [2, 1, [2], 2, 'CONTROLLER_INVALID_MASTER'],
    [1, 0, [1], 2, 'CONTROLLER_FENCED_MASTER_EPOCH'],
    [1, 1, [1], 1, 'CONTROLLER_FENCED_SYNC_STATE_SET_EPOCH'],
    [1, 1, [1, 9], 2, 'CONTROLLER_INVALID_REPLICAS'],
    [1, 1, [2], 2, 'CONTROLLER_ALTER_SYNC_STATE_SET_FAILED'],
    [1, 1, 'all', 2, 'CONTROLLER_INVALID_REQUEST'],
    [1, 1, [1], 2, 'SUCCESS'],
  ] as const) {
    const body = { syncStateSet, syncStateSetEpoch };
    const answer = await world.ask(
      controller,
      'CONTROLLER_ALTER_SYNC_STATE_SET',
      { masterBrokerId, masterEpoch },
      body,
    );
    assert.equal(answer.code, ResponseCode[code], code);
  }
});

test('cleaning a living broker needs the flag, and removes only the named one', async (t) => {
  const { world, controller } = await setUp(t);
  const header = { brokerControllerIdsToClean: '1' };
  assert.match((await world.ask(controller, 'CLEAN_BROKER_DATA', header)).remark!, /still alive/);
  await world.ask(controller, 'CLEAN_BROKER_DATA', { ...header, isCleanLivingBroker: true });
  assert.equal(await world.master(controller), '2@2');
});

test('after a power cut the controller has all it answered, and gives the master time to call', async (t) => {
  const { world, controller, second } = await setUp(t);
  await controller.stop();
  world.fs.powerCut(world.random);
  const again = await world.start();
  await second.heartbeat(again);
  world.clock.advance(9_000);
  assert.equal(await world.master(again), '1@1');
  world.clock.advance(1_100);
  assert.equal(await world.master(again), '2@2');
});

test('a controller without its store learns the group from heartbeats, and then replaces a full master', async (t) => {
  const { world, controller, first, second } = await setUp(t);
  await controller.stop();
  world.fs.removeTree('/store/gantry-n0');
  const again = await world.start();
  const master = { epoch: 4, gantryMasterEpoch: 4, gantrySyncStateSet: '1,2', gantrySyncStateSetEpoch: 6 };
  await Promise.all([first.heartbeat(again, master), second.heartbeat(again, { epoch: 4 })]);
  await world.until(async () => (await world.master(again)) === '1@4', 100);
  assert.match(world.logger.texts('warn').join(), /this controller had lost its state/);
  await first.heartbeat(again, { ...master, gantryUnfit: true });
  await world.until(async () => (await world.master(again)) === '2@5', 100);
  const header = { brokerId: 1, brokerAddr: first.address, gantrySyncStateSet: '1,x' };
  assert.equal((await first.ask(again, 'BROKER_HEARTBEAT', header)).code, ResponseCode.CONTROLLER_INVALID_REQUEST);
});

test('an election whose sync fails is not announced', async (t) => {
  const { world, controller, second } = await setUp(t);
  world.fs.fail({ operation: 'sync' });
  const elect = () => world.ask(controller, 'CONTROLLER_ELECT_MASTER', { brokerId: 2, designateElect: true });
  assert.equal((await elect()).code, ResponseCode.SYSTEM_ERROR);
  assert.equal((await elect()).code, ResponseCode.CONTROLLER_NOT_LEADER);
  assert.deepEqual(second.notices, []);
});

test('a torn last line is dropped, and damage before it refuses the start', async (t) => {
  const { world, controller } = await setUp(t);
  await controller.stop();
  const text = Buffer.from(readWhole(world.fs, LOG)!).toString();
  writeWhole(world.fs, LOG, text.replace('clusterName', 'clusterNam3'));
  await assert.rejects(world.start(), /raft.log: line 3 has a wrong checksum/);
  writeWhole(world.fs, LOG, `${text}12345678 {"bal`);
  assert.equal(await world.master(await world.start()), '1@1');
});

test('a snapshot keeps the log short', async (t) => {
  const { world, controller, third } = await setUp(t);
  // This ends its heartbeats, so that it may move.
  await third.register(controller);
  for (let port = 1; port <= 1_010; port++) {
    await third.ask(controller, 'CONTROLLER_REGISTER_BROKER', { brokerId: 3, brokerAddress: `127.0.0.1:${port}` });
  }
  await controller.stop();
  assert.ok(world.fs.stat(LOG)!.size < 30_000);
  const { body } = await world.ask(await world.start(), 'CONTROLLER_GET_SYNC_STATE_DATA', {}, ['b']);
  assert.match(Buffer.from(body).toString(), /127.0.0.1:1010"/);
});

test('one controller grows to three, and the other two carry on without it', async (t) => {
  const { world, controller, first, second } = await setUp(t);
  const group = [];
  let peers = `n0-${controller.address}`;
  const change = (to: string) => world.ask(controller, 'UPDATE_CONTROLLER_CONFIG', {}, `controllerDLegerPeers=${to}`);
  for (const id of ['n1', 'n2']) {
    const probe = new RemotingServer(world);
    peers += `;${id}-127.0.0.1:${await probe.listen('127.0.0.1', 0)}`;
    await probe.close(0);
    const member = await world.start(id, peers);
    assert.equal((await change(peers)).code, 0);
    await Promise.all([first.heartbeat(member), second.heartbeat(member)]);
    group.push(member);
  }
  assert.match((await change(`n0-${controller.address}`)).remark!, /one controller at a time/);
  assert.equal((await world.ask(group[0]!, 'CONTROLLER_GET_REPLICA_INFO')).code, ResponseCode.CONTROLLER_NOT_LEADER);
  await controller.stop();
  await first.exit();
  assert.equal((await world.until(() => second.notices[0], 5))['masterBrokerId'], '2');
});

test('settings with other members than the log cause a warning, and unusable ones refuse the start', async (t) => {
  const world = new LoopbackControllers(t);
  const controller = await world.start();
  await controller.stop();
  const peers = `n0-${controller.address};n1-127.0.0.1:1;n2-127.0.0.1:2`;
  assert.equal((await world.start('n0', peers)).metadata.isLeader, true);
  assert.match(world.logger.texts('warn').join(), /the group consists of n0;/);
  await assert.rejects(world.start('n7', peers), /must be one of n0, n1, n2/);
  await assert.rejects(world.start('n0', 'n0:9878'), /is not a member/);
});

test('a Raft message with a gap or a command that cannot be applied is refused', () => {
  const append = { type: 'append', term: 1, prevIndex: 0, prevTerm: 0, commit: 0, read: 0 };
  const decode = (entry: object) => decodeRaftMessage(Buffer.from(JSON.stringify({ ...append, entries: [entry] })));
  assert.equal(decode({ index: 1, term: 1, command: '{"brokerName":"b"}' }).type, 'append');
  assert.throws(() => decode({ index: 2, term: 1 }), /not a Raft message/);
  assert.throws(() => decode({ index: 1, term: 1, command: '{"brokerName":"b","set":{}}' }), /not a Raft message/);
});

test('a controller whose disk was full decides again when there is room, and its log is intact', async (t) => {
  const world = new LoopbackControllers(t);
  const controller = await world.start();
  const [first] = await world.brokers(controller, [1, 2]);
  world.fs.fillAfter(0);
  // The last block of the log still has room for a few decisions.
  const idRequest = (id: number) => ({ appliedBrokerId: id, registerCheckCode: `host${id};1` });
  for (let id = 4; (await world.ask(controller, 'CONTROLLER_APPLY_BROKER_ID', idRequest(id))).code === 0;) id++;
  assert.match(world.logger.texts().join(), /decides nothing until there is room/);
  await first.exit();
  world.clock.advance(5000);
  world.fs.freeSpace();
  await world.until(async () => (await world.master(controller)) === '2@2', 100);
  await controller.stop();
  assert.equal(await world.master(await world.start()), '2@2');
});
