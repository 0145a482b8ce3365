// HTTP/2 frame by frame: what is legal but rare, what no client should send, and how long a connection lives.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { CollectingLogger, FakeClock, NO_FAIL_STOP } from '../../common/index.ts';
import { GrpcStatus } from '../protocol/grpc-status.ts';
import { SWEEP_MS } from './connection-watch.ts';
import { GrpcServer } from './grpc-server.ts';
import { callHeaders, dataFrames, frame, Http2Peer, header, int32, openCall } from './http2-peer.test.support.ts';
import { CALL_WINDOW, Fault, Flag, FrameType, MAX_WINDOW, PREFACE, SETTING } from './http2-protocol.ts';
import { framed } from './message-reader.ts';

const { CONTINUATION, DATA, GOAWAY, HEADERS, PING, PRIORITY, RST_STREAM, SETTINGS, WINDOW_UPDATE } = FrameType;
const IDLE_MS = 120_000;
const WHOLE = Flag.END_HEADERS | Flag.END_STREAM;
const BYTE = Buffer.alloc(1);

/** A connection whose calls are answered with their message and the client's id. */
function connected(t: TestContext, greeting?: Buffer) {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const server = new GrpcServer({
    clock,
    messageLimit: 1024,
    callLimit: 10,
    logger,
    failStop: NO_FAIL_STOP,
    idleMs: IDLE_MS,
    method: () => (call) => {
      call.readWith({
        message: (_, bytes, start, end) =>
          call.end(Buffer.from(`${bytes.subarray(start, end)} from ${call.headers['x-mq-client-id']}`)),
      });
    },
  });
  t.after(() => server.close());
  return { clock, logger, peer: new Http2Peer(server, greeting) };
}

async function said(peer: Http2Peer): Promise<string[]> {
  return (await peer.frames(DATA)).map(({ payload }) => payload.toString('utf8', 5));
}

const setting = (id: number, value: number): Buffer => frame(SETTINGS, 0, 0, Buffer.from([0, id]), int32(value));
const hello = (id: number): Buffer => frame(DATA, Flag.END_STREAM, id, framed(Buffer.from('hello')));

test('padding, priorities, continued headers and messages in pieces are read, however the bytes arrive', async (t) => {
  const message = framed(Buffer.from('first'));
  const block = Buffer.concat([callHeaders(), header('x-mq-client-id', 'anna')]);
  const padding = [Buffer.from([3]), Buffer.alloc(3)] as const;
  const bytes = Buffer.concat([
    frame(HEADERS, Flag.PADDED | Flag.PRIORITY, 1, padding[0], Buffer.alloc(5), block.subarray(0, 7), padding[1]),
    frame(CONTINUATION, 0, 1),
    frame(CONTINUATION, Flag.END_HEADERS, 1, block.subarray(7)),
    frame(DATA, Flag.PADDED, 1, padding[0], message.subarray(0, 2), padding[1]),
    frame(0x77, 0, 1, message),
    frame(DATA, 0, 1, message.subarray(2)),
    frame(DATA, Flag.END_STREAM, 1),
    // The same five headers, by their places in the table.
    frame(HEADERS, Flag.END_HEADERS, 3, Buffer.from([0xc2, 0xc1, 0xc0, 0xbf, 0xbe])),
    frame(DATA, Flag.END_STREAM | Flag.PADDED, 3, padding[0], framed(Buffer.from('second')), padding[1]),
  ]);
  for (const step of [1, 10, bytes.length]) {
    const { peer } = connected(t);
    await peer.bytes();
    for (let at = 0; at < bytes.length; at += step) peer.send(bytes.subarray(at, at + step));
    assert.deepEqual(await said(peer), ['first from anna', 'second from anna']);
    assert.deepEqual(await peer.faults(), []);
  }
});

