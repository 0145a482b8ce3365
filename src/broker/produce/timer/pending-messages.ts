// Lists the messages of some topics that the timer has yet to deliver, while it goes on working. Of other topics'
// messages in the wheel, only the units are read.

import { GantryError, javaStringHash, TimeSlice } from '../../../common/index.ts';
import { batchDecoder, PropertyName, type StoredMessage } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import type { TimerUnit } from '../../../store/index.ts';
import { batchesFrom } from '../../base/queue-batches.ts';
import { type DueUnits, dueUnits } from './due-units.ts';
import { RecordFetch } from './record-fetch.ts';
import { pagesOfRows } from './row-rolling.ts';
import type { SlotDependencies } from './slot-delivery.ts';
import { TimerRecord } from './timer-record.ts';
import type { TimerState } from './timer-state.ts';

/**
 * Messages come slot by slot, so those that are due together come together; the timer's unread ones come last. A message
 * may come twice, and one that is delivered meanwhile may be missing. Delete orders are included. A batch is valid until
 * the next is asked for. @throws GantryError IO if a message can't be read now, or the timer stops
 */
export async function* pendingMessages(
  { queue, state }: SlotDependencies,
  topics: ReadonlySet<string>,
): AsyncGenerator<StoredMessage[]> {
  const { clock, store } = state;
  const { queueOffset } = state;
  const fetch = new RecordFetch(store, clock);
  const message = new TimerRecord();
  for await (const units of pendingUnits(state, topics)) {
    for (let from = 0; from < units.count; ) {
      const batch = await fetch.read(units, from);
      const found: StoredMessage[] = [];
      const toMessage = batchDecoder();
      for (let k = 0; k < batch.length; k++, from++) {
        const missing = batch.open(k, message);
        if (missing?.isLater) {
          throw new GantryError('IO', `offset ${units.offsets[from]} of the log: ${missing.reason}`);
        }
        if (!missing && topics.has(message.realTopic.name)) found.push(toMessage(message.bytes, message.record));
      }
      yield found;
    }
  }
  const isPending = ({ properties, queueOffset: offset }: StoredMessage): boolean =>
    topics.has(properties.get(PropertyName.REAL_TOPIC) ?? '') &&
    !queue.wasHandled(offset, state.tick(Number(properties.get(PropertyName.TIMER_OUT_MS))));
  // This comes last, so that it has the messages that were stored again for another round meanwhile.
  for await (const batch of batchesFrom(store, TIMER_TOPIC, 0, queueOffset)) yield batch.filter(isPending);
}

async function* pendingUnits(state: TimerState, topics: ReadonlySet<string>): AsyncGenerator<DueUnits> {
  const { clock, readMs, timeline, wheel } = state;
  const hashes = new Set(Array.from(topics, (topic) => javaStringHash(topic)));
  // A postponed unit does not name its topic.
  const isWanted = ({ topicHash }: TimerUnit): boolean => topicHash === 0 || hashes.has(topicHash);
  const slice = new TimeSlice(clock);
  for (const slotMs of wheel.from(readMs)) {
    if (slice.step()) await slice.next();
    if (!state.running) break;
    // The delivery of the slot reports a broken chain.
    yield await dueUnits(state, slice, slotMs, () => {}, isWanted);
  }
  if (timeline !== undefined && state.running) yield* pagesOfRows(state, timeline, timeline.doneMs);
  if (!state.running) throw new GantryError('IO', 'the timer has stopped');
}
