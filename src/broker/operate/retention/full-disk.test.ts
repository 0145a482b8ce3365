// Who may use the last tenth of a disk.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { dlqTopic, retryTopic } from '../../../protocol/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import { PutMessageStatus } from '../../../store/index.ts';
import { type InternalMessage, putInternal } from '../../base/internal-put.ts';
import { messageWith } from '../../broker-fixture.test.support.ts';
import { Sender } from '../../produce/send/sender.test.support.ts';
import { FILE_BYTES, FULL, HoldingBroker, RESERVE } from './holding.test.support.ts';

const { SERVICE_NOT_AVAILABLE, SUCCESS } = ResponseCode;
const LARGE = 'x'.repeat(5000);

/** The backlog of `orders` is the whole log, and nothing waits in `invoices`. */
async function withBacklog(t: TestContext, settings = {}): Promise<HoldingBroker> {
  const b = await HoldingBroker.open(t, settings);
  b.subscribe('billing', 'orders');
  b.subscribe('mailer', 'invoices');
  for (let n = 0; n < 12; n++) await b.put('orders', LARGE);
  return b;
}

async function fill(b: HoldingBroker, used: number): Promise<void> {
  b.disk = used;
  await b.pass(20_000);
}

async function takes(b: HoldingBroker, topic: string): Promise<boolean> {
  return (await b.put(topic, 'next')).status === PutMessageStatus.PUT_OK;
}

function takesOwn({ context }: HoldingBroker, fields: Partial<InternalMessage>): boolean {
  const message = { ...messageWith({}), isNew: false, ...fields };
  return putInternal(context.store, message, context.storeHost, () => {}).status === PutMessageStatus.PUT_OK;
}

/** Returns a client's batch of one message: size, magic, CRC, flag, the body with its length, and no properties. */
function batchOfOne(): Buffer {
  const batch = Buffer.alloc(23);
  batch.writeInt32BE(batch.length, 0);
  batch.writeInt32BE(1, 16);
  return batch;
}

test('a full disk refuses only the topics that hold the log, however they are sent to', async (t) => {
  const b = await withBacklog(t);
  const sender = new Sender(b.broker);
  await fill(b, FULL);
  for (const [way, fields, body] of [
    ['plain', {}, 'x'],
    ['batch', { m: true }, batchOfOne()],
    ['delay level', { i: 'DELAY\u00012\u0002' }, 'x'],
    ['timer', { i: 'TIMER_DELAY_SEC\u0001600\u0002' }, 'x'],
    ['transaction', { i: 'TRAN_MSG\u0001true\u0002PGROUP\u0001P\u0002', f: 4 }, 'x'],
  ] as const) {
    const refused = await sender.send({ ...fields, b: 'orders' }, body);
    assert.equal(refused.code, SERVICE_NOT_AVAILABLE, way);
    assert.match(refused.remark ?? '', /the disk is full.*only sends to orders are refused.*group billing/, way);
    assert.equal((await sender.send({ ...fields, b: 'invoices' }, body)).code, SUCCESS, way);
  }
});

test('every large backlog stops its topic, and a group that is behind by less than a file does not', async (t) => {
  const b = await withBacklog(t);
  b.subscribe('audit', 'payments');
  for (let n = 0; n < 6; n++) await b.put('payments', LARGE);
  await b.put('invoices', 'in the last file but one');
  await b.put('orders', LARGE);
  await fill(b, FULL);
  assert.deepEqual(
    [await takes(b, 'orders'), await takes(b, 'payments'), await takes(b, 'invoices')],
    [false, false, true],
  );
});

test('a full disk refuses all sends if nobody holds the log, or if no release would free a file', async (t) => {
  const consumed = await HoldingBroker.open(t);
  await consumed.traffic(3);
  const unexpired = await withBacklog(t, { cleanFileForciblyEnable: false });
  for (const b of [consumed, unexpired]) {
    await fill(b, FULL);
    assert.equal(await takes(b, 'invoices'), false);
  }
});

