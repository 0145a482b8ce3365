// More connections send at once than a turn reads before it answers (docs/design/network.md).

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sendHeader } from '../../src/broker/produce/send/sender.test.support.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { RawPeer, requestFrame } from '../../src/remoting/raw-peer.test.support.ts';
import { startBroker } from '../../src/testing/index.ts';

const SENDERS = 200;

test('in a turn with many senders each gets its own answer, and what was answered early can be read', async (t) => {
  // Only a send that waits for no sync can be answered within its turn.
  const broker = await startBroker({ storeConfig: { flushDiskType: 'ASYNC_FLUSH' } });
  const port = Number(broker.address.split(':').at(-1));
  const peers = await Promise.all(Array.from({ length: SENDERS + 1 }, () => RawPeer.open(port)));
  t.after(async () => {
    await Promise.all(peers.map((peer) => peer.close()));
    await broker.stop();
  });
  const [reader, ...senders] = peers as [RawPeer, ...RawPeer[]];
  const maxOffset = async (opaque: number, peer = reader): Promise<number> =>
    Number((await peer.call(RequestCode.GET_MAX_OFFSET, opaque, { topic: 'T', queueId: 0 })).ext['offset']);
  await reader.call(RequestCode.SEND_MESSAGE_V2, 1, sendHeader(), Buffer.from('first'));
  await Promise.all(peers.map((peer) => maxOffset(2, peer)));

  // The broker runs in this thread, so it finds all of these requests in one turn.
  for (const [i, peer] of senders.entries()) {
    peer.write(requestFrame(RequestCode.SEND_MESSAGE_V2, 100 + i, sendHeader(), Buffer.from(`sender ${i}`)));
  }
  assert.ok((await maxOffset(3)) > 1);
  const answers = await Promise.all(senders.map((peer, i) => peer.answer(100 + i)));
  const stored = await broker.messages('T');
  assert.equal(stored.length, SENDERS + 1);
  for (const [i, { code, ext }] of answers.entries()) {
    assert.equal(code, 0);
    assert.equal(Buffer.from(stored[Number(ext['queueOffset'])]!.body).toString(), `sender ${i}`);
  }
});
