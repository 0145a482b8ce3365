// What a running broker tells of a log in several folders.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { brokerSnapshot } from '../../src/broker/index.ts';
import { forecastOf } from '../../src/cli/commands/capacity.ts';
import { silentLogger, systemClock } from '../../src/common/index.ts';
import { defaultMetricsConfig, Monitoring } from '../../src/monitoring/metrics/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { startBroker } from '../../src/testing/index.ts';
import { brokerOf } from '../../src/testing/whole.test.support.ts';
import { call } from '../interop/probe.ts';
import { Gantry } from './gantry.ts';
import { Scrape } from './scrape.ts';

test('status, doctor, capacity, metrics and runtime info know each disk', async (t) => {
  const broker = await startBroker({
    storeConfig: { storePathCommitLog: '/a,/b,/c,/d', readOnlyCommitLogStorePaths: '/d' },
  });
  t.after(() => broker.stop());
  const used: Record<string, number> = { '/a': 0.25, '/b': 0.95, '/c': 0.5, '/d': 0.125 };
  Object.assign(broker.disk!, { reportedBytes: 1000e9, usedFraction: (path: string) => used[path] ?? 0.0625 });
  await broker.publish('orders', 'taken although one disk is full');
  const gantry = new Gantry(broker.namesrvAddress);
  assert.match(await gantry.run('status'), /folder +\/b: 1 file, 95.*folder +\/d: missing/s);
  const findings = JSON.stringify(await gantry.json('doctor', 1));
  assert.match(findings, /The disk of \/b is 95/);
  assert.doesNotMatch(findings, /disk-nearly-full/);

  const { disks, roomBytes } = forecastOf(await brokerSnapshot(broker.broker.internals), {}, { derivedRatio: 0 })!;
  assert.deepEqual(
    disks!.map(({ freeBytes }) => Math.round(freeBytes / 1e9)),
    [600, 0, 350],
  );
  assert.equal(Math.round(roomBytes / 1e9), 950);

  const { body } = await call(broker.address, RequestCode.GET_BROKER_RUNTIME_INFO, {});
  const { table } = JSON.parse(Buffer.from(body!).toString());
  const keys = ['commitLogDiskRatio', 'commitLogDiskRatio_/b', 'commitLogDiskRatio_/c', 'consumeQueueDiskRatio'];
  assert.deepEqual(
    keys.map((key) => table[key]),
    ['0.25', '0.95', '0.5', '0.0625'],
  );

  const config = { ...defaultMetricsConfig(), metricsExporterType: 'PROM' as const, metricsPromExporterPort: 0 };
  const monitoring = new Monitoring(config, systemClock, silentLogger);
  t.after(() => monitoring.close());
  await monitoring.listen('127.0.0.1');
  await monitoring.watchBroker(brokerOf(broker));
  const scrape = await Scrape.of(monitoring.urls.metrics!);
  assert.equal(scrape.sum('gantry_log_folder_used_ratio', { folder: '/b' }), 0.95);
  assert.equal(scrape.sum('gantry_log_folder_partition_bytes', { folder: '/c' }), 1000e9);
});
