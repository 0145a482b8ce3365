// Keeps the messages of each sharding key in order after a crash or a failover. The saved offsets and keys of a topic's
// queues then date from different moments. A message may count as finished, although an earlier message with the same
// key in another queue does not. If only the earlier message were delivered again, the consumer would process the older
// message last. So before the first pop, the later messages are marked as unfinished again ("reopened"), and their old
// receipt handles are no longer honoured.
//
//   queue 0   paid               is repeated, because its acknowledgement was not saved
//   queue 1         shipped ✓    is reopened, and follows it

import {
  type BaseDependencies,
  type Clock,
  endsWithin,
  errorText,
  type Timer,
  TimeSlice,
} from '../../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import { batchesFrom } from '../../base/queue-batches.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import { placeOf } from '../../state/offset/group-history.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { shardingKeyOf } from '../popped/key-names.ts';
import { ADOPTION_MS, type Leases } from '../popped/leases.ts';
import { messageInQueue } from '../popped/message-in-queue.ts';
import type { KeyQueue, KeyTail, TopicKeys } from './key-queue.ts';
import type { KeyTracker } from './key-tracker.ts';

/**
 * After a crash or a failover, a topic is searched for messages that must be redelivered to keep their sharding keys in
 * order. The search reads at most this many messages before the saved positions of the topic's queues, and as many
 * after them. The limit is divided equally among the queues.
 */
const MAX_READ = 200_000;
/**
 * After a crash or a failover, pops wait at most this long while the broker searches for the messages that must be
 * redelivered to keep their sharding keys in order.
 */
const MAX_SEARCH_MS = 5000;

interface Dependencies extends BaseDependencies, ConsumptionTables {
  readonly peerClock: Clock;
  readonly store: MessageStore;
  readonly keys: KeyTracker;
  readonly leases: Leases;
}

type GroupTopic = Omit<GroupQueue, 'queueId'>;

/** The messages that were unfinished in one queue when this broker became master. */
interface Inheritance extends GroupQueue {
  /** The offset of each sharding key's first unfinished message, as far as the queue has been read. */
  readonly firsts: Map<string, number>;
  readTo: number;
  readonly readLimit: number;
}

