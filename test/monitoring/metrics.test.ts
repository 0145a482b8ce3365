import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { createTopic } from '../../bench/load/requests.ts';
import { Broker } from '../../src/broker/index.ts';
import { type Logger, silentLogger, systemClock } from '../../src/common/index.ts';
import { MemoryFileSystem } from '../../src/io/index.ts';
import { Buckets, counter, gauge, histogram } from '../../src/monitoring/metrics/family.ts';
import { defaultMetricsConfig, type MetricsConfig, Monitoring } from '../../src/monitoring/metrics/index.ts';
import { SdkProducer } from '../../src/monitoring/metrics/sdk-data.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { startBroker } from '../../src/testing/index.ts';
import { brokerOf, diskOf } from '../../src/testing/whole.test.support.ts';
import { call } from '../interop/probe.ts';
import { runLoad, settled } from './load.ts';
import { Scrape } from './scrape.ts';

async function open(t: TestContext, settings: Partial<MetricsConfig> = {}) {
  const lines: string[] = [];
  const note = (text: string): void => void lines.push(text);
  const logger: Logger = { ...silentLogger, info: note, warn: note, error: note };
  const config = {
    ...defaultMetricsConfig(),
    metricsExporterType: 'PROM' as const,
    metricsPromExporterPort: 0,
    ...settings,
  };
  const monitoring = new Monitoring(config, systemClock, logger);
  t.after(() => monitoring.close());
  await monitoring.listen('127.0.0.1');
  return { monitoring, lines, scrape: () => Scrape.of(monitoring.urls.metrics!) };
}

async function watched(t: TestContext, settings: Partial<MetricsConfig> = {}) {
  const opened = await open(t, settings);
  const broker = await startBroker();
  t.after(() => broker.stop());
  await opened.monitoring.watchBroker(brokerOf(broker));
  return { ...opened, broker };
}

test('every kind of traffic is counted as in Java, and the Grafana file finds its metrics', async (t) => {
  const { broker, scrape } = await watched(t, { gantryExporterMetricsEnable: true });
  const close = await runLoad(broker.namesrvAddress);
  await broker
    .advance('20s')
    .then(() => settled(scrape))
    .finally(close);
  const page = await scrape();
  assert.deepEqual(
    page.samples.filter(({ value }) => !(value >= 0)),
    [],
  );
  assert.equal(page.sum('rocketmq_message_size_bucket', { topic: 'plain', le: '1024' }), 5);
  assert.equal(page.sum('rocketmq_consumer_inflight_messages', { consumer_group: 'poppers' }), 2);
  assert.equal(page.sum('rocketmq_consumer_lag_messages', { topic: 'plain', is_retry: 'true' }), 1);
  assert.equal(page.sum('rocketmq_producer_offset', { topic: 'plain' }), 9);
  assert.equal(page.sum('rocketmq_group_diff', { group: 'poppers', topic: 'plain' }), 7);
  const asked = new Set(readFileSync('conf/grafana-dashboard.json', 'utf8').match(/\b(rocketmq|gantry)_\w+/g));
  const onlyWithTrouble = /findings|replica/;
  assert.deepEqual(
    [...asked].filter((name) => page.sum(name) === undefined && !onlyWithTrouble.test(name)),
    [],
  );
});

test('counters are there with 0 before their first event', async (t) => {
  const { monitoring, scrape } = await open(t);
  const typed = (type: string) => ({ attributes: { 'message.type': type } });
  const broker = await startBroker({ topics: { plain: {}, paid: typed('TRANSACTION'), late: typed('DELAY') } });
  t.after(() => broker.stop());
  await monitoring.watchBroker(brokerOf(broker));
  broker.broker.internals.groups.findOrCreate('readers');
  broker.broker.internals.offsets.commit('test', 'readers', 'plain', 0, 0);
  const before = await scrape();
  for (const [name, labels] of [
    ['gantry_refused_sends_total', { cause: 'diskFull' }],
    ['gantry_refused_sends_total', { cause: 'unreplicated' }],
    ['gantry_refused_sends_total', { cause: 'waitedTooLong' }],
    ['rocketmq_messages_in_total', { topic: 'plain' }],
    ['rocketmq_messages_out_total', { topic: 'plain', consumer_group: 'readers' }],
    ['rocketmq_send_to_dlq_messages_total', { topic: 'plain', consumer_group: 'readers' }],
    ['rocketmq_rollback_messages_total', { topic: 'paid' }],
    ['rocketmq_timer_dequeue_total', { topic: 'late' }],
  ] as const) {
    assert.equal(before.sum(name, labels), 0, name);
  }
  await broker.publish('plain', 'x');
  await broker.publish('late', { body: 'x', delaySeconds: 60 });
  const series = ({ samples }: Scrape): string[] =>
    samples.filter(({ name }) => name === 'rocketmq_messages_in_total').map(({ labels }) => JSON.stringify(labels));
  assert.deepEqual(series(await scrape()), series(before));
});

test('what clients do before the start has ended is counted', async (t) => {
  const { monitoring, scrape } = await open(t);
  const broker = await Broker.start({
    config: { listenPort: 0 },
    storeConfig: { storePathRootDir: '/store' },
    host: '127.0.0.1',
    deps: { fs: new MemoryFileSystem(), logger: silentLogger },
    beforeServing: (starting) => monitoring.count(starting),
  });
  t.after(() => broker.stop());
  await createTopic(`127.0.0.1:${broker.port}`, 'early', 1);
  await monitoring.watchBroker(broker);
  assert.equal((await scrape()).sum('rocketmq_topic_create_execution_time_milliseconds_count'), 1);
});

