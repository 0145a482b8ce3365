// What AdminClient says of a broker group that no route names any more.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Group, TOPIC } from '../../src/broker/cluster/replication/role/group.test.support.ts';
import { AdminClient } from '../../src/client/index.ts';
import { CollectingLogger } from '../../src/common/index.ts';

test('AdminClient warns of a broker group that is down, until it is back', async (t) => {
  const group = new Group(t);
  await group.start({ brokerName: 'a', brokerClusterName: 'A' });
  const other = await group.start({ brokerName: 'b' });
  const warningsOf = async (call: (admin: AdminClient) => Promise<unknown>): Promise<string> => {
    const logger = new CollectingLogger();
    const admin = new AdminClient({ namesrvAddr: await group.namesrvAddr(), logger });
    await admin.start();
    await call(admin).finally(() => admin.close());
    return logger.texts('warn').join();
  };
  const calls: Array<Parameters<typeof warningsOf>[0]> = [
    (admin) => admin.createTopic(TOPIC).then(() => group.until(async () => !!(await admin.topicRoute(TOPIC)))),
    (admin) => admin.createSubscriptionGroup('G'),
    (admin) => admin.topicStats(TOPIC),
    (admin) => admin.consumerProgress('G', TOPIC),
    (admin) => admin.resetOffset('G', TOPIC, 0),
    (admin) => admin.queryMessage(TOPIC, 'key'),
  ];
  await other.stop();
  for (const call of calls) assert.match(await warningsOf(call), /^(resetOffset: )?b .* is left out/, String(call));
  const afterQuery = await warningsOf(async (admin) => {
    await admin.consumerProgress('G', TOPIC);
    for (const time of [0, 0]) await admin.resetOffset('G', TOPIC, time);
  });
  assert.equal(afterQuery.match(/resetOffset: b /g)?.length, 2);
  assert.equal(await warningsOf((admin) => admin.createTopic(TOPIC, { cluster: 'A' })), '');
  await group.start({ brokerName: 'b' }, {}, other);
  assert.match(await warningsOf(calls[0]!), /is added to b,/);
  for (const call of calls) assert.equal(await warningsOf(call), '');
});
