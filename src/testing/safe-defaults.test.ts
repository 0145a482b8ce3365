// What a program gets from a broker and our client if it sets nothing.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sendHeader } from '../broker/produce/send/sender.test.support.ts';
import { Producer, PullConsumer, PushConsumer, SimpleConsumer } from '../client/index.ts';
import { silentLogger } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { MemoryFileSystem } from '../io/index.ts';
import { RemotingClient, RequestCode } from '../remoting/index.ts';
import { startBroker } from './index.ts';

const topics = { T: { readQueueNums: 1, writeQueueNums: 1 } };

for (const gantrySendDeduplicationEnable of [false, true]) {
  const what = gantrySendDeduplicationEnable ? 'a send that is de-duplicated' : 'a send';
  test(`${what} is answered after its sync despite WAIT=false, which is stored`, async (t) => {
    const broker = await startBroker({ topics, config: { gantrySendDeduplicationEnable } });
    const producer = new Producer({ namesrvAddr: broker.namesrvAddress, group: 'P', logger: silentLogger });
    const client = new RemotingClient();
    t.after(async () => {
      await Promise.all([producer.close(), client.close()]);
      await broker.stop();
    });
    await producer.start();
    const message = { topic: 'T', body: 'x', waitStoreMsgOK: false };
    await producer.send(message);
    const header = sendHeader({ g: Date.now(), i: 'WAIT\u0001false\u0002UNIQ_KEY\u0001SAME\u0002' });
    const repeat = () => client.invoke(broker.address, RequestCode.SEND_MESSAGE_V2, header, Buffer.from('x'), 30_000);

    const hold = broker.disk!.hold('sync', /commitlog/);
    let answered = 0;
    const sends = [producer.send(message), producer.sendBatch([message]), repeat(), repeat()];
    for (const send of sends) void send.then(() => answered++);
    // An answer that waits for no sync would come within these round trips.
    for (let round = 0; round < 20; round++) {
      await client.invoke(broker.address, RequestCode.GET_MAX_OFFSET, { topic: 'T', queueId: 0 }, null, 30_000);
    }
    assert.equal(answered, 0);
    hold.end();
    await Promise.all(sends);
    const stored = await broker.messages('T');
    assert.equal(stored.length, gantrySendDeduplicationEnable ? 4 : 5);
    assert.equal(stored[0]!.properties.get('WAIT'), 'false');
  });
}

test('a new group of each kind begins at the first message, unless it broadcasts', async (t) => {
  // Otherwise the broker gives every new group all of a queue that is as young as this one.
  const config = { gantryYoungQueueFromZero: false, initPopOffsetByCheckMsgInMem: false };
  const broker = await startBroker({ topics, config });
  await broker.publish('T', 'old');
  await broker.advance('1h');
  const options = { namesrvAddr: broker.namesrvAddress, logger: silentLogger };
  const pushed: string[] = [];
  const broadcast: string[] = [];
  const push = new PushConsumer({ ...options, group: 'push', handler: (one) => void pushed.push(one.text()) });
  const all = new PushConsumer({
    ...options,
    group: 'all',
    messageModel: 'BROADCASTING',
    fs: new MemoryFileSystem(),
    handler: (one) => void broadcast.push(one.text()),
  });
  const pull = new PullConsumer({ ...options, group: 'pull' });
  const simple = new SimpleConsumer({ ...options, group: 'simple' });
  const consumers = [push, all, pull, simple];
  t.after(async () => {
    await Promise.all(consumers.map((consumer) => consumer.close()));
    await broker.stop();
  });
  for (const consumer of consumers) {
    await consumer.subscribe('T');
    await consumer.start();
  }
  await until(() => all.assignment.length > 0);
  await broker.publish('T', 'new');
  assert.equal((await pull.poll(30_000))[0]?.text(), 'old');
  assert.equal((await simple.receive(1))[0]?.text(), 'old');
  await until(() => pushed.includes('new') && broadcast.includes('new'));
  await broker.waitUntilConsumed('push');
  assert.deepEqual([pushed.sort(), broadcast], [['new', 'old'], ['new']]);
});
