import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { CollectingLogger, FakeClock, SeededRandom } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { MemoryBudget, type Reservation } from './memory-budget.ts';
import { RawPeer, requestFrame, stop } from './raw-peer.test.support.ts';
import { RemotingServer } from './server.ts';
import type { Responder } from './types.ts';

const MIB = 1024 * 1024;
const NOBODY = { granted() {}, evicted() {} };
const ANSWER = 30;
const DEFER = 31;
const LONG_ANSWER = 32;
/** The budget of `served` has room for one of these at a time. */
const long = (code: number): Buffer => requestFrame(code, 1, null, Buffer.alloc(MIB / 2, 7));

test('very long requests leave room for shorter ones', () => {
  const budget = new MemoryBudget(new FakeClock());
  const granted = (count: number, bytes: number): number =>
    Array.from({ length: count }, () => budget.reserve(bytes, NOBODY)).filter(({ isGranted }) => isGranted).length;
  assert.deepEqual([granted(40, 15 * MIB), granted(40, 4 * MIB), granted(40, MIB)], [2, 3, 5]);
});

test('under any load the reservations stay within the budget and one request, and none waits for ever', () => {
  const random = new SeededRandom(1);
  const budget = new MemoryBudget(new FakeClock(), 1000);
  const open = new Map<Reservation, number>();
  for (let step = 0; step < 20_000; step++) {
    if (open.size < 50) open.set(budget.reserve(1 + random.int(random.int(10) === 0 ? 3000 : 200), NOBODY), step);
    const granted = [...open.keys()].filter(({ isGranted }) => isGranted);
    const sizes = granted.map(({ bytes }) => bytes);
    assert.ok(sizes.reduce((sum, bytes) => sum + bytes) <= 1000 + Math.max(...sizes));
    assert.ok(step - Math.min(...open.values()) < 2_000, `at step ${step}`);
    if (random.int(2) === 0) continue;
    const done = granted[random.int(granted.length)]!;
    open.delete(done);
    done.release();
  }
});

test('a peer that trickles loses its reservation after a minute, and a slow answer just lets go of it', () => {
  const clock = new FakeClock();
  const budget = new MemoryBudget(clock, 100);
  const reasons: string[] = [];
  const holder = { granted() {}, evicted: (reason: string) => void reasons.push(reason) };
  const [trickling, slow, last] = [1, 2, 3].map(() => budget.reserve(50, holder)) as [
    Reservation,
    Reservation,
    Reservation,
  ];
  let seconds = 0;
  for (; !slow.isGranted; seconds++) {
    trickling.progress();
    clock.advance(1_000);
  }
  assert.equal(seconds, 61);
  slow.arrived();
  clock.advance(6_000);
  assert.equal(last.isGranted, true);
  assert.deepEqual(reasons, ['it did not finish a request of 50 bytes in 60 s, while others waited for the memory']);
});

async function served(t: TestContext, reading: 'onread' | 'data') {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const budget = new MemoryBudget(clock, MIB);
  const server = new RemotingServer({ clock, logger, budget, reading });
  const deferred: Responder[] = [];
  const buffers = new Set<Uint8Array>();
  server.register(DEFER, (request) => void deferred.push(request.defer()));
  server.register(ANSWER, (request) => {
    buffers.add(request.buffer);
    request.respond(request.bodyCopy().every((byte) => byte === 7) ? 0 : 1);
  });
  const port = await server.listen('127.0.0.1', 0);
  const peers: RawPeer[] = [];
  t.after(async () => {
    for (const peer of peers) await peer.close();
    await stop(server, clock);
    await until(() => server.channels.size === 0);
    assert.deepEqual([budget.reservations, budget.unsent.bytes], [0, 0], 'all is given back');
  });
  const connect = async (): Promise<RawPeer> => {
    const peer = await RawPeer.open(port);
    peers.push(peer);
    return peer;
  };
  return { budget, buffers, clock, connect, deferred, logger, server };
}

for (const reading of ['onread', 'data'] as const) {
  test(`long requests of many peers take turns in one buffer, and short ones pass them (${reading})`, async (t) => {
    const { budget, buffers, connect } = await served(t, reading);
    const [slow, short, ...others] = await Promise.all(Array.from({ length: 12 }, connect));
    slow!.write(long(ANSWER).subarray(0, -1));
    await until(() => budget.reservations === 1);
    for (const peer of others) peer.write(Buffer.concat([long(ANSWER), requestFrame(ANSWER, 2)]));
    await until(() => budget.waiting === others.length);
    assert.equal((await short!.call(ANSWER, 1, null, Buffer.alloc(60_000, 7))).code, 0);
    buffers.clear();
    slow!.write(Buffer.from([7]));
    for (const peer of others) await peer.answer(2);
    for (const { frames } of others) {
      assert.deepEqual(
        frames.flatMap(({ code, opaque }) => [code, opaque]),
        [0, 1, 0, 2],
      );
    }
    assert.equal([...buffers].filter(({ length }) => length > MIB / 2).length, 1);
  });

  test(`a peer that stalls in a long request is closed, but only when another one waits (${reading})`, async (t) => {
    const { budget, clock, connect, logger } = await served(t, reading);
    const stalled = await connect();
    const honest = await connect();
    stalled.write(long(ANSWER).subarray(0, 100));
    await until(() => budget.reservations === 1);
    clock.advance(60_000);
    honest.write(long(ANSWER));
    await until(() => budget.waiting === 1);
    assert.deepEqual(logger.texts('warn'), []);
    clock.advance(6_000);
    assert.equal((await honest.answer(1)).code, 0);
    await until(() => stalled.ended || stalled.closed);
    assert.match(
      logger.texts('warn').join(),
      /^closed the connection of .* sent nothing more of a request of 524\d+ bytes/,
    );
  });
}

test('a long request keeps its room until it is answered', async (t) => {
  const { budget, connect, deferred } = await served(t, 'onread');
  const first = await connect();
  const second = await connect();
  first.write(long(DEFER));
  await until(() => deferred.length === 1);
  second.write(long(ANSWER));
  await until(() => budget.waiting === 1);
  deferred[0]!.respond(0);
  assert.equal((await second.answer(1)).code, 0);
});

test('peers whose answers pile up are not read on once all together hold too much', async (t) => {
  const { connect, server } = await served(t, 'onread');
  const waiting: Responder[] = [];
  server.register(LONG_ANSWER, (request) => {
    request.channel.reserveOutput!(MIB / 4);
    waiting.push(request.defer());
  });
  const greedy = await connect();
  const other = await connect();
  greedy.write(Buffer.concat(Array.from({ length: 20 }, (_, i) => requestFrame(LONG_ANSWER, i))));
  await until(() => waiting.length > 0);
  await other.call(ANSWER, 1);
  assert.equal(waiting.length, 5);
  await until(() => {
    for (const responder of waiting.splice(0)) {
      responder.channel.reserveOutput!(-MIB / 4);
      responder.respond(0, null, null, Buffer.alloc(MIB / 4));
    }
    return greedy.frames.length === 20;
  });
});