test('what is unknown, switched off or deleted is absent', async (t) => {
  const { broker, scrape } = await watched(t, { enablePopMetrics: false });
  diskOf(broker).reportedUsedFraction = -1;
  const { samples } = await scrape();
  assert.deepEqual(
    samples.filter(({ name }) => /storage_size|reserve_time|disk_used|consumer_lag|_pop_|brokeruntime/.test(name)),
    [],
  );
  await broker.publish('T', 'x');
  assert.equal((await scrape()).sum('rocketmq_messages_in_total'), 1);
  await call(broker.address, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' });
  assert.equal((await scrape()).sum('rocketmq_messages_in_total'), undefined);
});

test('a long metric is one family within the limit, and labels stay text', async (t) => {
  const { monitoring, scrape, lines } = await open(t, {
    metricsOtelCardinalityLimit: 1100,
    metricsLabel: 'zone: a:1 ,node:x,',
  });
  const odd = 'a"}\n\\';
  const points = Array.from({ length: 1200 }, (_, i) => [{ i, odd }, 1] as const);
  await monitoring.watch({ scope: 's', labels: { node: 'n' }, collect: async () => [gauge('g', 'h', points, 'ms')] });
  assert.equal((await scrape()).sum('g_milliseconds', { odd, zone: 'a:1', node: 'n' }), 1100);
  await scrape();
  assert.equal(lines.filter((line) => /series of g are left out .*metricsOtelCardinalityLimit/.test(line)).length, 1);
});

test('a broker is alive from the first moment, and ready between its start and its stop', async (t) => {
  const { monitoring } = await open(t, { gantryHealthPort: 0 });
  const statuses = (): Promise<number[]> =>
    Promise.all(
      ['healthz', 'readyz', 'metrics'].map(async (path) => (await fetch(`${monitoring.urls.health}/${path}`)).status),
    );
  assert.deepEqual(await statuses(), [200, 503, 404]);
  const broker = await startBroker();
  t.after(() => broker.stop());
  await monitoring.watchBroker(brokerOf(broker));
  assert.deepEqual(await statuses(), [200, 200, 404]);
  await monitoring.unwatch();
  assert.deepEqual(await statuses(), [200, 503, 404]);
});

test('wrong settings of metrics are logged, and only a taken health port fails the start', async (t) => {
  const { monitoring, lines } = await watched(t, { metricsLabel: 'a:b,oops' });
  assert.match(lines.join(), /item 2 of metricsLabel/);
  const port = Number(new URL(monitoring.urls.metrics!).port);
  assert.match(
    (await open(t, { metricsPromExporterPort: port })).lines.join(),
    /metrics are off.*metricsPromExporterPort\) is in use/,
  );
  await assert.rejects(open(t, { gantryHealthPort: port }), { code: 'PORT_TAKEN' });
});

test('a collector gets bare names in compressed batches, with the configured headers', async (t) => {
  const reports: string[] = [];
  const collector = createServer(async (request, response) => {
    reports.push(`${request.headers['token']} ${request.url} ${gunzipSync((await buffer(request)).subarray(5))}`);
    response.setHeader('content-type', 'application/grpc');
    response.addTrailers({ 'grpc-status': '0' });
    response.end(Buffer.alloc(5));
  });
  await once(collector.listen(0, '127.0.0.1'), 'listening');
  t.after(() => collector.close());
  const { monitoring } = await watched(t, {
    metricsExporterType: 'OTLP_GRPC',
    metricsGrpcExporterTarget: `http://127.0.0.1:${(collector.address() as AddressInfo).port}`,
    metricsGrpcExporterHeader: 'Token:t1',
    metricGrpcExporterTimeOutInMills: 30_000,
    metricsExportBatchMaxDataPoints: 20,
  });
  await monitoring.unwatch();
  assert.ok(reports.length > 1);
  for (const report of reports) assert.match(report, /^t1 \S+MetricsService\/Export /);
  assert.match(reports.join(), /rocketmq_timer_dequeue_latency(?!_)/);
});

test('LOG writes a line of JSON for each metric', async (t) => {
  const { monitoring, lines } = await watched(t, {
    metricsExporterType: 'LOG',
    metricGrpcExporterTimeOutInMills: 30_000,
  });
  await monitoring.unwatch();
  const metric = lines.map((line) => JSON.parse(line)).find(({ name }) => name === 'rocketmq_broker_permission');
  assert.equal(metric.points[0].value, 6);
});

test('with metricsInDelta counters and histograms report their growth, and gauges their value', async () => {
  const sizes = new Buckets([10]);
  const collect = async () => [
    counter('c', '', [[{}, sizes.sum]]),
    gauge('g', '', [[{}, sizes.sum]]),
    histogram('h', '', [[{}, sizes]]),
  ];
  const producer = new SdkProducer(
    { scope: 's', labels: {}, collect },
    { ...defaultMetricsConfig(), metricsInDelta: true },
    systemClock,
    silentLogger,
  );
  sizes.add(10);
  await producer.collect();
  sizes.add(11);
  const { metrics } = (await producer.collect()).resourceMetrics.scopeMetrics[0]!;
  assert.deepEqual(
    metrics.map(({ dataPoints }) => dataPoints[0]!.value),
    [11, 21, { count: 1, sum: 11, buckets: { boundaries: [10], counts: [0, 1] } }],
  );
});
