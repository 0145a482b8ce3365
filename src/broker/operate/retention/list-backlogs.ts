// Finds the backlogs of all groups, topics and dead-letter queues, and where each begins in the log.

import { TimeSlice } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import { GetResult } from '../../../store/index.ts';
import type { Holding } from '../../base/log-holder.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { isLiteTopic } from '../../consume/lite/lite-metadata.ts';
import { liteParts } from '../../state/topic/lite-names.ts';

export type ListContext = Pick<
  BrokerContext,
  'claims' | 'clock' | 'config' | 'consumers' | 'groups' | 'pop' | 'store' | 'topics'
>;

interface Place {
  readonly position: number;
  /** The store time, or -1 if the message can't be read. */
  readonly sinceMs: number;
  /** The length of the record, or 0 if it can't be read. */
  readonly size: number;
}

export type Backlog = Holding & { readonly ownBytes: number };

const NOWHERE: Place = { position: Number.POSITIVE_INFINITY, sinceMs: -1, size: 0 };

export class BacklogList {
  readonly #context: ListContext;
  readonly #result = new GetResult();
  /** A backlog that does not move is read only once. That matters for a cold disk, and more so for a bucket. */
  #places = new Map<string, Place>();
  #earlierPlaces = new Map<string, Place>();

  constructor(context: ListContext) {
    this.#context = context;
  }

  /** Call this when queue offsets may have got other messages. */
  forget(): void {
    this.#places.clear();
    this.#earlierPlaces.clear();
  }

  /** Lists the messages that wait in the log or in a bucket. The list is incomplete if `goesOn` has returned false. */
  inLog(goesOn: () => boolean): Promise<Backlog[]> {
    const { store } = this.#context;
    [this.#earlierPlaces, this.#places] = [this.#places, new Map()];
    return this.#list(goesOn, (topic, queueId) => [
      store.older.wholeFrom(topic, queueId),
      store.maxOffsetInQueue(topic, queueId),
    ]);
  }

  /** Works like `inLog` for the messages in kept files. */
  async keptAside(goesOn: () => boolean): Promise<Backlog[]> {
    const { kept, older } = this.#context.store;
    if (kept.all.length === 0) return [];
    const found = await this.#list(goesOn, (topic, queueId) => [
      older.minOffset(topic, queueId),
      older.wholeFrom(topic, queueId),
    ]);
    return found.map((holding) => ({ ...holding, isKept: true }));
  }

  async #list(
    goesOn: () => boolean,
    rangeOf: (topic: string, queueId: number) => [number, number],
  ): Promise<Backlog[]> {
    const { clock, claims, store } = this.#context;
    const found = new Map<string, Backlog>();
    const slice = new TimeSlice(clock);
    for (const { queueId, topic: storedIn } of store.queues()) {
      if (!goesOn()) break;
      const [from, to] = rangeOf(storedIn, queueId);
      const queue = { topic: storedIn, queueId, from, to };
      const parent = liteParts(storedIn)?.parent;
      if (from < to) await claims.findStarts(storedIn, queueId);
      for (const { count, first, group, kind } of from < to ? claims.withJobs(queue) : []) {
        if (slice.step()) await slice.next();
        if (count === 0) continue;
        const own = await this.#placeOf(storedIn, queueId, first);
        const place = parent === undefined ? own : later(own, await this.#startOf(parent));
        if (place === NOWHERE) continue;
        const topic = parent ?? normalTopicOf(storedIn, group);
        const key = `${kind} ${topic}@${group}`;
        const before = found.get(key);
        const { position, sinceMs } = before !== undefined && before.position <= place.position ? before : place;
        found.set(key, {
          kind,
          group,
          topic,
          position,
          sinceMs,
          count: count + (before?.count ?? 0),
          ownBytes: count * (await this.#usualSize(storedIn, queueId, first, count)) + (before?.ownBytes ?? 0),
          ...this.#circumstances(group, topic),
        });
      }
      if (slice.step()) await slice.next();
    }
    // A first group would release nothing of a topic whose own retention time holds the same messages.
    return [...found.values()].filter(({ kind, topic }) => kind !== 'topic' || !found.has(`keep ${topic}@`));
  }

  /**
   * Returns the mean size of a few records of a backlog. Their distances from its first are powers of two, so that a
   * backlog which grows is seldom read again. A bucket would charge for each, so there the first record has to do.
   */
  async #usualSize(topic: string, queueId: number, first: number, count: number): Promise<number> {
    const far = count > 1 && this.#context.config.gantryBucket === '' ? 2 ** Math.floor(Math.log2(count - 1)) : 0;
    const distances = new Set([0, Math.floor(far / 2), far]);
    let bytes = 0;
    for (const distance of distances) bytes += (await this.#placeOf(topic, queueId, first + distance)).size;
    return bytes / distances.size;
  }

  #circumstances(group: string, topic: string): Pick<Holding, 'groupState' | 'isLite'> {
    const { consumers, groups, topics } = this.#context;
    const config = topics.select(topic);
    const lite = config !== undefined && isLiteTopic(config) && { isLite: true as const };
    if (group === '') return { ...lite };
    if (!groups.has(group)) return { ...lite, groupState: 'deleted' };
    if (consumers.subscription(group, topic) !== undefined) return { ...lite, groupState: 'subscribed' };
    return { ...lite, groupState: consumers.find(group)?.channels.size ? 'elsewhere' : 'away' };
  }

  /** Returns the place of a topic's first message that nobody has given up. */
  async #startOf(topic: string): Promise<Place> {
    const { claims, store } = this.#context;
    let start = NOWHERE;
    for (const queueId of store.queueIdsOf(topic)) {
      const first = claims.firstKept({ topic, queueId });
      if (first >= store.maxOffsetInQueue(topic, queueId)) continue;
      const place = await this.#placeOf(topic, queueId, first);
      if (place.position < start.position) start = place;
    }
    return start;
  }

  async #placeOf(topic: string, queueId: number, offset: number): Promise<Place> {
    const key = `${topic} ${queueId} ${offset}`;
    const place =
      this.#places.get(key) ??
      this.#earlierPlaces.get(key) ??
      (await this.#read(topic, queueId, offset).catch(() => undefined));
    // A message that can't be read now may be anywhere.
    if (place === undefined) return { position: this.#context.store.older.minimum, sinceMs: -1, size: 0 };
    this.#places.set(key, place);
    return place;
  }

  async #read(topic: string, queueId: number, offset: number): Promise<Place | undefined> {
    const { store } = this.#context;
    const result = this.#result;
    await store.cursor(result).select({ topic, queueId, offset, maxMessages: 1, maxBytes: 1, filter: MATCH_ALL });
    if (result.count === 0) return undefined;
    const [position, size] = [result.positions[0]!, result.totalBytes];
    return { position, size, sinceMs: await store.messageStoreTimestamp(topic, queueId, result.queueOffsets[0]!) };
  }
}

function later(a: Place, b: Place): Place {
  return a.position >= b.position ? a : b;
}
