// One client and one server on the simulated network, which has TCP's retransmission times.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorText, SeededRandom } from '../../../src/common/index.ts';
import { RemotingClient, RemotingServer, RequestCode } from '../../../src/remoting/index.ts';
import { Machine } from './machine.ts';
import { SimulatedNetwork } from './network.ts';
import { scenario } from './scenario.ts';
import { Timeline } from './timeline.ts';

const { GET_MAX_OFFSET: ECHO, LOCK_BATCH_MQ: LOCK, PULL_MESSAGE: PULL } = RequestCode;
const { REGISTER_BROKER: REGISTER, SEND_MESSAGE_V2: SEND, UNLOCK_BATCH_MQ: UNLOCK } = RequestCode;
const ADDRESS = '10.0.0.1:1000';
/** A request of 10,000 bytes takes 10 s. */
const THIN = { latencyMs: 10, bytesPerMs: 1, loss: 0 };

class ClientAndServer {
  readonly time = new Timeline();
  readonly random = new SeededRandom(1);
  readonly trace = undefined;
  readonly network = new SimulatedNetwork(this.time, this.random, 2 ** 22);
  readonly near: Machine = new Machine('client', '10.0.0.2', this);
  readonly far: Machine = new Machine('server', '10.0.0.1', this);
  readonly client = new RemotingClient(this.near.boot());
  readonly server = new RemotingServer(this.far.boot());
  readonly arrived: string[] = [];
  connections = 0;

  async start(): Promise<void> {
    for (const code of [ECHO, LOCK, PULL, REGISTER, SEND, UNLOCK]) {
      this.server.register(code, (request) => {
        this.arrived.push(request.header.required('name'));
        request.respond(0);
      });
    }
    this.server.onConnect(() => this.connections++);
    await this.server.listen(this.far.ip, 1000);
    await this.client.connect(ADDRESS);
  }

  ask(code: number, name: string, bytes = 0, timeoutMs = 300_000): Promise<string> {
    return this.client.invoke(ADDRESS, code, { name }, new Uint8Array(bytes), timeoutMs).then(() => 'ok', errorText);
  }
}

function simulate(title: string, story: (world: ClientAndServer) => Promise<void>): void {
  test(title, () => {
    const world = new ClientAndServer();
    const played = world.start().then(() => story(world));
    return world.time.run(played, 600_000);
  });
}

simulate('a slow upload finishes, other requests pass it, and later sends do not', async (world) => {
  world.network.slowDown(world.near, THIN);
  const upload = world.ask(SEND, 'upload', 100_000);
  await world.time.sleep(3000);
  const later = [world.ask(SEND, 'second'), world.ask(SEND, 'third'), world.ask(ECHO, 'other')];
  assert.deepEqual(await Promise.all([upload, ...later]), ['ok', 'ok', 'ok', 'ok']);
  assert.deepEqual(world.arrived, ['other', 'upload', 'second', 'third']);
  await world.time.sleep(1000);
  assert.deepEqual([world.connections, [...world.server.channels].length], [2, 1]);
});

simulate('one-way messages on a replaced connection arrive, and no lock overtakes an unlock', async (world) => {
  world.network.slowDown(world.near, THIN);
  await world.client.invokeOneway(ADDRESS, SEND, { name: 'upload' }, new Uint8Array(10_000));
  await world.client.invokeOneway(ADDRESS, UNLOCK, { name: 'unlock' }, null);
  await world.time.sleep(3000);
  assert.match(await world.ask(LOCK, 'impatient', 0, 1000), /took longer than 1000 ms/);
  await world.ask(LOCK, 'lock');
  assert.deepEqual(world.arrived, ['upload', 'unlock', 'lock']);
});

simulate(
  'a forgotten connection is replaced: a pull is repeated, and a send waits for its own time-out',
  async (world) => {
    world.network.forget(() => true);
    const lost = world.ask(SEND, 'lost', 0, 20_000);
    assert.equal(await world.ask(PULL, 'pull', 0, 3000), 'ok');
    assert.match(await lost, /did not answer request 310 within 20000 ms/);
    assert.equal(await world.ask(SEND, 'next', 0, 3000), 'ok');
    await world.time.sleep(1000);
    assert.deepEqual([world.arrived, world.client.channelsTo(ADDRESS).length], [['pull', 'next'], 1]);
  },
);

for (const name of ['GET_NAMESRV_CONFIG', 'QUERY_DATA_VERSION'] as const) {
  simulate(`${name}, for which a registration waits, is repeated if its connection is forgotten`, async (world) => {
    world.server.register(RequestCode[name], (request) => request.respond(0));
    world.network.forget(() => true);
    assert.equal(await world.ask(RequestCode[name], name, 0, 3000), 'ok');
  });
}

simulate('the route of one topic is not repeated, since its original could undo a newer one', async (world) => {
  world.server.register(RequestCode.REGISTER_TOPIC_IN_NAMESRV, (request) => request.respond(0));
  world.network.forget(() => true);
  assert.match(await world.ask(RequestCode.REGISTER_TOPIC_IN_NAMESRV, 'route', 0, 5000), /did not answer/);
});

simulate('a registration is repeated on each connection that is forgotten, but once on a slow link', async (world) => {
  world.network.forget(() => true);
  // This send keeps the first connection open beside its successors.
  const lost = world.ask(SEND, 'lost', 0, 20_000);
  assert.equal(await world.ask(REGISTER, 'first', 0, 5000), 'ok');
  world.network.forget(() => true);
  assert.equal(await world.ask(REGISTER, 'second', 0, 5000), 'ok');
  await lost;
  await world.time.sleep(5000);
  world.network.slowDown(world.near, THIN);
  assert.equal(await world.ask(REGISTER, 'long', 20_000), 'ok');
  await world.time.sleep(60_000);
  assert.deepEqual(world.arrived, ['first', 'second', 'long']);
});

simulate('an open request survives an outage, while new ones learn that the server is unreachable', async (world) => {
  const heal = world.network.separate([world.near], [world.far]);
  const open = world.ask(SEND, 'open');
  await world.time.sleep(20_000);
  assert.match(await world.ask(ECHO, 'new'), /cannot connect to/);
  heal();
  assert.deepEqual([await open, world.arrived], ['ok', ['open']]);
});

simulate('a paused server gets only a few more connections', async (world) => {
  world.far.process.pause(55_000);
  assert.equal(await world.ask(SEND, 'patient'), 'ok');
  await world.time.sleep(2000);
  assert.deepEqual([world.connections, [...world.server.channels].length], [5, 1]);
});

simulate('a server is absent only if its process has ended', async ({ client, far, near, network }) => {
  assert.equal(await client.isAbsent(ADDRESS), false);
  const heal = network.separate([near], [far]);
  assert.equal(await client.isAbsent(ADDRESS), false);
  heal();
  far.process.pause(5000);
  assert.equal(await client.isAbsent(ADDRESS), false);
  far.end('kill');
  assert.equal(await client.isAbsent(ADDRESS), true);
});

const PAUSED_PAIR = {
  mode: 'pair',
  settings: { haHousekeepingInterval: '20000', haSendHeartbeatInterval: '1000' },
} as const;
scenario('a pause of the master does not end the replication', PAUSED_PAIR, async (s) => {
  const master = await s.master();
  await s.restart(master, { haHousekeepingInterval: '3000' });
  await s.healthy();
  for (let round = 0; round < 5; round++) {
    master.process.pause(5000);
    await s.time.sleep(7130);
  }
  assert.deepEqual(
    s.lines.filter((line) => line.includes('it was silent')),
    [],
  );
});