test('no send and no retry takes the room of a move that is freeing a full disk', async (t) => {
  const b = await withBacklog(t);
  await fill(b, FULL);
  assert.equal(await takes(b, 'invoices'), true);
  const hold = b.broker.fs.hold('sync', /kept\/next/);
  await b.traffic(12);
  await b.pass(20_000);
  const duringMove = (await takes(b, 'invoices')) || takesOwn(b, { topic: retryTopic('billing') });
  hold.end();
  await b.pass(20_000);
  assert.deepEqual([duringMove, (await b.bodies('orders')).length, b.removedFiles >= 12], [false, 12, true]);
});

test('a full disk refuses all sends if a light queue holds the log', async (t) => {
  const b = await HoldingBroker.open(t, { enableLmq: true, enableMultiDispatch: true });
  b.subscribe('live', 'chat');
  b.context.groups.findOrCreate('anna');
  b.context.offsets.commit('test', 'anna', '%LMQ%anna', 0, 0);
  for (let n = 0; n < 12; n++) await b.put('chat', LARGE, 0, { INNER_MULTI_DISPATCH: '%LMQ%anna' });
  b.context.offsets.commit('test', 'live', 'chat', 0, 12);
  await fill(b, FULL);
  assert.match((await b.put('chat', 'next')).reason, /the disk is full.*%LMQ%anna/);
});

test('half of the rest is for acknowledgements and commands: sends and copies for retries wait', async (t) => {
  const b = await withBacklog(t);
  const sender = new Sender(b.broker);
  b.createTopic(retryTopic('billing'));
  const copiesTaken = async (): Promise<boolean[]> => [
    (await sender.send({ b: retryTopic('billing'), j: 1 })).code === SUCCESS,
    takesOwn(b, { topic: retryTopic('billing') }),
    takesOwn(b, { topic: dlqTopic('billing') }),
    takesOwn(b, { topic: 'SCHEDULE_TOPIC_XXXX', isRetry: true }),
  ];
  await fill(b, FULL);
  assert.deepEqual(await copiesTaken(), [true, true, true, true]);
  await fill(b, RESERVE);
  assert.deepEqual(await copiesTaken(), [false, false, false, false]);
  assert.doesNotMatch((await b.put('invoices', 'next')).reason, /^$|only sends/);
  assert.equal(takesOwn(b, { topic: 'orders' }), true, 'a transaction can be committed');
  await fill(b, FULL);
  assert.deepEqual([await takes(b, 'invoices'), ...(await copiesTaken())], [true, true, true, true, true]);
});

test('fast writers stop at the limits, although no periodic measurement comes between', async (t) => {
  const b = await withBacklog(t);
  const { fs } = b.broker;
  fs.fillAfter(400 * FILE_BYTES);
  await b.pass(10_000);
  while ((await b.put('orders', LARGE)).status === PutMessageStatus.PUT_OK);
  assert.equal(Math.floor(100 * fs.usedFraction('/')), 90);
  await b.turns();
  assert.equal(await takes(b, 'invoices'), true, 'the holders are looked for at once');
  while ((await b.put('invoices', LARGE)).status === PutMessageStatus.PUT_OK);
  assert.equal(Math.floor(100 * fs.usedFraction('/')), 95);
});

test('a fast writer whose messages are consumed is not refused between two looks for old files', async (t) => {
  const b = await HoldingBroker.open(t);
  await b.traffic(1);
  b.broker.fs.fillAfter(300 * FILE_BYTES);
  await b.pass(10_000);
  for (let files = 0; files < 400; files++) {
    await b.traffic(1);
    await b.turns(30);
    assert.equal(b.context.store.maxOffsetInQueue('clicks', 0), 3 * (files + 2));
  }
});

test('a written cleanFileForciblyEnable deletes unread messages of a large disk only if little is free', async (t) => {
  const b = await withBacklog(t, { cleanFileForciblyEnable: true });
  b.broker.fs.reportedBytes = 500 * 1024 ** 3;
  await fill(b, 0.92);
  assert.equal((await b.bodies('orders')).length, 12);
  await fill(b, 0.994);
  assert.equal((await b.bodies('orders')).length, 3);
});
