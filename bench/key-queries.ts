// Measures look-ups of single messages by their keys, and checks each answer.

import { cpuMicros } from '../src/cli/bench/index.ts';
import { RequestCode } from '../src/remoting/index.ts';
import { RawConnection } from '../test/interop/probe.ts';
import { loadOn } from './drive.ts';
import { PACED } from './paced.ts';
import { createAll, untilDispatched } from './requests.ts';
import type { Workload } from './workloads.ts';

const FILL = { ...PACED, topic: 'BenchByKey', size: 256, window: 16, rate: undefined, count: 200_000 };
const IN_FLIGHT = 8;

export const keyQueries: Workload = {
  name: 'by-key',
  title: `look-ups of random keys among ${FILL.count}, ${IN_FLIGHT} in flight`,
  setup: 'async',
  warmShare: 0.4,
  async prepare(target) {
    await createAll(target.addr, FILL);
    const { sends } = await loadOn(target, { send: FILL, warmup: 0, seconds: 300 });
    await untilDispatched(target.addr, FILL.topic, FILL.queues, sends.accepted);
  },
  async run({ addr, pid }, { seconds }) {
    const connection = new RawConnection(addr);
    const query = { topic: FILL.topic, maxNum: '32', beginTimestamp: '0', endTimestamp: String(Date.now() + 60_000) };
    const began = performance.now();
    const cpuBefore = cpuMicros(pid);
    let found = 0;
    let missed = 0;
    const lookUp = async (): Promise<void> => {
      while (performance.now() - began < 1000 * seconds) {
        const key = `K${String(Math.floor(Math.random() * FILL.count)).padStart(12, '0')}`;
        const { body } = await connection.request(RequestCode.QUERY_MESSAGE, { ...query, key });
        if (body.includes(key)) found++;
        else missed++;
      }
    };
    await Promise.all(Array.from({ length: IN_FLIGHT }, lookUp)).finally(() => connection.close());
    // The key of a send that a busy broker has refused is missing.
    if (missed > found / 100) throw new Error(`${missed} keys were not found, and ${found} were`);
    return {
      'look-ups/s': (1000 * found) / (performance.now() - began),
      'broker CPU µs/msg': (cpuMicros(pid) - cpuBefore) / found,
      missed,
    };
  },
};
