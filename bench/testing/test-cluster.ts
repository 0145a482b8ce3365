// Measures how long a test cluster takes to start, to fail over and to stop, beside the start of one test broker. The
// first row includes loading the code.
//
//   npm run bench -- test-cluster

import { startBroker, startCluster } from '../../src/entry/testing.ts';

async function timed<T>(step: () => Promise<T>): Promise<[result: T, ms: number]> {
  const start = performance.now();
  return [await step(), Math.round(performance.now() - start)];
}

const rows = [];
for (const [brokers, replicas] of [
  [1, 3],
  [1, 3],
  [2, 1],
  [2, 3],
  [8, 5],
] as const) {
  const [cluster, startMs] = await timed(() => startCluster({ brokers, replicas, topics: ['T'] }));
  const [, failoverMs] = replicas > 1 ? await timed(() => cluster.failover()) : [];
  const [, stopMs] = await timed(() => cluster.stop());
  const [broker, oneBrokerMs] = await timed(() => startBroker({ topics: ['T'] }));
  await broker.stop();
  rows.push({ brokers, replicas, startMs, failoverMs, stopMs, oneBrokerMs });
}
console.table(rows);