test('a frame that breaks a rule of the connection ends it, and the log says why', async (t) => {
  const { COMPRESSION_ERROR, FLOW_CONTROL_ERROR, FRAME_SIZE_ERROR, PROTOCOL_ERROR } = Fault;
  const endless: Buffer[] = [frame(HEADERS, 0, 1, callHeaders()), ...new Array(10_000).fill(frame(CONTINUATION, 0, 1))];
  const cases: Array<[reason: string, code: number, ...frames: Buffer[]]> = [
    ['a request on stream 0', PROTOCOL_ERROR, frame(DATA, 0, 0, BYTE)],
    ['a request on stream 2', PROTOCOL_ERROR, openCall(2)],
    ['DATA on stream 1, which was never opened', PROTOCOL_ERROR, hello(1)],
    ['RST_STREAM on stream 1, which was never opened', PROTOCOL_ERROR, frame(RST_STREAM, 0, 1, int32(0))],
    ['HEADERS on stream 1, which is closed', Fault.STREAM_CLOSED, openCall(3), openCall(1)],
    ['PING on stream 1', PROTOCOL_ERROR, frame(PING, 0, 1, Buffer.alloc(8))],
    ['GOAWAY of 1 bytes', FRAME_SIZE_ERROR, frame(GOAWAY, 0, 0, BYTE)],
    ['SETTINGS of 1 bytes', FRAME_SIZE_ERROR, frame(SETTINGS, 0, 0, BYTE)],
    ['MAX_FRAME_SIZE is set to 0', PROTOCOL_ERROR, setting(SETTING.MAX_FRAME_SIZE, 0)],
    ['WINDOW_UPDATE of 0 bytes', PROTOCOL_ERROR, frame(WINDOW_UPDATE, 0, 0, int32(0))],
    ['the window is too wide', FLOW_CONTROL_ERROR, frame(WINDOW_UPDATE, 0, 0, int32(MAX_WINDOW))],
    ['stream 1 depends on itself', PROTOCOL_ERROR, frame(PRIORITY, 0, 1, int32(1), BYTE)],
    ['stream 1 has too many headers', Fault.ENHANCE_YOUR_CALM, ...endless],
    ['is changed after a header', COMPRESSION_ERROR, frame(HEADERS, WHOLE, 1, callHeaders(), Buffer.from([0x20]))],
    // The value of the header `a`, which the proxy does not read, has a whole byte of padding.
    ['a text cannot be read', COMPRESSION_ERROR, frame(HEADERS, WHOLE, 1, Buffer.from([0, 1, 0x61, 0x81, 0xff]))],
  ];
  for (const [reason, code, ...frames] of cases) {
    const { logger, peer } = connected(t);
    peer.send(...frames);
    assert.deepEqual([await peer.faults(), peer.socket.writableEnded], [[code], true], reason);
    assert.match(logger.texts('warn').join(), new RegExp(`^closed the connection of 127.0.0.1:1: .*${reason}`));
  }
  const { peer } = connected(t, Buffer.concat([PREFACE, openCall(1)]));
  assert.deepEqual(await peer.faults(), [PROTOCOL_ERROR], 'SETTINGS must come first');
});

test('a malformed request is reset, and the next one is served', async (t) => {
  const { FLOW_CONTROL_ERROR, PROTOCOL_ERROR, STREAM_CLOSED } = Fault;
  const withHeader = (name: string, value: string): Buffer =>
    frame(HEADERS, Flag.END_HEADERS, 1, callHeaders(), header(name, value));
  const padding = frame(DATA, Flag.PADDED, 1, Buffer.from([255]), Buffer.alloc(255));
  const cases: Record<string, [code: number, ...frames: Buffer[]]> = {
    'an upper-case name': [PROTOCOL_ERROR, withHeader('Upper', 'x'), hello(1)],
    'a pseudo-header after a regular one': [PROTOCOL_ERROR, withHeader(':authority', 'x')],
    'a header of HTTP/1': [PROTOCOL_ERROR, withHeader('connection', 'close')],
    'another te than trailers': [PROTOCOL_ERROR, withHeader('te', 'gzip')],
    'a line break in a value': [PROTOCOL_ERROR, withHeader('x-mq-client-id', 'a\nb')],
    'no path': [PROTOCOL_ERROR, frame(HEADERS, WHOLE, 1, header(':method', 'POST'), header(':scheme', 'http'))],
    'a wrong content-length': [PROTOCOL_ERROR, withHeader('content-length', '3'), hello(1)],
    'trailers that do not end it': [PROTOCOL_ERROR, openCall(1), frame(HEADERS, Flag.END_HEADERS, 1, header('a', 'b'))],
    'bytes after its end': [STREAM_CLOSED, frame(HEADERS, WHOLE, 1, callHeaders()), hello(1)],
    'too wide a window': [FLOW_CONTROL_ERROR, openCall(1), frame(WINDOW_UPDATE, 0, 1, int32(MAX_WINDOW))],
  };
  for (const [name, [code, ...frames]] of Object.entries(cases)) {
    const { peer } = connected(t);
    peer.send(...frames, openCall(3), hello(3));
    assert.deepEqual([await peer.resets(), await said(peer)], [[[1, code]], ['hello from undefined']], name);
  }
  const { peer } = connected(t);
  peer.send(openCall(1), ...new Array((2 * CALL_WINDOW) / 256).fill(padding), hello(1));
  assert.deepEqual(await said(peer), ['hello from undefined'], 'padding does not use up the window');
});

