// The clause about lag, for delays from 100 ms to a week and with a fault in the middle. The model is the set of jobs
// whose handlers have not succeeded. The command, the test broker, the metrics and the dashboard must all agree with it.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { Broker } from '../../src/broker/index.ts';
import type { LagRow } from '../../src/cli/commands/lag.ts';
import { HOUR_MS, silentLogger, sumBy, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { type ReceivedMessage, RetryLaterError, Worker } from '../../src/entry/client.ts';
import { serve } from '../../src/monitoring/dashboard/dashboard.test.support.ts';
import { defaultMetricsConfig, Monitoring } from '../../src/monitoring/metrics/index.ts';
import { startBroker, startCluster } from '../../src/testing/index.ts';
import { brokerOf } from '../../src/testing/whole.test.support.ts';
import { Gantry } from '../monitoring/gantry.ts';
import { Scrape } from '../monitoring/scrape.ts';
import { FAULTS } from './rows.ts';

const topic = 'jobs';
/** Without order, these wait as a check point, in a delay level, in the timer, and for several of its rounds. */
const DELAYS_MS = [HOUR_MS / 2, HOUR_MS, 5 * HOUR_MS, 168 * HOUR_MS];
/** A job is the list of the delays with which it fails. Those that fail twice do so from the retry topic. */
const JOBS = [[], [100], ...DELAYS_MS.flatMap((ms) => [[ms], [100, ms]])];
const RUNNING = 'running';

async function start(fault: (typeof FAULTS)[number]) {
  if (fault === 'a failover') {
    const mq = await startCluster({ replicas: 3, topics: [topic] });
    const strike = async () => {
      await until(() => new Set(mq.members.map(brokerOf).map(progressOf)).size === 1);
      await mq.failover();
    };
    return { mq, master: () => brokerOf(mq.master()), strike };
  }
  const mq = await startBroker({ topics: [topic] });
  const strike = async () => fault === 'nothing' || mq.restart(fault === 'a kill' ? 'kill' : undefined);
  return { mq, master: () => brokerOf(mq), strike };
}

/** Describes the offsets and the keys of the groups, which replicas get a moment after the log. */
function progressOf({ internals: { offsets, orders } }: Broker): string {
  const committed = [...offsets.entries()]
    .filter(({ group }) => group.startsWith('by-'))
    .map((one) => `${one.topic} ${one.group} ${[...one.committed].sort()}`);
  const keys = Array.from(orders.byKey.keys(), (id) => JSON.stringify(orders.byKey.entry(id)) ?? '');
  return [...committed, ...keys].sort().join('');
}

async function metricsOf(broker: Broker): Promise<Scrape> {
  const config = { ...defaultMetricsConfig(), metricsExporterType: 'PROM' as const, metricsPromExporterPort: 0 };
  const monitoring = new Monitoring(config, systemClock, silentLogger);
  await monitoring.listen('127.0.0.1');
  await monitoring.watchBroker(broker);
  return Scrape.of(monitoring.urls.metrics!).finally(() => monitoring.close());
}

async function work(namesrvAddr: string, order: 'key' | undefined, released: Promise<void>) {
  const group = `by-${order}`;
  const unfinished = new Set([RUNNING, ...JOBS.map((delays) => JSON.stringify(delays))]);
  const waiting = new Set<string>();
  const handler = async (message: ReceivedMessage): Promise<void> => {
    const job = message.text();
    const delayMs: number | undefined = job === RUNNING ? await released : JSON.parse(job)[message.reconsumeTimes];
    if (delayMs === undefined) return void unfinished.delete(job);
    if (DELAYS_MS.includes(delayMs)) waiting.add(job);
    throw new RetryLaterError(delayMs, 'away');
  };
  const worker = new Worker({ namesrvAddr, group, order, handler, popInvisibleTime: 300_000, logger: silentLogger });
  worker.subscribe(topic);
  await worker.start();
  return { group, unfinished, waiting, worker };
}

async function play(t: TestContext, fault: (typeof FAULTS)[number]): Promise<void> {
  const { master, mq, strike } = await start(fault);
  let release = (): void => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const models = [await work(mq.namesrvAddress, undefined, released), await work(mq.namesrvAddress, 'key', released)];
  t.after(async () => {
    release();
    await Promise.all(models.map(({ worker }) => worker.close()));
    await mq.stop();
  });
  for (const body of [...models[0]!.unfinished]) await mq.publish(topic, { body, shardingKey: body });
  await until(() => models.every(({ waiting }) => waiting.size === 2 * DELAYS_MS.length));
  // Offsets that are not saved would repeat jobs, which the model does not know.
  for (const _ of models) await mq.advance('20s');
  await strike();
  const api = await serve(t, { broker: master() });

  const agree = async (left: number): Promise<void> => {
    for (const { group, unfinished } of models) {
      await until(() => {
        assert.ok(mq.lag(group, topic) >= unfinished.size, `${group} never counts too few`);
        return unfinished.size === left && mq.lag(group, topic) === left;
      });
    }
    const rows: LagRow[] = await new Gantry(mq.namesrvAddress).json(`lag --topic ${topic} --timeout 30s`);
    const metrics = await metricsOf(master());
    for (const { group, unfinished } of models) {
      const running = Number(unfinished.has(RUNNING));
      const own = rows.filter((row) => row.group === group);
      const page = await api.get('group', { name: group });
      const jobs = page.rows.flatMap((row) => row.jobs ?? []);
      assert.deepEqual(
        {
          command: { lag: sumBy(own, ({ lag }) => lag), retrying: sumBy(own, ({ retrying }) => retrying) },
          metric: metrics.sum('rocketmq_consumer_lag_messages', { consumer_group: group, topic }),
          tiles: { lag: page.group.lag, running: page.running, retrying: page.retrying },
          rows: jobs.map(({ attempt, key }) => `${key} ${attempt}`).sort(),
        },
        {
          command: { lag: left, retrying: left - running },
          metric: left,
          tiles: { lag: left, running, retrying: left - running },
          rows: Array.from(unfinished, (job) => `${job} ${job === RUNNING ? 1 : JSON.parse(job).length + 1}`).sort(),
        },
      );
    }
  };
  await agree(2 * DELAYS_MS.length + 1);
  release();
  await agree(2 * DELAYS_MS.length);
  for (const [at, ms] of DELAYS_MS.entries()) {
    for (const { group } of models) await assert.rejects(mq.waitUntilConsumed(group, { timeoutMs: 0 }), /are left/);
    await mq.advance(ms - (DELAYS_MS[at - 1] ?? 0));
    await agree(2 * (DELAYS_MS.length - at - 1));
  }
  for (const { group } of models) await mq.waitUntilConsumed(group, { timeoutMs: 30_000 });
}

for (const fault of FAULTS) {
  test(`every view of the lag equals the model, with ${fault} in the middle`, (t) => play(t, fault));
}
