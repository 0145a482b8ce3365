import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { type Load, runLoad } from './load.ts';
import type { SendShape } from './shapes.ts';

const SEND: SendShape = {
  ...{ topic: 'T', topics: 1, queues: 1, conns: 1, window: 1, size: 16, batch: 1 },
  ...{ keys: true, tags: false, mixQueues: true },
};

interface Received {
  fields: Record<string, string>;
  body: Buffer;
  socket: Socket;
  answer(code?: number, body?: Buffer): void;
}

/** Starts a server that hands each request to `handle`, and returns a load for it that only a count or a stop ends. */
async function loadFor(t: TestContext, send: Partial<SendShape>, handle: (request: Received) => void): Promise<Load> {
  const server = createServer((socket) => {
    let input = Buffer.alloc(0);
    socket.on('error', () => {});
    socket.on('data', (chunk: Buffer) => {
      input = Buffer.concat([input, chunk]);
      while (input.length >= 8 && input.length >= 4 + input.readInt32BE(0)) {
        const end = 4 + input.readInt32BE(0);
        const headerEnd = 8 + input.readInt32BE(4);
        const { opaque, extFields } = JSON.parse(input.toString('utf8', 8, headerEnd));
        const answer = (code = 0, body: Buffer = Buffer.alloc(0)): void => {
          const header = Buffer.from(JSON.stringify({ code, opaque, remark: `remark ${code}` }));
          const lengths = Buffer.alloc(8);
          lengths.writeInt32BE(header.length, lengths.writeInt32BE(4 + header.length + body.length));
          socket.write(Buffer.concat([lengths, header, body]));
        };
        handle({ fields: extFields, body: input.subarray(headerEnd, end), socket, answer });
        input = input.subarray(end);
      }
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(() => server.close());
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const peers = [{ address, credentials: undefined, tls: undefined }];
  return { peers, send: { ...SEND, ...send }, warmup: 0, seconds: Number.POSITIVE_INFINITY, pid: 0 };
}

test('large requests and answers stay whole, keys are unique, and every queue of every topic gets its turn', async (t) => {
  const keys = new Set<string>();
  const queues = new Set<string>();
  // Eight such requests are more than a socket takes at once, and such an answer is more than one read.
  const shape = { topics: 2, queues: 12, window: 8, size: 1 << 20, count: 30 };
  const load = await loadFor(t, shape, ({ fields, body, answer }) => {
    assert.equal(body.length, shape.size);
    keys.add(fields['i']!);
    queues.add(`${fields['b']} ${Number(fields['e'])}`);
    answer(0, Buffer.alloc(keys.size % 2 === 0 ? 300_000 : 3));
  });
  const { sends, failure } = await runLoad(load);
  assert.equal(failure, undefined);
  assert.ok(sends.accepted >= 30);
  assert.equal(keys.size, sends.accepted);
  assert.equal(queues.size, 24);
  assert.ok(queues.has('T0001 11'));
});

test('with a rate, messages carry their planned times, however late the window lets them go', async (t) => {
  const stamps: number[] = [];
  const load = await loadFor(t, { rate: 1_000_000, count: 20 }, ({ body, answer }) => {
    stamps.push(body.readDoubleBE(0));
    answer();
  });
  await runLoad(load);
  assert.equal(stamps.length, 20);
  for (const [i, stamp] of stamps.entries()) assert.equal(Math.round(1000 * (stamp - stamps[0]!)), i);
});

test('refusals are counted by code with their remark, and not as messages', async (t) => {
  let requests = 0;
  const { sends } = await runLoad(await loadFor(t, { count: 2 }, ({ answer }) => answer(++requests <= 3 ? 2 : 0)));
  assert.equal(sends.accepted, 2);
  assert.deepEqual(sends.statistics().errors, { 2: 3 });
  assert.deepEqual(sends.remarks, { 2: 'remark 2' });
});

test('a server that closes, speaks another protocol or answers twice ends the load with the reason', async (t) => {
  const faults: Array<[(request: Received) => void, RegExp]> = [
    [({ socket }) => socket.end(), /127\.0\.0\.1:\d+ failed: the broker closed it/],
    [({ socket }) => socket.write('HTTP/1.1 400 Bad Request\r\n\r\n'), /no frame with a JSON header/],
    [
      ({ socket, answer }) => {
        socket.cork();
        answer();
        answer();
        socket.uncork();
      },
      /belongs to no request/,
    ],
  ];
  for (const [fault, reason] of faults) {
    assert.match(String((await runLoad(await loadFor(t, {}, fault))).failure), reason);
  }
});

test('sends that are never answered are reported', async (t) => {
  let requests = 0;
  const load = await loadFor(t, { window: 3 }, () => requests++);
  // The short time limit holds only for the answers, since a loaded machine may take long to connect.
  const deps = {
    isStopped: () => requests === 3,
    get timeoutMs() {
      return requests === 3 ? 0 : 60_000;
    },
  };
  assert.match(String((await runLoad(load, deps)).failure), /3 sends got no answer/);
});
