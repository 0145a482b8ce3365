// Chooses the parts of the log that can hold the wanted messages, with the help of queues and index. Where the queues
// and index have not caught up yet, or look damaged, the log itself is scanned.
//
// `--since` and `--until` find all messages of their range even if the broker's clock was once set back. The exception
// is a log of more than 256 MiB that a Java broker wrote: there the options assume that store times never decrease, and
// say so.

import { MIN_RECORD_BYTES } from '../message/index.ts';
import { isLightQueue } from '../store/index.ts';
import type { Selection } from './select.ts';
import { defaultSettings, indexSizesOf } from './settings.ts';
import type { StoreDirectory } from './store-directory.ts';
import { keyCandidates, LogCursor, listIndexFiles, type QueueFiles } from './verify/index.ts';

/**
 * Stands for the records that begin in [from, to). A range of one byte comes from a queue or the index, and names a
 * single record. The reader must check that a record begins there.
 */
export type Range = readonly [from: number, to: number];

export class SearchPlan {
  readonly #store: StoreDirectory;
  readonly #wanted: Selection;
  readonly #queues: readonly QueueFiles[];
  /** The queues have units for all their records below this offset. */
  readonly #covered: number;

  constructor(store: StoreDirectory, wanted: Selection) {
    const { topic, queue, scan } = wanted;
    this.#store = store;
    this.#wanted = wanted;
    const all = topic === undefined || scan ? [] : [...store.savedQueues.list(topic)];
    const queues = all.filter(({ queueId }) => queueId === (queue ?? queueId));
    this.#queues = queues.every((one) => this.#looksIntact(one)) ? queues : [];
    const shortest = this.#queues.reduce((least, one) => Math.min(least, one.physicalEnd), Number.POSITIVE_INFINITY);
    this.#covered = this.#queues.length === 0 ? 0 : Math.max(shortest, this.#durableEnd(this.#queues[0]!));
  }

  #durableEnd({ topic, isBatch }: QueueFiles): number {
    const { savedQueues, marks } = this.#store;
    if (!isBatch && savedQueues.kindOf(topic) === 'rocksdb') return savedQueues.reachOf('rocksdb');
    return this.#store.offsetAt(marks.checkpoint.logicsMsgTimestamp);
  }

  /** Yields the parts of a range that must be read, in the order of the log. */
  *ranges([from, to]: Range): Generator<Range> {
    const { topic, key, id, scan } = this.#wanted;
    const indexed = key ?? id;
    const hasIndex =
      topic !== undefined && indexed !== undefined && !scan && !isLightQueue(topic) && !this.#queues[0]?.isBatch;
    for (const range of hasIndex ? this.#byIndex(topic, indexed) : this.#byQueues(from)) {
      if (range[0] >= to) return;
      if (range[1] > from) yield [Math.max(from, range[0]), Math.min(to, range[1])];
    }
  }

  /**
   * Returns a physical offset from which the queues' last `count` records before `before` can be read, or undefined if
   * no queues are used.
   */
  startOfLast(count: number, before: number): number | undefined {
    if (this.#queues.length === 0) return undefined;
    const places = this.#queues.map((queue) => queue.unit(queue.firstFrom(before) - count)?.physicalOffset ?? 0);
    const place = places.reduce((most, one) => Math.max(most, one));
    if (place <= this.#store.log.start) return this.#store.log.start;
    return place < before && new LogCursor(this.#store.log).at(place) ? place : undefined;
  }

  #looksIntact({ bytes, last, first, topic, queueId }: QueueFiles): boolean {
    const { log } = this.#store;
    if (bytes.odd.length > 0 || bytes.foreign.length > 0 || last === undefined || (first > 0 && log.start === 0)) {
      return false;
    }
    const cursor = new LogCursor(log);
    if (last.physicalOffset < log.start) return true;
    return (
      cursor.at(last.physicalOffset) &&
      (isLightQueue(topic) || (cursor.topic === topic && cursor.record.queueId === queueId))
    );
  }

  *#byQueues(from: number): Generator<Range> {
    const { offset = 0, endOffset = Number.POSITIVE_INFINITY } = this.#wanted;
    // The place of a damaged unit is -1.
    const placeOf = (queue: QueueFiles, n: number): number => {
      const { queueOffset = 0, physicalOffset = -1 } = queue.unit(n) ?? {};
      if (n >= queue.end || queueOffset >= endOffset) return Number.POSITIVE_INFINITY;
      return physicalOffset < (queue.unit(n + 1)?.physicalOffset ?? queue.physicalEnd) ? physicalOffset : -1;
    };
    const heads = this.#queues.map((queue) => {
      const n = queue.find((unit) => unit.physicalOffset >= from && unit.queueOffset + unit.count > offset);
      return { queue, n, place: placeOf(queue, n) };
    });
    for (let last = from; heads.length > 0;) {
      const head = heads.reduce((a, b) => (b.place < a.place ? b : a));
      if (head.place < last) return yield [last, Number.POSITIVE_INFINITY];
      if (head.place >= this.#covered) break;
      last = head.place;
      yield [head.place, head.place + 1];
      head.place = placeOf(head.queue, ++head.n);
    }
    yield [this.#covered, Number.POSITIVE_INFINITY];
  }

  *#byIndex(topic: string, key: string): Generator<Range> {
    const { fs, root, marks } = this.#store;
    const sizes = { ...defaultSettings(root), ...indexSizesOf(this.#store) };
    // The slots of the newest file are written only when it is full or the broker stops.
    const files = listIndexFiles(fs, root).slice(0, marks.isClean ? undefined : -1);
    let done = 0;
    for (const file of files) {
      const { beginPhyOffset, endPhyOffset, unitCount } = file.header;
      const places = keyCandidates(fs, file, sizes, topic, key);
      if (places === undefined || unitCount === 0 || beginPhyOffset < done) continue;
      yield [done, beginPhyOffset + MIN_RECORD_BYTES];
      // A record's keys may be split over two index files, so the first and the last record of each file are always
      // read.
      for (const place of places) if (place < endPhyOffset && place > beginPhyOffset) yield [place, place + 1];
      done = endPhyOffset;
    }
    yield [done, Number.POSITIVE_INFINITY];
  }
}
