import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { listenOn, reservePort } from './ports.ts';

const HOST = '127.0.0.1';
const binds = async (): Promise<void> => {};
const failsWith = (code: string) => (): Promise<void> => Promise.reject(Object.assign(new Error(code), { code }));

test('on macOS and Windows, a port that accepts connections is taken although the system would bind it', async (t) => {
  const other = createServer((socket) => socket.destroy());
  t.after(() => other.close());
  const port = await listenOn(other, { host: HOST, port: 0 });
  for (const platform of ['darwin', 'win32'] as const) {
    for (const host of [HOST, '0.0.0.0', '::', undefined]) {
      await assert.rejects(reservePort({ host, port }, binds, platform), { code: 'PORT_TAKEN', message: /is in use$/ });
    }
  }
  await assert.doesNotReject(reservePort({ host: HOST, port }, binds, 'linux'), 'on Linux, a sidecar may be accepting');
  await once(other.close(), 'close');
  await assert.doesNotReject(reservePort({ host: HOST, port }, binds, 'darwin'));
});

test('EACCES means that a port is taken, and the advice names 1024 only where lower ports are privileged', async () => {
  // Nothing is bound here, and no connection is made to an address other than the loopback.
  const claim = (port: number, platform: NodeJS.Platform, code = 'EACCES'): Promise<void> =>
    reservePort({ host: 'broker.invalid', port, from: 'listenPort', option: '--port' }, failsWith(code), platform);
  const reserved = {
    code: 'PORT_TAKEN',
    message: /reserved by the system \(EACCES\); choose another port with --port$/,
  };
  await assert.rejects(claim(9876, 'win32'), reserved);
  await assert.rejects(claim(80, 'win32'), reserved);
  await assert.rejects(claim(9876, 'linux'), reserved);
  await assert.rejects(claim(80, 'linux'), { code: 'PORT_TAKEN', message: /a port from 1024 on with --port$/ });
  await assert.rejects(claim(80, 'linux', 'EADDRNOTAVAIL'), { code: 'ADDRESS', message: /set bindAddress/ });
});
