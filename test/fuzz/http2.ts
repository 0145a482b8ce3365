// A conversation of several gRPC calls, in frames of any shape and chunks of any size. Whole, it must be answered in
// full. Damaged, it may be refused, but the server must throw nothing, write only whole frames, and keep no memory.

import assert from 'node:assert/strict';
import { gzipSync } from 'node:zlib';
import { FakeClock, NO_FAIL_STOP, silentLogger } from '../../src/common/index.ts';
import type { GrpcCall } from '../../src/proxy/transport/grpc-call.ts';
import { GrpcServer } from '../../src/proxy/transport/grpc-server.ts';
import { frame, GREETING, Http2Peer, int32 } from '../../src/proxy/transport/http2-peer.test.support.ts';
import { Fault, Flag, FrameType, SETTING } from '../../src/proxy/transport/http2-protocol.ts';
import { framed } from '../../src/proxy/transport/message-reader.ts';
import { MemoryBudget } from '../../src/remoting/index.ts';
import type { Dice } from './dice.ts';
import { type Header, RandomEncoder } from './hpack.ts';

const { CONTINUATION, DATA, HEADERS, PING, PRIORITY, RST_STREAM, SETTINGS, WINDOW_UPDATE } = FrameType;
const WIDE = 2 ** 24;
const CALL: readonly Header[] = [
  [':method', 'POST'],
  [':scheme', 'http'],
  [':path', '/echo'],
  ['content-type', 'application/grpc'],
  ['grpc-encoding', 'gzip'],
];

interface Conversation {
  readonly frames: Buffer[];
  /** What each stream must get back. */
  readonly echoes: Map<number, Buffer>;
}

function padded(dice: Dice, type: number, flags: number, id: number, ...parts: Buffer[]): Buffer {
  if (!dice.oneIn(4)) return frame(type, flags, id, ...parts);
  const padding = Buffer.alloc(dice.int(20));
  return frame(type, flags | Flag.PADDED, id, Buffer.from([padding.length]), ...parts, padding);
}

function pieces(dice: Dice, bytes: Buffer, bound: number): Buffer[] {
  const parts: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += parts.at(-1)!.length) {
    parts.push(bytes.subarray(at, at + 1 + dice.int(dice.oneIn(4) ? 10 : bound)));
  }
  return parts;
}

function headerFrames(dice: Dice, id: number, block: Buffer): Buffer[] {
  const priority = dice.oneIn(4) ? [Buffer.alloc(5)] : [];
  return pieces(dice, block, 200).map((part, i, { length }) => {
    const flags = i === length - 1 ? Flag.END_HEADERS : 0;
    if (i > 0) return frame(CONTINUATION, flags, id, part);
    return padded(dice, HEADERS, flags | (priority.length * Flag.PRIORITY), id, ...priority, part);
  });
}

/**
 * This client does not look at its window. The server always leaves room for the rest of the current message, so a long
 * request stays within the window if its frames have no padding and end with their messages.
 */
function requestFrames(dice: Dice, id: number, messages: Buffer[]): Buffer[] {
  const sent = messages.map((one) => (dice.oneIn(5) ? framed(gzipSync(one)).fill(1, 0, 1) : framed(one)));
  const isLong = sent.some(({ length }) => length > 1_000);
  const parts = (isLong ? sent : [Buffer.concat(sent)]).flatMap((bytes) => pieces(dice, bytes, 60_000));
  if (parts.length === 0 || dice.oneIn(2)) parts.push(Buffer.alloc(0));
  return parts.map((part, i) => {
    const flags = i === parts.length - 1 ? Flag.END_STREAM : 0;
    return isLong ? frame(DATA, flags, id, part) : padded(dice, DATA, flags, id, part);
  });
}

function conversationOf(dice: Dice): Conversation {
  const encoder = new RandomEncoder(dice);
  const frames: Buffer[] = [];
  const echoes = new Map<number, Buffer>();
  const open: Buffer[][] = [];
  for (let id = 1, calls = 1 + dice.int(4); calls > 0 || open.length > 0;) {
    if (dice.oneIn(10)) {
      frames.push(dice.oneIn(2) ? frame(PING, 0, 0, dice.bytes(8)) : frame(0x77, 0xff, id, dice.bytes(9)));
    }
    if (calls > 0 && (open.length === 0 || dice.oneIn(3))) {
      const messages = dice.times(4, () => dice.bytes(dice.int(dice.pick([10, 10, 300, 300, 300, 200_000]))));
      echoes.set(id, Buffer.concat(messages.map(framed)));
      frames.push(...headerFrames(dice, id, encoder.encode(CALL)));
      open.push(requestFrames(dice, id, messages));
      calls--;
      id += 2 * (1 + dice.int(3));
    } else {
      const at = dice.int(open.length);
      frames.push(open[at]!.shift()!);
      if (open[at]!.length === 0) open.splice(at, 1);
    }
  }
  // The windows for the answers may open only at the end.
  const window = frame(SETTINGS, 0, 0, Buffer.from([0, SETTING.INITIAL_WINDOW_SIZE]), int32(WIDE));
  frames[dice.oneIn(2) ? 'unshift' : 'push'](window, frame(WINDOW_UPDATE, 0, 0, int32(WIDE)));
  return { frames, echoes };
}

