import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { FakeClock, silentLogger } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import type { SocketChannel } from './channel.ts';
import { LinkWatch } from './link-watch.ts';
import { RemotingClient } from './remoting-client.ts';
import { RemotingServer } from './server.ts';

const ECHO = 30;
const HOLD = 31;

function watched() {
  const clock = new FakeClock(0);
  const seen = { probes: 0, silentMs: 0 };
  const link = { hasOpenCalls: false, probe: () => void seen.probes++ };
  const silent = (ms: number): void => {
    seen.silentMs = ms;
  };
  return { clock, link, seen, watch: new LinkWatch(clock, link, { silent, heard: () => silent(0) }) };
}

test('a connection that is answered, or on which nothing is awaited, gets no probe', () => {
  const { clock, seen, watch } = watched();
  for (let i = 0; i < 100; i++) {
    watch.wrote(clock.monotonic(), ECHO);
    clock.advance(500);
    watch.heard(clock.monotonic());
  }
  clock.advance(100_000);
  assert.deepEqual(seen, { probes: 0, silentMs: 0 });
  assert.equal(clock.nextMs(), Number.POSITIVE_INFINITY);
});

test('writes do not end a silence, and bytes that arrive do', () => {
  const { clock, seen, watch } = watched();
  for (let i = 0; i < 30; i++) {
    watch.wrote(clock.monotonic(), ECHO);
    clock.advance(100);
  }
  assert.deepEqual(seen, { probes: 1, silentMs: 3000 });
  watch.heard(clock.monotonic());
  clock.advance(100_000);
  assert.deepEqual(seen, { probes: 1, silentMs: 0 });
});

test('a long poll is probed again and again, and is not silent while the probes are answered', () => {
  const { clock, link, seen, watch } = watched();
  link.hasOpenCalls = true;
  watch.wrote(0, HOLD);
  for (let probes = 1; probes <= 5; probes++) {
    clock.advance(probes === 1 ? 750 : 3000);
    assert.deepEqual(seen, { probes, silentMs: 0 });
    watch.heard(clock.monotonic());
  }
  clock.advance(3750);
  assert.equal(seen.silentMs, 1500);
});

/** Puts a relay between a client and a server. After `forget`, its present connections carry nothing any more. */
async function behindFirewall(t: TestContext) {
  const clock = new FakeClock();
  const server = new RemotingServer({ clock, logger: silentLogger });
  const client = new RemotingClient({ clock, logger: silentLogger });
  server.register(ECHO, (request) => request.respond(0));
  const port = await server.listen('127.0.0.1', 0);
  const sockets: Socket[] = [];
  const relay = createServer((near) => {
    const far = createConnection(port, '127.0.0.1');
    sockets.push(...[near, far].map((socket) => socket.on('error', () => {})));
    near.pipe(far).pipe(near);
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  t.after(async () => {
    client.destroy();
    for (const socket of sockets) socket.destroy();
    relay.close();
    await server.close(0);
  });
  const forget = (): void => {
    for (const socket of sockets) socket.unpipe().pause();
  };
  return { address: `127.0.0.1:${(relay.address() as AddressInfo).port}`, client, clock, forget, server };
}

test('a connection that a firewall has forgotten is replaced, and closed when its requests have timed out', async (t) => {
  const { address, client, clock, forget } = await behindFirewall(t);
  const first = await client.connect(address);
  await first.invoke(ECHO, null, null, 1000);
  forget();
  const lost = first.invoke(ECHO, null, null, 10_000).catch((error) => error);
  await until(() => {
    clock.advance(100);
    return !first.isOpen;
  });
  assert.match((await lost).message, /did not answer request 30 within 10000 ms/);
  assert.equal((await client.invoke(address, ECHO, null, null, 1000)).code, 0);
});

test('a server answers probes before its guard and its handlers see them', async (t) => {
  const { address, client, clock, server } = await behindFirewall(t);
  const codes: number[] = [];
  server.setGuard({ trustsProxy: () => false, admits: ({ code }) => codes.push(code) > 0 });
  const channel = (await client.connect(address)) as SocketChannel;
  channel.sendOneway(ECHO);
  clock.advance(750);
  await until(() => channel.traffic.bytesIn > 0);
  clock.advance(100_000);
  assert.deepEqual([codes, channel.isOpen], [[ECHO], true]);
});
