// What a handler can decide about a failed message, and what the message then tells of its error.

import assert from 'node:assert/strict';
import { DAY_MS, FakeClock, systemClock } from '../../../src/common/index.ts';
import { until } from '../../../src/common/until.test.support.ts';
import {
  type HandlerFailedEvent,
  Producer,
  type ReceivedMessage,
  RetryLaterError,
  SimpleConsumer,
  type StandardSchema,
  TypedTopic,
  UnrecoverableError,
} from '../../../src/entry/client.ts';
import type { TestBroker } from '../../../src/testing/index.ts';
import { PATIENT, withClients } from '../../../src/testing/with-clients.test.support.ts';
import { test } from './simulated-process.ts';

const POLL = { everyMs: 5 };

/** Takes `{ id: '17' }`, and gives `{ id: 17 }`. */
const ORDER: StandardSchema<{ id: string }, { id: number }> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    async validate(value) {
      const id = (value as { id?: unknown } | null)?.id;
      if (id === 'throw') throw new Error('the validator is away');
      if (typeof id === 'string') return { value: { id: Number(id) } };
      return { issues: [{ message: 'must be a string', path: [{ key: 'id' }] }] };
    },
  },
};

function fateIn(broker: TestBroker, state: string, retry: number) {
  return until(async () => {
    const fate = (await broker.traceMessage('k', 'T')).messages[0]?.groups[0];
    return fate?.state === state && fate.retry === retry && fate;
  }, POLL);
}

function deadLetters(broker: TestBroker, count: number): Promise<ReceivedMessage[]> {
  return until(async () => {
    const dead = await broker.messages('%DLQ%G');
    return dead.length >= count && dead;
  }, POLL);
}

test('a handler chooses each delay, and every retry and the dead letter carry the last error', async (t) => {
  const clock = Object.assign(new FakeClock(), { soon: systemClock.soon });
  const { broker, consumer, started } = await withClients(t, { clock });
  const seen: Array<string | undefined> = [];
  const errors = [
    new RetryLaterError(437_000, 'too many requests'),
    new TypeError('no bank', { cause: new Error('ECONNRESET') }),
    new RetryLaterError(0),
    new UnrecoverableError(`the card\u0001is blocked${'!'.repeat(900)}`),
  ];
  const billing = consumer({
    retryDelayMs: ({ reconsumeTimes }) => reconsumeTimes * 95_000,
    handler(message) {
      throw errors[seen.push(message.lastError) - 1];
    },
  });
  const failed: HandlerFailedEvent[] = [];
  billing.on('handlerFailed', (event) => failed.push(event));
  await started(billing);
  await broker.publish('T', { body: 'x', keys: 'k' });

  const first = await fateIn(broker, 'retrying', 1);
  assert.match(first.text, /last error: RetryLaterError: too many requests/);
  await assert.rejects(broker.waitUntilConsumed('G', { timeoutMs: 0 }));
  await broker.advance(first.atMs! - broker.now() - 60_000);
  assert.deepEqual(await broker.messages('%RETRY%G'), []);
  await broker.advance(61_000);
  const second = await fateIn(broker, 'retrying', 2);
  await broker.advance(96_000);

  const [dead] = await deadLetters(broker, 1);
  const { events } = (await broker.traceMessage('k', 'T')).messages[0]!;
  const sentBack = events.filter(({ kind }) => kind === 'failed').map(({ atMs }) => atMs);
  assert.deepEqual([first.atMs! - sentBack[0]!, second.atMs! - sentBack[1]!], [437_000, 95_000]);
  assert.deepEqual(seen.slice(0, 3), [
    undefined,
    'RetryLaterError: too many requests',
    'TypeError: no bank; caused by Error: ECONNRESET',
  ]);
  assert.match(dead!.lastError!, /^UnrecoverableError: the card is blocked!+…$/);
  assert.equal(dead!.lastError!.length, 500);
  assert.deepEqual(
    failed.map(({ outcome, delayMs }) => `${outcome} ${delayMs}`),
    ['retry 437000', 'retry 95000', 'retry 0', 'deadLetter undefined'],
  );
});

test('without the timer, a retry takes the next longer level', async (t) => {
  const { broker, consumer, started } = await withClients(t, { config: { timerWheelEnable: false } });
  await started(consumer({ retryDelayMs: 61_000, handler: () => Promise.reject(new Error('no')) }));
  await broker.publish('T', { body: 'x', keys: 'k' });
  await fateIn(broker, 'retrying', 1);
  const [waiting] = await broker.messages('SCHEDULE_TOPIC_XXXX');
  assert.equal(waiting!.properties.get('DELAY'), '6');
});

test('a failure without an error removes the earlier error, and full properties keep a message from none', async (t) => {
  const { broker, consumer, started } = await withClients(t);
  const handler = (message: ReceivedMessage) => {
    if (message.reconsumeTimes === 0 || message.text() === 'full') throw new Error('é'.repeat(500));
    return 'RECONSUME_LATER';
  };
  await started(consumer({ retryDelayMs: 0, maxReconsumeTimes: 1, handler }));
  await broker.publish('T', 'plain');
  await broker.publish('T', { body: 'full', properties: { big: 'x'.repeat(31_800) } });
  assert.deepEqual(
    (await deadLetters(broker, 2)).map(({ lastError }) => lastError),
    [undefined, undefined],
  );
});

