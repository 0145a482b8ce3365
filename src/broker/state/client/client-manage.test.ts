import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestCode } from '../../../remoting/index.ts';
import { BrokerFixture, FakeChannel } from '../../broker-fixture.test.support.ts';
import { registerClientManage } from './client-manage.ts';

async function heard(body: object | string) {
  const broker = await BrokerFixture.open();
  registerClientManage(broker, broker.context);
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  const { code } = await broker.ask(RequestCode.HEART_BEAT, {}, text, new FakeChannel(50_123));
  const warnings = broker.logger.texts('warn').filter((line) => line.includes('heartbeat'));
  return { code, warnings, ...broker.context };
}

test('a heartbeat with capitalised names registers its consumer and its producer', async () => {
  const { code, consumers, producers, warnings } = await heard({
    ClientID: 'dotnet',
    ConsumerDataSet: [
      {
        GroupName: 'G',
        ConsumeType: 'CONSUME_PASSIVELY',
        MessageModel: 'BROADCASTING',
        SubscriptionDataSet: [{ Topic: 'T', ExpressionType: 'TAG', SubString: 'paid' }],
      },
    ],
    ProducerDataSet: [{ GroupName: 'P' }],
  });
  const group = consumers.find('G')!;
  assert.deepEqual([code, warnings], [0, []]);
  assert.equal([...group.channels.values()][0]?.clientId, 'dotnet');
  assert.equal(group.subscriptions.get('T')?.data.subString, 'paid');
  assert.ok(group.isBroadcasting);
  assert.ok(producers.find('P'));
});

test('two spellings of a name are refused only if their values differ', async () => {
  for (const [other, expected] of Object.entries({ G: 0, H: 1 })) {
    const { code, consumers } = await heard({ clientID: 'c', consumerDataSet: [{ groupName: 'G', GroupName: other }] });
    assert.equal(code, expected);
    assert.equal(consumers.find('G') !== undefined, expected === 0);
  }
});

test('a heartbeat from which nothing can be read is logged with its sender, and one without groups is not', async () => {
  for (const body of ['not json', { id: 'c', members: ['G'] }, { clientID: 'c', consumerDataSet: [{ name: 'G' }] }]) {
    assert.match((await heard(body)).warnings.join(), /a heartbeat from \S+:50123 \(language JAVA.* cannot be read/);
  }
  assert.deepEqual((await heard({ clientID: 'c', consumerDataSet: [], producerDataSet: [] })).warnings, []);
});
