import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock } from '../common/index.ts';
import { RequestCode, ResponseCode } from './codes.ts';
import { RawPeer, requestFrame, stop } from './raw-peer.test.support.ts';
import { RemotingServer } from './server.ts';

test('an unsupported request code is logged once, whoever refuses it, and a flood of codes is not', async (t) => {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const server = new RemotingServer({ clock, logger });
  server.register(RequestCode.ADD_BROKER, (request) => request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED));
  const peer = await RawPeer.open(await server.listen('127.0.0.1', 0));
  t.after(() => peer.close().then(() => stop(server, clock)));
  peer.write(requestFrame(7777, 0, null, null, true));
  for (const opaque of [1, 2]) await peer.call(RequestCode.ADD_BROKER, opaque);
  assert.equal((await peer.call(7777, 3)).code, ResponseCode.REQUEST_CODE_NOT_SUPPORTED);
  assert.deepEqual(logger.texts('warn'), [
    `${peer.address} sent request code 7777, which is not supported on this port; this is logged once`,
    `${peer.address} sent request code 902 (ADD_BROKER), which is not supported on this port; this is logged once`,
  ]);
  for (let code = 10_000; code < 10_200; code++) await peer.call(code, code);
  assert.equal(logger.texts('warn').length, 64);
  assert.match(logger.texts('warn').at(-1)!, /no further codes are logged$/);
});
