// This is the part of a QueueStore that is in memory: its queues by name, and their tails.

import { assert, ByteTable, copyBytes } from '../../../common/index.ts';
import { existing, walkable } from './by-queue-id.ts';
import { ConsumeQueue, type SharedByQueues } from './consume-queue.ts';
import type { CreationListener, TopicQueues } from './queue-store.ts';
import { TailBlocks } from './tail-blocks.ts';
import { CQ_UNIT_BYTES } from './unit.ts';

/**
 * The number of written units that each tail keeps for readers, as long as all tails together are not larger than
 * KEEP_BYTES.
 */
const KEEP_UNITS = 128;
const KEEP_BYTES = 8 * 1024 * 1024;
/** Every file system takes a name of MAX_NAME_BYTES. A name of SHORT_NAME characters certainly fits into that. */
const MAX_NAME_BYTES = 255;
const SHORT_NAME = 85;

/** Returns whether a topic's name can name a folder. Torn records may hold names that cannot. */
export function canBeFolder(topic: string): boolean {
  if (topic.length > SHORT_NAME && Buffer.byteLength(topic) > MAX_NAME_BYTES) return false;
  return topic !== '' && topic !== '.' && topic !== '..' && !topic.includes('/') && !topic.includes('\0');
}

export abstract class QueueTable {
  readonly #topics = new Map<string, TopicQueues>();
  /** The light queues that were looked up by the bytes of their names. */
  #names = new ByteTable<ConsumeQueue>();
  readonly #shared: SharedByQueues;
  readonly #listeners: CreationListener[] = [];

  constructor(root: string, unitsPerFile: number, inFiles: boolean) {
    this.#shared = { root, unitsPerFile, inFiles, blocks: new TailBlocks(!inFiles) };
  }

  find(topic: string, queueId: number): ConsumeQueue | undefined {
    return this.#topics.get(topic)?.queues[queueId];
  }

  onCreated(listener: CreationListener): void {
    this.#listeners.push(listener);
  }

  findOrCreate(topic: string, queueId: number): ConsumeQueue {
    let queue = this.find(topic, queueId);
    if (queue === undefined) {
      assert(canBeFolder(topic), 'a queue of a topic that cannot be a folder');
      queue = new ConsumeQueue(topic, queueId, this.#shared);
      // With very many topics, most have one queue. An array created with its one element takes no room for more.
      if (queueId === 0 && !this.#topics.has(topic)) this.#addTopic(topic, [queue]);
      else this.topic(topic).queues[queueId] = queue;
      for (const listener of this.#listeners) listener(topic, queueId);
    }
    return queue;
  }

  topic(topic: string): TopicQueues {
    return this.#topics.get(topic) ?? this.#addTopic(topic, []);
  }

  #addTopic(topic: string, queues: ConsumeQueue[]): TopicQueues {
    const entry = { topic, queues };
    this.#topics.set(topic, entry);
    return entry;
  }

  light(bytes: Uint8Array, start: number, end: number): ConsumeQueue | undefined {
    const known = this.#names.find(bytes, start, end);
    if (known !== undefined) return known;
    const own = copyBytes(bytes, start, end);
    const queue = this.find(Buffer.from(own).toString('utf8'), 0);
    // Bytes that are not valid UTF-8 can't be the name of a topic.
    if (queue === undefined || !Buffer.from(queue.topic, 'utf8').equals(own)) return undefined;
    this.#names.add(queue, own);
    return queue;
  }

  has(topic: string): boolean {
    return this.#topics.has(topic);
  }

  *all(): IterableIterator<ConsumeQueue> {
    for (const entry of this.#topics.values()) {
      for (const queue of walkable(entry.queues)) if (queue !== undefined) yield queue;
    }
  }

  abstract remove(topic: string): void;

  removeAll(): void {
    for (const topic of [...this.#topics.keys()]) this.remove(topic);
  }

  /** Takes a queue out of the table. If it was the last one of its topic, the topic is removed too. */
  protected forgetQueue(queue: ConsumeQueue): void {
    const queues = this.#topics.get(queue.topic)?.queues;
    if (queues === undefined) return;
    delete queues[queue.queueId];
    this.#names = new ByteTable();
    if (walkable(queues).every((other) => other === undefined)) this.remove(queue.topic);
  }

  /** Returns the queues that the topic had. */
  protected forgetTopic(topic: string): ConsumeQueue[] {
    const byQueueId = this.#topics.get(topic)?.queues ?? [];
    const queues = existing(byQueueId);
    byQueueId.length = 0;
    this.#topics.delete(topic);
    // The cache of names is emptied. Otherwise it would grow without limit as light queues are created and deleted.
    this.#names = new ByteTable();
    return queues;
  }

  protected trimWritten(queue: ConsumeQueue): void {
    queue.trimTail(this.#shared.blocks.usedBytes > KEEP_BYTES ? 0 : KEEP_UNITS);
  }

  /**
   * If the tails are over their budget, frees the tail of a queue whose units are all synced. Its readers then use the
   * disk.
   */
  protected trimSynced(queue: ConsumeQueue): void {
    if (queue.synced === queue.maxOffset && this.#shared.blocks.usedBytes > KEEP_BYTES) queue.freeTail();
  }
}

/** Returns the end of the newest record that has a unit, or 0 if there is none. */
export function highestEnd(store: { all(): Iterable<ConsumeQueue> }): number {
  let end = 0;
  for (const queue of store.all()) end = Math.max(end, queue.maxPhysicalEnd);
  return end;
}

/** Copies up to `count` units from the tail, and returns their number. It is 0 outside the tail. */
export function readTail(queue: ConsumeQueue, queueOffset: number, count: number, target: Uint8Array): number {
  const end = Math.min(queue.maxOffset, queueOffset + count);
  return queue.inTail(queueOffset) && queueOffset < end ? queue.copyTail(queueOffset, end, target) / CQ_UNIT_BYTES : 0;
}
