// Tracks the unfinished messages of one topic for a group that is ordered by key, and decides which of them may be
// delivered.
//
//   log        a1  b1  a2  c1 │ a3  b2 ...
//   queue 0    a1          c1 │ a3          a1 is delivered, and c1 is ready. a3 is scanned, but lies beyond the horizon
//   queue 1        b1  a2     │     b2      b1 is ready, and a2 waits for its sibling a1. b2 is not scanned
//                             └ the horizon: every queue is scanned up to here
//
// Each KeyQueue knows the first unfinished message of each of its sharding keys. The entries of the same key in
// different queues are called siblings. Only the sibling whose message comes first in the log is ready. That message
// may be delivered if it lies before the horizon, since no queue can then hold an unknown earlier message of the key.
// The group's retry topics belong to the table too, and their messages rank before all others.

import type { FailStop, Timer } from '../../../common/index.ts';
import type { JobBudget } from '../popped/job-budget.ts';
import { ReadLock } from '../popped/read-lock.ts';
import { Heap } from './heap.ts';
import { KeySample } from './key-sample.ts';
import { type KeyHome, type Line, type OpenKey, UNKNOWN_RANK } from './open-key.ts';

export class KeyTable<Queue extends KeyHome<Queue>> extends ReadLock {
  readonly queues: Set<Queue> = new Set();
  /** The queues in which a message may have become available. The code that wakes the waiting pops empties this set. */
  readonly queuesToWake: Set<Queue> = new Set();
  readonly sample: KeySample = new KeySample();
  readonly failStop: FailStop;
  /**
   * Incremented by `outdate`, so that a pop can tell whether the table has changed while the pop waited for the disk.
   */
  generation = 0;
  /**
   * For each topic, how many of its queues were found to have a state that begins at the group's committed offset. This
   * caches the result of a check (`KeyTracker.matchesOffsets`).
   */
  readonly matching: Map<string, number> = new Map();
  /** The highest rank (position in the log) of any message that pops have read into this table. */
  newest = -1;
  /**
   * The timer that wakes pops when the next invisible message becomes visible. It fires at the wall-clock time
   * `timerMs`.
   */
  timer: Timer | undefined = undefined;
  timerMs: number = Number.POSITIVE_INFINITY;
  /**
   * For each sharding key, the head of a linked list with one OpenKey for each queue in which the key has unfinished
   * messages.
   */
  readonly #keys = new Map<string, OpenKey<Queue>>();
  readonly #hidden: Line<Queue> = new Heap('lineAt', ({ dueMs }: OpenKey<Queue>) => dueMs);
  readonly #budget: JobBudget;
  #bytes = 0;
  #isMerged = true;
  /**
   * The number of retries that consumers currently hold, minus the number of first attempts that they hold. `choose`
   * keeps it near zero, so that neither kind occupies all handlers.
   */
  #retryLead = 0;
  #wasRetry = false;

  constructor(failStop: FailStop, budget: JobBudget) {
    super();
    this.failStop = failStop;
    this.#budget = budget;
  }

  get admitsKey(): boolean {
    return this.#budget.admitsKey(this.#bytes);
  }

  /** Whether there is memory for a further error or cached offset. */
  get admitsDetail(): boolean {
    return this.#budget.admitsDetail(this.#bytes);
  }

  /** `bytes` is negative if a queue has shrunk. */
  charge(bytes: number): void {
    this.#bytes += bytes;
    this.#budget.chargeKeys(bytes);
  }

  get nextDueMs(): number {
    return this.#hidden.firstRank;
  }

