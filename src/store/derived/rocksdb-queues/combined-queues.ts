// Keeps plain ConsumeQueues in files and in RocksDB simultaneously. RocketMQ calls this CombineConsumeQueueStore.
//
// Callers see the queues of the leading backend. Each queue has a copy in the other backend, which is called the
// following backend. A copy that is up to date gets each new unit immediately. One that lacks units is brought up to
// date by back-fill.ts.

import type { Done } from '../../../io/index.ts';
import { isLightQueue } from '../../../protocol/index.ts';
import type { Steps } from '../../log/segment/index.ts';
import { type ConsumeQueue, UnitPut } from '../consume-queue/consume-queue.ts';
import type { ConsumeQueueStore } from '../consume-queue/consume-queue-store.ts';
import { FILES, otherBackend, type QueueBackend, type QueueLayout } from '../consume-queue/queue-layout.ts';
import type { CreationListener, QueueStore, TopicQueues } from '../consume-queue/queue-store.ts';
import { BackFill, type FillProgress } from './back-fill.ts';
import type { RocksDbQueues } from './rocksdb-queues.ts';

export class CombinedQueues implements QueueStore {
  readonly backends: { default: ConsumeQueueStore; defaultRocksDB: RocksDbQueues };
  readonly leader: QueueBackend;
  readonly follower: QueueBackend;
  readonly reader: QueueBackend;
  readonly fill: BackFill;
  readonly #listeners: CreationListener[] = [];
  readonly #leading: QueueStore;
  readonly #following: QueueStore;
  /** Whether light queues are in the following backend only. They have no copies then. */
  readonly #isLightApart: boolean;

  /** Both backends must be loaded already. */
  constructor(backends: CombinedQueues['backends'], { leader, reader, lightLeader }: QueueLayout) {
    this.backends = backends;
    this.leader = leader;
    this.follower = otherBackend(leader);
    this.reader = reader;
    this.#leading = backends[leader];
    this.#following = backends[this.follower];
    this.#isLightApart = lightLeader !== leader;
    this.fill = new BackFill(this.#leading, this.#following, leader === FILES);
    for (const queue of this.#leading.all()) queue.copy = this.#following.findOrCreate(queue.topic, queue.queueId);
  }

  get progress(): FillProgress {
    return this.fill.progress;
  }

  /** Yields the queues that both backends should have. */
  *pairs(): IterableIterator<Record<QueueBackend, ConsumeQueue>> {
    for (const queue of this.#leading.all()) {
      const copy = followMinimum(queue, queue.copy!);
      yield this.leader === FILES ? { default: queue, defaultRocksDB: copy } : { default: copy, defaultRocksDB: queue };
    }
  }

  /** Copies a queue to the following backend again, because it is wrong there. @throws GantryError IO, DISK_FULL. */
  refill(topic: string, queueId: number): void {
    const queue = this.#leading.find(topic, queueId);
    if (queue !== undefined) this.fill.again(queue);
  }

  #ownerOf(topic: string): QueueStore {
    return this.#isLightApart && isLightQueue(topic) ? this.#following : this.#leading;
  }

  #owner(queue: ConsumeQueue): QueueStore {
    return queue.copy === undefined ? this.#following : this.#leading;
  }

