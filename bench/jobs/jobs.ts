// Measures Gantry's Producer and Worker beside BullMQ on Redis with its append-only file, which is synced once a second.
// Each round runs job-load.ts in a new process, against one server after the other.

import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Child } from '../../test/interop/child.ts';
import { untilReady } from '../../test/interop/java-system.ts';
import { prepareBullMq } from '../../test/interop/toolchain.ts';
import { startShared } from '../method/shared-brokers.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import type { Figures } from '../throughput/workloads.ts';

export async function measureJobs({
  gantry,
  ports,
  base,
  effort,
  isQuick,
  say,
}: RowDependencies): Promise<WorkloadResult> {
  const dir = join(base, 'jobs');
  mkdirSync(dir, { recursive: true });
  const { modules, redisServer } = prepareBullMq();
  const port = String(await ports.take());
  const count = isQuick ? 5000 : 50_000;
  const load = async (...args: string[]): Promise<Figures> => {
    const words = [join(import.meta.dirname, 'job-load.js'), String(count), ...args];
    const [figures] = await Child.client('job load', process.execPath, words, {
      logFile: join(dir, 'load.log'),
    }).finish();
    say(`bullmq, ${args[0]}: ${JSON.stringify(figures)}`);
    return figures as Figures;
  };
  const settings = ['--bind', '127.0.0.1', '--port', port, '--dir', dir, '--appendonly', 'yes', '--save', ''];
  const own = await startShared(gantry, 'default', join(dir, 'gantry'));
  const redis = Child.server('Redis', redisServer, settings, { logFile: join(dir, 'redis.log') });
  const ours: Figures[] = [];
  const theirs: Figures[] = [];
  try {
    await untilReady(redis, 'is ready', async () => redis.hasLogged('Ready to accept connections'));
    for (let round = 0; round < effort.rounds; round++) {
      theirs.push(await load('BullMQ', port, modules));
      ours.push(await own.run(() => load('Gantry', own.master.namesrvAddr)));
    }
  } finally {
    await redis.kill();
    await own.remove();
    rmSync(dir, { recursive: true, force: true });
  }
  const title = `${count} jobs of 256 B: 64 adders, then 64 empty handlers`;
  return { name: 'bullmq', title, java: [], gantry: ours, others: { BullMQ: theirs } };
}