  /**
   * Sets whether a sharding key is ordered across all queues. In a priority topic it is not: there each queue orders
   * only its own messages.
   */
  setMerged(isMerged: boolean): void {
    if (isMerged === this.#isMerged) return;
    this.#isMerged = isMerged;
    for (const key of this.#keys.values()) this.line(key);
  }

  /**
   * Must be called when a queue is removed or skips messages. A pop that is waiting for the disk then discards what it
   * knew about the table.
   */
  outdate(): void {
    this.generation++;
    this.matching.clear();
  }

  siblingsOf(name: string): OpenKey<Queue> | undefined {
    return this.#keys.get(name);
  }

  link(key: OpenKey<Queue>): void {
    const name = key.name || key.queue.keyless;
    key.sibling = this.#keys.get(name);
    this.#keys.set(name, key);
  }

  unlink(key: OpenKey<Queue>): void {
    const name = key.name || key.queue.keyless;
    let before = this.#keys.get(name)!;
    this.dequeue(key);
    if (before !== key) {
      while (before.sibling !== key) before = before.sibling!;
      before.sibling = key.sibling;
    } else if (key.sibling === undefined) this.#keys.delete(name);
    else this.#keys.set(name, key.sibling);
    this.line(key);
  }

  /**
   * Takes a sharding key out of the heaps in which it waits for delivery or for a search. Call this before changing a
   * key, and call `line` afterwards to put the key back.
   */
  dequeue(key: OpenKey<Queue>): void {
    this.#move(key, undefined);
    key.queue.searching.remove(key);
  }

  /**
   * Puts a sharding key into the heap that matches the state of its next message: invisible, ready for a first attempt,
   * or ready for a retry. This is done for every queue in which the key has unfinished messages.
   */
  line({ name, queue }: OpenKey<Queue>): void {
    const first = this.#keys.get(name || queue.keyless);
    const head = first && headOf(first);
    for (let key = first; key !== undefined; key = key.sibling) {
      const { due, fresh, searching } = key.queue;
      const isKnown = key.rank !== UNKNOWN_RANK;
      const isReady = isKnown && !key.isChosen && (key === head || !this.#isMerged);
      this.#move(key, key.isHidden ? this.#hidden : !isReady ? undefined : key.attempts > 0 ? due : fresh);
      // After a restart, the log positions of all loaded sharding keys are unknown, and many of these keys may be
      // waiting for a retry. A key's position is searched for only once the key is due, or must be compared with the
      // same key in another queue.
      if (isKnown || key.searchAt >= 0 || (key.isHidden && first!.sibling === undefined)) continue;
      searching.add(key);
      for (let other = first; other !== undefined; other = other.sibling) this.queuesToWake.add(other.queue);
    }
  }

  /** Makes each sharding key available to pops again if the invisible time of its first unfinished message is over. */
  release(nowMs: number): void {
    while (this.nextDueMs <= nowMs) {
      const key = this.#hidden.first!;
      key.isHidden = false;
      this.line(key);
    }
  }

  /**
   * Returns the horizon: the rank (position in the log) before which the sharding keys of all messages in these queues
   * have been read. Only messages before the horizon may be delivered. Messages are dispatched in the order of the log.
   * So if a queue has been read to its end, its future messages will rank after every message that has been read so
   * far.
   */
  horizon(queues: readonly Queue[], endOf: (queue: Queue) => number): number {
    let horizon = Number.POSITIVE_INFINITY;
    for (const queue of queues) {
      queue.end = endOf(queue);
      if (queue.scanned !== queue.end) horizon = Math.min(horizon, queue.clearTo);
      else if (!queue.isRetry) queue.clearTo = this.newest + 1;
    }
    return this.#isMerged ? horizon : Number.POSITIVE_INFINITY;
  }

  /**
   * Chooses up to `max` sharding keys whose next message can be delivered. While both retries and first attempts are
   * waiting, each kind gets half of the messages in flight, so that slowly failing retries can't occupy all handlers.
   * Within a kind, the queue with the oldest message is chosen, and further keys come from the same queue, so that
   * reads and acknowledgements can be batched.
   */
  choose(queues: readonly Queue[], horizon: number, max: number): OpenKey<Queue>[] {
    const chosen: OpenKey<Queue>[] = [];
    let due = oldestLine(queues, 'due', horizon);
    let fresh = oldestLine(queues, 'fresh', horizon);
    let lead = this.#retryLead;
    while (chosen.length < max && (due ?? fresh) !== undefined) {
      const isRetry = due !== undefined && (fresh === undefined || lead < (this.#wasRetry ? 0 : 1));
      const line = (isRetry ? due : fresh)!;
      const key = line.first!;
      chosen.push(key);
      key.isChosen = true;
      this.#move(key, undefined);
      lead += isRetry ? 1 : -1;
      if (line.first !== undefined && line.first.rank < horizon) continue;
      if (isRetry) due = oldestLine(queues, 'due', horizon);
      else fresh = oldestLine(queues, 'fresh', horizon);
    }
    return chosen;
  }

  /**
   * Makes a sharding key available to other pops again, after a pop has reserved it but has not delivered its message.
   */
  putBack(key: OpenKey<Queue>): void {
    if (!key.isChosen) return;
    key.isChosen = false;
    this.line(key);
  }

  #move(key: OpenKey<Queue>, line: Line<Queue> | undefined): void {
    if (key.line === line) return;
    const weight = !key.isOut ? 0 : key.attempts > 1 ? 1 : -1;
    if (key.line === this.#hidden) this.#retryLead -= weight;
    key.line?.remove(key);
    key.line = line;
    line?.add(key);
    if (line === this.#hidden) {
      this.#retryLead += weight;
      if (key.isOut) this.#wasRetry = weight > 0;
    } else if (line !== undefined) this.queuesToWake.add(key.queue);
  }
}

/**
 * A sharding key has an OpenKey for each queue in which it has unfinished messages. Returns the OpenKey whose message
 * must be finished first. Normally that is the earliest in the log. After a reset or a failover, a consumer may already
 * hold a later message, and the other queues then wait for that message.
 */
export function headOf<Queue extends KeyHome<Queue>>(first: OpenKey<Queue>): OpenKey<Queue> {
  let head = first;
  for (let key: OpenKey<Queue> | undefined = first; key !== undefined; key = key.sibling) {
    if (key.isChosen || (key.isHidden && key.isOut)) return key;
    if (key.rank < head.rank) head = key;
  }
  return head;
}

function oldestLine<Queue extends KeyHome<Queue>>(
  queues: readonly Queue[],
  kind: 'due' | 'fresh',
  horizon: number,
): Line<Queue> | undefined {
  let oldest: Line<Queue> | undefined;
  for (const queue of queues) {
    const line = kind === 'due' ? queue.due : queue.fresh;
    if (line.size === 0 || (oldest !== undefined && line.firstRank >= oldest.firstRank)) continue;
    if (line.first!.rank < horizon) oldest = line;
  }
  return oldest;
}
