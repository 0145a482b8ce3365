// Measures what a flood that a quota limits costs another topic: the p99 from send to consumer, alone and beside it.

import { setTimeout as delay } from 'node:timers/promises';
import { drive } from '../load/drive.ts';
import { follow, PACED } from '../load/paced.ts';
import { createTopic, setQuota } from '../load/requests.ts';
import type { SharedBroker } from '../method/shared-brokers.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import { type Effort, type Figures, sendOptions } from './workloads.ts';

const QUOTA = 2000;
const FLOOD = { topic: 'BenchFlood', size: 1024, window: 256, keys: true, mixQueues: true };
const NEIGHBOUR = { ...PACED, topic: 'BenchNeighbour', rate: 1000 };
/** The flood's generator has started and used up what the quota had saved. */
const LEAD_SECONDS = 1;

export async function measureNeighbour({ brokers, effort, say }: RowDependencies): Promise<WorkloadResult> {
  const title = `p99 from send to consumer at ${NEIGHBOUR.rate}/s, beside a flood that a quota holds at ${QUOTA}/s`;
  const beside: Figures[] = [];
  const alone: Figures[] = [];
  const broker = brokers.find(({ kind }) => kind === 'gantry')!;
  await broker.run(async () => {
    for (const { topic } of [FLOOD, NEIGHBOUR]) await createTopic(broker.addr, topic, PACED.queues);
    await setQuota(broker.addr, `Topic:${FLOOD.topic}`, { sendMessages: QUOTA });
    await besideFlood(broker, effort);
    for (let round = 1; round <= effort.rounds; round++) {
      alone.push({ 'p99 ms': (await follow(broker, NEIGHBOUR, effort)).reads.statistics().p99Ms });
      beside.push(await besideFlood(broker, effort));
      say(`neighbour round ${round}: ${JSON.stringify(beside.at(-1))}, alone ${JSON.stringify(alone.at(-1))}`);
    }
    // Later rows use this broker.
    await setQuota(broker.addr, `Topic:${FLOOD.topic}`, { sendMessages: null });
  });
  return { name: 'neighbour', title, java: [], gantry: beside, others: { alone } };
}

async function besideFlood(broker: SharedBroker, effort: Effort): Promise<Figures> {
  const longer = { ...effort, warmup: LEAD_SECONDS, seconds: effort.warmup + effort.seconds };
  const [flood, { reads }] = await Promise.all([
    drive('send', sendOptions(broker, longer, FLOOD), undefined),
    delay(1000 * LEAD_SECONDS).then(() => follow(broker, NEIGHBOUR, effort)),
  ]);
  return { 'p99 ms': reads.statistics().p99Ms, 'flood ÷ quota': flood.perSecond / QUOTA };
}
