// Compares brokers in short turns, so that a machine whose speed drifts treats them alike. A broker is paused outside
// its turns, so it pays for all of its background work itself.

import { spread } from './report.ts';
import type { SharedBroker } from './shared-brokers.ts';
import type { Figures } from './workloads.ts';

/** Returns the figures of each broker's turns. Every second round goes in the opposite order. */
export async function inTurns(
  brokers: readonly SharedBroker[],
  rounds: number,
  turn: (broker: SharedBroker) => Promise<Figures>,
): Promise<Figures[][]> {
  const turns = new Map(brokers.map((broker) => [broker, [] as Figures[]]));
  for (let round = 0; round < rounds; round++) {
    for (const broker of round % 2 === 0 ? brokers : brokers.toReversed()) {
      turns.get(broker)!.push(await broker.run(() => turn(broker)));
    }
  }
  return [...turns.values()];
}

/** Compares two lists of costs round by round. Three rounds of four have a ratio of at least `mostRounds`. */
export function costRatio(before: readonly number[], after: readonly number[]): { median: number; mostRounds: number } {
  const ratios = after.map((cost, round) => cost / before[round]!).sort((a, b) => a - b);
  return { median: spread(ratios)!.median, mostRounds: ratios[Math.floor(ratios.length / 4)]! };
}
