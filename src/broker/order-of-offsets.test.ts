// Each test puts one bug into the store, and expects the broker to notice it before it answers.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { assert as assertInvariant, silentLogger, systemClock } from '../common/index.ts';
import { RemotingClient, RequestCode, ResponseCode } from '../remoting/index.ts';
import type { MessageStore } from '../store/index.ts';
import { interceptReads } from '../store/read/cursor.test.support.ts';
import { startBroker } from '../testing/index.ts';
import { sendHeader } from './produce/send/sender.test.support.ts';

const PULL = {
  consumerGroup: 'G',
  topic: 'T',
  queueId: 0,
  queueOffset: 0,
  maxMsgNums: 1,
  sysFlag: 4,
  subscription: '*',
};

async function start(t: TestContext) {
  const server = await startBroker({ topics: ['T'] });
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => Promise.all([client.close(), server.stop()]));
  const { broker } = server;
  const ask = (code: number, ext: Record<string, string | number | boolean>) =>
    client.invoke(broker.address, code, ext, Buffer.from('x'), 30_000);
  assert.equal((await ask(RequestCode.SEND_MESSAGE_V2, sendHeader())).code, ResponseCode.SUCCESS);
  return { broker, store: broker.internals.store, ask };
}

for (const [shift, broken] of [
  [-1000, /follow the order of the log/],
  [1000, /waits for bytes that were appended/],
] as const) {
  test(`a send whose place in the log is wrong by ${shift} bytes stops the broker`, async (t) => {
    const { broker, store, ask } = await start(t);
    const put = store.put.bind(store);
    t.mock.method(store, 'put', (...[request, result]: Parameters<MessageStore['put']>) => {
      put(request, result);
      result.wroteBytes += shift;
    });
    ask(RequestCode.SEND_MESSAGE_V2, sendHeader()).catch(() => {});
    assert.match((await broker.failed).message, broken);
  });
}

test('a pull that would leave its consumer where it was stops the broker', async (t) => {
  const { broker, store, ask } = await start(t);
  await store.whenDispatched(store.watermarks.wrote);
  interceptReads(store, {
    async select(request, select, result) {
      await select(request);
      result.nextBeginOffset = result.minOffset;
    },
  });
  assert.match((await ask(RequestCode.PULL_MESSAGE, PULL)).remark!, /moves its consumer forward/);
  assert.match((await broker.failed).message, /moves its consumer forward/);
});

for (const isAfterRead of [false, true]) {
  test(`a pull whose copy breaks an invariant ${isAfterRead ? 'after a read' : 'at once'} is answered`, async (t) => {
    const { broker, store, ask } = await start(t);
    await store.whenDispatched(store.watermarks.wrote);
    t.mock.method(Object.getPrototypeOf(store.cursor()), 'copySteps', function* () {
      if (isAfterRead) yield setImmediate;
      assertInvariant(false, 'two and two are five');
    });
    assert.match((await ask(RequestCode.PULL_MESSAGE, PULL)).remark!, /two and two/);
    assert.equal((await broker.failed).code, 'INVARIANT');
  });
}

test('a broken invariant in a request that is answered later stops the broker', async (t) => {
  const { broker, store, ask } = await start(t);
  t.mock.method(store, 'recordAt', async () => assertInvariant(false, 'two and two are five'));
  assert.match((await ask(RequestCode.VIEW_MESSAGE_BY_ID, { topic: 'T', offset: 0 })).remark!, /two and two/);
  assert.equal((await broker.failed).code, 'INVARIANT');
});
