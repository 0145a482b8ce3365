// Holds and saves the sharding keys with unfinished messages, for all groups that are ordered by key
// (config/gantryKeyOrders.json). Each entry of that file is the whole state of one queue at one moment. An outdated or
// missing entry can cause duplicates but no loss, because the group's offset never passes an unfinished message.
//
// - A pop that names a queue gets messages of that queue only. They still wait for earlier messages of their keys in
//   the other queues.
// - After a reset, or when a queue loses its last messages, the broker forgets the state of that queue's keys, and the
//   queue resumes at the group's offset.

import {
  type JsonObject,
  newList,
  newMap,
  type PrettyBean,
  type PrettyDocument,
  PrettyTable,
} from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { KeyedManager } from '../../base/entry-table.ts';
import { readTable } from '../../base/json-fields.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { JobBudget } from '../popped/job-budget.ts';
import { entryOf, queueOfEntry, readEntry } from './key-entries.ts';
import type { KeyLimits, TopicKeys } from './key-queue.ts';
import { KEY_LIMITS, KeyQueue } from './key-queue.ts';
import { KeyTable } from './key-table.ts';

/**
 * The longest delay of a wake-up timer. A longer wait uses several timers in a row, so that a change of the wall clock
 * is noticed.
 */
const MAX_TIMER_MS = 60_000;

export class KeyOrders extends KeyedManager {
  /** Tests and simulations replace these limits with very small values. */
  limits: KeyLimits = KEY_LIMITS;
  readonly #byId = new Map<string, KeyQueue>();
  /** The same queues as in `#byId`, by topic, group and queue id. This avoids building an id string for each lookup. */
  readonly #byName = new Map<string, Map<string, Array<KeyQueue | undefined>>>();
  readonly #tables = new Map<string, TopicKeys>();
  readonly #budget: JobBudget;
  readonly #wake: (queue: KeyQueue) => void;
  #isStopped = false;

  /**
   * `wake` is called when a message of a queue may have become available to pops, although no new message has arrived.
   */
  constructor(deps: ConfigDependencies, budget: JobBudget, wake: (queue: KeyQueue) => void) {
    super(deps, 'gantryKeyOrders.json');
    this.#budget = budget;
    this.#wake = wake;
  }

  get size(): number {
    return this.#byId.size;
  }

  stop(): void {
    this.#isStopped = true;
    for (const { timer } of this.#tables.values()) timer?.cancel();
  }

  /**
   * Returns the state of a queue's sharding keys without checking it against the group's offset, so the state may be
   * outdated.
   */
  peek({ group, queueId, topic }: GroupQueue): KeyQueue | undefined {
    return this.queuesOf(topic, group)?.[queueId];
  }

  queuesOf(topic: string, group: string): ReadonlyArray<KeyQueue | undefined> | undefined {
    return this.#byName.get(topic)?.get(group);
  }

  /**
   * Returns the state of a queue's sharding keys, after adjusting it to the group's offset `committed`. A pulling
   * consumer, a tool or another release may have moved that offset. If the offset has moved back, the state is
   * discarded.
   */
  find(place: GroupQueue, committed: number): KeyQueue | undefined {
    const queue = this.peek(place);
    if (queue === undefined || committed === queue.lowest) return queue;
    if (committed < queue.lowest) return void this.remove(queue);
    queue.table.outdate();
    queue.finishBefore(committed);
    this.changedQueue(queue);
    return queue;
  }

  /**
   * Returns the state of a queue's sharding keys as `find` does, but creates the state if it is missing. For a batch
   * queue, it also replaces a state that does not track the single messages inside batch records, because that state
   * would skip them.
   */
  of(place: GroupQueue, committed: number, isBatchQueue = false): KeyQueue {
    const found = this.find(place, committed);
    if (found !== undefined && (found.namesMembers || !isBatchQueue)) return found;
    this.remove(place);
    const queue = this.#add(place, committed);
    queue.namesMembers = isBatchQueue;
    return queue;
  }

  changedQueue(queue: KeyQueue): void {
    this.entryChanged(queue.id);
  }

  /**
   * Wakes the long-polling pops of the queues in `table.queuesToWake`, and sets a timer to do so again when the next
   * invisible message becomes visible. A timer that is already set for an earlier time is left in place.
   */
  watch(table: TopicKeys): void {
    const { clock } = this.deps;
    for (const queue of table.queuesToWake) {
      table.queuesToWake.delete(queue);
      this.#wake(queue);
    }
    if (this.#isStopped || table.nextDueMs >= table.timerMs) return;
    table.timer?.cancel();
    table.timerMs = table.nextDueMs;
    table.timer = clock.after(Math.min(MAX_TIMER_MS, Math.max(0, table.timerMs - clock.now())), () => {
      table.timerMs = Number.POSITIVE_INFINITY;
      table.release(clock.now());
      this.watch(table);
    });
  }

  remove(place: GroupQueue): void {
    const queue = this.peek(place);
    if (queue === undefined) return;
    const { group, id, queueId, table, topic } = queue;
    const groups = this.#byName.get(topic)!;
    groups.get(group)![queueId] = undefined;
    if (!groups.get(group)!.some(Boolean)) groups.delete(group);
    if (groups.size === 0) this.#byName.delete(topic);
    this.#byId.delete(id);
    queue.remove();
    this.entryChanged(id);
    if (table.queues.size > 0) return;
    table.timer?.cancel();
    this.#tables.delete(tableId(queue));
  }

  removeIf(isRemoved: (queue: KeyQueue) => boolean): void {
    for (const queue of this.#byId.values()) if (isRemoved(queue)) this.remove(queue);
  }

  keys(): Iterable<string> {
    return this.#byId.keys();
  }

  /**
   * Returns the saved form of a queue. A queue without unfinished messages is not saved, because the group's offset
   * describes it fully.
   */
  entry(id: string): PrettyBean | undefined {
    const queue = this.#byId.get(id);
    return queue === undefined || queue.open.size === 0 ? undefined : entryOf(queue);
  }

  /**
   * Applies a queue's saved state as replicated from the master, or removes the state if `json` is undefined.
   * @throws on invalid content.
   */
  adoptEntry(id: string, json: JsonObject | undefined): void {
    if (json === undefined) return this.remove(queueOfEntry(id));
    this.#read(id, json);
    this.entryChanged(id);
  }

  protected override document(): PrettyDocument {
    const used = [...this.#byId].filter(([, queue]) => queue.open.size > 0);
    return { table: PrettyTable.of(used, entryOf) };
  }

  protected override decode(json: JsonObject): void {
    readTable(json, 'table', (entry, id) => this.#read(id, entry));
  }

  #read(id: string, json: JsonObject): void {
    const place = queueOfEntry(id);
    this.remove(place);
    try {
      readEntry(this.#add(place, 0), json);
    } catch (error) {
      this.remove(place);
      throw error;
    }
  }

  #add(place: GroupQueue, scanned: number): KeyQueue {
    const table = this.#tables.getOrInsertComputed(
      tableId(place),
      () => new KeyTable<KeyQueue>(this.deps.failStop, this.#budget),
    );
    const queue = new KeyQueue(table, place, scanned, this.limits);
    this.#byId.set(queue.id, queue);
    this.#byName.getOrInsertComputed(place.topic, newMap).getOrInsertComputed(place.group, newList)[place.queueId] =
      queue;
    return queue;
  }
}

function tableId({ group, topic }: GroupQueue): string {
  return `${normalTopicOf(topic, group)}@${group}`;
}
