import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Broker } from '../../broker/index.ts';
import { silentLogger, systemClock } from '../../common/index.ts';
import { defaultMetricsConfig } from './metrics-config.ts';
import { Monitoring } from './monitoring.ts';

test('a replica that clients may use lets the next one restart only when it has caught up', async (t) => {
  const store = { config: { enableControllerMode: true }, replication: { disk: {}, standing: { trust: 'waiting' } } };
  const role = { isSlave: true, isInSyncSet: true, isFollowing: () => true };
  const broker = { internals: { store, role }, registration: { states: () => [{ registered: true }] } };
  const monitoring = new Monitoring({ ...defaultMetricsConfig(), gantryHealthPort: 0 }, systemClock, silentLogger);
  t.after(() => monitoring.close());
  await monitoring.listen('127.0.0.1');
  await monitoring.watchBroker(broker as unknown as Broker);
  const statusOf = async (path: string) => (await fetch(monitoring.urls.health + path, { method: 'HEAD' })).status;
  assert.deepEqual([await statusOf('/readyz'), await statusOf('/readyz?caughtUp')], [200, 503]);
  store.replication.standing.trust = 'current';
  assert.equal(await statusOf('/readyz?caughtUp'), 200);
  role.isInSyncSet = false;
  assert.equal(await statusOf('/readyz?caughtUp'), 503, 'the controller has dropped it');
  Object.assign(role, { isInSyncSet: true, isFollowing: () => false });
  assert.deepEqual([await statusOf('/readyz'), await statusOf('/readyz?caughtUp')], [200, 503]);
  store.replication.standing.trust = 'waiting';
  store.config.enableControllerMode = false;
  assert.equal(await statusOf('/readyz?caughtUp'), 200, 'a broker without a controller has nobody to catch up with');
});
