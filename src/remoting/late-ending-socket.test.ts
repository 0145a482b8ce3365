import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { until } from '../common/until.test.support.ts';
import { LateEndingSocket } from './late-ending-socket.ts';

test('the input arrives at once, and its end when the server has time', async (t) => {
  const server = createServer((peer) => peer.end('last')).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const waiting: Array<() => void> = [];
  const socket = new LateEndingSocket({}, { cleanUp: (work) => void waiting.push(work) });
  t.after(() => socket.destroy());
  const events: string[] = [];
  socket.on('data', (data) => events.push(`${data}`)).on('end', () => events.push('end'));
  socket.connect((server.address() as AddressInfo).port, '127.0.0.1');
  const end = await until(() => waiting[0]);
  assert.deepEqual(events, ['last']);
  end();
  await once(socket, 'close');
  assert.deepEqual(events, ['last', 'end']);
});
