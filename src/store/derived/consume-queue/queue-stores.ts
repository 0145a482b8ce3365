// Puts all kinds of queues behind one interface: plain ConsumeQueues with their extended units, and batch queues.
//
// All queues of a topic are of the same kind. The topic's config says which (attribute queue.type). For a topic without
// a config, its files decide, or its first record. Light queues (%LMQ%) are plain.
//
// Queues can be stored in files, in RocksDB, or in both, which is called double writes. All three variants implement
// `QueueStore`, and share the code for a queue's newest entries and for recovery. With double writes, one copy serves
// reads. The broker copies the older entries to the second copy in the background, and then writes new entries to both.
// RocketMQ copies no old entries, so its second copy is complete only when those entries have expired. If the last run
// of the broker did not write to a copy, that copy is never trusted. It is rebuilt before it is used on its own.

import { GantryError, sameBytes } from '../../../common/index.ts';
import { isLightQueue, LIGHT_QUEUE_PREFIX } from '../../../protocol/index.ts';
import type { BatchQueue, BatchQueueStore } from './batch-queue.ts';
import { existing } from './by-queue-id.ts';
import type { ConsumeQueue } from './consume-queue.ts';
import type { ConsumeQueueExt } from './consume-queue-ext.ts';
import { ConsumeQueueStore } from './consume-queue-store.ts';
import type { QueueStore } from './queue-store.ts';

export type AnyQueue = ConsumeQueue | BatchQueue;

const LMQ_BYTES = Buffer.from(LIGHT_QUEUE_PREFIX);
const COMMA = 0x2c;
const SPACE = 0x20;

/**
 * Returns whether `bytes[start, end)`, a list of queue names, is just the name of one light queue, without spaces to
 * trim.
 */
export function isOneLightName(bytes: Uint8Array, start: number, end: number): boolean {
  if (end - start < LMQ_BYTES.length || !sameBytes(bytes, start, LMQ_BYTES, 0, LMQ_BYTES.length)) return false;
  for (let i = start; i < end; i++) if (bytes[i] === COMMA || bytes[i]! <= SPACE) return false;
  return true;
}

export class QueueStores {
  /** Whether a topic cannot have any queues, because the disk has no name for its folder. */
  readonly isBlocked: (topic: string) => boolean;
  /** The plain queues. */
  readonly queues: QueueStore;
  /** The backend of the plain queues that is stored in files, if they have one. */
  readonly files: ConsumeQueueStore | undefined;
  readonly batch: BatchQueueStore;
  readonly ext: ConsumeQueueExt | undefined;
  readonly #isBatchTopic: (topic: string) => boolean | undefined;

  /** `isBatchTopic` returns what a topic's config says, or undefined for a topic without a config. */
  constructor(
    queues: QueueStore,
    batch: BatchQueueStore,
    ext: ConsumeQueueExt | undefined,
    isBatchTopic: (topic: string) => boolean | undefined,
    isBlocked: (topic: string) => boolean,
  ) {
    this.queues = queues;
    this.files = queues instanceof ConsumeQueueStore ? queues : undefined;
    // The store of queue files is constructed before that of extended units. From now on it truncates and removes both.
    if (this.files !== undefined) this.files.ext = ext;
    this.isBlocked = isBlocked;
    this.batch = batch;
    this.ext = ext;
    this.#isBatchTopic = isBatchTopic;
  }

  /** Returns whether a topic has batch queues, or undefined if that is not known yet. */
  isBatch(topic: string): boolean | undefined {
    if (isLightQueue(topic)) return false;
    const isBatch = this.#isBatchTopic(topic);
    if (isBatch !== undefined) return isBatch;
    if (this.batch.has(topic)) return true;
    return this.queues.has(topic) && this.queues.topic(topic).queues.length > 0 ? false : undefined;
  }

  /** Returns the queue, if it exists. */
  find(topic: string, queueId: number): AnyQueue | undefined {
    return this.queues.find(topic, queueId) ?? this.batch.find(topic, queueId);
  }

  /** Returns the queue, created if it does not exist. The topic must pass `canBeFolder`. */
  findOrCreate(topic: string, queueId: number): AnyQueue {
    const found = this.find(topic, queueId);
    if (found !== undefined) return found;
    const kind = this.isBatch(topic) === true ? this.batch : this.queues;
    return kind.findOrCreate(topic, queueId);
  }

