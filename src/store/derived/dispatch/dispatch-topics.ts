// Caches what dispatch needs to know of each topic. A topic is found by the bytes of its name in the record, so that
// dispatch creates no string for each record.

import { ByteTable, copyBytes } from '../../../common/index.ts';
import { SCHEDULE_TOPIC } from '../../../protocol/index.ts';
import { type ConsumeQueue, canBeFolder, type QueueStore } from '../consume-queue/index.ts';
import { topicSeeds } from '../index-file/index.ts';
import { mayGoFurther } from './multi-dispatch.ts';

export interface DispatchTopic {
  readonly name: string;
  readonly isSchedule: boolean;
  /** Whether its records may also go to light queues. */
  readonly mayGoFurther: boolean;
  /** The unfinished Java hashes of `topic#` and `topic#T#`. */
  readonly keySeed: number;
  readonly tagSeed: number;
  /**
   * Records below this physical offset belong to a deleted topic of the same name. It is Infinity if no topic can have
   * this name.
   */
  deletedBelow: number;
  /** Whether the topic has batch queues. It is undefined before the first record. */
  isBatch: boolean | undefined;
  /** The index is the queueId, so the array may have holes. */
  readonly queues: ConsumeQueue[];
}

export class DispatchTopics {
  /**
   * Counts the calls of `forgetTopics`. If a light queue has seen a different value, its `deletedBelow` is outdated.
   */
  changes = 0;
  readonly #queues: QueueStore;
  readonly #deletedBelow: (topic: string) => number;
  #topics = new ByteTable<DispatchTopic>();

  constructor(queues: QueueStore, deletedBelow: (topic: string) => number) {
    this.#queues = queues;
    this.#deletedBelow = deletedBelow;
  }

  /** Returns the topic whose name is `bytes[start, end)`. */
  find(bytes: Uint8Array, start: number, end: number): DispatchTopic {
    const known = this.#topics.find(bytes, start, end);
    if (known !== undefined) return known;
    const own = copyBytes(bytes, start, end);
    const name = Buffer.from(own).toString('utf8');
    const seeds = topicSeeds(name);
    const topic: DispatchTopic = {
      name,
      isSchedule: name === SCHEDULE_TOPIC,
      mayGoFurther: mayGoFurther(name),
      keySeed: seeds.key,
      tagSeed: seeds.tag,
      deletedBelow: this.deletedBelow(name),
      isBatch: undefined,
      queues: [],
    };
    this.#topics.add(topic, own);
    return topic;
  }

  /** Adds a plain queue to `topic.queues`, and creates it if necessary. */
  addQueue(topic: DispatchTopic, queueId: number): ConsumeQueue {
    const queue = this.#queues.findOrCreate(topic.name, queueId);
    topic.queues[queueId] = queue;
    return queue;
  }

  /** Called after topics were deleted or the log was truncated. */
  forgetTopics(): void {
    // All topics are forgotten, not only those whose offset of deletion has changed: after a truncation, a topic may
    // have been deleted again at the same offset, and then has new queues.
    this.#topics = new ByteTable();
    this.changes++;
  }

  /** Called after queues were removed. Later records look up their queues again. */
  forgetQueues(): void {
    for (const topic of this.#topics.values()) topic.queues.length = 0;
  }

  /** Looks up `DispatchTopic.deletedBelow` for any name, without the cache. */
  deletedBelow(topic: string): number {
    return canBeFolder(topic) ? this.#deletedBelow(topic) : Number.POSITIVE_INFINITY;
  }
}
