// Measures sends over 8 and over very many queues, each on a new broker, and the start after a kill at their end.

import { execFileSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Topics, topicNames } from '../src/cli/bench/index.ts';
import { errorText, openFileLimit } from '../src/common/index.ts';
import type { System } from '../test/interop/system.ts';
import { drive } from './drive.ts';
import type { WorkloadResult } from './report.ts';
import { createAll, startTimed, untilDispatched } from './requests.ts';
import type { RowDependencies } from './rows.ts';
import { type Figures, SEND, sendFigures } from './workloads.ts';

const FEW = { topic: 'BenchFew', topics: 1, queues: 8, seconds: 30 };
const MANY = { topic: 'BenchMany', topics: 100, queues: 200, seconds: 60 };
/** Java keeps the file of each queue open, and needs up to this many descriptors for all else. */
const OTHER_DESCRIPTORS = 600;

export async function measureActiveQueues(deps: RowDependencies): Promise<WorkloadResult[]> {
  const results: WorkloadResult[] = [];
  for (const [name, usual] of Object.entries({ 'few-queues': FEW, 'many-queues': MANY })) {
    const shape = deps.isQuick ? { ...usual, queues: 8, seconds: deps.effort.seconds } : usual;
    const title = `${shape.seconds} s of sends over ${shape.topics * shape.queues} queues, then kill -9`;
    const result: WorkloadResult = { name, title, java: [], gantry: [] };
    for (const system of deps.systems) {
      const most = system.kind === 'java' ? (openFileLimit() ?? Infinity) - OTHER_DESCRIPTORS : Infinity;
      const queues = Math.min(shape.queues, Math.floor(most / shape.topics));
      const figures: Figures = { queues: shape.topics * queues };
      await measure(system, { ...shape, queues }, figures, deps).catch((error: unknown) => {
        result.error = `${name}, ${system.kind}: ${errorText(error)}`;
      });
      result[system.kind].push(figures);
      deps.say(`${name} ${system.kind}: ${JSON.stringify(figures)}`);
    }
    results.push(result);
  }
  return [results[0]!, { ...results[1]!, others: { '8 queues': results[0]!.gantry } }];
}

/** Fills `figures` step by step, so that those of the sends outlast a failed start. */
async function measure(
  system: System,
  shape: Topics & { seconds: number },
  figures: Figures,
  { base, effort }: RowDependencies,
): Promise<void> {
  const storeDir = join(base, `store-${shape.topic}-${system.kind}`);
  let { broker } = await startTimed(system, storeDir);
  try {
    const { brokerAddr: addr, pid } = broker;
    const sends = { ...SEND, addr, pid, size: 256, keys: true, mixQueues: true, warmup: 0 };
    for (const topics of [SEND, shape]) await createAll(addr, topics);
    await drive('send', { ...sends, seconds: effort.jvmWarmSeconds / (system.kind === 'java' ? 1 : 6) }, undefined);
    const driven = await drive('send', { ...sends, ...shape }, undefined);
    Object.assign(figures, sendFigures(driven));
    await broker.kill();
    const restart = await startTimed(system, storeDir);
    broker = restart.broker;
    await untilDispatched(broker.brokerAddr, topicNames(shape), shape.queues, driven.accepted);
    figures['first send ms'] = restart.firstSendMs;
  } finally {
    await broker.kill();
    // The queues stay until the run ends, because ext4 creates files slowly after a mass deletion.
    for (const folder of ['commitlog', 'index']) rmSync(join(storeDir, folder), { recursive: true, force: true });
    execFileSync('sync', ['--file-system', base]);
  }
}
