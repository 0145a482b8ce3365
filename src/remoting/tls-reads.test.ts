import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type TestContext, test } from 'node:test';
import { connect, type TLSSocket } from 'node:tls';
import { CollectingLogger, systemClock } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { IMITATES_NODE } from './direct-writer.ts';
import { requestFrame } from './raw-peer.test.support.ts';
import { RemotingServer } from './server.ts';
import type { Channel, RequestHandler } from './types.ts';

const CODE = 34;
/** Several TLS records of this length arrive with one read. */
const RECORD_BYTES = 1024;

async function serve(t: TestContext, handler: RequestHandler): Promise<{ socket: TLSSocket; server: RemotingServer }> {
  const server = new RemotingServer({ clock: systemClock, logger: new CollectingLogger() });
  server.register(CODE, handler);
  const socket = connect({ host: '127.0.0.1', port: await server.listen('127.0.0.1', 0), rejectUnauthorized: false });
  t.after(() => {
    socket.destroy();
    return server.close(0);
  });
  await once(socket, 'secureConnect');
  return { socket: socket.resume(), server };
}

test('requests over TLS are read into one buffer', { skip: IMITATES_NODE }, async (t) => {
  const buffers: ArrayBufferLike[] = [];
  const { socket } = await serve(t, (request) => void buffers.push(request.buffer.buffer));
  for (let i = 0; i < 3; i++) {
    socket.write(requestFrame(CODE, i, null, Buffer.alloc(10_000), true));
    await until(() => buffers.length > i);
  }
  assert.equal(new Set(buffers).size, 1);
});

test('a flood over TLS arrives intact and in order, up to the end of the connection', async (t) => {
  const bodyOf = (i: number): Buffer => Buffer.alloc(i % 200 === 0 ? 100_000 : (i * 37) % 900, i);
  const intact: number[] = [];
  const { socket, server } = await serve(t, ({ opaque, buffer, bodyStart, bodyEnd }) => {
    if (bodyOf(opaque).equals(buffer.subarray(bodyStart, bodyEnd))) intact.push(opaque);
  });
  const all = Array.from({ length: 3000 }, (_, i) => i);
  socket.end(Buffer.concat(all.map((i) => requestFrame(CODE, i, null, bodyOf(i), true))));
  await until(() => server.channels.size === 0);
  assert.deepEqual(intact, all);
});

test('input that is held at the end of a TLS record stays held, although the next record has arrived', async (t) => {
  let holder: Channel | undefined;
  let isHeld = false;
  const handled: string[] = [];
  const { socket } = await serve(t, ({ channel, opaque }) => {
    handled.push(`${opaque}${isHeld ? ' while held' : ''}`);
    holder = channel;
    isHeld = true;
    channel.holdInput();
  });
  socket.setMaxSendFragment(RECORD_BYTES);
  const body = Buffer.alloc(RECORD_BYTES - requestFrame(CODE, 0, null, null, true).length);
  socket.write(Buffer.concat([0, 1, 2].map((i) => requestFrame(CODE, i, null, body, true))));
  for (let i = 0; i < 3; i++) {
    await until(() => handled.length > i);
    isHeld = false;
    holder!.resumeInput();
  }
  assert.deepEqual(handled, ['0', '1', '2']);
});