  has(topic: string): boolean {
    return this.queues.has(topic) || this.batch.has(topic);
  }

  *all(): IterableIterator<AnyQueue> {
    yield* this.queues.all();
    yield* this.batch.all();
  }

  /** Returns the existing queues of a topic. */
  of(topic: string): AnyQueue[] {
    if (this.batch.has(topic)) return [...this.batch.of(topic)];
    return existing(this.queues.topic(topic).queues);
  }

  /**
   * Checks that the queue files of each topic are of the kind that its config says. RocketMQ refuses such a start, too.
   * `mayBeLeft` says whether the files may be left over from a deleted topic with this name; such files are not
   * checked. With `mayRebuild`, queues of the wrong kind are removed instead of refused, and recovery builds them
   * again.
   * @throws GantryError STORE_DAMAGED.
   */
  checkKinds(mayBeLeft: (topic: string) => boolean, mayRebuild: boolean): void {
    for (const [kind, topics] of [
      ['consumequeue', new Set([...this.queues.all()].map(({ topic }) => topic))],
      ['batchconsumequeue', new Set([...this.batch.all()].map(({ topic }) => topic))],
    ] as const) {
      for (const topic of topics) {
        const isBatch = isLightQueue(topic) ? false : this.#isBatchTopic(topic);
        if (isBatch === undefined || isBatch === (kind === 'batchconsumequeue') || mayBeLeft(topic)) continue;
        if (mayRebuild) {
          (isBatch ? this.queues : this.batch).remove(topic);
          continue;
        }
        throw new GantryError(
          'STORE_DAMAGED',
          `${kind}/${topic} has queue files, but the topic's queue.type is ${isBatch ? 'BatchCQ' : 'SimpleCQ'}; remove that folder, or repair config/topics.json`,
        );
      }
    }
  }

  /** Writes a limited number of tails. Returns true if more wait than the budgets allow. */
  sweep(): boolean {
    const ext = this.ext?.sweep() ?? false;
    const batch = this.batch.sweep();
    return this.queues.sweep() || batch || ext;
  }

  /**
   * Makes durable everything that was put before the call. Extended units come first, because the plain units refer to
   * them.
   */
  flush(done: (error: GantryError | undefined) => void): void {
    const batch = (error: GantryError | undefined): void => {
      if (error !== undefined || this.batch.isEmpty) done(error);
      else this.batch.flush(done);
    };
    const plain = (error: GantryError | undefined): void => {
      if (error !== undefined) done(error);
      else this.queues.flush(batch);
    };
    if (this.ext === undefined) plain(undefined);
    else this.ext.flush(plain);
  }

  /** Returns whether nothing waits to be written or synced. */
  get isDurable(): boolean {
    return this.queues.isDurable && this.batch.isDurable && (this.ext?.isDurable ?? true);
  }

  /** The number of syncs at the same time. */
  set syncLanes(lanes: number) {
    if (this.files !== undefined) this.files.syncLanes = lanes;
  }

  /** Removes all units of a queue, which then begins at 0 again. */
  clear(queue: AnyQueue): void {
    if (queue.isBatch) this.batch.clear(queue);
    else this.queues.clear(queue);
  }

  /** Empties a queue, and lets it continue at `queueOffset` as if all earlier messages had expired. */
  continueAt(queue: AnyQueue, queueOffset: number, logMinimum: number): void {
    this.clear(queue);
    if (queue.isBatch) this.batch.beginAt(queue, queueOffset, logMinimum);
    else this.queues.beginAt(queue, queueOffset);
  }

  /** Removes one queue and its folder. */
  removeQueue(queue: AnyQueue): void {
    if (!queue.isBatch) this.queues.removeQueue(queue);
    else this.batch.removeQueue(queue);
  }

  /** Removes all queues of a topic, with their files. */
  remove(topic: string): void {
    this.queues.remove(topic);
    if (this.batch.has(topic)) this.batch.remove(topic);
  }

  /** Removes all queues, because the log is gone. */
  removeAll(): void {
    this.queues.removeAll();
    this.batch.removeAll();
  }

  close(): Promise<void> | undefined {
    this.ext?.close();
    this.batch.close();
    return this.queues.close();
  }
}
