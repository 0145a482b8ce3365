import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { FakeClock, NO_FAIL_STOP, silentLogger } from '../common/index.ts';
import type { Brokers } from './brokers/brokers.ts';
import { RefreshingCache } from './brokers/refreshing-cache.ts';
import { ClientSessions } from './clients/client-sessions.ts';
import { defaultProxyConfig } from './proxy-config.ts';
import { GrpcServer } from './transport/grpc-server.ts';

const HOUR = 3_600_000;
const CALL = {
  headers: { 'x-mq-client-id': 'c' },
  peer: { remoteAddress: '127.0.0.1:1', localAddress: '127.0.0.1:2' },
} as never;

test('a wall clock that is set takes out no gRPC client', () => {
  const clock = new FakeClock();
  const brokers = { connect: () => ({ close: () => {} }) } as unknown as Brokers;
  const gone: string[] = [];
  const deps = { brokers, config: defaultProxyConfig(), clock, logger: silentLogger };
  const sessions = new ClientSessions(deps, ({ clientId }) => gone.push(clientId));
  for (const hours of [5, -11]) {
    const session = sessions.of(CALL);
    clock.jump(hours * HOUR);
    clock.advance(10_000);
    assert.deepEqual([gone, session.isSilent], [[], false], `${hours} h`);
  }
  clock.advance(defaultProxyConfig().channelExpiredTimeout + 5_000);
  assert.deepEqual(gone, ['c']);
  void sessions.close();
});

test('the stream of a silent gRPC client is ended, so that its shutdown does not wait for ever', (t) => {
  const clock = new FakeClock();
  const brokers = { connect: () => ({ close: () => {} }) } as unknown as Brokers;
  const sessions = new ClientSessions({ brokers, config: defaultProxyConfig(), clock, logger: silentLogger }, () => {});
  const endStream = t.mock.method(sessions.of(CALL), 'endStream');
  clock.advance(defaultProxyConfig().channelExpiredTimeout + 5_000);
  assert.equal(endStream.mock.callCount(), 1);
  void sessions.close();
});

test('a wall clock that is set back does not keep old routes for hours', async () => {
  const clock = new FakeClock();
  let asked = 0;
  const routes = new RefreshingCache(clock, 20_000, async () => ++asked);
  assert.equal(await routes.fresh('T'), 1);
  clock.jump(-11 * HOUR);
  clock.advance(20_000);
  assert.equal(routes.known('T'), 1);
  await setImmediate();
  assert.equal(routes.known('T'), 2);
});

test('a wall clock that is set ahead closes no gRPC connection', async () => {
  const clock = new FakeClock();
  const server = new GrpcServer({
    clock,
    messageLimit: 1024,
    callLimit: 10,
    method: () => undefined,
    logger: silentLogger,
    failStop: NO_FAIL_STOP,
    idleMs: 120_000,
  });
  const socket = new Duplex({ read: () => {}, write: (_chunk, _encoding, done) => done() });
  server.accept(socket as unknown as Socket, { ip: '127.0.0.1', port: 1 });
  clock.jump(5 * HOUR);
  clock.advance(30_000);
  await setImmediate();
  assert.equal(socket.writableEnded, false);
  socket.destroy();
  await server.close(0);
});
