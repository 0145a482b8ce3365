// The settings of connections to other servers, from a file to the wire.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { type TestContext, test } from 'node:test';
import { readBrokerSettings } from '../common/config/index.ts';
import { FakeClock, loadKoffi, silentLogger } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { ResponseCode } from './codes.ts';
import { RemotingClient } from './remoting-client.ts';
import { RemotingServer } from './server.ts';
import { clientOptionsOf, serverOptionsOf } from './socket-settings.ts';
import type { TlsDialer } from './tls.ts';
import type { Responder } from './types.ts';

const ECHO = 30;
const HOLD = 31;
const LEAVE = 32;

async function open(t: TestContext, text: string, tls?: TlsDialer) {
  const settings = readBrokerSettings({ file: { path: 'broker.conf', text } });
  const deps = { clock: new FakeClock(), logger: silentLogger };
  const server = new RemotingServer({ ...deps, ...serverOptionsOf(settings) });
  const client = new RemotingClient({ ...deps, tls, ...clientOptionsOf(settings) });
  const held: Responder[] = [];
  let leaves = 0;
  server.register(ECHO, (request) => request.respond(0, null, null, request.bodyCopy()));
  server.register(LEAVE, (request) => request.respond(leaves++ === 0 ? ResponseCode.GO_AWAY : 0));
  for (const peer of [server, client]) peer.register(HOLD, (request) => void held.push(request.defer()));
  const address = `127.0.0.1:${await server.listen('127.0.0.1', 0)}`;
  t.after(async () => {
    for (const responder of held) responder.respond(0);
    await client.close();
    await server.close();
  });
  const ask = (code: number, timeoutMs = 1000, body = Buffer.from('x')) =>
    client.invoke(address, code, null, body, timeoutMs);
  return { ...deps, address, ask, client, held, server };
}

/** A proxy that wants the login a:b. It knows only IPv4 targets, and connects only to the loopback. */
async function socksProxy(t: TestContext): Promise<{ addr: string; targets: string[] }> {
  const targets: string[] = [];
  const proxy = createServer(async (socket) => {
    socket.on('error', () => {});
    const next = async (): Promise<Buffer> => (await once(socket, 'data'))[0];
    await next();
    socket.write(Buffer.from([5, 2]));
    const isKnown = (await next()).toString() === '\x01\x01a\x01b';
    socket.write(Buffer.from([1, isKnown ? 0 : 1]));
    if (!isKnown) return void socket.end();
    const request = await next();
    targets.push(`${request.subarray(4, 8).join('.')}:${request.readUInt16BE(8)}`);
    socket.write(Buffer.from([5, 0, 0, 1, 0, 0, 0, 0, 0, 0]));
    socket.pipe(createConnection(request.readUInt16BE(8), '127.0.0.1').on('error', () => {})).pipe(socket);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.after(() => void proxy.close());
  return { addr: `127.0.0.1:${(proxy.address() as AddressInfo).port}`, targets };
}

const socks = (range: string, addr: string, password = 'b'): string =>
  `socksProxyConfig=${JSON.stringify({ [range]: { addr, username: 'a', password } })}`;

for (const tls of [undefined, { clientOptions: () => ({ rejectUnauthorized: false }) }]) {
  test(`connections into a range of socksProxyConfig go through its proxy, ${tls ? 'with' : 'without'} TLS`, async (t) => {
    const { addr, targets } = await socksProxy(t);
    const { address, ask } = await open(t, socks('127.0.0.0/8', addr), tls);
    const body = Buffer.alloc(300_000, 'abc');
    assert.ok(body.equals((await ask(ECHO, 1000, body)).body));
    await (await open(t, socks('127.1.0.0/16', addr), tls)).ask(ECHO);
    assert.deepEqual(targets, [address]);
  });
}

test('a proxy that refuses the login is named, and a wrong setting does not show its password', async (t) => {
  const { addr } = await socksProxy(t);
  const { ask } = await open(t, socks('0.0.0.0/0', addr, 'wrong'));
  await assert.rejects(ask(ECHO), /the SOCKS proxy 127\S+ has failed: Socks5 Authentication failed/);
  await assert.rejects(open(t, socks('no range', addr, 'hidden')), ({ message }) =>
    /^socksProxyConfig(?!.*hidden)/.test(message),
  );
});

test('requests beyond clientAsyncSemaphoreValue wait for an answer to another, or for their own time-out', async (t) => {
  const { ask, clock, held } = await open(t, 'clientAsyncSemaphoreValue=1');
  const first = ask(HOLD, 5000);
  await until(() => held.length === 1);
  const hasty = assert.rejects(ask(ECHO, 100), /was not sent within 100 ms/);
  const patient = ask(ECHO, 5000);
  await until(() => clock.nextMs() === 100);
  clock.advance(100);
  await hasty;
  held[0]!.respond(0);
  assert.deepEqual([(await first).code, (await patient).code], [0, 0]);
});

test('serverAsyncSemaphoreValue limits the requests to clients', async (t) => {
  const { ask, held, server } = await open(t, 'serverAsyncSemaphoreValue=1');
  await ask(ECHO);
  const [channel] = server.channels;
  const both = Promise.all([1, 2].map(() => channel!.invoke(HOLD, null, null, 1000)));
  await ask(ECHO);
  assert.equal(held.length, 1);
  held[0]!.respond(0);
  await until(() => held.length === 2);
  held[1]!.respond(0);
  await both;
});

for (const closes of [true, false]) {
  test(`a time-out with clientCloseSocketIfTimeout=${closes}`, async (t) => {
    const { address, ask, client, clock, held } = await open(t, `clientCloseSocketIfTimeout=${closes}`);
    const failed = assert.rejects(ask(HOLD), { code: 'REMOTING_TIMEOUT' });
    await until(() => held.length === 1);
    clock.advance(1000);
    await failed;
    assert.equal(client.channel(address) === undefined, closes);
  });
}

test('enableReconnectForGoAway decides whether a request is sent once more', async (t) => {
  assert.equal((await (await open(t, '')).ask(LEAVE)).code, 0);
  await assert.rejects((await open(t, 'enableReconnectForGoAway=false')).ask(LEAVE), /is shutting down/);
});

test('both ends of a connection get the buffer sizes that are set', {
  skip: process.platform !== 'linux',
}, async (t) => {
  const sizes = {
    serverSocketSndBufSize: 20_000,
    serverSocketRcvBufSize: 21_000,
    clientSocketSndBufSize: 22_000,
    clientSocketRcvBufSize: 23_000,
  };
  const { ask } = await open(
    t,
    Object.entries(sizes)
      .map((pair) => pair.join('='))
      .join('\n'),
  );
  await ask(ECHO);
  const koffi = loadKoffi() as unknown as {
    load(path: null): { func(prototype: string): (...args: unknown[]) => number };
  };
  const getsockopt = koffi.load(null).func('int getsockopt(int fd, int level, int name, void *value, void *bytes)');
  const size = (fd: number, name: number): number => {
    const value = Int32Array.of(0);
    getsockopt(fd, 1, name, value, Int32Array.of(4));
    // Linux doubles what it is given.
    return value[0]! / 2;
  };
  const found = readdirSync('/proc/self/fd').map((fd) => `${size(Number(fd), 7)} ${size(Number(fd), 8)}`);
  assert.ok(found.includes('20000 21000') && found.includes('22000 23000'), found.join());
});
