// `gantry events` and its relatives never answer "nothing" or "done" without evidence.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimpleConsumer } from '../../src/client/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { startCluster } from '../../src/testing/index.ts';
import { Gantry } from './gantry.ts';
import { FIRST, setUp } from './with-clients.ts';

test('the events of a broker group that is down are missed', async () => {
  await using cluster = await startCluster({ brokers: 2 });
  await cluster.kill('broker-b');
  const gantry = new Gantry(cluster.namesrvAddress);
  await until(() => gantry.run('events --unacknowledged', 1).then((text) => /broker-b is not running/.test(text)));
});

test('a choice that can match nothing is told from a quiet time', async (t) => {
  const { gantry } = await setUp(t);
  await Promise.all([gantry.run('events --since 1h --until 2h', 2), gantry.run('events ack --group misspelt', 1)]);
  await gantry.run('events --group misspelt');
  assert.match(gantry.stderr, /there is no group misspelt/);
});

test('the events of a group have its quotas, its silence, and the pops that were given up', async (t) => {
  const { admin, gantry, own, send, server, started } = await setUp(t);
  await send('popped');
  const consumer = await started(new SimpleConsumer({ ...own, ...FIRST, group: 'G' }));
  await consumer.subscribe('T');
  await until(async () => (await consumer.receive({ invisibleDurationMs: 60_000 })).length > 0);
  await consumer.close();
  await admin.setQuota('Group:G', { deliverMessages: 5 });
  for (let i = 0; i < 2; i++) await admin.deleteQuota('Group:G');
  assert.match(await gantry.run('groups silence G --undo'), /G was not silenced/);
  const { groups, history } = server.broker.internals;
  // The group vanishes without an operator's deletion, whose pops would be no loss.
  groups.delete('G');
  await until(() => server.advance(70_000).then(() => history.open().length > 0));
  history.record({ kind: 'silenced', group: 'G', text: '' });
  const events = await gantry.run('events --group G');
  assert.deepEqual(events.match(/GANTRY_\w+_QUOTA/g), ['GANTRY_SET_QUOTA', 'GANTRY_DELETE_QUOTA']);
  assert.match(events, /1 message of T for group G was discarded.* queue 0 offset 0/);
  assert.match(events, /silenced +group G,/);
});
