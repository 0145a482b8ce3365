// The metrics of a controller, and the lag of groups that filter.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { LoopbackControllers } from '../../src/cluster/controller/controller.test.support.ts';
import { silentLogger, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { ControllerMetrics, defaultMetricsConfig, Monitoring } from '../../src/monitoring/metrics/index.ts';
import { buildSubscription } from '../../src/protocol/filter/index.ts';
import { ConfiguredCluster, createTopic, ok, sendFields } from '../security/configured-cluster.ts';
import { Scrape } from './scrape.ts';

async function open(t: TestContext) {
  const config = { ...defaultMetricsConfig(), metricsExporterType: 'PROM' as const, metricsPromExporterPort: 0 };
  const monitoring = new Monitoring(config, systemClock, silentLogger);
  t.after(() => monitoring.close());
  await monitoring.listen('127.0.0.1');
  return { monitoring, scrape: () => Scrape.of(monitoring.urls.metrics!) };
}

test("a controller counts its requests, appends and elections under RocketMQ's names", async (t) => {
  const { monitoring, scrape } = await open(t);
  const metrics = new ControllerMetrics();
  const world = new LoopbackControllers(t);
  const controller = await world.start(undefined, undefined, metrics);
  await monitoring.watch(metrics.sourceFor(controller));
  await world.brokers(controller, [1, 2]);
  await world.ask(controller, 'CONTROLLER_ELECT_MASTER', { brokerId: 3, designateElect: true });
  await world.ask(controller, 'BROKER_HEARTBEAT');
  const page = await scrape();
  const elections = ['new_master_elected', 'keep_current_master', 'no_master_elected'].map((election_result) =>
    page.sum('election_total', { cluster: 'c', broker_set: 'b', election_result }),
  );
  assert.deepEqual(elections, [1, 2, 1]);
  assert.equal(page.sum('role', { peer_id: 'n0', address: controller.address }), 3);
  assert.equal(page.sum('active_broker_num', { cluster: 'c', broker_set: 'b' }), 3);
  const heartbeats = { request_type: 'CONTROLLER_BROKER_HEARTBEAT' };
  assert.equal(page.sum('request_total', { ...heartbeats, request_handle_status: 'failed' }), 1);
  assert.equal(page.sum('request_latency_microseconds_count', heartbeats), 3);
  // Three ids were given out, a master was elected, and the sync state set was changed.
  assert.equal(page.sum('dledger_op_total', { dLedger_operation_status: 'success' }), 5);
  assert.ok(page.sum('dledger_disk_usage_bytes')! > 0);
});

test('the lag of a group counts only what passes its filter, and is estimated beyond a sample', async (t) => {
  const { monitoring, scrape } = await open(t);
  const world = new ConfiguredCluster(t);
  const broker = await world.broker({ enablePropertyFilter: true, enableLmq: true, enableMultiDispatch: true });
  await monitoring.watchBroker(broker);
  const ask = world.asker(broker.address);
  await createTopic(ask, 'orders');
  // Every second of the first 1,000 messages matches, and none of the next 1,000.
  const tags = Array.from({ length: 2000 }, (_, i) => (i < 1000 && i % 2 === 0 ? 'A' : 'B'));
  const send = (i: string) => ok(ask('SEND_MESSAGE_V2', { ...sendFields('orders'), i }, 'x'));
  await Promise.all(tags.map((tag) => send(`TAGS\u0001${tag}\u0002`)));
  await until(() => broker.internals.store.maxOffsetInQueue('orders', 0) === 2000);
  const filters = { all: ['*', 'TAG'], tag: ['A', 'TAG'], sql: ["TAGS = 'A'", 'SQL92'] };
  const consumerDataSet = Object.entries(filters).map(([groupName, [text, type]]) => ({
    groupName,
    consumeType: 'CONSUME_PASSIVELY',
    messageModel: 'CLUSTERING',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    subscriptionDataSet: [buildSubscription('orders', text!, type)],
  }));
  await ok(ask('HEART_BEAT', {}, { clientID: 'c', consumerDataSet }));
  for (const group of Object.keys(filters)) {
    await ok(ask('UPDATE_CONSUMER_OFFSET', { consumerGroup: group, topic: 'orders', queueId: 0, commitOffset: 0 }));
  }
  const lags = async (): Promise<number[]> => {
    const page = await scrape();
    return Object.keys(filters).map(
      (consumer_group) => page.sum('rocketmq_consumer_lag_messages', { consumer_group })!,
    );
  };
  const [all, tag, sql] = await lags();
  assert.deepEqual([all, tag], [2000, 500]);
  assert.ok(Math.abs(sql! - 1000) < 10, `${sql}`);
  await ok(ask('UPDATE_BROKER_CONFIG', {}, 'sampleCountThreshold=100'));
  assert.ok(Math.abs((await lags())[1]! - 1000) < 10);
  await ok(ask('UPDATE_BROKER_CONFIG', {}, 'estimateAccumulation=false'));
  assert.deepEqual(await lags(), [2000, 2000, 2000]);

  assert.equal((await scrape()).sum('rocketmq_lmq_number'), 0);
  await send('INNER_MULTI_DISPATCH\u0001%LMQ%one,%LMQ%two\u0002');
  await until(async () => (await scrape()).sum('rocketmq_lmq_number') === 2);
});