/** Drops, repeats or damages a frame, or adds one that is well-formed but may be out of place. */
function damage(dice: Dice, frames: Buffer[]): void {
  const at = dice.int(frames.length);
  const chosen = frames[at] ?? Buffer.alloc(0);
  const kind = dice.int(5);
  if (kind === 0) frames.splice(at, 1);
  else if (kind === 1) frames.splice(dice.int(frames.length), 0, chosen);
  else if (kind === 2) frames[at] = Buffer.concat([dice.damaged(chosen.subarray(0, 16)), chosen.subarray(16)]);
  else if (kind === 3) frames[at] = Buffer.concat([chosen.subarray(0, 9), dice.damaged(chosen.subarray(9))]);
  else {
    const type = dice.pick([DATA, HEADERS, PRIORITY, RST_STREAM, RST_STREAM, WINDOW_UPDATE, dice.int(12)]);
    const payload = dice.oneIn(2) ? int32(dice.pick([0, 1, 2 ** 31 - 1])) : dice.bytes(dice.int(9));
    frames.splice(at, 0, frame(type, dice.pick([0, 1, 5, dice.int(256)]), dice.int(8), payload));
  }
}

function echo(call: GrpcCall): void {
  call.readWith({ message: (_, bytes, start, end) => call.write(bytes.subarray(start, end)), ended: () => call.end() });
}

/** Plays the frames to a new server, lets `inspect` see the answers, and checks that all is cleared up afterwards. */
async function play(
  dice: Dice,
  frames: Buffer[],
  room: number,
  inspect: (peer: Http2Peer) => Promise<void>,
): Promise<void> {
  const clock = new FakeClock();
  const budget = new MemoryBudget(clock, room);
  const limits = { messageLimit: 200_000, callLimit: 10, idleMs: 120_000 };
  const server = new GrpcServer({
    clock,
    budget,
    logger: silentLogger,
    failStop: NO_FAIL_STOP,
    method: () => echo,
    ...limits,
  });
  const peer = new Http2Peer(server, GREETING);
  await peer.bytes();
  // An error of the server is thrown from here, because a flowing stream hands on its chunks at once.
  for (const chunk of pieces(dice, Buffer.concat(frames), dice.pick([5_000, 70_000]))) peer.socket.emit('data', chunk);
  await inspect(peer);
  clock.advance(dice.pick([0, 5_000, 300_000]));
  await peer.frames();
  await server.close();
  await peer.bytes();
  assert.deepEqual([budget.reservations, budget.unfinished.bytes, budget.unsent.bytes], [0, 0, 0]);
}

/** Returns whether the damaged conversation was refused, in whole or in part. */
export async function fuzzHttp2(dice: Dice): Promise<boolean> {
  const { echoes, frames } = conversationOf(dice);
  await play(dice, frames, WIDE, async (peer) => {
    assert.deepEqual([await peer.faults(), await peer.resets()], [[], []]);
    const data = await peer.frames(DATA);
    for (const [id, wanted] of echoes) {
      const got = Buffer.concat(data.filter((one) => one.id === id).map(({ payload }) => payload));
      assert.ok(got.equals(wanted) && (await peer.status(id)) === 0, `the echo on stream ${id}`);
    }
  });
  for (let count = 1 + dice.int(3); count > 0; count--) damage(dice, frames);
  let isRefused = false;
  await play(dice, frames, dice.pick([WIDE, 300_000]), async (peer) => {
    const faults = await peer.faults();
    const resets = await peer.resets();
    assert.ok(faults.length <= 1 && !faults.includes(Fault.NO_ERROR));
    assert.equal(peer.socket.writableEnded, faults.length === 1);
    isRefused = faults.length + resets.length > 0;
  });
  return isRefused;
}