test('the last error names what an AggregateError holds, and an async retryDelayMs may reject', async (t) => {
  const { broker, consumer, started, warnings } = await withClients(t);
  const cause = new AggregateError([new Error('connect ECONNREFUSED ::1:5432')]);
  const handler = () => Promise.reject(new TypeError('fetch failed', { cause }));
  const retryDelayMs = (() => Promise.reject(new Error('no delay'))) as never;
  await started(consumer({ retryDelayMs, handler }));
  await broker.publish('T', { body: 'x', keys: 'k' });
  assert.equal(
    (await fateIn(broker, 'retrying', 1)).lastError,
    'TypeError: fetch failed; caused by AggregateError; caused by Error: connect ECONNREFUSED ::1:5432',
  );
  assert.match(warnings().join('\n'), /retryDelayMs returned a Promise/);
});

test('the retry of a consumer that pulls is due after more days than a timer of Node can count', async (t) => {
  const { broker, consumer, started } = await withClients(t);
  await started(consumer({ retryDelayMs: 365 * DAY_MS, handler: () => assert.fail() }));
  await broker.publish('T', { body: 'x', keys: 'k' });
  const { atMs } = await fateIn(broker, 'retrying', 1);
  assert.equal(Math.round((atMs! - broker.now()) / DAY_MS), 365);
});

test('a retryDelayMs that returns more than a year is told the limit', async (t) => {
  const { broker, consumer, started, warnings } = await withClients(t);
  await started(consumer({ retryDelayMs: () => 366 * DAY_MS, handler: () => assert.fail() }));
  await broker.publish('T', { body: 'x', keys: 'k' });
  await fateIn(broker, 'retrying', 1);
  assert.match(warnings().join('\n'), /retryDelayMs returned 31622400000 instead of .* to 31536000000 \(365 days\)/);
});

test('an ordered handler pauses as it chooses, and frees its queue by giving up', async (t) => {
  const { broker, consumer, started } = await withClients(t);
  const seen: string[] = [];
  const orderlyHandler = (message: ReceivedMessage): void => {
    seen.push(`${message.text()} ${message.lastError}`);
    if (message.text() === 'next') return;
    throw message.reconsumeTimes === 0 ? new RetryLaterError(1, 'soon') : new UnrecoverableError('never');
  };
  await broker.publish('T', 'bad');
  await broker.publish('T', 'next');
  await started(consumer({ orderlyHandler, suspendCurrentQueueTimeMillis: 30_000 }));
  await broker.waitUntilConsumed('G', { timeoutMs: 20_000 });
  assert.deepEqual(seen, ['bad undefined', 'bad RetryLaterError: soon', 'next undefined']);
  assert.equal((await deadLetters(broker, 1))[0]!.lastError, 'UnrecoverableError: never');
});

test('consumers that pop choose delays and give up too', async (t) => {
  const { broker, consumer, options, started } = await withClients(t, { config: { defaultMessageRequestMode: 'POP' } });
  await broker.publish('T', { body: 'later', keys: 'k' });
  await broker.publish('T', 'bad');
  const handler = (message: ReceivedMessage): never => {
    throw message.text() === 'bad' ? new UnrecoverableError('never') : new RetryLaterError(7_000_000);
  };
  await started(consumer({ clientRebalance: false, handler }));
  assert.equal((await deadLetters(broker, 1))[0]!.lastError, 'UnrecoverableError: never');
  await until(
    async () => ((await broker.traceMessage('k', 'T')).messages[0]?.groups[0]?.atMs ?? 0) > broker.now() + 6e6,
    POLL,
  );

  const simple = new SimpleConsumer({ ...options, group: 'S', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' });
  await simple.subscribe('T');
  await started(simple);
  for (const message of await simple.receive()) await simple.deadLetter(message, `no ${message.text()}`);
  await broker.waitUntilConsumed('S', PATIENT);
  assert.deepEqual(
    (await broker.messages('%DLQ%S')).map(({ lastError }) => lastError),
    ['no later', 'no bad'],
  );
});

test('an invalid body is neither sent nor retried, and a validator that fails is', async (t) => {
  const { broker, consumer, options, started } = await withClients(t);
  const orders = new TypedTopic('T', ORDER);
  const producer = await started(new Producer({ ...options, sendTimeoutMs: 30_000 }));
  // @ts-expect-error The type of the body is that of the schema.
  await assert.rejects(orders.send(producer, { id: 17 }), { issues: [{ message: 'must be a string', path: 'id' }] });
  await orders.send(producer, { id: '17' });
  await broker.publish('T', 'no JSON');
  await broker.publish('T', { json: { id: 18 } });
  await broker.publish('T', { json: { id: 'throw' }, keys: 'k' });
  const ids: number[] = [];
  await started(consumer({ concurrency: 1, retryDelayMs: 600_000, handler: orders.handler(({ id }) => ids.push(id)) }));
  assert.equal((await fateIn(broker, 'retrying', 1)).lastError, 'Error: the validator is away');
  const [text, number] = await deadLetters(broker, 2);
  assert.match(text!.lastError!, /^InvalidBodyError: the body is invalid: it is not JSON/);
  assert.equal(number!.lastError, 'InvalidBodyError: the body is invalid: id: must be a string');
  assert.deepEqual(ids, [17]);
});

test('an invalid body in a batch makes only its own message a dead letter', async (t) => {
  const { broker, consumer, started } = await withClients(t);
  for (const id of ['1', 2, '3']) await broker.publish('T', { json: { id } });
  const ids: number[] = [];
  const listener = async (messages: readonly ReceivedMessage[]) => {
    for (const { id } of await Promise.all(messages.map((message) => message.parse(ORDER)))) ids.push(id);
    return 'CONSUME_SUCCESS' as const;
  };
  await started(consumer({ listener, consumeMessageBatchMaxSize: 3, retryDelayMs: 0 }));
  await broker.waitUntilConsumed('G', PATIENT);
  assert.deepEqual([ids.sort(), (await deadLetters(broker, 1)).map((dead) => dead.json())], [[1, 3], [{ id: 2 }]]);
});
