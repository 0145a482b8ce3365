// Lists the messages of some topics that the timer has yet to deliver, while it goes on working. Of other topics'
// messages in the wheel, only the units are read.

import { GantryError, getOrCreate, javaStringHash, TimeSlice } from '../../../common/index.ts';
import { batchDecoder, PropertyName, type StoredMessage } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import { TimerMagic, type TimerUnit } from '../../../store/index.ts';
import { batchesFrom } from '../../base/queue-batches.ts';
import { type DueUnits, dueUnits } from './due-units.ts';
import { RecordFetch } from './record-fetch.ts';
import { pagesOfRows } from './row-rolling.ts';
import type { SlotDependencies } from './slot-delivery.ts';
import { TimerRecord } from './timer-record.ts';
import type { TimerState } from './timer-state.ts';

type Batches = AsyncGenerator<StoredMessage[]>;

/**
 * The messages in the wheel come roughly in the order of their due times, then those in rows, and the unread ones last. A
 * message may come twice, and one that is delivered meanwhile may be missing. Delete orders are included. A batch is valid
 * until the next is asked for. @throws GantryError IO if a message can't be read now, or the timer stops
 */
export async function* undeliveredMessages({ queue, state }: SlotDependencies, topics: ReadonlySet<string>): Batches {
  const { queueOffset, store, timeline } = state;
  yield* inWheel(state, topics);
  if (timeline !== undefined && state.running) {
    yield* messagesAt(state, pagesOfRows(state, timeline, timeline.doneMs), topics);
  }
  if (!state.running) throw new GantryError('IO', 'the timer has stopped');
  const isPending = (message: StoredMessage): boolean =>
    topics.has(message.properties.get(PropertyName.REAL_TOPIC) ?? '') &&
    !queue.wasHandled(message.queueOffset, state.tick(dueOf(message)));
  // This comes last, so that it has the messages that were stored again for another round meanwhile.
  for await (const batch of batchesFrom(store, TIMER_TOPIC, 0, queueOffset)) yield batch.filter(isPending);
}

/**
 * A message waits in its own slot, or is rolled after half a window or a whole one (`rollSlot`). So two messages that are
 * due together can lie a day apart. Among messages with one delay, each of the three kinds is in the order of the due
 * times, so the kinds are read side by side.
 */
async function* inWheel(state: TimerState, topics: ReadonlySet<string>): Batches {
  const hashes = new Set(Array.from(topics, (topic) => javaStringHash(topic)));
  const { windowMs } = state.slots;
  const kindOf = ({ delay, magic, topicHash }: TimerUnit): string | undefined => {
    // A postponed unit does not name its topic.
    if (topicHash !== 0 && !hashes.has(topicHash)) return undefined;
    if ((magic & TimerMagic.ROLL) === 0) return 'own slot';
    return delay < 0.75 * windowMs ? 'half a window' : 'a window';
  };
  const streams = Array.from(await slotsByKind(state, kindOf), ([kind, slots]) => {
    const units = unitsIn(state, slots, (unit) => kindOf(unit) === kind);
    return messagesAt(state, units, topics);
  });
  yield* earliestFirst(streams);
}

/** Walks the whole wheel once, so that each kind need only visit its own slots. They come in the order of time. */
async function slotsByKind(
  state: TimerState,
  kindOf: (unit: TimerUnit) => string | undefined,
): Promise<Map<string, Set<number>>> {
  const byKind = new Map<string, Set<number>>();
  const note = (unit: TimerUnit): boolean => {
    const kind = kindOf(unit);
    if (kind !== undefined) getOrCreate(byKind, kind, () => new Set()).add(unit.slotTime);
    return false;
  };
  for await (const _ of unitsIn(state, Float64Array.from(state.wheel.from(state.readMs)).sort(), note));
  return byKind;
}

/** Merges streams by the due time of each batch's first message. No batch may be empty. */
async function* earliestFirst(streams: readonly Batches[]): Batches {
  const heads = new Map<Batches, StoredMessage[]>();
  const advance = async (stream: Batches): Promise<void> => {
    const { done, value } = await stream.next();
    if (done) heads.delete(stream);
    else heads.set(stream, value);
  };
  for (const stream of streams) await advance(stream);
  while (heads.size > 0) {
    const [stream, batch] = [...heads].reduce((a, b) => (dueOf(b[1][0]!) < dueOf(a[1][0]!) ? b : a));
    yield batch;
    await advance(stream);
  }
}

async function* unitsIn(
  state: TimerState,
  slots: Iterable<number>,
  isWanted: (unit: TimerUnit) => boolean,
): AsyncGenerator<DueUnits> {
  const slice = new TimeSlice(state.clock);
  for (const slotMs of slots) {
    if (slice.step()) await slice.next();
    if (!state.running) return;
    // The delivery of the slot reports a broken chain.
    yield await dueUnits(state, slice, slotMs, () => {}, isWanted);
  }
}

async function* messagesAt(state: TimerState, places: AsyncIterable<DueUnits>, topics: ReadonlySet<string>): Batches {
  const fetch = new RecordFetch(state.store, state.clock);
  const slice = new TimeSlice(state.clock);
  const message = new TimerRecord();
  for await (const units of places) {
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
      if (found.length > 0) yield found;
      else if (slice.step()) await slice.next();
    }
  }
}

function dueOf({ properties }: StoredMessage): number {
  return Number(properties.get(PropertyName.TIMER_OUT_MS));
}