export class InheritedKeys {
  readonly #deps: Dependencies;
  #searched = new WeakSet<TopicKeys>();
  /**
   * For each topic and group, the messages that were unfinished in each queue when this broker became master. The map
   * is cleared after ADOPTION_MS, when the former master's receipt handles are no longer honoured.
   */
  readonly #tables = new Map<TopicKeys, Inheritance[]>();
  #timer: Timer | undefined;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  forget(): void {
    this.#searched = new WeakSet();
    this.#dropTables();
  }

  /**
   * Returns whether another queue may redeliver an earlier message that has the same sharding key as `message`. The
   * caller must have locked the queue's KeyTable.
   */
  async hasPredecessor(queue: KeyQueue, message: StoredMessage): Promise<boolean> {
    if (queue.isRetry || !this.#isMerged(queue) || shardingKeyOf(message.properties) === '') return false;
    const others = this.#of(queue.table, queue).filter(({ queueId }) => queueId !== queue.queueId);
    for (const other of others) if (!(await this.#readUpTo(other, message.physicalOffset))) return true;
    return this.#precedes(others, message);
  }

  /**
   * After a crash or a failover, starts the search for messages that must be redelivered because an earlier message
   * with the same sharding key is unfinished in another queue. Each table is searched only once, and is locked during
   * the search. Every pop must call this before it takes messages from the table.
   */
  reopenOnce(table: TopicKeys, { group, topic }: GroupTopic): void {
    const { leases, logger, peerClock } = this.#deps;
    if (!leases.mayLackPops || this.#searched.has(table) || table.isLocked) return;
    const searched = this.#searched.add(table);
    if (!this.#isMerged({ group, topic }) || !table.tryLock()) return;
    const { generation } = table;
    let isOver = false;
    const isWanted = (): boolean => !isOver && searched === this.#searched && table.generation === generation;
    const warn = (reason: string): void =>
      logger.warn(`a key of ${group} in several queues of ${topic} may repeat an older message last: ${reason}`);
    const search = this.#reopen(table, { group, topic }, isWanted).catch((error: unknown) => warn(errorText(error)));
    void endsWithin(peerClock, MAX_SEARCH_MS, search).then((hasEnded) => {
      if (!hasEnded) warn(`the queues could not be read within ${MAX_SEARCH_MS} ms`);
      isOver = true;
      table.unlock();
    });
  }

  async #reopen(table: TopicKeys, place: GroupTopic, isWanted: () => boolean): Promise<void> {
    const { keys, leases, store } = this.#deps;
    const all = this.#of(table, place);
    const queues = [...table.queues].filter(({ isRetry }) => !isRetry);
    let oldest = leases.inheritedTo;
    for (const queue of queues) {
      const first = Math.max(queue.lowest, store.minOffsetInQueue(queue.topic, queue.queueId));
      oldest = Math.min(oldest, (await messageInQueue(store, queue, first))?.physicalOffset ?? oldest);
    }
    let isWhole = true;
    for (const queue of queues) {
      const others = all.filter(({ queueId }) => queueId !== queue.queueId);
      const { tails, isLimited } = await this.#tailsIn(queue, others, oldest, isWanted);
      if (isLimited) isWhole = false;
      if (!isWanted()) return;
      if (tails.size === 0 || keys.current(queue) !== queue) continue;
      const hasRoom = [...tails].every(([name, tail]) => queue.reopen(name, tail));
      keys.commit(queue);
      if (!hasRoom) throw new Error(`queue ${queue.queueId} has too many open keys`);
    }
    if (!isWhole) throw new Error(`only ${MAX_READ} messages were searched`);
  }

  /**
   * Finds the messages of a queue that must be delivered again: they are finished or delivered, but an earlier message
   * with the same sharding key is unfinished in another queue. The search begins at the physical offset `oldest`.
   */
  async #tailsIn(
    queue: KeyQueue,
    others: readonly Inheritance[],
    oldest: number,
    isWanted: () => boolean,
  ): Promise<{ tails: Map<string, KeyTail>; isLimited: boolean }> {
    const { clock, leases, store } = this.#deps;
    const { queueId, topic } = queue;
    const to = Math.min(queue.scanned, this.#offsetAt(queue, leases.inheritedTo));
    const first = Math.max(this.#offsetAt(queue, oldest), this.#skippedTo(queue));
    const from = Math.max(first, to - shareOf(others.length + 1));
    let isLimited = from > first;
    const tails = new Map<string, KeyTail>();
    const slice = new TimeSlice(clock);
    for await (const batch of batchesFrom(store, topic, queueId, from, to)) {
      if (slice.step(batch.length)) await slice.next();
      if (!isWanted()) break;
      for (const other of others) {
        if (!(await this.#readUpTo(other, batch.at(-1)?.physicalOffset ?? 0))) isLimited = true;
      }
      for (const message of batch.filter((one) => this.#precedes(others, one))) {
        const { properties, queueOffset: offset } = message;
        const name = shardingKeyOf(properties);
        const isFinished = offset < (queue.find(name)?.offset ?? to);
        if (!isFinished && queue.deliveredAt(offset) === undefined) continue;
        const tail = tails.getOrInsertComputed(name, () => ({
          first: offset,
          last: offset,
          count: 0,
          hasNewName: false,
        }));
        tail.last = offset;
        tail.count += Number(isFinished);
        tail.hasNewName ||= !properties.has(PropertyName.SHARDING_KEY);
        // This queue's state is going to be saved, so it needs a mark: the offset and store time of one message. After
        // a restart, the mark shows whether the saved state still matches the stored queue.
        if (queue.markOffset < 0) queue.setMark(message);
      }
    }
    return { tails, isLimited };
  }

  #precedes(others: readonly Inheritance[], { physicalOffset, properties }: StoredMessage): boolean {
    const name = shardingKeyOf(properties);
    if (name === '') return false;
    return others.some(
      (other) => other.firsts.has(name) && other.firsts.get(name)! < this.#offsetAt(other, physicalOffset),
    );
  }

  /**
   * Reads a queue up to a physical offset, and notes where each sharding key first occurs. Returns false if the read
   * limit was reached before that offset.
   */
  async #readUpTo(queue: Inheritance, physicalOffset: number): Promise<boolean> {
    const { clock, store } = this.#deps;
    const { firsts, queueId, readLimit, topic } = queue;
    const end = this.#offsetAt(queue, physicalOffset);
    const to = Math.min(end, readLimit);
    const slice = new TimeSlice(clock);
    for await (const batch of batchesFrom(store, topic, queueId, queue.readTo, to)) {
      for (const { properties, queueOffset } of batch) {
        const name = shardingKeyOf(properties);
        firsts.getOrInsert(name, queueOffset);
      }
      if (slice.step(batch.length)) await slice.next();
    }
    queue.readTo = Math.max(queue.readTo, to);
    return end <= readLimit;
  }

  #of(table: TopicKeys, { group, topic }: GroupTopic): Inheritance[] {
    const { clock, offsets, store, topics } = this.#deps;
    const length = topics.select(topic)?.readQueueNums ?? 0;
    const inheritanceOf = (queueId: number): Inheritance => {
      const keys = this.#deps.keys.current({ group, queueId, topic });
      const firsts = new Map(keys?.open.items.map(({ name, offset }) => [name, offset]));
      const readTo = Math.max(
        keys?.scanned ?? offsets.query(group, topic, queueId),
        store.minOffsetInQueue(topic, queueId),
      );
      return { group, queueId, topic, firsts, readTo, readLimit: readTo + shareOf(length) };
    };
    this.#timer ??= clock.after(ADOPTION_MS, () => this.#dropTables());
    return this.#tables.getOrInsertComputed(table, () =>
      Array.from({ length }, (_, queueId) => inheritanceOf(queueId)),
    );
  }

  #dropTables(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#tables.clear();
  }

  #offsetAt({ queueId, topic }: GroupQueue, physicalOffset: number): number {
    const { store } = this.#deps;
    return Math.min(store.offsetAtPosition(topic, queueId, physicalOffset), store.maxOffsetInQueue(topic, queueId));
  }

  /**
   * Returns the offset at which the group began in the queue, or to which it was last reset. Earlier messages were
   * skipped on purpose, and must not be delivered.
   */
  #skippedTo({ group, queueId, topic }: GroupQueue): number {
    const [entry, queue] = placeOf(group, topic, queueId);
    const { began, steps } = this.#deps.offsets.history.of(entry);
    return steps.findLast(({ from }) => from?.[queue] !== undefined)?.offsets[queue] ?? began?.[queue] ?? 0;
  }

  #isMerged({ topic }: GroupTopic): boolean {
    const config = this.#deps.topics.select(topic);
    return config !== undefined && config.readQueueNums > 1 && config.attributes.get('message.type') !== 'PRIORITY';
  }
}

function shareOf(queues: number): number {
  return Math.ceil(MAX_READ / queues);
}
