// Counts the pulled messages whose copies wait in a delay level or in the timer for their retry. It reads
// the delay levels only when a snapshot asks, and each record only once, so sends and pulls pay nothing for it.

import { type Clock, newList, nextTurn, SharedRun, within } from '../../../common/index.ts';
import { PropertyBytes, PropertyName, PropertyTable } from '../../../message/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import { isRetryTopic, SCHEDULE_TOPIC, SCHEDULE_TOPIC_QUEUES } from '../../../protocol/index.ts';
import type { MessageStore, TagFilter } from '../../../store/index.ts';
import { messagesOf, selectLater } from '../../base/store-reads.ts';

/** One snapshot reads, or waits for a read, for at most this long. The next one continues. */
const MAX_READ_MS = 250;
const READ_MESSAGES = 256;
const READ_BYTES = 1024 * 1024;

const properties = new PropertyTable();
const RETRIES: TagFilter = {
  ...MATCH_ALL,
  record: {
    mayMatch: () => true,
    matches(bytes, start, end) {
      properties.read(bytes, start, end);
      return isRetryTopic(properties.get(PropertyBytes.REAL_TOPIC) ?? '');
    },
  },
};

interface Level {
  /** The queue offset up to which the level has been read. */
  readTo: number;
  /** The offsets of its retries, ascending, by `retryKey`. */
  readonly offsets: Map<string, number[]>;
}

interface TimedCounts {
  readonly topics: Iterable<string>;
  count(topic: string): number;
}

export interface RetryCounts {
  /** The counts by `retryKey`. */
  readonly byQueue: ReadonlyMap<string, number>;
  /** Where the first of them waits in each delay level, by `retryKey`. */
  readonly heads: ReadonlyMap<string, ReadonlyArray<{ queueId: number; offset: number }>>;
  /** False if some delayed messages have not been read yet, so that the counts may be too low. */
  readonly isComplete: boolean;
}

/** Names a queue of a retry topic. */
export function retryKey(topic: string, queueId: number | string): string {
  return `${queueId} ${topic}`;
}

export class WaitingRetries {
  readonly #clock: Clock;
  readonly #store: MessageStore;
  #levels: Level[] = [];
  readonly #reading = new SharedRun<boolean>();

  constructor(clock: Clock, store: MessageStore) {
    this.#clock = clock;
    this.#store = store;
    const forget = (): void => {
      this.#levels = [];
    };
    store.watchLog({ truncated: forget });
  }

  /**
   * @param progress gives the offset of the first message of a delay level that is not delivered
   * @param timed counts what waits in the timer, as retries with a delay of their own do. They count for queue 0.
   */
  async count(progress: { of(level: number): number }, timed?: TimedCounts): Promise<RetryCounts> {
    const isComplete = await within(
      this.#clock,
      MAX_READ_MS,
      this.#reading.run(() => this.#readLevels(progress)),
      false,
    );
    const byQueue = new Map<string, number>();
    const heads = new Map<string, Array<{ queueId: number; offset: number }>>();
    for (const topic of timed?.topics ?? []) {
      if (isRetryTopic(topic) && timed!.count(topic) > 0) byQueue.set(retryKey(topic, 0), timed!.count(topic));
    }
    for (const [id, level] of this.#levels.entries()) {
      // A truncation during the reading leaves holes.
      if (level === undefined) continue;
      const next = progress.of(id + 1);
      for (const [key, offsets] of level.offsets) {
        const delivered = offsets.findIndex((offset) => offset >= next);
        if (delivered < 0) {
          level.offsets.delete(key);
          continue;
        }
        offsets.splice(0, delivered);
        byQueue.set(key, (byQueue.get(key) ?? 0) + offsets.length);
        heads.getOrInsertComputed(key, newList).push({ queueId: id, offset: offsets[0]! });
      }
    }
    return { byQueue, heads, isComplete };
  }

  async #readLevels(progress: { of(level: number): number }): Promise<boolean> {
    const endMs = this.#clock.monotonic() + MAX_READ_MS;
    let isComplete = true;
    for (let id = 0; id < SCHEDULE_TOPIC_QUEUES || this.#store.hasQueue(SCHEDULE_TOPIC, id); id++) {
      this.#levels[id] ??= { readTo: 0, offsets: new Map() };
      const level = this.#levels[id]!;
      level.readTo = Math.max(level.readTo, progress.of(id + 1));
      // A level that can't be read must not make the whole snapshot fail.
      if (!(await this.#read(level, id, endMs).catch(() => false))) isComplete = false;
    }
    return isComplete;
  }

  /** Returns true if it has reached the end that the level had at the call. */
  async #read(level: Level, queueId: number, endMs: number): Promise<boolean> {
    const store = this.#store;
    const end = store.maxOffsetInQueue(SCHEDULE_TOPIC, queueId);
    while (level.readTo < end && this.#clock.monotonic() < endMs) {
      const result = await selectLater(
        store,
        SCHEDULE_TOPIC,
        queueId,
        level.readTo,
        READ_MESSAGES,
        READ_BYTES,
        RETRIES,
      );
      if (result.nextBeginOffset <= level.readTo) break;
      for (const { properties: named, queueOffset } of await messagesOf(store, result)) {
        const key = retryKey(named.get(PropertyName.REAL_TOPIC)!, named.get(PropertyName.REAL_QID) ?? 0);
        level.offsets.getOrInsertComputed(key, newList).push(queueOffset);
      }
      level.readTo = result.nextBeginOffset;
      if (level.readTo < end) await nextTurn(this.#clock);
    }
    return level.readTo >= end;
  }
}
