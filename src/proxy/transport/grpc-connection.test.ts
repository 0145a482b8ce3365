// HTTP/2 frame by frame: what is legal but rare, and what no client should send.

import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { FakeClock, silentLogger } from '../../common/index.ts';
import { GrpcServer } from './grpc-server.ts';
import { Fault, Flag, FRAME_HEAD, FrameType, PREFACE, SETTING } from './http2-protocol.ts';
import { framed } from './message-reader.ts';

const IDLE_MS = 120_000;
const PING_MS = 30_000;
const EMPTY = Buffer.alloc(0);

function frame(type: number, flags: number, id: number, ...parts: Uint8Array[]): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(FRAME_HEAD), ...parts]);
  bytes.writeUIntBE(bytes.length - FRAME_HEAD, 0, 3);
  bytes.set([type, flags], 3);
  bytes.writeUInt32BE(id, 5);
  return bytes;
}

const text = (value: string): Buffer => Buffer.from([value.length, ...Buffer.from(value)]);
/** A header that joins the table. */
const header = (name: string, value: string): Buffer => Buffer.concat([Buffer.from([0x40]), text(name), text(value)]);
const CALL = Buffer.concat([
  header(':method', 'POST'),
  header(':path', '/echo'),
  header('content-type', 'application/grpc+proto'),
]);

/** A connection whose calls are answered with their message and the client's id. */
function connected(t: TestContext) {
  const clock = new FakeClock();
  const server = new GrpcServer({
    clock,
    messageLimit: 1024,
    callLimit: 10,
    logger: silentLogger,
    idleMs: IDLE_MS,
    method: () => (call) => {
      call.onMessage = (_, bytes, start, end) =>
        call.end(Buffer.from(`${bytes.subarray(start, end)} from ${call.headers['x-mq-client-id']}`));
    },
  });
  const written: Buffer[] = [];
  const socket = new Duplex({
    read: () => {},
    write(chunk: Buffer, _encoding, done) {
      written.push(Buffer.from(chunk));
      done();
    },
  });
  server.accept(socket as unknown as Socket, { ip: '127.0.0.1', port: 1 });
  socket.push(PREFACE);
  t.after(() => server.close());
  /** The payloads of all frames of a type that the server has sent. */
  const answers = async (type: number): Promise<Buffer[]> => {
    await setImmediate();
    clock.advance(0);
    await setImmediate();
    const bytes = Buffer.concat(written);
    const payloads: Buffer[] = [];
    for (let at = 0, end = 0; at < bytes.length; at = end) {
      end = at + FRAME_HEAD + bytes.readUIntBE(at, 3);
      if (bytes[at + 3] === type) payloads.push(bytes.subarray(at + FRAME_HEAD, end));
    }
    return payloads;
  };
  const faults = async (): Promise<number[]> => (await answers(FrameType.GOAWAY)).map((bytes) => bytes.readUInt32BE(4));
  return { clock, socket, answers, faults };
}

test('padding, priorities, continued headers and messages in pieces are read, however the bytes arrive', async (t) => {
  const message = framed(Buffer.from('first'));
  const block = Buffer.concat([CALL, header('x-mq-client-id', 'anna')]);
  const padding = [Buffer.from([3]), Buffer.alloc(3)] as const;
  const bytes = Buffer.concat([
    frame(
      FrameType.HEADERS,
      Flag.PADDED | Flag.PRIORITY,
      1,
      padding[0],
      Buffer.alloc(5),
      block.subarray(0, 7),
      padding[1],
    ),
    frame(FrameType.CONTINUATION, 0, 1),
    frame(FrameType.CONTINUATION, Flag.END_HEADERS, 1, block.subarray(7)),
    frame(FrameType.DATA, Flag.PADDED, 1, padding[0], message.subarray(0, 2), padding[1]),
    frame(0x77, 0, 1, message),
    frame(FrameType.DATA, 0, 1, message.subarray(2)),
    frame(FrameType.DATA, Flag.END_STREAM, 1),
    // The same four headers, by their places in the table.
    frame(FrameType.HEADERS, Flag.END_HEADERS, 3, Buffer.from([0xc1, 0xc0, 0xbf, 0xbe])),
    frame(FrameType.DATA, Flag.END_STREAM | Flag.PADDED, 3, padding[0], framed(Buffer.from('second')), padding[1]),
  ]);
  for (const step of [1, 10, bytes.length]) {
    const { answers, socket } = connected(t);
    await setImmediate();
    for (let at = 0; at < bytes.length; at += step) socket.push(bytes.subarray(at, at + step));
    const said = (await answers(FrameType.DATA)).map((data) => data.toString('utf8', 5));
    assert.deepEqual(said, ['first from anna', 'second from anna']);
  }
});

test('headers that go on in empty frames for ever end the connection', async (t) => {
  const { faults, socket } = connected(t);
  socket.push(frame(FrameType.HEADERS, 0, 1, CALL));
  socket.push(Buffer.concat(new Array(10_000).fill(frame(FrameType.CONTINUATION, 0, 1))));
  assert.deepEqual(await faults(), [Fault.ENHANCE_YOUR_CALM]);
});

test('a client that takes only frames below the least size is told so, and not left waiting', async (t) => {
  const { faults, socket } = connected(t);
  socket.push(frame(FrameType.SETTINGS, 0, 0, Buffer.from([0, SETTING.MAX_FRAME_SIZE, 0, 0, 0, 0])));
  assert.deepEqual(await faults(), [Fault.PROTOCOL_ERROR]);
});

test('a connection that answers no ping is dropped', async (t) => {
  const { answers, clock, socket } = connected(t);
  clock.advance(PING_MS);
  assert.equal((await answers(FrameType.PING)).length, 1);
  assert.equal(socket.destroyed, false);
  clock.advance(PING_MS);
  assert.equal(socket.destroyed, true);
});

test('a connection is closed when it has had no call for long, and not while one waits', async (t) => {
  for (const waits of [false, true]) {
    const { answers, clock, faults, socket } = connected(t);
    socket.push(waits ? frame(FrameType.HEADERS, Flag.END_HEADERS, 1, CALL) : EMPTY);
    for (let ms = 0; ms < IDLE_MS; ms += PING_MS) {
      assert.deepEqual(await faults(), []);
      clock.advance(PING_MS);
      socket.push(frame(FrameType.PING, Flag.ACK, 0, (await answers(FrameType.PING)).at(-1)!));
    }
    assert.deepEqual(await faults(), waits ? [] : [Fault.NO_ERROR]);
  }
});
