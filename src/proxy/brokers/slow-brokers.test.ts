import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, silentLogger, systemRandom } from '../../common/index.ts';
import { type RemotingResponse, ResponseCode } from '../../remoting/index.ts';
import { queueToWrite } from './queue-choice.ts';
import { SlowBrokers } from './slow-brokers.ts';

const QUEUES = ['a', 'b'].map((brokerName) => {
  return { brokerName, readQueueNums: 1, writeQueueNums: 1, perm: 6, topicSysFlag: 0 };
});

function answer(code: number): RemotingResponse {
  return { code, remark: undefined, ext: {}, body: new Uint8Array(0), version: 0 };
}

function open(startDetectorEnable: boolean) {
  const clock = new FakeClock();
  const probes = { timeouts: [] as Array<number | undefined>, succeed: false };
  const invokeBroker = async (...[, , , , timeoutMs]: [string, number, unknown, unknown?, (number | undefined)?]) => {
    probes.timeouts.push(timeoutMs);
    if (!probes.succeed) throw new Error('no answer');
    return answer(ResponseCode.SUCCESS);
  };
  const slow = new SlowBrokers({
    config: { startDetectorEnable, detectInterval: 2000, detectTimeout: 150 },
    cluster: { masterOf: (name) => name, client: { invokeBroker } },
    clock,
    logger: silentLogger,
  });
  const brokers = { keptQueues: () => undefined, presenceOf: (name: string) => slow.presenceOf(name) };
  return {
    probes,
    async pass(ms: number): Promise<void> {
      clock.advance(ms);
      await new Promise(setImmediate);
    },
    async send(brokerName: string, tookMs: number, code: number = ResponseCode.SUCCESS): Promise<void> {
      const watched = slow.watch({ brokerName, topic: 'T' }, Promise.resolve(answer(code)));
      clock.advance(tookMs);
      await watched;
    },
    /** Returns the brokers that get some of a hundred sends. */
    chosen(keyOf: (i: number) => string = () => ''): string {
      const choose = (i: number) => queueToWrite({ brokers, random: systemRandom }, 'T', QUEUES, keyOf(i))!.brokerName;
      return [...new Set(Array.from({ length: 100 }, (_, i) => choose(i)))].sort().join('');
    },
  };
}

test('a slow broker is avoided for a while, but keeps its message groups and is better than one that fails', async () => {
  const w = open(false);
  await w.send('a', 500);
  await w.send('a', 0, ResponseCode.MESSAGE_ILLEGAL);
  assert.equal(w.chosen(), 'ab');
  await w.send('a', 600);
  assert.deepEqual([w.chosen(), w.chosen(String)], ['b', 'ab']);
  await w.send('b', 0, ResponseCode.SYSTEM_BUSY);
  assert.equal(w.chosen(), 'a');
  await w.pass(10_000);
  assert.deepEqual([w.chosen(), w.probes.timeouts], ['ab', []]);
});

test('with the detector, a broker that has failed is avoided until it answers a probe', async () => {
  const w = open(true);
  await w.send('a', 0, ResponseCode.SERVICE_NOT_AVAILABLE);
  for (let i = 0; i < 10; i++) await w.pass(2000);
  assert.deepEqual([w.chosen(), w.probes.timeouts], ['b', Array(10).fill(150)]);
  w.probes.succeed = true;
  await w.pass(2000);
  await w.pass(2000);
  assert.deepEqual([w.chosen(), w.probes.timeouts.length], ['ab', 11]);
});
