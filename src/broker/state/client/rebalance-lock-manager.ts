// Keeps the locks on queues, for groups that consume in order: only the client that holds a queue's lock may consume
// it. Clients renew a lock every 20 s, and it expires after a minute. The name is RocketMQ's.
//
// The broker saves the locks in `config/gantryQueueLocks.json`. It saves a new owner at once, and renewals every 10 s.
// After a restart or a failover, the owner gets its lock back at once, and other clients wait until the lock has
// expired. The answer to a lock request doesn't wait for the save, so a crash can lose a lock that was granted just
// before.
//
// Unlike in RocketMQ, only a master or an acting master grants queue locks to clients.

import { type Clock, type Logger, newMap } from '../../../common/index.ts';
import type { MessageQueue } from '../../../protocol/index.ts';

interface Lock {
  clientId: string;
  /** A time of the monotonic clock. */
  renewedMs: number;
}

/** A lock in the form in which a master passes it to its successor. */
export type HeldLock = Readonly<{ group: string; queue: string; clientId: string; ageMs: number }>;

/** Expired locks are removed only when there are more locks than this. */
const SWEEP_AT_LEAST = 10_000;

export class RebalanceLockManager {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #config: { readonly gantryRebalanceLockMaxLiveTime: number };
  readonly #groups = new Map<string, Map<string, Lock>>();
  #count = 0;
  #sweepAt = SWEEP_AT_LEAST;
  #ownerChanged: (group: string) => void = () => {};

  constructor(clock: Clock, logger: Logger, config: { readonly gantryRebalanceLockMaxLiveTime: number }) {
    this.#clock = clock;
    this.#logger = logger;
    this.#config = config;
  }

  /** `listener` is called when a queue of a group is locked by another client, or unlocked. */
  onOwnerChange(listener: (group: string) => void): void {
    this.#ownerChanged = listener;
  }

  /** Acquires or renews locks. Returns the queues that the client now holds. */
  tryLockBatch(group: string, queues: readonly MessageQueue[], clientId: string): MessageQueue[] {
    if (queues.length === 0) return [];
    if (this.#count > this.#sweepAt) this.sweep();
    const locks = this.#groups.getOrInsertComputed(group, newMap);
    const held: MessageQueue[] = [];
    const now = this.#clock.monotonic();
    for (const queue of queues) {
      const key = queueKey(queue);
      const lock = locks.get(key);
      if (lock === undefined) {
        locks.set(key, { clientId, renewedMs: now });
        this.#count++;
        this.#ownerChanged(group);
      } else if (lock.clientId === clientId || this.#hasRunOut(lock, now)) {
        if (this.#hasRunOut(lock, now)) this.#ownerChanged(group);
        lock.clientId = clientId;
        lock.renewedMs = now;
      } else {
        this.#logger.debug(`queue ${key} of group ${group} is locked by ${lock.clientId}, ${clientId} has to wait`);
        continue;
      }
      held.push(queue);
    }
    return held;
  }

  /** Releases the locks that the client holds. */
  unlockBatch(group: string, queues: readonly MessageQueue[], clientId: string): void {
    const locks = this.#groups.get(group);
    if (locks === undefined) return;
    for (const queue of queues) {
      const key = queueKey(queue);
      if (locks.get(key)?.clientId === clientId && locks.delete(key)) this.#count--;
    }
    if (locks.size === 0) this.#groups.delete(group);
    this.#ownerChanged(group);
  }

  /** The number of locks, including expired ones. */
  get count(): number {
    return this.#count;
  }

  groups(): Iterable<string> {
    return this.#groups.keys();
  }

  held(): HeldLock[] {
    return [...this.#groups.keys()].flatMap((group) => this.heldIn(group));
  }

  heldIn(group: string): HeldLock[] {
    const now = this.#clock.monotonic();
    return [...(this.#groups.get(group) ?? [])]
      .filter(([, lock]) => !this.#hasRunOut(lock, now))
      .map(([queue, { clientId, renewedMs }]) => ({ group, queue, clientId, ageMs: Math.floor(now - renewedMs) }));
  }

  /**
   * Honours a lock that an earlier master has saved, unless a newer one is known. Its client may have renewed it for
   * up to `unsavedMs` after the save.
   */
  restore({ group, queue, clientId, ageMs }: HeldLock, unsavedMs: number): void {
    const now = this.#clock.monotonic();
    const locks = this.#groups.get(group) ?? new Map<string, Lock>();
    const known = locks.get(queue);
    if (known !== undefined && known.renewedMs >= now - ageMs) return;
    if (known === undefined) this.#count++;
    this.#groups.set(group, locks.set(queue, { clientId, renewedMs: now - Math.max(0, ageMs - unsavedMs) }));
  }

  /** Replaces all locks with those that the previous master has passed on. */
  replace(held: readonly HeldLock[]): void {
    const now = this.#clock.monotonic();
    this.#groups.clear();
    for (const { ageMs, clientId, group, queue } of held) {
      this.#groups.getOrInsertComputed(group, newMap).set(queue, { clientId, renewedMs: now - ageMs });
    }
    this.#count = held.length;
  }

  removeGroup(group: string): void {
    this.#count -= this.#groups.get(group)?.size ?? 0;
    if (this.#groups.delete(group)) this.#ownerChanged(group);
  }

  #hasRunOut(lock: Lock, now: number): boolean {
    return now - lock.renewedMs > this.#config.gantryRebalanceLockMaxLiveTime;
  }

  /** Removes expired locks, which RocketMQ keeps for ever, and those that were not renewed after `staleMs`. */
  sweep(staleMs: number = Number.NEGATIVE_INFINITY): void {
    const now = this.#clock.monotonic();
    for (const [group, locks] of this.#groups) {
      for (const [key, lock] of locks) {
        if ((lock.renewedMs <= staleMs || this.#hasRunOut(lock, now)) && locks.delete(key)) this.#count--;
      }
      if (locks.size === 0) this.#groups.delete(group);
    }
    this.#sweepAt = Math.max(SWEEP_AT_LEAST, 2 * this.#count);
  }

  /** Whether any queue of the group is locked. If so, the group consumes in order. */
  hasLiveLock(group: string): boolean {
    const now = this.#clock.monotonic();
    for (const lock of this.#groups.get(group)?.values() ?? []) {
      if (!this.#hasRunOut(lock, now)) return true;
    }
    return false;
  }
}

function queueKey(queue: MessageQueue): string {
  return `${queue.topic}@${queue.brokerName}@${queue.queueId}`;
}