test('mistakes count as cancelled calls, so a flood of them ends the connection', async (t) => {
  const { peer } = connected(t);
  for (let id = 1; id < 5000; id += 2) peer.send(openCall(id), frame(WINDOW_UPDATE, 0, id, int32(0)));
  assert.deepEqual(await peer.faults(), [Fault.ENHANCE_YOUR_CALM]);
});

test('what was on its way to a call that we have refused is ignored', async (t) => {
  const { peer } = connected(t);
  const tooLong = framed(Buffer.alloc(2000));
  peer.send(openCall(1), dataFrames(1, tooLong.subarray(0, 100)));
  assert.equal(await peer.status(1), GrpcStatus.RESOURCE_EXHAUSTED);
  peer.send(dataFrames(1, tooLong.subarray(100)), frame(HEADERS, WHOLE, 1, header('a', 'b')));
  assert.deepEqual([await peer.resets(), await peer.faults()], [[[1, Fault.NO_ERROR]], []]);
});

test('a request that ends in the middle of a message is told so', async (t) => {
  const { peer } = connected(t);
  peer.send(openCall(1), frame(DATA, Flag.END_STREAM, 1, framed(Buffer.alloc(10)).subarray(0, 8)));
  assert.equal(await peer.status(1), GrpcStatus.INTERNAL);
});

test('a client that stands still for an hour keeps its connection, with or without an open call', async (t) => {
  for (const waits of [false, true]) {
    const { clock, peer } = connected(t);
    if (waits) peer.send(openCall(1));
    await peer.bytes();
    clock.advance(3_600_000);
    const pongs = (await peer.frames(PING)).map(({ payload }) => frame(PING, Flag.ACK, 0, payload));
    peer.send(...pongs, openCall(3), hello(3));
    assert.deepEqual(await said(peer), ['hello from undefined']);
    clock.advance(SWEEP_MS);
    assert.deepEqual([await peer.faults(), peer.socket.destroyed, peer.isKeptAlive], [[], false, true]);
  }
});

test('a connection without calls whose client never wakes up is dropped in the end', async (t) => {
  const { clock, peer } = connected(t);
  await peer.bytes();
  clock.advance(3 * 3_600_000);
  assert.equal(peer.socket.destroyed, true);
});

test('a connection is closed when it has had no call for long, and not while one waits', async (t) => {
  for (const waits of [false, true]) {
    const { clock, peer } = connected(t);
    if (waits) peer.send(openCall(1));
    for (let ms = 0; ms < IDLE_MS; ms += SWEEP_MS) {
      assert.deepEqual(await peer.faults(), []);
      clock.advance(SWEEP_MS);
      for (const { payload } of await peer.frames(PING)) peer.send(frame(PING, Flag.ACK, 0, payload));
    }
    assert.deepEqual(await peer.faults(), waits ? [] : [Fault.NO_ERROR]);
  }
});

test('a request of HTTP/1 gets 415 in HTTP/1', async (t) => {
  const { peer } = connected(t, Buffer.from('GET / HTTP/1.1\r\n\r\n'));
  assert.match(String(await peer.bytes()), /^HTTP\/1.1 415 .*\r\n\r\nThis port serves RocketMQ's gRPC clients.*\n$/s);
  assert.equal(peer.socket.writableEnded, true);
});
