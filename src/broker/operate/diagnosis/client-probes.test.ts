import assert from 'node:assert/strict';
import { test } from 'node:test';
import { queueEntries } from '../../../client/index.ts';
import { FakeClock } from '../../../common/index.ts';
import { type JsonObject, parseJson } from '../../../remoting/index.ts';
import { FakeChannel } from '../../broker-fixture.test.support.ts';
import { ClientProbes } from './client-probes.ts';

test("a queue without an id in a consumer's report is queue 0, and no other", async () => {
  const body = Buffer.from('{"mqTable":{{"brokerName":"a","topic":"T"}:{"cachedMsgCount":3}}}');
  const channel = Object.assign(new FakeChannel(), { invoke: async () => ({ code: 0, ext: {}, body }) });
  const probes = new ClientProbes(new FakeClock());
  const heldIn = async (queueId: number): Promise<unknown> => {
    const report = await probes.ask({ channel, clientId: 'c' }, 'G', { topic: 'T', brokerName: 'a', queueId });
    return typeof report === 'object' ? report.held : report;
  };
  assert.deepEqual([await heldIn(0), await heldIn(1)], [3, undefined]);
  const queues = queueEntries((parseJson(body) as JsonObject)['mqTable']).map(([queue]) => queue);
  assert.deepEqual(queues, [{ topic: 'T', brokerName: 'a', queueId: 0 }]);
});
