// Each test puts one bug into the store, and expects the request to get an error and the broker to stop.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { assert as assertInvariant, silentLogger, systemClock } from '../../../common/index.ts';
import { RemotingClient, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { startBroker } from '../../../testing/index.ts';
import { sendHeader } from '../../produce/send/sender.test.support.ts';

/** The request may wait much longer than the client does, so one that is held fails its test. */
const POP = { consumerGroup: 'G', topic: 'T', queueId: 0, maxMsgNums: 1, invisibleTime: 60_000, pollTime: 600_000 };

async function start(t: TestContext) {
  const server = await startBroker({ topics: ['T'] });
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => Promise.all([client.close(), server.stop()]));
  const { broker } = server;
  const { store } = broker.internals;
  const ask = (code: number, ext: Record<string, string | number | boolean>) =>
    client.invoke(broker.address, code, ext, Buffer.from('x'), 30_000);
  assert.equal((await ask(RequestCode.SEND_MESSAGE_V2, sendHeader())).code, ResponseCode.SUCCESS);
  await store.whenDispatched(store.watermarks.wrote);
  const expectFailure = async (code: number, ext: Record<string, string | number>): Promise<void> => {
    const answer = await ask(code, ext);
    assert.equal(answer.code, ResponseCode.SYSTEM_ERROR);
    assert.match(answer.remark!, /broken invariant: two and two are five/);
    assert.equal((await broker.failed).code, 'INVARIANT');
  };
  return { context: broker.internals, store, expectFailure };
}

const bug = (): void => assertInvariant(false, 'two and two are five');

for (const isAfterRead of [false, true]) {
  test(`a pop whose copy breaks an invariant ${isAfterRead ? 'after a read' : 'at once'} gets an error`, async (t) => {
    const { store, expectFailure } = await start(t);
    t.mock.method(Object.getPrototypeOf(store.cursor()), 'copySteps', function* () {
      if (isAfterRead) yield setImmediate;
      bug();
    });
    await expectFailure(RequestCode.POP_MESSAGE, POP);
  });
}

test('a pop that breaks an invariant when its answer is to wait for the log gets an error', async (t) => {
  const { context, expectFailure } = await start(t);
  t.mock.method(context.pop.revive.log, 'park', bug);
  await expectFailure(RequestCode.POP_MESSAGE, POP);
});

test('a notification that breaks an invariant gets an error', async (t) => {
  const { context, expectFailure } = await start(t);
  t.mock.method(context.pop, 'nextOffset', bug);
  await expectFailure(RequestCode.NOTIFICATION, { ...POP, bornTime: 0 });
});
