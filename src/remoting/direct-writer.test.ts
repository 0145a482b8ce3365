import assert from 'node:assert/strict';
import { once } from 'node:events';
import { closeSync, fstatSync, mkdtempSync, openSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { TLSSocket } from 'node:tls';
import { CollectingLogger, FakeClock } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { DirectWriter, IMITATES_NODE } from './direct-writer.ts';
import { FrameWriter } from './frame-writer.ts';
import { RawPeer, requestFrame, stop } from './raw-peer.test.support.ts';
import { RemotingServer } from './server.ts';

const withDescriptors = {
  skip: (IMITATES_NODE || process.platform === 'win32') && 'sockets have no file descriptors here',
};
const HELLO = Buffer.from('hello, and more');

/** Returns an accepted socket and its peer. */
async function connected(t: TestContext): Promise<{ socket: Socket; peer: RawPeer }> {
  const listener = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const accepted = once(listener, 'connection');
  const peer = await RawPeer.open((listener.address() as AddressInfo).port);
  const [socket] = (await accepted) as [Socket];
  listener.close();
  t.after(() => {
    socket.destroy();
    peer.socket.destroy();
  });
  return { socket, peer };
}

test('a direct write sends the bytes that were named, and nothing after the end', withDescriptors, async (t) => {
  const { socket, peer } = await connected(t);
  let received = '';
  peer.socket.removeAllListeners('data').on('data', (data) => {
    received += data;
  });
  const direct = DirectWriter.of(socket)!;
  assert.equal(direct.write(HELLO, 5), 5);
  socket.end();
  assert.equal(direct.write(HELLO, 5), 0);
  await until(() => peer.ended);
  assert.equal(received, 'hello');
});

test('a file that gets the descriptor of a closed socket is not written to', withDescriptors, async (t) => {
  const { socket } = await connected(t);
  const direct = DirectWriter.of(socket)!;
  const folder = mkdtempSync(join(tmpdir(), 'gantry-direct-'));
  socket.destroy();
  // The system hands out the lowest free numbers, so the socket's is among these.
  const files = Array.from({ length: 16 }, () => openSync(join(folder, 'file'), 'a'));
  assert.equal(direct.write(HELLO, 5), 0);
  assert.equal(fstatSync(files[0]!).size, 0);
  for (const file of files) closeSync(file);
  rmSync(folder, { recursive: true });
});

test('a full socket takes nothing, and the write does not block', withDescriptors, async (t) => {
  const { socket, peer } = await connected(t);
  peer.socket.pause();
  const direct = DirectWriter.of(socket)!;
  const bytes = Buffer.alloc(1024 * 1024);
  let writes = 0;
  while (direct.write(bytes, bytes.length) > 0) assert.ok(++writes < 1000);
  assert.ok(writes > 0);
});

test('a TLS socket and a socket without a descriptor are not written to directly', async (t) => {
  const { socket } = await connected(t);
  const secure = new TLSSocket(socket, { isServer: true });
  assert.equal(DirectWriter.of(secure), undefined);
  secure.destroy();
  assert.equal(DirectWriter.of(new Socket()), undefined);
});

for (const way of ['directly', 'by the stream alone']) {
  test(`answers written ${way} stay whole and in order while the socket fills and drains`, async (t) => {
    if (way !== 'directly') t.mock.method(DirectWriter, 'of', () => undefined);
    const clock = new FakeClock();
    const server = new RemotingServer({ clock, logger: new CollectingLogger(), limits: { unsentLimit: 100_000 } });
    const bodyOf = (opaque: number): Buffer => Buffer.alloc(20_000 + opaque, opaque);
    let handled = 0;
    server.register(34, (request) => {
      const { channel, opaque } = request;
      handled++;
      if (opaque % 3 === 0) return request.respond(0, null, null, bodyOf(opaque));
      const writer = new FrameWriter(channel.slabs);
      writer.response(0, opaque, null, null, bodyOf(opaque));
      request.takeOver();
      channel.sendAll(writer, 1);
    });
    const peer = await RawPeer.open(await server.listen('127.0.0.1', 0));
    await peer.call(34, 0);
    const [channel] = server.channels;
    let sent = 1;
    for (let round = 0; round < 2; round++) {
      peer.socket.pause();
      while (!channel!.isBackedUp) {
        peer.write(Buffer.concat([requestFrame(34, sent++), requestFrame(34, sent++)]));
        await until(() => handled === sent || channel!.isBackedUp === true);
      }
      peer.socket.resume();
      await peer.call(34, sent++);
    }
    assert.equal(peer.frames.length, sent);
    for (const [i, { opaque, body }] of peer.frames.entries()) {
      assert.ok(opaque === i && body.equals(bodyOf(i)), `${i}`);
    }
    await until(() => channel!.unsentBytes === 0);
    assert.deepEqual([server.budget.unsent.bytes, channel!.inFlight], [0, 0]);
    assert.equal(server.traffic().get(peer.address)?.bytesOut, peer.socket.bytesRead);
    await peer.close();
    await stop(server, clock);
  });
}
