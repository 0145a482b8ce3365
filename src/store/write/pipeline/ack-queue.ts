// Answers wait here until their messages are safe. A message can wait for several conditions, and each has its own
// deadline and status:
//
//   condition            who waits                          too late
//   written              every answer                       -
//   synced               with SYNC_FLUSH                    FLUSH_DISK_TIMEOUT
//   on n replicas        if the caller asks for them        FLUSH_SLAVE_TIMEOUT (with too few: SLAVE_NOT_AVAILABLE)
//
// A failed sync ends a wait with UNKNOWN_ERROR, so that nobody takes it for one that is only late.
//
// A sync covers a write, so an answer waits in one of the first two lists. All answers of one connection and turn wait
// as one entry. Each list is in log order, so progress releases entries from its front and costs nothing for the later
// ones.

import { type Clock, Fifo } from '../../../common/index.ts';
import { PutMessageStatus } from '../put/index.ts';

/** Answers that wait for replicas are checked for their deadline this often. */
const SWEEP_MS = 50;
const HANGS = 'not synced to disk, which hangs';

/**
 * Says what an answer waits for. Each level includes the one before it. `replicated` means on the replicas that the
 * settings ask for, and `synced` is the same as `replicated` unless the store has SYNC_FLUSH.
 */
export type WaitLevel = 'written' | 'replicated' | 'synced';

/**
 * `settle` is called once, when the wait ends. PUT_OK means that the message is as safe as was asked for, and
 * SERVICE_NOT_AVAILABLE that it is not stored. After a status from the table above it is in the log, but may be lost.
 */
export interface AckTarget {
  settle(status: PutMessageStatus, reason: string): void;
  /** The entry stands for this many answers. The default is one. */
  readonly count?: number;
}

interface Waiter {
  offset: number;
  deadline: number;
  target: AckTarget;
}

/**
 * Lets an answer wait for this broker's disk and for replicas. Unlike in RocketMQ, the disk's status wins if both have
 * one, because the replicas' statuses say that this broker has the message safely.
 */
class TwoWaits {
  readonly #target: AckTarget;
  #left = 2;
  #status: PutMessageStatus = PutMessageStatus.PUT_OK;
  #reason = '';

  constructor(target: AckTarget) {
    this.#target = target;
  }

