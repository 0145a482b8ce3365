// The method that all rows share: a broker is warmed up until its rate has stopped rising, and then the brokers take turns.

import type { RowDependencies } from '../rows.ts';
import type { Figures } from '../throughput/workloads.ts';
import { SharedBroker } from './shared-brokers.ts';

/** A warm-up compares the mean rate of its last windows with that of as many before them. */
const COMPARED_WINDOWS = 3;
const MAX_RISE = 1.03;
const MAX_WINDOWS = 60;

/**
 * Repeats a load for at least `leastSeconds`, until its rate has stopped rising, and returns that rate. It is the first
 * figure whose name ends in "/s". A load without one is compared by its CPU time.
 */
export async function warmUp(
  who: string,
  leastSeconds: number,
  load: (seconds: number) => Promise<Figures>,
  { isQuick, say, warmUps }: Pick<RowDependencies, 'isQuick' | 'say' | 'warmUps'>,
): Promise<number> {
  if (isQuick) return rateOf(await load(leastSeconds));
  const rates: number[] = [];
  warmUps.push({ who, rates });
  const meanBefore = (end: number): number =>
    rates.slice(end - COMPARED_WINDOWS, end).reduce((sum, rate) => sum + rate) / COMPARED_WINDOWS;
  while (rates.length < MAX_WINDOWS) {
    rates.push(Math.round(rateOf(await load(leastSeconds / (2 * COMPARED_WINDOWS)))));
    if (rates.length < 2 * COMPARED_WINDOWS) continue;
    const rate = meanBefore(rates.length);
    if (rate > MAX_RISE * meanBefore(rates.length - COMPARED_WINDOWS)) continue;
    say(`${who} is warm: ${rates.join(' ')}`);
    return rate;
  }
  throw new Error(`the rate of ${who} does not stop rising: ${rates.join(' ')}`);
}

function rateOf(figures: Figures): number {
  const name = Object.keys(figures).find((figure) => /\/s\b/.test(figure));
  return name === undefined ? 1e6 / figures['broker CPU µs/msg']! : figures[name]!;
}

/**
 * Returns the figures of each broker's turns. Every second round goes in the opposite order, so that a machine whose
 * speed drifts treats them alike. A shared broker is paused outside its turns, so it pays for all of its background work.
 */
export async function inTurns<Broker>(
  brokers: readonly Broker[],
  rounds: number,
  turn: (broker: Broker) => Promise<Figures>,
): Promise<Figures[][]> {
  const turns = new Map(brokers.map((broker) => [broker, [] as Figures[]]));
  for (let round = 0; round < rounds; round++) {
    for (const broker of round % 2 === 0 ? brokers : brokers.toReversed()) {
      turns.get(broker)!.push(await (broker instanceof SharedBroker ? broker.run(() => turn(broker)) : turn(broker)));
    }
  }
  return [...turns.values()];
}
