import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { BrokerFixture } from '../../broker-fixture.test.support.ts';
import { registerSubscriptionAdmin } from './subscription-admin.ts';

test('beyond gantryMaxGroups and gantryMaxTopics only the creation is refused', async () => {
  const broker = await BrokerFixture.open();
  const { config, groups, topics } = broker.context;
  Object.assign(config, { gantryMaxGroups: groups.size + 2, gantryMaxTopics: topics.size + 1 });
  registerSubscriptionAdmin(broker, broker.context);
  const create = (...names: string[]) => {
    const body = JSON.stringify({ groupConfigList: names.map((groupName) => ({ groupName })) });
    return broker.ask(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST, {}, body);
  };
  const refused = await create('a', 'b', 'c');
  assert.deepEqual([refused.code, groups.has('a')], [ResponseCode.INVALID_PARAMETER, false]);
  assert.match(refused.remark!, /^The group c cannot be created: .*\(gantryMaxGroups\)/);
  assert.equal((await create('a', 'b')).code, ResponseCode.SUCCESS);
  assert.equal((await create('b', 'a')).code, ResponseCode.SUCCESS);
  assert.equal(groups.findOrCreate('c'), undefined);
  const replayers = ['gantry-replay-a', 'gantry-replay-c', 'gantry-replay-gantry-replay-a'];
  assert.deepEqual(
    replayers.filter((name) => groups.findOrCreate(name)),
    ['gantry-replay-a'],
  );

  const send = (topic: string) => topics.createInSend(topic, 'TBW102', 'test', 4, 0)?.topicName;
  assert.deepEqual([send('first'), send('second'), send('first')], ['first', undefined, 'first']);
  assert.match(topics.creationFault('second')!, /gantryMaxTopics/);
  assert.equal(topics.creationFault('%RETRY%a'), undefined);
});
