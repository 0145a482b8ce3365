import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, GantryError, silentLogger } from '../common/index.ts';
import type { LoopbackChannel } from './loopback-channel.ts';
import { RemotingServer } from './server.ts';
import type { HeldRequest, Responder } from './types.ts';

const ANSWER = 1;
const WRITE = 2;
const LATER = 3;
const HOLD = 4;
const SEND = 5;

function open(): { server: RemotingServer; clock: FakeClock; channel: LoopbackChannel; asked: number[] } {
  const clock = new FakeClock();
  const server = new RemotingServer({ clock, logger: silentLogger });
  const asked: number[] = [];
  const channel = server.connectLoopback({
    remoteAddress: '10.0.0.1:5',
    remoteHost: new Uint8Array(8),
    localAddress: '10.0.0.2:6',
    languageCode: 0,
    version: 1,
    asked(code) {
      asked.push(code);
      return code === ANSWER
        ? Promise.resolve({ code: 7, remark: 'r', ext: {}, body: new Uint8Array(0), version: 0 })
        : undefined;
    },
  });
  return { server, clock, channel, asked };
}

test('whichever way a handler answers, the answer is the same as over a socket', async () => {
  const { server, clock, channel } = open();
  const later: Responder[] = [];
  const held: HeldRequest[] = [];
  let holds = true;
  server.register(ANSWER, (request) => {
    const ext = { number: request.header.int('n'), missing: request.header.get('none') ?? null };
    request.respond(0, 'remark', ext, request.bodyCopy());
  });
  server.register(WRITE, (request) => {
    const writer = request.begin(3);
    writer.numberField('n', request.header.long('n'));
    writer.endHeader();
    writer.body(Buffer.from('body'));
    writer.endFrame();
  });
  server.register(LATER, (request) => void later.push(request.defer()));
  server.register(HOLD, (request) => {
    if (holds) held.push(request.hold());
    else request.respond(0, null, { n: request.header.int('n'), text: request.header.get('text') }, request.bodyCopy());
  });
  const answered = await channel.ask(ANSWER, { n: 5, left: null }, Buffer.from('b'));
  assert.deepEqual(
    [answered.remark, answered.ext, Buffer.from(answered.body).toString()],
    ['remark', { number: '5' }, 'b'],
  );
  const written = channel.ask(WRITE, { n: 6 });
  clock.advance(1);
  assert.deepEqual(
    [(await written).code, (await written).ext['n'], Buffer.from((await written).body).toString()],
    [3, '6', 'body'],
  );
  const deferred = channel.ask(LATER, {});
  later[0]!.respond(9);
  assert.equal((await deferred).code, 9);
  const waited = channel.ask(HOLD, { n: 8, text: 'Größe "x"' }, Buffer.from('kept'));
  holds = false;
  held[0]!.again();
  assert.deepEqual((await waited).ext, { n: '8', text: 'Größe "x"' });
  assert.equal(Buffer.from((await waited).body).toString(), 'kept');
  await server.close(0);
});

test('a held request without a body is handled again', async () => {
  const { server, channel } = open();
  const held: HeldRequest[] = [];
  server.register(HOLD, (request) => {
    if (held.length === 0) held.push(request.hold());
    else request.respond(0, null, { offset: request.header.int('offset'), bytes: request.bodyCopy().length });
  });
  const answer = channel.ask(HOLD, { offset: 7 });
  held[0]!.again();
  assert.deepEqual((await answer).ext, { offset: '7', bytes: '0' });
  await server.close(0);
});

test('a server asks its peer, and whoever waits hears of the end', async () => {
  const { server, channel, asked } = open();
  assert.equal((await channel.invoke(ANSWER, null, null, 1000)).code, 7);
  channel.sendOneway(SEND);
  assert.deepEqual(asked, [ANSWER, SEND]);
  server.register(LATER, (request) => void request.defer());
  const isClosed = (error: unknown): boolean => error instanceof GantryError && error.code === 'REMOTING_CLOSED';
  const waits = [
    assert.rejects(channel.ask(LATER, {}), isClosed),
    assert.rejects(channel.invoke(SEND, null, null, 1000), isClosed),
  ];
  let closed = 0;
  channel.onClose(() => closed++);
  channel.close();
  await Promise.all(waits);
  assert.equal(closed, 1);
  await assert.rejects(channel.ask(ANSWER, {}), isClosed);
  await server.close(0);
});
