// The rows that are programs of their own, because they measure their own process or have no counterpart in RocketMQ.
// Each prints its own report, and the head of its file lists its options.

import { join } from 'node:path';
import { Subprocess } from '../src/common/subprocess.test.support.ts';
import type { Row } from './rows.ts';

interface Program {
  /** The path below bench/, without the extension. */
  readonly file: string;
  /** These arguments make a run short. */
  readonly quick?: string;
  readonly nodeOptions?: readonly string[];
}

const PROGRAMS: Readonly<Record<string, Program>> = {
  brokers: { file: 'throughput/brokers' },
  ledger: { file: 'store/ledger', quick: '--events 10000 --rounds 1' },
  segments: { file: 'store/segments', quick: '--seconds 0.2 --rounds 1' },
  'self-repair': { file: 'store/self-repair', quick: '--rounds 8' },
  'store-tools': { file: 'store/store-tools', quick: '--quick' },
  'keep-aside': { file: 'store/keep-aside', quick: '--file-mib 32' },
  'cold-tier': { file: 'bucket/cold-tier', quick: '--megabytes 32' },
  restore: { file: 'bucket/restore', quick: '--mib 32' },
  'replicas-start': { file: 'replicas/replicas-start' },
  'test-cluster': { file: 'testing/test-cluster' },
  metrics: { file: 'monitoring/metrics', quick: '--rounds 1' },
  dashboard: { file: 'monitoring/dashboard', quick: '--rounds 1 --seconds 2' },
  'dead-letters': { file: 'jobs/dead-letters', quick: '--letters 2000' },
  'job-outage': { file: 'jobs/job-outage', quick: '--jobs 2000' },
  syncs: { file: 'syncs/main', quick: 'batches pops --via client --size small' },
  'client-outage': { file: 'clients/client-outage', quick: 'dead 45', nodeOptions: ['--expose-gc'] },
};

export const PROGRAM_ROWS: readonly Row[] = Object.entries(PROGRAMS).map(([name, program]) => ({
  name,
  async run({ isQuick, programArguments, reportFd }) {
    const { file, quick, nodeOptions = [] } = program;
    const given = programArguments.length > 0 || !isQuick ? programArguments : (quick?.split(' ') ?? []);
    const args = [...nodeOptions, join(import.meta.dirname, `${file}.js`), ...given];
    await new Subprocess(process.execPath, args, { stdio: ['ignore', reportFd, 'inherit'] }).succeeded();
    return [];
  },
}));
