// The open keys of all groups that are ordered by key (config/gantryKeyOrders.json). An entry is the whole state of one
// queue at one moment. An older entry, or none, only repeats messages, because the group's offset is the lowest
// unfinished one.

import { type JsonObject, type PrettyBean, type PrettyDocument, PrettyTable } from '../../../../common/index.ts';
import type { ConfigDependencies } from '../../../base/config-manager.ts';
import { KeyedManager } from '../../../base/entry-table.ts';
import { readTable } from '../../../base/json-fields.ts';
import { entryOf, readEntry } from './key-entries.ts';
import { KeyQueue, keyQueueId } from './key-queue.ts';

/** A later time is reached in several steps, which also makes up for a clock that was set. */
const MAX_TIMER_MS = 60_000;

export class KeyOrders extends KeyedManager {
  readonly #table = new Map<string, KeyQueue>();
  readonly #onDue: (queue: KeyQueue) => void;
  /** The state that was last used for each queue id. Requests come in runs, and building an id is costly. */
  readonly #recent = new Map<number, KeyQueue>();
  /** For the hash of names: the nanoseconds of the start, which no sender knows. */
  readonly #seed = (this.deps.clock.monotonic() * 1e6) | 0;
  #isStopped = false;

  /** `onDue` is called when a hidden key of a queue may be delivered again. */
  constructor(deps: ConfigDependencies, onDue: (queue: KeyQueue) => void) {
    super(deps, 'gantryKeyOrders.json');
    this.#onDue = onDue;
  }

  get size(): number {
    return this.#table.size;
  }

  stop(): void {
    this.#isStopped = true;
    for (const { timer } of this.#table.values()) timer?.cancel();
  }

  /** Returns a queue's state as it is. It may not fit the group's offset. */
  peek(topic: string, group: string, queueId: number): KeyQueue | undefined {
    if (this.#table.size === 0) return undefined;
    const recent = this.#recent.get(queueId);
    if (recent?.group === group && recent.topic === topic) return recent;
    const queue = this.#table.get(keyQueueId(topic, group, queueId));
    if (queue !== undefined) this.#recent.set(queueId, queue);
    return queue;
  }

  /**
   * Returns a queue's state, brought in line with the group's offset, which a pulling member, a tool or another
   * version may have moved. No pop may be reading the queue.
   */
  find(topic: string, group: string, queueId: number, committed: number): KeyQueue | undefined {
    const queue = this.peek(topic, group, queueId);
    if (queue === undefined || committed === queue.lowest) return queue;
    if (committed < queue.lowest) {
      this.remove(queue.id);
      return undefined;
    }
    queue.finishBefore(committed);
    this.changedQueue(queue);
    return queue;
  }

  /** Works like `find`, but creates a missing state. */
  of(topic: string, group: string, queueId: number, committed: number): KeyQueue {
    const found = this.find(topic, group, queueId, committed);
    if (found !== undefined) return found;
    const queue = new KeyQueue(topic, group, queueId, committed, this.#seed);
    this.#table.set(queue.id, queue);
    return queue;
  }

  /** Returns false if the state has been removed or replaced. */
  has(queue: KeyQueue): boolean {
    return this.#table.get(queue.id) === queue;
  }

  changedQueue(queue: KeyQueue): void {
    this.entryChanged(queue.id);
    this.watch(queue);
  }

  /** Makes sure that `onDue` is called for the next hidden key. A timer that is too early is left to fire. */
  watch(queue: KeyQueue): void {
    const { clock } = this.deps;
    if (this.#isStopped || queue.nextDueMs >= queue.timerMs) return;
    queue.timer?.cancel();
    queue.timerMs = queue.nextDueMs;
    queue.timer = clock.after(Math.min(MAX_TIMER_MS, Math.max(0, queue.timerMs - clock.now())), () => {
      queue.timerMs = Number.POSITIVE_INFINITY;
      queue.release(clock.now());
      this.watch(queue);
      if (queue.firstReady !== undefined) this.#onDue(queue);
    });
  }

  remove(id: string): void {
    this.#recent.clear();
    this.#table.get(id)?.timer?.cancel();
    if (this.#table.delete(id)) this.entryChanged(id);
  }

  removeIf(isRemoved: (queue: KeyQueue) => boolean): void {
    for (const queue of this.#table.values()) if (isRemoved(queue)) this.remove(queue.id);
  }

  keys(): Iterable<string> {
    return this.#table.keys();
  }

  /** Without open keys, the group's offset says everything. */
  entry(id: string): PrettyBean | undefined {
    const queue = this.#table.get(id);
    return queue === undefined || queue.keys.size === 0 ? undefined : entryOf(queue);
  }

  /** Takes an entry from the master; undefined removes it. @throws on invalid content. */
  adoptEntry(id: string, json: JsonObject | undefined): void {
    const adopted = json && readEntry(id, json, this.#seed);
    this.remove(id);
    if (adopted === undefined) return;
    this.#table.set(id, adopted);
    this.entryChanged(id);
  }

  protected override document(): PrettyDocument {
    const used = [...this.#table].filter(([, queue]) => queue.keys.size > 0);
    return { table: PrettyTable.of(used, entryOf) };
  }

  protected override decode(json: JsonObject): void {
    this.#recent.clear();
    for (const [id, queue] of readTable(json, 'table', (entry, name) => readEntry(name, entry, this.#seed)))
      this.#table.set(id, queue);
  }
}
