// Measures the job for which people put a queue in front of a peak: a burst is stored, and then a new group reads it,
// once alone and once beside producers. Every round has a topic of its own, and its reads follow its sends directly.

import type { LoadStatistics } from '../../src/cli/bench/index.ts';
import { loadOn } from '../load/drive.ts';
import { createTopic, untilDispatched } from '../load/requests.ts';
import type { Figures, Target, Workload } from './workloads.ts';

const QUEUES = 8;
const MAX_SECONDS = 300;
const BESIDE = { topic: 'BenchBeside', topics: 1, queues: QUEUES, conns: 1, window: 64, size: 1024, rate: 1000 };
const KEYED = { batch: 1, keys: true, tags: false, mixQueues: true };

const cpuOf = ({ serverCpuMicros, messages }: LoadStatistics): number => serverCpuMicros / messages;

/** A burst ends after `count` messages, or after `seconds`. */
interface Burst {
  size: number;
  window: number;
  count: number;
  seconds?: number;
}

export function wholeJob(name: string, burst: Burst): Workload {
  let jobs = 0;
  return {
    name,
    title: `a burst of ${burst.count} × ${burst.size} B, read by a new group, and again beside ${BESIDE.rate} sends/s`,
    setup: 'default',
    warmShare: 0.12,
    prepare: (target) => createTopic(target.addr, BESIDE.topic, QUEUES),
    warm: (target, { seconds }) => runJob(target, `Bench${name}-${++jobs}`, { ...burst, seconds }),
    run: (target) => runJob(target, `Bench${name}-${++jobs}`, burst),
  };
}

async function runJob(target: Target, topic: string, { seconds = MAX_SECONDS, ...burst }: Burst): Promise<Figures> {
  const topics = { topic, topics: 1, queues: QUEUES };
  const whole = { warmup: 0, seconds: MAX_SECONDS };
  await createTopic(target.addr, topics.topic, QUEUES);
  const { sends } = await loadOn(target, { ...whole, seconds, send: { ...topics, ...KEYED, conns: 8, ...burst } });
  const began = performance.now();
  await untilDispatched(target.addr, topics.topic, QUEUES, sends.accepted);
  const dispatchSeconds = (performance.now() - began) / 1000;
  const readBy = async (group: string, beside?: typeof BESIDE): Promise<LoadStatistics> => {
    const read = { ...topics, conns: 4, group, batch: 32, mode: 'once', tags: false } as const;
    const { reads } = await loadOn(target, { ...whole, read, ...(beside && { send: { ...beside, ...KEYED } }) });
    if (reads.accepted !== sends.accepted) throw new Error(`${reads.accepted} of ${sends.accepted} were read`);
    return reads.statistics();
  };
  const sent = sends.statistics();
  const read = await readBy('GID_bench');
  const beside = await readBy('GID_late', BESIDE);
  return {
    'whole job msg/s': sends.accepted / (sent.seconds + dispatchSeconds + read.seconds),
    'sends/s': sent.perSecond,
    'pulled msg/s': read.perSecond,
    'pulled beside sends msg/s': beside.perSecond,
    'broker CPU µs/send': cpuOf(sent),
    'broker CPU µs/pulled': cpuOf(read),
  };
}
