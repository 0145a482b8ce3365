import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loggedFinding } from '../common/findings.test.support.ts';
import { CollectingLogger, FakeClock } from '../common/index.ts';
import { RequestCode, ResponseCode } from './codes.ts';
import { RawPeer, stop } from './raw-peer.test.support.ts';
import { RemotingServer } from './server.ts';

function sendBack(language: string, opaque: number, extFields: Record<string, string>): Buffer {
  const code = RequestCode.CONSUMER_SEND_MSG_BACK;
  const header = Buffer.from(JSON.stringify({ code, language, version: 317, opaque, flag: 0, extFields }));
  const lengths = Buffer.alloc(8);
  lengths.writeInt32BE(4 + header.length);
  lengths.writeInt32BE(header.length, 4);
  return Buffer.concat([lengths, header]);
}

test('a Go client gets no answer to a send-back that is refused, since it would take that for success', async (t) => {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const server = new RemotingServer({ clock, logger });
  server.register(RequestCode.CONSUMER_SEND_MSG_BACK, (request) => {
    const code = request.header.int('code');
    const how = request.header.get('how');
    const responder = how === 'now' ? request : how === 'deferred' ? request.defer() : request.hold();
    responder.respond(code, 'read-only');
  });
  const peer = await RawPeer.open(await server.listen('127.0.0.1', 0));
  t.after(() => {
    peer.socket.destroy();
    return stop(server, clock);
  });
  const refused = String(ResponseCode.NO_PERMISSION);
  const taken = String(ResponseCode.SUCCESS);
  for (const how of ['now', 'deferred', 'held']) peer.write(sendBack('GO', 1, { code: refused, how }));
  // Without a code, the handler throws.
  peer.write(sendBack('GO', 2, {}));
  peer.write(sendBack('GO', 3, { code: taken, how: 'deferred' }));
  peer.write(sendBack('JAVA', 4, { code: refused, how: 'now' }));
  await peer.answer(4);
  assert.deepEqual(
    peer.frames.map(({ opaque }) => opaque),
    [3, 4],
  );
  assert.equal(server.inFlight, 0);
  assert.match(loggedFinding(logger, 'send-back-refused'), /cannot return a failed message for a retry: read-only/);
});
