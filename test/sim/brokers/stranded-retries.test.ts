import assert from 'node:assert/strict';
import { buildSubscription } from '../../../src/protocol/filter/index.ts';
import { createGroup, createTopic } from './model/feature.ts';
import { RawPops } from './raw-pops.ts';
import { scenario, TOPIC } from './scenario.ts';

const WANTS = { invisibleTime: 300_000 };

scenario("a pull's retry waits until its group pops the topic that it came from", { mode: 'single' }, async (s) => {
  const { operator } = s;
  const subscribe = (...topics: string[]) => {
    const subscriptionDataSet = topics.map((topic) => buildSubscription(topic, '*'));
    const member = { groupName: 'workers', consumeType: 'CONSUME_PASSIVELY', messageModel: 'CLUSTERING' };
    return operator.ask('HEART_BEAT', null, { clientID: 'one', consumerDataSet: [{ ...member, subscriptionDataSet }] });
  };
  await Promise.all([createGroup(s, 'workers'), createGroup(s, 'onlooker')]);
  await createTopic(s, 'other', 1, '+message.type=NORMAL');
  const [body] = await s.send();
  const { message } = (await new RawPops(operator, 'onlooker', TOPIC).pop(WANTS))![0]!;
  await operator.ask('CONSUMER_SEND_MSG_BACK', { group: 'workers', offset: message.physicalOffset, delayLevel: 1 });

  await subscribe('other');
  await new RawPops(operator, 'workers', 'other').pop(WANTS);
  await s.time.sleep(45_000);

  await subscribe('other', TOPIC);
  const pops = new RawPops(operator, 'workers', TOPIC);
  const retry = await s.until(async () => (await pops.pop(WANTS))?.find((one) => one.message.reconsumeTimes > 0), 1000);
  assert.equal(retry.body, body);
});
