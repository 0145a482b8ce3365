// Health checks, refused connections and the memory budget, in a proxy with real brokers.

import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { test } from 'node:test';
import { authConfigOf } from '../../auth/index.ts';
import { onlyLogging, silentLogger, systemClock, systemRandom } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { RawClient } from '../grpc-client.test.support.ts';
import { clusterBrokers, GrpcProxy } from '../index.ts';
import { Code } from '../protocol/codes.ts';
import type { StatusResponse } from '../protocol/types.ts';
import { nameServerOf, openProxiedBroker } from '../proxied-broker.test.support.ts';
import { ServingStatus } from './health.ts';
import { framed } from './message-reader.ts';

async function healthOf({ session }: RawClient): Promise<number | undefined> {
  const headers = { ':method': 'POST', ':path': '/grpc.health.v1.Health/Check', 'content-type': 'application/grpc' };
  const answer = await session
    .request(headers)
    .end(framed(Buffer.alloc(0)))
    .toArray();
  return Buffer.concat(answer).at(-1);
}

test('a proxy with access control tells its health to anybody, and serves once it knows a broker', async (t) => {
  const { address } = await nameServerOf(t);
  const deps = { clock: systemClock, random: systemRandom, ...onlyLogging(silentLogger) };
  const open = authConfigOf(undefined);
  const auth = { ...open, enabled: true, authentication: { ...open.authentication, enabled: true } };
  const options = { namesrvAddr: address, clusterName: 'DefaultCluster', refreshMs: 20_000, heartbeatMs: 20_000, auth };
  const brokers = () => clusterBrokers({ ...options, ...deps });
  const proxy = await GrpcProxy.start({ host: '127.0.0.1', port: 0, brokers, stopGraceMs: 0, ...deps });
  const client = new RawClient(`127.0.0.1:${proxy.port}`);
  t.after(() => proxy.close());
  const { messages } = await client.call<StatusResponse>('QueryRoute', { topic: { name: 'T' } });
  assert.equal(messages[0]!.status.code, Code.UNAUTHORIZED);
  assert.equal(await healthOf(client), ServingStatus.NOT_SERVING);
  await openProxiedBroker(t, {}, {}, false, address);
  // A check waits only briefly for the name server, so on a busy machine it may take more than one.
  let status: number | undefined;
  do status = await healthOf(client);
  while (status === ServingStatus.NOT_SERVING);
  assert.equal(status, ServingStatus.SERVING);
});

test('a connection that the proxy closes for its first bytes is named in the log', async (t) => {
  const world = await openProxiedBroker(t, { remotingListenPort: 0, enableRemotingLocalProxyGrpc: false });
  const cases = [
    [world.proxy.port, 'PROXY nonsense\r\n', 'its PROXY header cannot be read'],
    [await world.proxy.openRemotingPort(), 'PRI * HTTP/2.0\r\n', 'enableRemotingLocalProxyGrpc'],
  ] as const;
  for (const [port, bytes, reason] of cases) {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    socket.resume().write(bytes);
    await until(() => socket.closed);
    assert.equal(world.logger.texts('warn').filter((text) => text.includes(reason)).length, 1);
  }
});

test('a long gRPC send waits for the memory that requests to the broker beside the proxy hold', async (t) => {
  const world = await openProxiedBroker(t);
  await world.createTopic('T');
  const client = new RawClient(world.endpoints);
  world.clients.push(client);
  const { budget } = world.broker.server;
  const nobody = { granted() {}, evicted() {} };
  const reservations = [24, 12, 6, 3].map((mib) => budget.reserve(mib * 1024 * 1024, nobody));
  const systemProperties = { messageId: 'id', messageType: 1 };
  const message = { topic: { name: 'T' }, systemProperties, body: Buffer.alloc(3_000_000) };
  const sent = client.call<StatusResponse>('SendMessage', { messages: [message] });
  await until(() => budget.waiting === 1);
  for (const reservation of reservations) reservation.release();
  assert.equal((await sent).messages[0]!.status.code, Code.OK);
  assert.equal(budget.reservations, 0);
});
