// Finds out for how long a broker has nothing to deliver, so that a test clock can skip that time.

import type { Broker } from '../broker/index.ts';

/** Returns the ms until a message, a lease or a transaction needs the broker, but at most `maxMs`. */
export async function idleMsOf({ internals }: Broker, maxMs: number): Promise<number> {
  const { clock, consumers, lite, offsets, pop, revive, schedule, timer, transactions } = internals;
  if (!schedule.isDone || !revive.progress().next().done) return 0;
  if ([...transactions.progress()].some(({ open }) => open > 0) || (await transactions.rows?.open(0))?.count) return 0;
  const now = clock.now();
  let nextMs = Math.min(timer.nextDueMs(now + maxMs), schedule.nextDueMs);
  for (const [, { freeAtMs }] of lite.order.all()) if (freeAtMs > now) nextMs = Math.min(nextMs, freeAtMs);
  for (const { committed, group, pulled, topic } of offsets.entries()) {
    // A pulled message has no deadline, but its handler may yet fail and ask for a retry.
    const isHandling = [...pulled].some(([queueId, offset]) => offset > (committed.get(queueId) ?? 0));
    if (isHandling && consumers.find(group) !== undefined) return 0;
    for (const queueId of committed.keys()) {
      const { order, unfinished = [] } = pop.account.of({ group, queueId, topic }) ?? {};
      // An ordered message that is overdue waits only for a consumer.
      for (const { dueMs } of unfinished) if (dueMs > now || order === 'none') nextMs = Math.min(nextMs, dueMs);
    }
  }
  return Math.max(0, nextMs - now);
}
