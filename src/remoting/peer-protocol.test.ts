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
const TOO_OLD = /works only with 0\.11\.0 or later/;

interface Answer {
  readonly code?: number;
  readonly remark?: string;
  readonly ext?: ExtFields;
  readonly json?: object;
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
        const { code = SUCCESS, ext, json, remark } = answers[name] ?? {};
        const writer = new FrameWriter();
        writer.response(code, header.opaque, remark, ext, json && Buffer.from(JSON.stringify(json)));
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

function ofRelease(version: string, storeFormat: number): Partial<Record<RequestName, Answer>> {
  return { GET_BROKER_RUNTIME_INFO: { json: { broker: { build: { version, storeFormat } } } } };
}

test("a broker before 0.11.0 gets none of Gantry's own requests, and the error names its version", async (t) => {
  const { ask, got } = await fakeBroker(t, ofRelease('0.10.0', 10));
  const names = requestCodes(() => true)
    .filter(isOwnRequest)
    .map((code) => requestName(code)!)
    .filter((name) => name !== 'GANTRY_FORWARD' && name !== 'GANTRY_SUPER_USERS');
  assert.ok(names.length > 20);
  for (const name of names) await assert.rejects(ask(name), { code: 'RESPONSE', message: /runs Gantry 0\.10\.0, and/ });
  assert.deepEqual(new Set(got), new Set(['GANTRY_IS_RELAYING', 'GET_BROKER_RUNTIME_INFO']));
  assert.equal((await ask('SEND_MESSAGE')).code, SUCCESS);
});

test('a broker whose protocol number is too low is refused', async (t) => {
  const { ask, got } = await fakeBroker(t, { GANTRY_IS_RELAYING: { ext: { gantryProtocol: 10 } } });
  await assert.rejects(ask('GANTRY_DRAIN'), TOO_OLD);
  assert.deepEqual(got, ['GANTRY_IS_RELAYING']);
});

test('a later release that refuses this one fails the request, so that no caller goes on', async (t) => {
  const { ask } = await fakeBroker(t, {
    GANTRY_IS_RELAYING: { ext: { gantryProtocol: 14 } },
    GANTRY_GET_REPLAY_TARGET: { code: VERSION_NOT_SUPPORTED, remark: 'too old' },
  });
  await assert.rejects(ask('GANTRY_GET_REPLAY_TARGET'), { responseCode: VERSION_NOT_SUPPORTED, remark: 'too old' });
});

for (const [peer, answers, questions] of [
  ['0.11.0', ofRelease('0.11.0', 11), ['GANTRY_IS_RELAYING', 'GET_BROKER_RUNTIME_INFO']],
  ['a later release', { GANTRY_IS_RELAYING: { ext: { gantryProtocol: 13 } } }, ['GANTRY_IS_RELAYING']],
  ['RocketMQ', { GANTRY_IS_RELAYING: { code: REQUEST_CODE_NOT_SUPPORTED } }, ['GANTRY_IS_RELAYING']],
] as const) {
  test(`${peer} is asked for its version once, and gets the requests`, async (t) => {
    const { ask, got } = await fakeBroker(t, answers);
    await ask('GANTRY_DRAIN');
    await ask('GANTRY_GET_DRAIN');
    assert.deepEqual(got, [...questions, 'GANTRY_DRAIN', 'GANTRY_GET_DRAIN']);
  });
}

test('if a broker does not tell a user its version, its answers show whether it is older than 0.11.0', async (t) => {
  const GET_BROKER_RUNTIME_INFO = { code: NO_PERMISSION };
  const older = await fakeBroker(t, {
    GET_BROKER_RUNTIME_INFO,
    GANTRY_LIST_JOBS: { json: { errors: [{ error: '"keyUses":' }] } },
    GANTRY_CHANGE_JOBS: { code: ResponseCode.INVALID_PARAMETER, remark: 'action must be one of retry, drop' },
    GANTRY_GET_REPLAY_TARGET: { json: { replayed: [] } },
  });
  const previous = await fakeBroker(t, {
    GET_BROKER_RUNTIME_INFO,
    GANTRY_LIST_JOBS: { json: { keyUses: {} } },
    GANTRY_CHANGE_JOBS: { json: { keyUses: {} } },
    GANTRY_GET_REPLAY_TARGET: { json: { settled: [] } },
  });
  for (const [name, fields] of [
    ['GANTRY_LIST_JOBS', {}],
    ['GANTRY_CHANGE_JOBS', { actionV3: 'drop' }],
    ['GANTRY_GET_REPLAY_TARGET', { queueId: 0, asRanges: true }],
  ] as const) {
    await assert.rejects(older.ask(name, fields), TOO_OLD);
    assert.equal((await previous.ask(name, fields)).code, SUCCESS);
  }
});

test('a server refuses a sender that is too old before the handler runs, and takes the requests of 0.11.0', async (t) => {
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
  const codeOf = async (code: number, fields: ExtFields, json?: object): Promise<number> =>
    (await peer.call(code, ++opaque, fields, json ? Buffer.from(JSON.stringify(json)) : null)).code;

  assert.equal(await codeOf(GANTRY_DRAIN, { gantryProtocol: 10 }), VERSION_NOT_SUPPORTED);
  assert.equal(await codeOf(GANTRY_CHANGE_JOBS, { key: '42' }), VERSION_NOT_SUPPORTED);
  assert.equal(await codeOf(GANTRY_CHANGE_JOBS, {}, { keys: ['7', '42'] }), VERSION_NOT_SUPPORTED);
  const replay = await RawPeer.open(port);
  replay.write(requestFrame(GANTRY_GET_REPLAY_TARGET, 1, { queueId: 0 }));
  await until(() => replay.ended || replay.closed || replay.frames.length > 0);
  await replay.close();
  assert.deepEqual(replay.frames, []);
  assert.match(peer.frames[0]!.remark!, TOO_OLD);
  assert.equal(numbers.length, 0);

  assert.equal(await codeOf(GANTRY_DRAIN, {}), SUCCESS);
  assert.equal(await codeOf(GANTRY_CHANGE_JOBS, { key: '42', hasCheckedKeys: true }), SUCCESS);
  assert.equal(await codeOf(GANTRY_CHANGE_JOBS, {}, { msgIds: ['"keys":["', 'b'], keys: [] }), SUCCESS);
  assert.equal(await codeOf(GANTRY_GET_REPLAY_TARGET, { queueId: 0, asRanges: true }), SUCCESS);
  await client.invoke(`127.0.0.1:${port}`, GANTRY_DRAIN, null, null, 60_000);
  assert.equal(numbers.at(-1), String(BUILD.protocol));
});
