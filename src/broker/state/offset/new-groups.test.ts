import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestCode } from '../../../remoting/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { BrokerFixture, FakeChannel, messageWith } from '../../broker-fixture.test.support.ts';

class Starts {
  readonly #broker: BrokerFixture;
  constructor(broker: BrokerFixture) {
    this.#broker = broker;
  }

  static async open(config: Partial<BrokerConfig> = {}): Promise<Starts> {
    const broker = await BrokerFixture.open({ broker: config });
    broker.registerRest();
    broker.context.topics.createInSend('T', 'TBW102', 'test', 4, 0);
    broker.context.topics.persistIfChanged();
    return new Starts(broker);
  }

  /** Returns the offset that the group is told, or undefined for "not found". */
  async group(channel: FakeChannel, fields: Record<string, string> = {}): Promise<string | undefined> {
    const header = { consumerGroup: 'G', topic: 'T', queueId: 0, ...fields };
    return (await this.#broker.ask(RequestCode.QUERY_CONSUMER_OFFSET, header, '', channel)).ext['offset'];
  }

  async member(consumeType: string, consumeFromWhere = 'CONSUME_FROM_LAST_OFFSET'): Promise<FakeChannel> {
    const channel = new FakeChannel();
    const consumer = { groupName: 'G', consumeType, consumeFromWhere, messageModel: 'CLUSTERING' };
    const body = JSON.stringify({ clientID: 'a', consumerDataSet: [consumer] });
    await this.#broker.ask(RequestCode.HEART_BEAT, {}, body, channel);
    return channel;
  }

  async maximum(channel: FakeChannel, queueId = 0): Promise<string | undefined> {
    const answer = await this.#broker.ask(RequestCode.GET_MAX_OFFSET, { topic: 'T', queueId }, '', channel);
    return answer.ext['offset'];
  }

  async message(queueId = 0): Promise<void> {
    await this.#broker.put(messageWith({ queueId }));
    await this.#broker.dispatched();
  }

  advance(ms: number): void {
    this.#broker.clock.advance(ms);
  }
}

/** The group has begun when the queue had one message, and two have come since. */
async function begun(consumeType: string, consumeFromWhere?: string) {
  const starts = await Starts.open({ gantryYoungQueueFromZero: false });
  await starts.message();
  starts.advance(10);
  const client = await starts.member(consumeType, consumeFromWhere);
  await starts.group(client);
  starts.advance(10);
  for (let i = 0; i < 2; i++) await starts.message();
  return { starts, client };
}

test('a member is told to begin at 0 in an empty queue, so it misses no message that comes while it asks', async () => {
  const starts = await Starts.open();
  const client = await starts.member('CONSUME_ACTIVELY');
  assert.equal(await starts.group(client), '0');
  assert.equal(await starts.group(client, { setZeroIfNotFound: 'false' }), undefined);
  assert.equal(await starts.group(new FakeChannel()), undefined);
});

test('a push consumer that wants new messages is told the first one since its group began', async () => {
  const { starts, client } = await begun('CONSUME_PASSIVELY');
  assert.deepEqual([await starts.group(client), await starts.maximum(client)], ['1', '3']);
});

for (const wish of [['CONSUME_ACTIVELY'], ['CONSUME_PASSIVELY', 'CONSUME_FROM_FIRST_OFFSET']] as const) {
  test(`"not found" is followed by the true end of the queue: ${wish}`, async () => {
    const { starts, client } = await begun(wish[0], wish[1]);
    assert.deepEqual([await starts.group(client), await starts.maximum(client)], [undefined, '3']);
    assert.equal(await starts.group(client, { gantryNewOnly: 'true' }), '1');
  });
}

test('a client that begins at a time decides in a young queue, and gets all of a queue that was filled later', async () => {
  const byTime = { setZeroIfNotFound: 'false', gantryByTime: 'true' };
  const starts = await Starts.open();
  await starts.message();
  starts.advance(10);
  const client = await starts.member('CONSUME_PASSIVELY', 'CONSUME_FROM_TIMESTAMP');
  assert.equal(await starts.group(client, byTime), undefined);
  assert.equal(await starts.group(client), '0');
  starts.advance(10);
  await starts.message(1);
  assert.equal(await starts.group(client, { ...byTime, queueId: '1' }), '0');
});
