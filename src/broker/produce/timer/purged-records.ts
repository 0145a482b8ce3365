// A purge leaves its timed messages in the wheel, and the timer drops each when it is due. Retention does not keep
// their records aside, so a purge frees the disk. The timer must then tell such a missing record from a lost one. All
// that it still has is the unit, with the hash of the topic.

import { type Clock, javaStringHash, TimeSlice } from '../../../common/index.ts';
import type { MessageStore, TimerUnit } from '../../../store/index.ts';
import { boundsIn } from '../../../store/tables/index.ts';
import type { Purges } from '../../state/unconsumed/purges.ts';
import { DueUnits } from './due-units.ts';
import { RecordFetch } from './record-fetch.ts';
import { TimerRecord } from './timer-record.ts';
import type { WaitingRecords } from './waiting-records.ts';

interface Dependencies {
  readonly clock: Clock;
  readonly purges: Purges;
  readonly store: MessageStore;
}

/** Returns a function that names the purged topic to which a unit may belong, if there is one. */
export function purgedTopics({ table }: Purges): (unit: TimerUnit) => string | undefined {
  const byHash = new Map<number, { topic: string; below: number }>();
  for (const topic of table.keys()) {
    const below = Math.max(...boundsIn(table.entry(topic) ?? {}).map((bound) => bound.below));
    byHash.set(javaStringHash(topic), { topic, below });
  }
  return ({ offset, topicHash }) => {
    const purged = byHash.get(topicHash);
    return purged !== undefined && offset < purged.below ? purged.topic : undefined;
  };
}

/** Visits the waiting records in the physical offsets [start, end), except the purged ones. @throws GantryError IO */
export async function visitUnpurged(
  { clock, purges, store }: Dependencies,
  waiting: WaitingRecords,
  { start, end }: { readonly start: number; readonly end: number },
  visit: (position: number, size: number) => void,
): Promise<void> {
  const purgedTopicOf = purgedTopics(purges);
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
      const isNeeded =
        missing?.isLater ?? (message.isCancellation || !purges.dropsFor(message.realTopic.name, message.record));
      if (isNeeded) visit(doubtful.offsets[i]!, doubtful.sizes[i]!);
    }
    if (slice.step(fetched.length)) await slice.next();
  }
}
