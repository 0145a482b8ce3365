// gRPC calls within the memory budget.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { CollectingLogger, FakeClock, NO_FAIL_STOP } from '../../common/index.ts';
import { MemoryBudget } from '../../remoting/index.ts';
import { GrpcStatus } from '../protocol/grpc-status.ts';
import { SWEEP_MS } from './connection-watch.ts';
import type { GrpcCall } from './grpc-call.ts';
import { GrpcServer } from './grpc-server.ts';
import { dataFrames, frame, Http2Peer, int32, openCall } from './http2-peer.test.support.ts';
import { CALL_WINDOW, Fault, FrameType } from './http2-protocol.ts';
import { framed } from './message-reader.ts';

const MIB = 1024 * 1024;
/** The budget has room for one of these at a time. */
const LONG = framed(Buffer.alloc(MIB / 2, 'long'));
const FIRST = LONG.subarray(0, CALL_WINDOW);
const REST = LONG.subarray(CALL_WINDOW);

/** A server that answers each message at once, but keeps the calls of the path /keep for the test. */
function served(t: TestContext) {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const budget = new MemoryBudget(clock, MIB);
  const messages: Buffer[] = [];
  const kept: GrpcCall[] = [];
  const method = (path: string) => (call: GrpcCall) => {
    const message = (_: GrpcCall, bytes: Buffer, start: number, end: number): void => {
      messages.push(bytes.subarray(start, end));
      if (path === '/keep') kept.push(call);
      else call.end();
    };
    call.readWith({ message });
  };
  const server = new GrpcServer({
    clock,
    logger,
    failStop: NO_FAIL_STOP,
    budget,
    method,
    messageLimit: 8 * MIB,
    callLimit: 99,
    idleMs: 1e9,
  });
  t.after(async () => {
    await server.close();
    await new Http2Peer(server).bytes();
    assert.deepEqual(
      [budget.reservations, budget.unfinished.bytes, budget.unsent.bytes],
      [0, 0, 0],
      'all is given back',
    );
  });
  return { budget, clock, kept, logger, messages, connect: () => new Http2Peer(server) };
}

test('a long message waits for room, while short ones of the same connection pass it', async (t) => {
  const { connect, messages } = served(t);
  const first = connect();
  const second = connect();
  first.send(openCall(1), dataFrames(1, FIRST));
  second.send(openCall(1), dataFrames(1, FIRST), openCall(3), dataFrames(3, framed(Buffer.alloc(100_000))));
  assert.ok((await first.widened(1)) >= REST.length);
  assert.deepEqual([await second.widened(1), await second.status(3)], [0, GrpcStatus.OK]);
  first.send(dataFrames(1, REST));
  assert.ok((await second.widened(1)) >= REST.length);
  second.send(dataFrames(1, REST));
  assert.deepEqual([await first.status(1), await second.status(1)], [GrpcStatus.OK, GrpcStatus.OK]);
  assert.ok(messages.length === 3 && messages.slice(1).every((message) => message.equals(LONG.subarray(5))));
});

test('a message keeps its room until it is answered, cancelled or cut off', async (t) => {
  const ends: Array<(peer: Http2Peer, call: GrpcCall) => void> = [
    (_, call) => call.end(),
    (peer) => peer.send(frame(FrameType.RST_STREAM, 0, 1, int32(8))),
    (peer) => peer.socket.destroy(),
  ];
  for (const end of ends) {
    const { connect, kept } = served(t);
    const first = connect();
    const second = connect();
    first.send(openCall(1, '/keep'), dataFrames(1, LONG));
    second.send(openCall(1), dataFrames(1, FIRST));
    assert.equal(await second.widened(1), 0);
    end(first, kept[0]!);
    assert.ok((await second.widened(1)) > 0);
  }
});

test('a stream may bring one long message after another', async (t) => {
  const { connect, messages } = served(t);
  const peer = connect();
  peer.send(openCall(1, '/keep'), dataFrames(1, Buffer.concat([LONG, framed(Buffer.alloc(1)), LONG, LONG])));
  assert.deepEqual([await peer.resets(), messages.map(({ length }) => length)], [[], [MIB / 2, 1, MIB / 2, MIB / 2]]);
});

test('a client that sends beyond its window is reset', async (t) => {
  const { connect } = served(t);
  const first = connect();
  const second = connect();
  first.send(openCall(1), dataFrames(1, FIRST));
  second.send(openCall(1), dataFrames(1, LONG));
  assert.deepEqual(await second.resets(), [[1, Fault.FLOW_CONTROL_ERROR]]);
});

test('a client that stalls in a message loses that call, but only when another one waits', async (t) => {
  const { clock, connect, logger } = served(t);
  const stalled = connect();
  const honest = connect();
  stalled.send(openCall(1), dataFrames(1, FIRST));
  await stalled.bytes();
  clock.advance(600_000);
  honest.send(openCall(1), dataFrames(1, FIRST));
  assert.deepEqual([await stalled.status(1), await honest.widened(1)], [undefined, 0]);
  clock.advance(6_000);
  assert.deepEqual([await stalled.status(1), await stalled.faults()], [GrpcStatus.RESOURCE_EXHAUSTED, []]);
  assert.ok((await honest.widened(1)) > 0);
  assert.match(
    logger.texts('warn').join(),
    /^refused a gRPC call of .* sent nothing more of a request of 524293 bytes/,
  );
});

test('the beginnings of many long messages are refused beyond the budget, and other clients go on', async (t) => {
  const { budget, connect } = served(t);
  const greedy = connect();
  const other = connect();
  for (let id = 1; id < 100; id += 2) greedy.send(openCall(id), dataFrames(id, LONG.subarray(0, 5)));
  assert.equal(await greedy.status(99), GrpcStatus.RESOURCE_EXHAUSTED);
  assert.equal(budget.unfinished.bytes, MIB);
  other.send(openCall(1), dataFrames(1, framed(Buffer.alloc(100_000))));
  assert.equal(await other.status(1), GrpcStatus.OK);
});

test('clients that read nothing count as backed up sooner when they are many, and are dropped', async (t) => {
  const { clock, connect, kept } = served(t);
  const peers = [connect(), connect(), connect()];
  for (const peer of peers) peer.send(openCall(1, '/keep'), dataFrames(1, framed(Buffer.alloc(0))));
  await peers[0]!.bytes();
  kept[0]!.write(Buffer.alloc(0.75 * MIB));
  await peers[0]!.bytes();
  clock.advance(10 * SWEEP_MS);
  assert.deepEqual([kept[0]!.isBackedUp, peers[0]!.socket.destroyed], [false, false]);
  kept[1]!.write(Buffer.alloc(0.75 * MIB));
  await peers[0]!.bytes();
  assert.deepEqual(
    kept.map(({ isBackedUp }) => isBackedUp),
    [true, true, false],
  );
  clock.advance(3 * SWEEP_MS);
  assert.deepEqual([peers[0]!.socket.destroyed, peers[2]!.socket.destroyed], [true, false]);
});
