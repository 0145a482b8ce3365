// What a group that is ordered by key has left to do in a topic. It decides which messages may be handed out.
//
//   log        a1  b1  a2  c1 │ a3  b2 ...
//   queue 0    a1          c1 │ a3          a1 is out, and c1 is ready. a3 is scanned, but lies beyond the horizon
//   queue 1        b1  a2     │     b2      b1 is ready, and a2 waits for its sibling a1. b2 is not scanned
//                             └ the horizon: every queue is scanned up to here
//
// Each KeyQueue knows the first unfinished message of each of its keys. Among the siblings of a key, only the one that
// comes first in the log is ready. It may be handed out if it lies before the horizon, since no queue can then hold an
// earlier message of its key. The group's retry topics belong to the table too, and their messages rank before all others.

import type { FailStop, Timer } from '../../../common/index.ts';
import { ReadLock } from '../popped/read-lock.ts';
import { Heap } from './heap.ts';
import { KeySample } from './key-sample.ts';
import { type KeyHome, type Line, type OpenKey, UNKNOWN_RANK } from './open-key.ts';

export class KeyTable<Queue extends KeyHome<Queue>> extends ReadLock {
  readonly queues: Set<Queue> = new Set();
  /** The queues in which a pop may now find what it could not find before. Whoever wakes the pops empties this. */
  readonly queuesToWake: Set<Queue> = new Set();
  readonly sample: KeySample = new KeySample();
  readonly failStop: FailStop;
  /** It rises with each call of `outdate`. */
  generation = 0;
  /** For each topic, how many of its queues are known to match the group's offsets (`KeyTracker.matchesOffsets`). */
  readonly matching: Map<string, number> = new Map();
  /** The highest rank that was scanned. */
  newest = -1;
  /** It fires at the wall-clock time `timerMs`, when a hidden key may be due. */
  timer: Timer | undefined = undefined;
  timerMs: number = Number.POSITIVE_INFINITY;
  /** The first of each key's siblings. */
  readonly #keys = new Map<string, OpenKey<Queue>>();
  readonly #hidden: Line<Queue> = new Heap('lineAt', ({ dueMs }: OpenKey<Queue>) => dueMs);
  #isMerged = true;
  /** How many more retries than first attempts the consumers have. */
  #retryLead = 0;
  #wasRetry = false;

  constructor(failStop: FailStop) {
    super();
    this.failStop = failStop;
  }

  get nextDueMs(): number {
    return this.#hidden.firstRank;
  }

  /** The queues of a priority topic are not merged. Each keeps the order of its own keys. */
  setMerged(isMerged: boolean): void {
    if (isMerged === this.#isMerged) return;
    this.#isMerged = isMerged;
    for (const key of this.#keys.values()) this.line(key);
  }

  /** Must be called when a queue is removed or skips messages, which outdates what a waiting visit knows. */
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

  /** Must be called before a key is changed, and `line` afterwards. */
  dequeue(key: OpenKey<Queue>): void {
    this.#move(key, undefined);
    key.queue.searching.remove(key);
  }

  /** Puts a key and its siblings where they belong now. */
  line({ name, queue }: OpenKey<Queue>): void {
    const first = this.#keys.get(name || queue.keyless);
    const head = first && headOf(first);
    for (let key = first; key !== undefined; key = key.sibling) {
      const { due, fresh, searching } = key.queue;
      const isKnown = key.rank !== UNKNOWN_RANK;
      const isReady = isKnown && !key.isChosen && (key === head || !this.#isMerged);
      this.#move(key, key.isHidden ? this.#hidden : !isReady ? undefined : key.attempts > 0 ? due : fresh);
      // After a start, many keys may wait for their retries. They are looked up only when their rank matters.
      if (isKnown || key.searchAt >= 0 || (key.isHidden && first!.sibling === undefined)) continue;
      searching.add(key);
      for (let other = first; other !== undefined; other = other.sibling) this.queuesToWake.add(other.queue);
    }
  }

  /** Ends the hiding of the keys whose time has come. */
  release(nowMs: number): void {
    while (this.nextDueMs <= nowMs) {
      const key = this.#hidden.first!;
      key.isHidden = false;
      this.line(key);
    }
  }

  /**
   * Returns the rank before which these queues have no unscanned message. Messages are dispatched in the order of the
   * log, so a queue that is at its end has none before any that was scanned.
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
   * Chooses up to `max` ready keys. While both kinds wait, retries and first attempts each get half of what is out, so
   * slow failures can't take every slot. The oldest of a kind goes first, and brings those of its queue along, which
   * keeps reads and acknowledgements together.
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

  /** Ends the choice of a key that was not delivered. */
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

/** Returns the sibling whose turn it is. After a reset or a failover, a later one may be out, and the others wait for it. */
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
