// A mistake that would change the result of a call is refused, and what only looks like one keeps working.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { complete } from '../../src/cli/run.test.support.ts';
import {
  AdminClient,
  Producer,
  PullConsumer,
  PushConsumer,
  SimpleConsumer,
  TransactionProducer,
  Worker,
} from '../../src/client/index.ts';
import { DAY_MS, silentLogger } from '../../src/common/index.ts';
import { RetryLaterError } from '../../src/entry/client.ts';
import { RequestCode, ResponseCode } from '../../src/remoting/index.ts';
import { startBroker, type TestBroker } from '../../src/testing/index.ts';
import { brokerOf } from '../../src/testing/whole.test.support.ts';

async function world(t: TestContext) {
  const mq = await startBroker({ topics: ['orders', 'traces'], groups: ['billing'], logger: silentLogger });
  const connection = { namesrvAddr: mq.namesrvAddress, logger: silentLogger };
  const producer = new Producer({ ...connection, group: 'shop' });
  const admin = new AdminClient(connection);
  t.after(async () => {
    await Promise.all([producer.close(), admin.close()]);
    await mq.stop();
  });
  await Promise.all([producer.start(), admin.start()]);
  return { admin, mq, producer };
}

function lackTraces(mq: TestBroker): void {
  brokerOf(mq).server.setGate((request, handle) =>
    request.code === RequestCode.GANTRY_TRACE_MESSAGE
      ? request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
      : handle(request),
  );
}

/** These clients are never started. */
const OPTIONS = { namesrvAddr: '127.0.0.1:9876', group: 'billing', logger: silentLogger };

test('a message with both body and json is refused', async (t) => {
  const { mq, producer } = await world(t);
  await assert.rejects(producer.send({ topic: 'orders', body: 'old', json: 'new' } as never), /both body and json/);
  await producer.send({ topic: 'orders', body: 'first', json: null } as never);
  const [received] = await mq.messages('orders');
  await producer.send({ ...received!, json: 2 } as never);
  assert.deepEqual((await mq.messages('orders')).map((one) => one.text()).sort(), ['2', 'first']);
});

test('an option whose wrong value would change the result is refused, unless the value means "not set"', () => {
  const options = [
    [PullConsumer, 'autoCommit', 'no'],
    [PullConsumer, 'consumeFromWhere', 'earliest'],
    [SimpleConsumer, 'fifo', 'no'],
    [SimpleConsumer, 'consumeFromWhere', 'CONSUME_FROM_TIMESTAMP'],
    [PushConsumer, 'retryDelayMs', '5m'],
    [Producer, 'retryAnotherBrokerWhenNotStoreOK', 'off'],
  ] as const;
  for (const [Client, name, wrong] of options) {
    const base = Client === PushConsumer ? { ...OPTIONS, handler() {} } : OPTIONS;
    const make = (value: unknown) => new Client({ ...base, [name]: value } as never);
    assert.throws(() => make(wrong), { code: 'CONFIG_VALUE', message: new RegExp(`^${name} .*it must be`) });
    assert.doesNotThrow(() => make(''));
  }
});

test('the admin client does not guess what a wrong argument means', async (t) => {
  const { admin, mq, producer } = await world(t);
  const { queue } = await producer.send({ topic: 'orders', body: 'x' });
  const wrong = 'no' as never;
  await assert.rejects(admin.resetOffset('billing', 'orders', -1, wrong), /force is "no"/);
  await assert.rejects(admin.resetOffset('billing', 'orders', -1, true, wrong), /dryRun is "no"/);
  await assert.rejects(admin.resetOffset('billing', 'orders', -1, true, false, wrong), /dropsRetries is "no"/);
  await assert.rejects(admin.offsetByTime(queue, 0, 'last' as never), /is "last"; it must be "LOWER" or "UPPER"/);
  assert.equal(await mq.lag('billing', 'orders'), 1);
});

test('a TransactionProducer needs its check function', () => {
  assert.throws(() => new TransactionProducer(OPTIONS as never), /check in .* is missing/);
});

test('the loop of a PullConsumer fails before the start, and ends after close', async () => {
  const consumer = new PullConsumer(OPTIONS);
  await assert.rejects(consumer.messages().next(), { code: 'CLIENT_STATE', message: /not started/ });
  await consumer.close();
  assert.equal((await consumer.messages().next()).done, true);
});

test('a test broker refuses settings for a name server that it does not start', async (t) => {
  const { mq } = await world(t);
  const second = { namesrvAddress: mq.namesrvAddress, namesrvConfig: { scanNotActiveBrokerInterval: 5000 } };
  await assert.rejects(
    startBroker(second).then((started) => started.stop()),
    /runs already/,
  );
});

test('trace prints all the events that clients have recorded', async (t) => {
  const { mq, producer } = await world(t);
  const { msgId } = await producer.send({ topic: 'orders', body: 'x' });
  const body = `${['SubBefore', mq.now(), 'region', 'auditors', 'request', msgId].join('\u0001')}\u0001\u0002`;
  await Promise.all(Array.from({ length: 70 }, () => producer.send({ topic: 'traces', keys: msgId, body })));
  await mq.messages('traces');
  const where = ['--topic', 'orders', '--trace-topic', 'traces', '-n', mq.namesrvAddress];
  const { stdout, stderr } = await complete(['trace', msgId, ...where]);
  assert.equal(stdout.match(/delivered +auditors/g)?.length, 70, stderr);
});

for (const kind of ['Gantry', 'RocketMQ']) {
  test(`a trace on ${kind} pages through the messages with a key, and says when it leaves some out`, async (t) => {
    const { admin, mq, producer } = await world(t);
    if (kind === 'RocketMQ') lackTraces(mq);
    const send = (count: number) =>
      Promise.all(Array.from({ length: count }, () => producer.send({ topic: 'orders', keys: 'many', body: 'x' })));
    const traced = async () => {
      await mq.messages('orders');
      const { messages, notes } = await admin.traceMessage('many', 'orders');
      return [messages.length, notes.some(({ text }) => /more than 256 records/.test(text))];
    };
    await send(256);
    assert.deepEqual(await traced(), [256, false]);
    await send(1);
    assert.deepEqual(await traced(), [256, true]);
  });
}

test('trace fails if a broker was not searched, and not if a search finds nothing', async (t) => {
  const { mq } = await world(t);
  const trace = (...more: string[]) => complete(['trace', 'absent', ...more, '-n', mq.namesrvAddress]);
  assert.equal((await trace()).code, 0);
  lackTraces(mq);
  assert.equal((await trace('--topic', 'orders')).code, 0);
  const text = await trace();
  assert.deepEqual([text.code, text.stdout], [1, '']);
  assert.match(text.stderr, /Name the topic.*broker-a was not searched/s);
  const json = await trace('--json');
  assert.deepEqual([json.code, JSON.parse(json.stdout)[0].isUnsearched], [1, true]);
});

test('a retry delay of more than a year is refused with the limit', () => {
  const tooLong = 365 * DAY_MS + 1;
  const refusal = { code: 'CONFIG_VALUE', message: /31536000000/ };
  assert.throws(() => new RetryLaterError(tooLong), refusal);
  assert.throws(() => new Worker({ ...OPTIONS, handler: () => {}, retryDelayMs: tooLong }), refusal);
  assert.equal(new RetryLaterError(tooLong - 1).delayMs, tooLong - 1);
});