  get local(): AckTarget {
    return { count: this.#target.count ?? 1, settle: (status, reason) => this.#end(status, reason, true) };
  }

  get replicas(): AckTarget {
    return { count: this.#target.count ?? 1, settle: (status, reason) => this.#end(status, reason, false) };
  }

  #end(status: PutMessageStatus, reason: string, isLocal: boolean): void {
    if (this.#left === 0) return;
    if (status !== PutMessageStatus.PUT_OK && (isLocal || this.#status === PutMessageStatus.PUT_OK)) {
      this.#status = status;
      this.#reason = reason;
    }
    // If the local write or sync has failed, the answer does not wait for the replicas.
    const hasFailed = status === PutMessageStatus.SERVICE_NOT_AVAILABLE || status === PutMessageStatus.UNKNOWN_ERROR;
    this.#left = hasFailed ? 0 : this.#left - 1;
    if (this.#left === 0) this.#target.settle(this.#status, this.#reason);
  }
}

export interface AckTimeouts {
  /** A wait for a sync ends after this many milliseconds. */
  syncFlushTimeout: number;
  /** A wait for replicas ends after this many milliseconds. */
  slaveTimeout: number;
}

export class AckQueue {
  /** Counts the answers since the start that were not synced in time. */
  timedOut = 0;
  /** Counts the answers since the start that waited for a sync when it failed. */
  unsynced = 0;
  /** Counts the answers since the start whose messages could not be written. */
  abandoned = 0;
  /** Counts the answers since the start whose messages were not on enough replicas in time. */
  unreplicated = 0;
  /** The answer for messages that are not on enough replicas in time. */
  readonly #unreplicatedStatus: PutMessageStatus;
  readonly #clock: Clock;
  readonly #timeouts: AckTimeouts;
  readonly #committed = new Fifo<Waiter>();
  readonly #flushed = new Fifo<Waiter>();
  #committedTo = 0;
  #flushedTo = 0;
  /** The bytes below this offset should have been synced by now. */
  #lateTo = 0;
  /** Set from `stopWaitingForSync` until a sync ends. */
  #hangs = false;
  /** The list at index n - 1 holds those who wait for n replicas. */
  readonly #replicated: Array<Fifo<Waiter>> = [];
  /** The offsets up to which the connected replicas have copied the log, the furthest first. */
  #replicas: number[] = [];
  #sweeping = false;

  constructor(
    clock: Clock,
    timeouts: AckTimeouts,
    unreplicatedStatus: PutMessageStatus = PutMessageStatus.FLUSH_SLAVE_TIMEOUT,
  ) {
    this.#unreplicatedStatus = unreplicatedStatus;
    this.#clock = clock;
    this.#timeouts = timeouts;
  }

  /** Returns the number of waiting entries, for metrics. */
  get size(): number {
    let size = this.#committed.length + this.#flushed.length;
    for (const list of this.#replicated) size += list.length;
    return size;
  }

  /** Returns the number of entries that wait for a sync. */
  get waitingForSync(): number {
    return this.#flushed.length;
  }

  /** Tells whether bytes have waited for their sync for longer than syncFlushTimeout, and still do. */
  get isSyncOverdue(): boolean {
    return this.#lateTo > this.#flushedTo;
  }

  /**
   * Makes `target` wait until everything below `offset` is written, synced (with `flush`), and on enough replicas. It
   * settles immediately if that is already true.
   */
  park(offset: number, flush: boolean, target: AckTarget, replicas = 0): void {
    if (replicas > 0) {
      const waits = new TwoWaits(target);
      this.#parkLocally(offset, flush, waits.local);
      this.#parkForReplicas(offset, replicas, waits.replicas);
    } else this.#parkLocally(offset, flush, target);
  }

  #parkLocally(offset: number, flush: boolean, target: AckTarget): void {
    if (offset <= (flush ? this.#flushedTo : this.#committedTo)) {
      target.settle(PutMessageStatus.PUT_OK, '');
      return;
    }
    if (flush && this.#hangs) return this.#endLate({ offset, target }, HANGS);
    const deadline = flush ? this.#clock.monotonic() + this.#timeouts.syncFlushTimeout : 0;
    add(flush ? this.#flushed : this.#committed, { offset, deadline, target });
  }

  #parkForReplicas(offset: number, count: number, target: AckTarget): void {
    const reached = this.#replicas[count - 1];
    if (reached === undefined) {
      this.unreplicated += target.count ?? 1;
      const reason = `${this.#replicas.length} replicas are connected, and ${count} are needed`;
      target.settle(PutMessageStatus.SLAVE_NOT_AVAILABLE, reason);
      return;
    }
    if (offset <= reached) {
      target.settle(PutMessageStatus.PUT_OK, '');
      return;
    }
    while (this.#replicated.length < count) this.#replicated.push(new Fifo<Waiter>());
    const deadline = this.#clock.monotonic() + this.#timeouts.slaveTimeout;
    add(this.#replicated[count - 1]!, { offset, deadline, target });
    this.#sweepLater();
  }

  /** Releases the answers whose bytes are written or synced. */
  progress(committed: number, flushed: number): void {
    // The log was truncated. What the replicas hold past the truncation is old data, and must not be mistaken for
    // copies of new messages.
    if (committed < this.#committedTo) this.#replicas = this.#replicas.map((offset) => Math.min(offset, committed));
    this.#lateTo = Math.min(this.#lateTo, committed);
    if (flushed !== this.#flushedTo) this.#hangs = false;
    this.#committedTo = committed;
    this.#flushedTo = flushed;
    release(this.#committed, committed);
    release(this.#flushed, flushed);
  }

  /**
   * Releases the answers whose bytes are on enough replicas. `offsets` says how far each connected replica has copied
   * the log.
   */
  replicated(offsets: readonly number[]): void {
    this.#replicas = [...offsets].sort((a, b) => b - a);
    for (const [i, list] of this.#replicated.entries()) release(list, this.#replicas[i] ?? 0);
  }

  /**
   * Releases the answers that have waited too long for a sync. Their messages are in the log, and may or may not
   * survive a power failure. `syncingMs` is the age of the running sync, which can be overdue although no answer waits.
   */
  expire(syncingMs = 0): void {
    const now = this.#clock.monotonic();
    const { syncFlushTimeout } = this.#timeouts;
    if (syncingMs > syncFlushTimeout) this.#lateTo = Math.max(this.#lateTo, this.#flushedTo + 1);
    for (let waiter = takeLate(this.#flushed, now); waiter !== undefined; waiter = takeLate(this.#flushed, now)) {
      this.#endLate(waiter, `not synced to disk within ${syncFlushTimeout} ms`);
    }
  }

  /** Treats all waits for a sync as late at once, also new ones, until the running sync has ended. */
  stopWaitingForSync(): void {
    this.#hangs = true;
    this.#lateTo = Math.max(this.#lateTo, this.#flushedTo + 1);
    for (const waiter of this.#flushed.drain()) this.#endLate(waiter, HANGS);
  }

  #endLate({ offset, target }: Pick<Waiter, 'offset' | 'target'>, reason: string): void {
    this.timedOut += target.count ?? 1;
    this.#lateTo = Math.max(this.#lateTo, offset);
    target.settle(PutMessageStatus.FLUSH_DISK_TIMEOUT, reason);
  }

  #sweepLater(): void {
    if (this.#sweeping) return;
    this.#sweeping = true;
    this.#clock.after(SWEEP_MS, () => {
      this.#sweeping = false;
      this.#expireReplicas();
      if (this.#replicated.some((list) => list.length > 0)) this.#sweepLater();
    });
  }

  #expireReplicas(): void {
    const now = this.#clock.monotonic();
    for (const [i, list] of this.#replicated.entries()) {
      for (let waiter = takeLate(list, now); waiter !== undefined; waiter = takeLate(list, now)) {
        this.unreplicated += waiter.target.count ?? 1;
        const reason = `not on ${i + 1} replicas within ${this.#timeouts.slaveTimeout} ms`;
        waiter.target.settle(this.#unreplicatedStatus, reason);
      }
    }
  }

  /** Tells the senders of everything above `committed` that nothing was stored. */
  abandon(committed: number, reason: string): void {
    for (const list of [this.#committed, this.#flushed]) {
      for (const waiter of takeAbove(list, committed)) {
        this.abandoned += waiter.target.count ?? 1;
        waiter.target.settle(PutMessageStatus.SERVICE_NOT_AVAILABLE, reason);
      }
    }
    // When the store closes, some answers wait for replicas only. This broker has stored their messages.
    this.abandonReplicas(committed, reason);
  }

  /** Stops waiting for replicas for all messages above `offset`. */
  abandonReplicas(offset: number, reason: string): void {
    for (const list of this.#replicated) {
      for (const { target } of takeAbove(list, offset)) target.settle(this.#unreplicatedStatus, reason);
    }
  }

  /**
   * Called after a fatal error. All answers that wait for a sync get UNKNOWN_ERROR. So do those that wait for the
   * write of bytes above `keptEnd`, which the log has given up, and which may or may not have reached the files.
   */
  storeFailed(keptEnd: number, reason: string): void {
    for (const waiter of [...this.#flushed.drain(), ...takeAbove(this.#committed, keptEnd)]) {
      this.unsynced += waiter.target.count ?? 1;
      waiter.target.settle(PutMessageStatus.UNKNOWN_ERROR, reason);
    }
  }
}

/** Adds a waiter in the order of the log. Nearly all belong at the end. */
function add(list: Fifo<Waiter>, waiter: Waiter): void {
  const later = (list.last()?.offset ?? 0) > waiter.offset ? takeAbove(list, waiter.offset) : undefined;
  list.push(waiter);
  if (later !== undefined) for (const other of later) list.push(other);
}

/** Removes all waiters above `offset`, and returns them in their order. */
function takeAbove(list: Fifo<Waiter>, offset: number): Waiter[] {
  const taken: Waiter[] = [];
  while (list.length > 0 && list.last()!.offset > offset) taken.push(list.pop()!);
  return taken.reverse();
}

function takeLate(list: Fifo<Waiter>, now: number): Waiter | undefined {
  return list.length > 0 && list.peek()!.deadline <= now ? list.shift() : undefined;
}

function release(list: Fifo<Waiter>, offset: number): void {
  while (list.length > 0 && list.peek()!.offset <= offset) list.shift()!.target.settle(PutMessageStatus.PUT_OK, '');
}
