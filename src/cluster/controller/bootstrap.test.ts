import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RemotingServer, RequestCode } from '../../remoting/index.ts';
import { ABSENT_PEER_MS } from './bootstrap.ts';
import { LoopbackControllers } from './controller.test.support.ts';
import type { Controller } from './controller.ts';

/** Returns the lists of peers with one, two and three members. */
async function peerLists(world: LoopbackControllers): Promise<string[]> {
  const probes = [0, 1, 2].map(() => new RemotingServer(world));
  const peers = await Promise.all(
    probes.map(async (probe, at) => `n${at}-127.0.0.1:${await probe.listen('127.0.0.1', 0)}`),
  );
  await Promise.all(probes.map((probe) => probe.close(0)));
  return peers.map((_, at) => peers.slice(0, at + 1).join(';'));
}

function leaders(controllers: readonly Controller[]): string {
  return controllers.map(({ metadata }) => metadata.controllerLeaderId ?? 'none').join();
}

test('two empty controllers wait to be added to an existing one, also while it is away and after a restart', async (t) => {
  const world = new LoopbackControllers(t);
  const [one, two, three] = await peerLists(world);
  const startNew = () => Promise.all(['n1', 'n2'].map((id) => world.start(id, three)));
  const old = await world.start('n0', one);
  const before = await startNew();
  await world.until(
    () => world.logger.texts('warn').filter((text) => text.includes('so this one waits')).length === 2,
    5,
  );
  await Promise.all([old, ...before].map((controller) => controller.stop()));
  const added = await startNew();
  const endMs = world.clock.monotonic() + 2 * ABSENT_PEER_MS;
  await world.until(() => world.clock.monotonic() > endMs, 50);
  assert.equal(leaders(added), 'none,none');

  const leader = await world.start('n0', three);
  for (const peers of [two, three]) {
    assert.equal((await world.ask(leader, 'UPDATE_CONTROLLER_CONFIG', {}, `controllerDLegerPeers=${peers}`)).code, 0);
  }
  await world.until(() => leaders(added) === 'n0,n0', 5);
  await leader.stop();
  await world.until(() => /n1,n1|n2,n2/.test(leaders(added)), 10);
});

test('two members with empty logs do not elect each other beside a member that has a history', async (t) => {
  const world = new LoopbackControllers(t);
  const [, , three] = await peerLists(world);
  const original = await world.start('n0', three);
  const { ext } = await world.ask(original, 'CONTROLLER_GET_METADATA_INFO');
  const port = Number(original.address.split(':')[1]);
  await original.stop();
  // The stand-in reports a history but never campaigns, so only an empty member could win an election.
  const standIn = new RemotingServer(world);
  t.after(() => standIn.close(0));
  let answers = 0;
  standIn.register(RequestCode.CONTROLLER_GET_METADATA_INFO, (request) => {
    answers++;
    request.respond(0, undefined, { ...ext, gantryHistory: true });
  });
  await standIn.listen('127.0.0.1', port);

  const empty = await Promise.all(['n1', 'n2'].map((id) => world.start(id, three)));
  await world.until(() => answers >= 4, 5);
  const endMs = world.clock.monotonic() + 2 * ABSENT_PEER_MS;
  await world.until(() => world.clock.monotonic() > endMs, 50);
  assert.equal(leaders(empty), 'none,none');
});

test('a new group starts with a member down, which later votes although its log is empty', async (t) => {
  const world = new LoopbackControllers(t);
  const [, , three] = await peerLists(world);
  const pair = await Promise.all(['n0', 'n1'].map((id) => world.start(id, three)));
  await world.until(() => /n0,n0|n1,n1/.test(leaders(pair)), 50);
  const follower = pair.find(({ metadata }) => !metadata.isLeader)!;
  await pair.find((one) => one !== follower)!.stop();
  const late = await world.start('n2', three);
  await world.until(() => leaders([late]) === follower.id, 20);
});

test('a controller does not start beside newcomers that have formed a group in its absence', async (t) => {
  const world = new LoopbackControllers(t);
  const [one, , three] = await peerLists(world);
  await (await world.start('n0', one)).stop();
  const pair = await Promise.all(['n1', 'n2'].map((id) => world.start(id, three)));
  await world.until(() => !leaders(pair).includes('none'), 50);
  await assert.rejects(world.start('n0', three), /the group consists of n0; n1, n2 have formed another group/);
});
