// Pulls of a client that does not read its answers.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { PullRequestHold } from '../../base/longpolling/pull-request-hold.ts';
import { BrokerFixture, FakeChannel, messageWith } from '../../broker-fixture.test.support.ts';
import { PullMessageProcessor } from './pull-message.ts';

class CountingChannel extends FakeChannel {
  isBackedUp = false;
  readonly reserved: number[] = [];

  reserveOutput(bytes: number): void {
    this.reserved.push(bytes);
  }
}

test('a backed-up client is told to pull again, and an answer that waits for the disk is counted', async () => {
  const before = await BrokerFixture.open();
  await before.put(messageWith({ body: Buffer.from('on the disk') }));
  await before.dispatched();
  await before.context.store.close();
  const broker = await BrokerFixture.open({ fs: before.fs });
  const { context } = broker;
  context.topics.createInSend('T', 'TBW102', 'test', 4, 0);
  context.topics.persistIfChanged();
  context.groups.findOrCreate('G');
  new PullMessageProcessor(context, new PullRequestHold(context.clock, context.store)).register(broker);
  const channel = new CountingChannel();
  const fields = { consumerGroup: 'G', topic: 'T', queueId: 0, queueOffset: 0, maxMsgNums: 32, sysFlag: 4 };
  const pull = () => broker.ask(RequestCode.PULL_MESSAGE, { ...fields, subscription: '*' }, '', channel);

  channel.isBackedUp = true;
  const refused = await pull();
  assert.deepEqual([refused.code, refused.ext['nextBeginOffset']], [ResponseCode.PULL_RETRY_IMMEDIATELY, '0']);
  channel.isBackedUp = false;
  const { body, code } = await pull();
  assert.deepEqual([code, channel.reserved], [ResponseCode.SUCCESS, [body.length, -body.length]]);
});
