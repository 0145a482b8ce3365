import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { type TestContext, test } from 'node:test';
import { BUILD, silentLogger, systemClock } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { FRAME_LIMIT, RequestCode, ResponseCode } from './codes.ts';
import { decodeFrame } from './frame.ts';
import { FrameReader } from './frame-reader.ts';
import { FrameWriter } from './frame-writer.ts';
import { HeaderView } from './header-view.ts';
import { isOwnRequest } from './peer-protocol.ts';
import { RawPeer, requestFrame } from './raw-peer.test.support.ts';
import { RemotingClient } from './remoting-client.ts';
import { type RequestName, requestCodes, requestName } from './request-table.ts';
import { RemotingServer } from './server.ts';
import type { ExtFields } from './types.ts';

const { NO_PERMISSION, REQUEST_CODE_NOT_SUPPORTED, SUCCESS, VERSION_NOT_SUPPORTED } = ResponseCode;
const TOO_OLD = /works only with 0\.12\.0 or later/;

interface Answer {
  readonly code?: number;
  readonly remark?: string;
  readonly ext?: ExtFields;
}

/** Starts a server that gives these answers, and an empty success to all other requests. `got` names its requests. */
async function fakeBroker(t: TestContext, answers: Partial<Record<RequestName, Answer>>) {
  const got: string[] = [];
  const server = createServer((socket) => {
    const reader = new FrameReader(FRAME_LIMIT);
    socket.on('data', (data: Buffer) =>
      reader.read(data, 0, data.length, (buffer, start, end) => {
        const header = new HeaderView();
        decodeFrame(buffer, start, end, header);
        const name = requestName(header.code)!;
        got.push(name);
        const { code = SUCCESS, ext, remark } = answers[name] ?? {};
        const writer = new FrameWriter();
        writer.response(code, header.opaque, remark, ext, null);
        socket.write(Buffer.from(writer.take().bytes));
        return true;
      }),
    );
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = new RemotingClient();
  t.after(() => client.close().then(() => server.close()));
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const ask = (name: RequestName, ext: ExtFields = {}) => client.invoke(address, RequestCode[name], ext, null, 60_000);
  return { ask, got };
}

test("a broker without a protocol number gets none of Gantry's own requests", async (t) => {
  const { ask, got } = await fakeBroker(t, {});
  const names = requestCodes(() => true)
    .filter(isOwnRequest)
    .map((code) => requestName(code)!)
    .filter((name) => name !== 'GANTRY_FORWARD' && name !== 'GANTRY_SUPER_USERS');
  assert.ok(names.length > 20);
  for (const name of names) await assert.rejects(ask(name), { code: 'RESPONSE', message: TOO_OLD });
  assert.deepEqual(new Set(got), new Set(['GANTRY_IS_RELAYING']));
  assert.equal((await ask('SEND_MESSAGE')).code, SUCCESS);
});

test('a broker whose protocol number is too low is refused', async (t) => {
  const { ask, got } = await fakeBroker(t, { GANTRY_IS_RELAYING: { ext: { gantryProtocol: 11 } } });
  await assert.rejects(ask('GANTRY_DRAIN'), TOO_OLD);
  assert.deepEqual(got, ['GANTRY_IS_RELAYING']);
});

test('a later release that refuses this one fails the request, so that no caller goes on', async (t) => {
  const { ask } = await fakeBroker(t, {
    GANTRY_IS_RELAYING: { ext: { gantryProtocol: BUILD.protocol + 2 } },
    GANTRY_GET_REPLAY_TARGET: { code: VERSION_NOT_SUPPORTED, remark: 'too old' },
  });
  await assert.rejects(ask('GANTRY_GET_REPLAY_TARGET'), { responseCode: VERSION_NOT_SUPPORTED, remark: 'too old' });
});

for (const [peer, answer] of [
  ['the previous release', { ext: { gantryProtocol: BUILD.protocol - 1 } }],
  ['a later release', { ext: { gantryProtocol: BUILD.protocol + 1 } }],
  ['RocketMQ', { code: REQUEST_CODE_NOT_SUPPORTED }],
  ['RocketMQ with access control', { code: NO_PERMISSION }],
] as const) {
  test(`${peer} is asked for its version once, and gets the requests`, async (t) => {
    const { ask, got } = await fakeBroker(t, { GANTRY_IS_RELAYING: answer });
    await ask('GANTRY_DRAIN');
    await ask('GANTRY_GET_DRAIN');
    assert.deepEqual(got, ['GANTRY_IS_RELAYING', 'GANTRY_DRAIN', 'GANTRY_GET_DRAIN']);
  });
}

test('a server refuses a sender that is too old before the handler runs, and takes the previous release', async (t) => {
  const server = new RemotingServer({ clock: systemClock, logger: silentLogger });
  const numbers: Array<string | undefined> = [];
  const { GANTRY_CHANGE_JOBS, GANTRY_DRAIN, GANTRY_GET_REPLAY_TARGET } = RequestCode;
  for (const code of [GANTRY_CHANGE_JOBS, GANTRY_DRAIN, GANTRY_GET_REPLAY_TARGET]) {
    server.register(code, (request) => {
      numbers.push(request.header.get('gantryProtocol'));
      request.respond(SUCCESS);
    });
  }
  const port = await server.listen('127.0.0.1', 0);
  const client = new RemotingClient();
  const peer = await RawPeer.open(port);
  t.after(() => Promise.all([client.close(), peer.close()]).then(() => server.close()));
  let opaque = 0;
  const codeOf = async (code: number, fields: ExtFields): Promise<number> =>
    (await peer.call(code, ++opaque, fields, null)).code;

  for (const code of [GANTRY_CHANGE_JOBS, GANTRY_DRAIN]) {
    for (const fields of [{}, { gantryProtocol: BUILD.protocol - 2 }]) {
      assert.equal(await codeOf(code, fields), VERSION_NOT_SUPPORTED);
      assert.match(peer.frames.at(-1)!.remark!, TOO_OLD);
    }
  }
  const replay = await RawPeer.open(port);
  replay.write(requestFrame(GANTRY_GET_REPLAY_TARGET, 1, { queueId: 0, asRanges: true }));
  await until(() => replay.ended || replay.closed || replay.frames.length > 0);
  await replay.close();
  assert.deepEqual(replay.frames, []);
  assert.equal(numbers.length, 0);

  for (const code of [GANTRY_CHANGE_JOBS, GANTRY_DRAIN, GANTRY_GET_REPLAY_TARGET]) {
    assert.equal(await codeOf(code, { gantryProtocol: BUILD.protocol - 1 }), SUCCESS);
  }
  await client.invoke(`127.0.0.1:${port}`, GANTRY_DRAIN, null, null, 60_000);
  assert.equal(numbers.at(-1), String(BUILD.protocol));
});
