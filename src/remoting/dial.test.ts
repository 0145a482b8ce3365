import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { dial } from './dial.ts';

test('a socket that connects to itself counts as refused, and frees its port', {
  skip: process.platform !== 'linux',
}, async (t) => {
  const host = '127.0.0.1';
  const server = createServer();
  await once(server.listen(0, host), 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  const outcome = await new Promise((resolve) => {
    const socket = dial({ host, port, localAddress: host, localPort: port }, undefined, () => resolve('connected'));
    socket.once('error', ({ code }: NodeJS.ErrnoException) => socket.once('close', () => resolve(code)));
    t.after(() => socket.destroy());
  });
  assert.equal(outcome, 'ECONNREFUSED');
  await once(server.listen(port, host), 'listening');
  server.close();
});
