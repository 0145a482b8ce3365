// What a script reads from `gantry lag GROUP` while popped messages wait in a retry queue.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { putInternal } from '../../src/broker/base/internal-put.ts';
import { messageWith } from '../../src/broker/broker-fixture.test.support.ts';
import { GROUP, Group, TOPIC } from '../../src/broker/cluster/replication/role/group.test.support.ts';
import { popRetryTopic } from '../../src/message/index.ts';
import { position } from '../../src/monitoring/dashboard/dashboard.test.support.ts';
import { Gantry } from './gantry.ts';

const RETRY_TOPIC = popRetryTopic(TOPIC, GROUP, false);

test("a topic's own queue comes before its retry queue, whose name shifts no column", async (t) => {
  const group = new Group(t);
  const broker = await group.start({ brokerName: 'broker-a' });
  const { reach, store, storeHost, topics } = broker.internals;
  assert.equal(await group.send(broker), 0);
  topics.createInSendBack(RETRY_TOPIC, 1, 6, false, 0);
  for (let i = 0; i < 3; i++) putInternal(store, messageWith({ topic: RETRY_TOPIC }), storeHost, () => {});
  await group.until(() => store.maxOffsetInQueue(RETRY_TOPIC, 0) === 3);
  for (const topic of [TOPIC, RETRY_TOPIC]) position(broker, GROUP, topic, 0);
  const gantry = new Gantry(reach.nameServers()[0]!);

  const rows: Array<Record<string, unknown>> = await gantry.json(`lag ${GROUP}`);
  assert.deepEqual(
    rows.filter(({ queueId }) => queueId === 0).map(({ lag, retryTopic, topic }) => ({ topic, retryTopic, lag })),
    [
      { topic: TOPIC, retryTopic: undefined, lag: 1 },
      { topic: TOPIC, retryTopic: RETRY_TOPIC, lag: 3 },
    ],
  );
  const lastLine = (await gantry.run(`lag ${GROUP}`)).trim().split('\n').at(-1)!;
  const [, , , queue, lag] = lastLine.split(/\s+/);
  assert.deepEqual({ queue, lag }, { queue: 'retry-0', lag: '3' });
});
