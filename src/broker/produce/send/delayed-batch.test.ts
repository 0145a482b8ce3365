import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type BatchInput, encodeBatch, UniqueIds } from '../../../message/index.ts';
import { SCHEDULE_TOPIC } from '../../../protocol/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import { type Answer, BrokerFixture } from '../../broker-fixture.test.support.ts';
import { TopicConfig } from '../../state/topic/topic-config.ts';
import { SendMessageProcessor } from './send-message.ts';

const member = (properties: string): BatchInput => ({
  flag: 0,
  body: Buffer.from('x'),
  properties: Buffer.from(properties),
});

async function sendBatch(
  properties: string,
  second = '',
  attributes?: ReadonlyMap<string, string>,
  m = 'true',
): Promise<{ broker: BrokerFixture; answer: Promise<Answer> }> {
  const broker = await BrokerFixture.open();
  if (attributes === undefined) broker.context.topics.createInSend('T', 'TBW102', 'test', 4, 0);
  else await broker.context.topics.update([{ topic: new TopicConfig('T'), attributes }]);
  broker.context.topics.persistIfChanged();
  const send = new SendMessageProcessor(broker.context, new UniqueIds({ ip: new Uint8Array(4), pid: 1, salt: 1 }));
  send.register(broker);
  const fields = { a: 'P', b: 'T', c: 'TBW102', d: 4, e: 0, f: 0, g: 1, h: 0, i: properties, j: 0, k: false, m };
  const answer = broker.ask(
    RequestCode.SEND_BATCH_MESSAGE,
    fields,
    encodeBatch([member('TAGS\u0001DELAY'), member(second)]),
  );
  send.endTurn();
  broker.context.store.endTurn();
  return { broker, answer };
}

test('a batch with a delay level is refused whole, as RocketMQ refuses it', async () => {
  const { broker, answer } = await sendBatch('DELAY\u00013\u0002');
  const { code, remark } = await answer;
  assert.equal(code, 13);
  assert.match(remark ?? '', /a batch cannot be delayed/);
  for (const topic of ['T', SCHEDULE_TOPIC]) assert.equal(broker.context.store.maxOffsetInQueue(topic, 0, false), 0);
});

test('a batch whose delay level is no number is refused', async () => {
  const { answer } = await sendBatch('DELAY\u0001soon\u0002');
  assert.equal((await answer).code, 1);
});

test('level 0 is none', async () => {
  const { broker, answer } = await sendBatch('DELAY\u00010\u0002', 'DELAY\u00010\u0002TIMER_DELAY_SEC\u00010');
  assert.equal((await answer).code, 0);
  assert.equal(broker.context.store.maxOffsetInQueue('T', 0, false), 2);
});

test('a batch is refused whole if one of its messages asks for a later delivery, by whichever property', async () => {
  const ofBatches = new Map([['+queue.type', 'BatchCQ']]);
  for (const wish of [
    'DELAY\u00013',
    'a\u0001b\u0002TIMER_DELAY_SEC\u000160',
    'TIMER_DELAY_MS\u00015\u0002',
    'TIMER_DELIVER_MS\u00014000000000000',
  ]) {
    for (const attributes of [undefined, ofBatches]) {
      const { broker, answer } = await sendBatch('UNIQ_KEY\u0001u', wish, attributes);
      const { code, remark } = await answer;
      assert.equal(code, 13);
      assert.match(remark ?? '', /batch member 1: it asks for a later delivery \((DELAY|TIMER_\w+)\)/);
      assert.equal(broker.context.store.maxOffsetInQueue('T', 0, false), 0);
    }
  }
  for (const timer of ['TIMER_DELAY_SEC\u000160', 'TIMER_DELIVER_MS\u00014000000000000']) {
    assert.equal((await (await sendBatch(timer)).answer).code, 13, timer);
  }
});

test('a batch that is marked with 1, as by the Python client, is a batch, and an unknown mark is refused', async () => {
  const { broker, answer } = await sendBatch('', '', undefined, '1');
  assert.equal((await answer).code, 0);
  assert.equal(broker.context.store.maxOffsetInQueue('T', 0), 2);
  const { code, remark } = await (await sendBatch('', '', undefined, 'yes')).answer;
  assert.deepEqual([code, remark], [1, 'the custom field <m> is neither true nor false: "yes"']);
});
