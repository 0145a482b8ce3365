// Runs the ordinary day at its fixed rate for `--against`. The brokers take turns, since each would disturb the other's
// latency. A machine drifts between turns, and the generator's CPU time drifts with it. So that is the unit of the cost.

import { createTopic } from '../load/requests.ts';
import { inTurns } from '../method/rounds.ts';
import type { Setup, SharedBroker } from '../method/shared-brokers.ts';
import type { Effort, Figures } from '../throughput/workloads.ts';
import { FIXED_RATE, LEAD_SECONDS } from './main.ts';
import { Scene } from './scene.ts';
import { QUEUES, TOPICS } from './traffic.ts';
import { takeTurn } from './turn.ts';

export const DAY_SETUPS: Readonly<Record<string, Setup>> = {
  day: 'default',
  'day-sync': 'sync',
  'day-replica': 'replica',
};
export const DAY_COST = "broker CPU time in the generator's";
export const DAY_TAIL = 'p99 ms';

/** A p99 over a shorter step is mostly chance. */
const MIN_STEP_SECONDS = 15;
const MAX_ROUNDS = 5;
/** At the highest rate, this is enough to compile the broker's code, and to store the minute that the late group reads. */
const WARM_SECONDS = 10;

/** Returns the figures of each broker in each round. */
export async function dayRounds(brokers: readonly SharedBroker[], effort: Effort): Promise<Figures[][]> {
  const scenes = new Map(brokers.map((broker) => [broker, new Scene(broker)]));
  for (const [broker, scene] of scenes) {
    await broker.run(async () => {
      for (const topic of TOPICS) await createTopic(broker.addr, topic, QUEUES);
      await takeTurn(scene, (step) => step(WARM_SECONDS).then(() => step(WARM_SECONDS, FIXED_RATE)));
    });
  }
  const byBroker = await inTurns(brokers, Math.min(MAX_ROUNDS, effort.rounds), (broker) =>
    takeTurn(scenes.get(broker)!, async (step) => {
      await step(LEAD_SECONDS, FIXED_RATE);
      const figures = await step(Math.max(MIN_STEP_SECONDS, effort.seconds), FIXED_RATE);
      return { ...figures, [DAY_COST]: figures['broker CPU µs/msg']! / figures['generator CPU µs/msg']! };
    }),
  );
  return byBroker[0]!.map((_, round) => byBroker.map((rounds) => rounds[round]!));
}
