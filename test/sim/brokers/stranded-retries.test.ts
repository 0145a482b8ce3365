import assert from 'node:assert/strict';
import { Producer, Worker } from '../../../src/client/index.ts';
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

scenario(
  'the retries of a deleted topic, and of one that nobody pops, hold up no others',
  { mode: 'single' },
  async (s) => {
    const { operator } = s;
    const producer = new Producer({ ...s.clientOptions(), group: 'shop' });
    await Promise.all([createGroup(s, 'workers'), createGroup(s, 'onlooker'), producer.start()]);
    for (const topic of ['deleted', 'unread', 'popped']) {
      await createTopic(s, topic, 1, '+message.type=NORMAL');
      await s.until(() => producer.send({ topic, body: topic }).catch(() => undefined));
      const { message } = await s.until(async () => (await new RawPops(operator, 'onlooker', topic).pop(WANTS))?.[0]);
      await operator.ask('CONSUMER_SEND_MSG_BACK', { group: 'workers', offset: message.physicalOffset, delayLevel: 1 });
    }
    await operator.admin.deleteTopic('deleted');
    const attempts: number[] = [];
    const worker = new Worker({
      ...s.clientOptions(),
      group: 'workers',
      handler: (one) => attempts.push(one.reconsumeTimes),
    });
    worker.subscribe('popped');
    await worker.start();
    await s.until(() => attempts.includes(1));
    assert.ok(s.lines.some((line) => line.includes('their topic deleted is deleted')));
  },
);
