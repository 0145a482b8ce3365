// Requests that carry or fetch more of a table than one turn or one frame takes.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger, systemClock } from '../../../common/index.ts';
import { RemotingClient, RequestCode, ResponseCode, ServerRequests, TOPIC_PAGES } from '../../../remoting/index.ts';
import { FILES, Pair } from '../../cluster/replication/state/pair.test.support.ts';

const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `name-${i}`);
const topicList = (list: string[]) => list.map((topicName) => ({ topicName, readQueueNums: 1, writeQueueNums: 1 }));

test('a long list is refused whole, or is on the replica whole when it is answered', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  await pair.group.holdState(master, slave);
  const topicConfigList = topicList(names(600));
  const invalid = JSON.stringify({
    topicConfigList: [...topicConfigList, { topicName: 'T', attributes: { '+no': '1' } }],
  });
  const { code } = await pair.group.ask(master, RequestCode.UPDATE_AND_CREATE_TOPIC_LIST, {}, invalid);
  assert.deepEqual([code === ResponseCode.SUCCESS, master.internals.topics.has('name-0')], [false, false]);

  await pair.must(master, 'UPDATE_AND_CREATE_TOPIC_LIST', {}, { topicConfigList });
  const groupConfigList = names(600).map((groupName) => ({ groupName }));
  await pair.must(master, 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST', {}, { groupConfigList });
  const { groups, topics } = (await pair.promote(master, slave)).internals;
  assert.ok(names(600).every((name) => topics.has(name) && groups.has(name)));
});

test('a whole table that exceeds a frame is refused, and the same connection reads it in pages', async (t) => {
  const pair = new Pair(t, 'gantryMaxAnswerBytes=30000');
  const broker = await pair.group.start({ splitMetadataSize: 50 }, FILES);
  await pair.must(broker, 'UPDATE_AND_CREATE_TOPIC_LIST', {}, { topicConfigList: topicList(names(300)) });
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => client.close());
  let connections = 0;
  client.onConnect(() => connections++);
  const requests = new ServerRequests((...request) => client.invoke(...request), 60_000);
  await assert.rejects(
    requests.ask(broker.address, 'GET_ALL_TOPIC_CONFIG', null),
    /may have 30000.*gantryMaxAnswerBytes/,
  );
  const { topicConfigTable } = await requests.table(broker.address, TOPIC_PAGES);
  assert.deepEqual(Object.keys(topicConfigTable!), [...broker.internals.topics.keys()].sort());
  assert.equal(connections, 1);
});
