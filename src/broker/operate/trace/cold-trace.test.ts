import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestCode } from '../../../remoting/index.ts';
import { BucketBrokers } from '../../cluster/replication/backup/bucket-brokers.test.support.ts';
import { traceOnBroker } from './trace-message.ts';

test('a message and its dead letter are traced in the cold tier, and an outage of the bucket is named', async (t) => {
  const world = await BucketBrokers.start(t);
  const context = world.broker.internals;
  await world.setTopic('T');
  await world.fill('T', 2);
  const [first] = await world.drain('T');
  await world.ask(RequestCode.CONSUMER_SEND_MSG_BACK, { group: 'G', offset: first!.physicalOffset, delayLevel: -1 });
  context.offsets.commit('test', 'G', 'T', 0, 2);
  await world.freeze();
  const states = async (key: string) => {
    const { messages, notes } = await traceOnBroker(world.broker.internals, key, 'T');
    return [
      ...messages.flatMap(({ state, groups }) => [state, groups.findLast(({ group }) => group === 'G')?.state]),
      ...notes,
    ];
  };
  assert.deepEqual(await states('k0'), ['visible', 'dead-letter']);
  assert.deepEqual(await states('k1'), ['visible', 'passed']);
  await world.restart();
  world.bucket.outage = 'away';
  assert.match((await states('k0')).join(), /^The (store could not be searched|search took too long)/);
});
