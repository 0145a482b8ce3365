// A purge leaves its timed messages in the wheel, and the timer drops each when it is due. Retention does not keep
// their records aside, so a purge frees the disk. The timer must then tell such a missing record from a lost one. All
// that it still has is the unit, with the hash of the topic.

import { javaStringHash, TimeSlice } from '../../../common/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { TimerUnit } from '../../../store/index.ts';
import { boundsIn } from '../../../store/tables/index.ts';
import { DueUnits } from './due-units.ts';
import { RecordFetch } from './record-fetch.ts';
import { isPurged } from './timer-delivery.ts';
import { TimerRecord } from './timer-record.ts';
import type { TimerState } from './timer-state.ts';
import type { WaitingRecords } from './waiting-records.ts';

type Tables = Pick<TimerState, 'purges' | 'topics'>;

/** Returns a function that names a unit's topic, if a purge may have taken its message. That may be a retry topic. */
export function purgedTopics({ purges: { table }, topics }: Tables): (unit: TimerUnit) => string | undefined {
  const byHash = new Map<number, { topic: string; below: number }>();
  for (const topic of table.keys()) {
    const below = Math.max(...boundsIn(table.entry(topic) ?? {}).map((bound) => bound.below));
    byHash.set(javaStringHash(topic), { topic, below });
  }
  const below = byHash.values().reduce((highest, purged) => Math.max(highest, purged.below), 0);
  for (const topic of below > 0 ? topics.names() : []) {
    if (isRetryTopic(topic)) byHash.set(javaStringHash(topic), { topic, below });
  }
  return ({ offset, topicHash }) => {
    const purged = byHash.get(topicHash);
    return purged !== undefined && offset < purged.below ? purged.topic : undefined;
  };
}

/** Visits the waiting records in the physical offsets [start, end), except the purged ones. @throws GantryError IO */
export async function visitUnpurged(
  deps: Tables & Pick<TimerState, 'clock' | 'store'>,
  waiting: WaitingRecords,
  { start, end }: { readonly start: number; readonly end: number },
  visit: (position: number, size: number) => void,
): Promise<void> {
  const { clock, store } = deps;
  const purgedTopicOf = purgedTopics(deps);
  const doubtful = new DueUnits();
  await waiting.visitBefore(end, (unit) => {
    if (unit.offset < start) return;
    if (purgedTopicOf(unit) === undefined) visit(unit.offset, unit.size);
    else doubtful.pushPlace(unit.offset, unit.size);
  });
  if (doubtful.count === 0) return;
  const fetch = new RecordFetch(store, clock);
  const slice = new TimeSlice(clock);
  const message = new TimerRecord();
  for (let i = 0; i < doubtful.count;) {
    const fetched = await fetch.read(doubtful, i);
    for (let k = 0; k < fetched.length; k++, i++) {
      const missing = fetched.open(k, message);
      if (missing?.isLater ?? !isPurged(deps, message)) visit(doubtful.offsets[i]!, doubtful.sizes[i]!);
    }
    if (slice.step(fetched.length)) await slice.next();
  }
}
