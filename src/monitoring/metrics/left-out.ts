// Says in the log that a metric lacks series. A sum over such a metric is too low, and nothing in the metric shows it.

import type { Logger } from '../../common/index.ts';
import { newList } from '../../common/index.ts';

/** `what` names a metric or a kind of counter, of which there is a fixed number. */
export type LeftOut = (what: string, why: string) => void;

export const OVER_THE_LIMIT = 'there are more than metricsOtelCardinalityLimit allows';

/** The condition lasts and would be met at every scrape or message, so each is logged once. */
export function warnOnce(logger: Logger): LeftOut {
  const warned = new Map<string, string[]>();
  return (what, why) => {
    if (warned.get(what)?.includes(why)) return;
    warned.getOrInsertComputed(what, newList).push(why);
    logger.warn(`some series of ${what} are left out of the metrics, since ${why}`);
  };
}
