import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { FakeClock, GantryError, pause } from '../../../../common/index.ts';
import { type RemotingClient, RequestCode } from '../../../../remoting/index.ts';
import { defaultBrokerConfig } from '../../../base/broker-config.ts';
import { ControllerClient } from './controller-client.ts';

/** Three controllers, of which x leads until its machine vanishes. The others still name it until y is elected. */
function controllers() {
  const clock = new FakeClock(0);
  const world = { vanished: new Set<string>(), leader: 'x:1' };
  const invoke = async (address: string, _code: number, _ext: unknown, _body: unknown, timeoutMs: number) => {
    if (!world.vanished.has(address)) {
      return {
        code: 0,
        ext: { address, isLeader: `${address === world.leader}`, controllerLeaderAddress: world.leader },
      };
    }
    await pause(clock, timeoutMs);
    throw new GantryError('REMOTING_TIMEOUT', 'no answer');
  };
  const config = { ...defaultBrokerConfig(), controllerAddr: 'x:1;y:1;z:1' };
  const client = new ControllerClient({ config, peerClock: clock, role: { electors: [] } }, {
    invoke,
  } as unknown as RemotingClient);
  const ask = async (): Promise<string | undefined> => {
    const asked = client.invoke(RequestCode.CONTROLLER_GET_REPLICA_INFO, {}).then(
      ({ ext }) => ext['address'],
      () => 'failed',
    );
    while ((await Promise.race([asked, setImmediate()])) === undefined) clock.advance(50);
    return await asked;
  };
  return { ask, client, clock, world };
}

test('a request to a leader that has vanished ends as soon as it has a successor', async () => {
  const { ask, clock, world } = controllers();
  assert.equal(await ask(), 'x:1');
  world.vanished.add('x:1');
  clock.after(1000, () => Object.assign(world, { leader: 'y:1' }));
  assert.deepEqual([await ask(), await ask()], ['failed', 'y:1']);
  assert.ok(clock.monotonic() <= 1500);
});

test('the search for a leader neither follows a stale hint nor waits for the controller that has vanished', async () => {
  const { ask, clock, world } = controllers();
  world.vanished.add('x:1');
  clock.after(1000, () => Object.assign(world, { leader: 'y:1' }));
  assert.equal(await ask(), 'y:1');
  assert.ok(clock.monotonic() <= 1500);
});

test('the controllers count as lost from the first failed request to the next answer', async () => {
  const { ask, client, clock, world } = controllers();
  world.vanished.add('x:1');
  assert.deepEqual([await ask(), await ask()], ['failed', 'failed']);
  assert.equal(client.lostMs, clock.monotonic());
  world.vanished.clear();
  assert.deepEqual([await ask(), client.lostMs], ['x:1', 0]);
});

test('the news of an election is contact with a controller, also for a request that began before it', async () => {
  const { ask, client, clock, world } = controllers();
  world.vanished.add('x:1');
  await ask();
  const electedAtMs = clock.monotonic() + 1000;
  clock.after(1000, () => client.noteContact());
  await ask();
  assert.equal(client.lostMs, clock.monotonic() - electedAtMs);
});