  /** Changes a queue and its copy. */
  #both(queue: ConsumeQueue, change: (store: QueueStore, queue: ConsumeQueue) => void): void {
    change(this.#owner(queue), queue);
    if (queue.copy !== undefined) change(this.#following, queue.copy);
    this.fill.changed(queue);
  }

  find(topic: string, queueId: number): ConsumeQueue | undefined {
    return this.#ownerOf(topic).find(topic, queueId);
  }

  onCreated(listener: CreationListener): void {
    this.#listeners.push(listener);
  }

  findOrCreate(topic: string, queueId: number): ConsumeQueue {
    const owner = this.#ownerOf(topic);
    let queue = owner.find(topic, queueId);
    if (queue === undefined) {
      queue = owner.findOrCreate(topic, queueId);
      if (owner === this.#leading) queue.copy = this.#following.findOrCreate(topic, queueId);
      for (const listener of this.#listeners) listener(topic, queueId);
    }
    return queue;
  }

  topic(topic: string): TopicQueues {
    return this.#ownerOf(topic).topic(topic);
  }

  light(bytes: Uint8Array, start: number, end: number): ConsumeQueue | undefined {
    return (this.#isLightApart ? this.#following : this.#leading).light(bytes, start, end);
  }

  has(topic: string): boolean {
    return this.#ownerOf(topic).has(topic);
  }

  *all(): IterableIterator<ConsumeQueue> {
    yield* this.#leading.all();
    if (this.#isLightApart) for (const queue of this.#following.all()) if (isLightQueue(queue.topic)) yield queue;
  }

  put(
    queue: ConsumeQueue,
    physicalOffset: number,
    size: number,
    tagsCode: number,
    queueOffset: number,
    time: number,
  ): UnitPut {
    const { copy, maxOffset } = queue;
    const outcome = this.#owner(queue).put(queue, physicalOffset, size, tagsCode, queueOffset, time);
    if (copy?.maxOffset === maxOffset && (outcome === UnitPut.APPENDED || outcome === UnitPut.AFTER_GAP)) {
      this.#following.put(copy, physicalOffset, size, tagsCode, queueOffset, time);
    }
    return outcome;
  }

  beginAt(queue: ConsumeQueue, queueOffset: number): void {
    this.clear(queue);
    this.#both(queue, (store, each) => store.beginAt(each, queueOffset));
  }

  sweep(): boolean {
    this.backends.defaultRocksDB.sweep();
    return this.backends.default.sweep();
  }

  backlog(): Promise<void> | undefined {
    return this.backends.defaultRocksDB.backlog();
  }

  syncPages(leastPages: number, done: Done): void {
    this.backends.default.syncPages(leastPages, done);
  }

  /** The following backend is flushed last, so that it has all that the leading backend counts as synced. */
  flush(done: Done): void {
    this.#leading.flush((error) => {
      if (error !== undefined) return done(error);
      if (this.leader === FILES) this.backends.defaultRocksDB.isWhole = this.fill.isLevel;
      this.fill.flush(done);
    });
  }

  get isDurable(): boolean {
    return this.#leading.isDurable && this.#following.isDurable && !this.fill.awaitsFlush;
  }

  get toFlush(): number {
    return this.#leading.toFlush + this.#following.toFlush;
  }

  get flushState(): { moved: number; left: number } {
    const one = this.#leading.flushState;
    const other = this.#following.flushState;
    return { moved: one.moved + other.moved, left: one.left + other.left };
  }

  get storedBytes(): number {
    return this.#leading.storedBytes + this.#following.storedBytes;
  }

  fetchUnits(queue: ConsumeQueue, queueOffset: number, count: number, target: Uint8Array): Steps<number> {
    const { copy } = queue;
    return this.reader === this.follower && copy?.maxOffset === queue.maxOffset
      ? this.#following.fetchUnits(copy, queueOffset, count, target)
      : this.#owner(queue).fetchUnits(queue, queueOffset, count, target);
  }

  readUnitsSync(queue: ConsumeQueue, queueOffset: number, count: number, target: Uint8Array): number {
    return this.#owner(queue).readUnitsSync(queue, queueOffset, count, target);
  }

  readUnitsOnce(queue: ConsumeQueue, queueOffset: number, count: number, target: Uint8Array): Promise<number> {
    return this.#owner(queue).readUnitsOnce(queue, queueOffset, count, target);
  }

  truncate(queue: ConsumeQueue, queueOffset: number, maxPhysicalEnd: number, force?: boolean): void {
    this.#shorten(queue, queueOffset, (store, each) => store.truncate(each, queueOffset, maxPhysicalEnd, force));
  }

  dropTail(queue: ConsumeQueue, queueOffset: number, maxPhysicalEnd: number): void {
    this.#shorten(queue, queueOffset, (store, each) => store.dropTail(each, queueOffset, maxPhysicalEnd));
  }

  /**
   * Applies a truncation to both backends. A copy that ends before `queueOffset` is left alone, and one that begins
   * after it is emptied.
   */
  #shorten(queue: ConsumeQueue, queueOffset: number, change: (store: QueueStore, queue: ConsumeQueue) => void): void {
    this.#both(queue, (store, each) => {
      if (each !== queue && queueOffset < each.firstKept) {
        store.clear(each);
        if (queueOffset > 0) store.beginAt(each, queueOffset);
      } else if (queueOffset <= each.maxOffset) change(store, each);
    });
  }

  hasOldUnits(queue: ConsumeQueue): boolean {
    return (
      this.#owner(queue).hasOldUnits(queue) || (queue.copy !== undefined && this.#following.hasOldUnits(queue.copy))
    );
  }

  doubtFrom(physicalOffset: number): void {
    this.backends.defaultRocksDB.doubtFrom(physicalOffset);
  }

  syncTruncations(): Promise<void> {
    return this.backends.defaultRocksDB.syncTruncations();
  }

  clear(queue: ConsumeQueue): void {
    this.#both(queue, (store, each) => store.clear(each));
  }

  hasExpired(queue: ConsumeQueue): boolean {
    const { copy } = queue;
    return (
      this.#owner(queue).hasExpired(queue) ||
      (copy !== undefined && this.#following.hasExpired(followMinimum(queue, copy)))
    );
  }

  removeExpired(queue: ConsumeQueue): Promise<number> {
    const owner = this.#owner(queue);
    return owner.hasExpired(queue) ? owner.removeExpired(queue) : this.#following.removeExpired(queue.copy!);
  }

  removeQueue(queue: ConsumeQueue): void {
    this.#both(queue, (store, each) => store.removeQueue(each));
  }

  remove(topic: string): void {
    this.#leading.remove(topic);
    this.#following.remove(topic);
  }

  removeAll(): void {
    this.#leading.removeAll();
    this.#following.removeAll();
  }

  close(): Promise<void> {
    this.backends.default.close();
    return this.backends.defaultRocksDB.close();
  }
}

/** Gives a copy the minimum of its leading queue, and returns the copy. Retention updates only the leading queue. */
function followMinimum(queue: ConsumeQueue, copy: ConsumeQueue): ConsumeQueue {
  copy.minOffset = Math.min(queue.minOffset, copy.maxOffset);
  copy.minPhysicalOffset = copy.minOffset === queue.minOffset ? queue.minPhysicalOffset : -1;
  return copy;
}
