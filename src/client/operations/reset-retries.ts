// A reset moves offsets, but a retry has a record of its own and comes at its time. This says which retries stay, and
// drops them on request.

import { countOf, countText, GantryError, sumBy } from '../../common/index.ts';
import type { QueueReset, StayingRetries } from '../../protocol/index.ts';
import type { AdminRequests } from './admin-requests.ts';
import { changeJobs, jobRemarks } from './jobs.ts';
import { previewReset, QUEUE_END, type ResetPlan, resetAt } from './reset.ts';

export type RetryTotals = Omit<StayingRetries, 'retryTopics'>;

/** Returns undefined if no broker tells of its retries. */
export function retryTotals(moves: readonly QueueReset[]): RetryTotals | undefined {
  const all = moves.flatMap(({ retries }) => retries ?? []);
  if (all.length === 0) return undefined;
  return {
    count: sumBy(all, ({ count }) => count),
    twice: sumBy(all, ({ twice }) => twice),
    perhapsTwice: sumBy(all, ({ perhapsTwice }) => perhapsTwice),
    isKnown: all.every(({ isKnown }) => isKnown) && all.length === new Set(moves.map((one) => one.brokerName)).size,
    isPulled: all.some(({ isPulled }) => isPulled),
  };
}

/** Returns what to say of the retries that stay, if there are or may be any. `option` is the caller's way to drop them. */
export function retriesText(totals: RetryTotals | undefined, option: string): string | undefined {
  if (totals === undefined || (totals.count === 0 && totals.isKnown)) return undefined;
  const { count, isKnown, isPulled, perhapsTwice, twice } = totals;
  const stay = count === 1 ? '1 retry stays' : `${countText(count)} retries stay`;
  const sentences = [`${stay}${isPulled ? ' in the retry topic of the group' : ''}, and will still run.`];
  if (!isKnown) sentences.push('There may be more, because a broker has not counted them.');
  if (twice + perhapsTwice > 0) {
    const some = perhapsTwice > 0 ? `up to ${countText(twice + perhapsTwice)}` : countText(twice);
    sentences.push(`The reset delivers the messages of ${some} of them again, so those run twice.`);
  }
  sentences.push(isPulled ? 'The retries of a group that pulls cannot be dropped.' : `${option} drops them.`);
  return sentences.join(' ');
}

/** @throws GantryError RESPONSE if `dropRetries` could not do what it says. */
export function expectDroppable({ moves, spec }: ResetPlan): void {
  const totals = retryTotals(moves);
  const refuse = (why: string): never => {
    throw new GantryError('RESPONSE', `the retries of ${spec.group} cannot be dropped: ${why}`);
  };
  if ((spec.queue ?? spec.offset) !== undefined)
    refuse('a retry does not say from which queue it is, so reset all queues');
  if (totals?.isPulled) refuse('it pulls, so they come at their time. Reset without dropping them');
  if (!totals?.isKnown) refuse('a broker is still counting them, or runs RocketMQ or an older Gantry');
}

/**
 * Drops the waiting jobs of the plan's topic, and skips its retries that are due. It must come before the reset, or it
 * would drop the new failures of repeated messages too. Returns how many jobs were dropped, and what stays.
 */
export async function dropRetries(
  requests: AdminRequests,
  plan: ResetPlan,
): Promise<{ dropped: number; remarks: string[] }> {
  const { masters, spec } = plan;
  const { group, topic } = spec;
  expectDroppable(plan);
  const change = await changeJobs({ requests, masters, group }, 'drop', { topic });
  // The plan is too old to say which retry topics have something: retries have fallen due since.
  for (const address of new Set(plan.moves.map((move) => move.address))) {
    const steps = await previewReset(requests, address, spec);
    for (const name of steps.flatMap(({ retries }) => retries?.retryTopics ?? [])) {
      await resetAt(requests, address, { group, topic: name, to: QUEUE_END }, true);
    }
  }
  const remarks = jobRemarks({ ...change, ready: 0, running: change.held }, '"gantry jobs drop --with-held"');
  const running = change.running - change.held;
  if (running > 0) remarks.push(`Still running: ${countOf(running, 'job')}. One without order is retried if it fails.`);
  return { dropped: change.changed + change.ready, remarks };
}
