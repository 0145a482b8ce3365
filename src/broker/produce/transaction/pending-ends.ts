// Holds the commits whose messages are appended but not written to the log file yet. Those of one event-loop turn wait
// together. Once a message can no longer be lost, its transaction is recorded as ended. If the write fails, the
// transaction is open again, and the producer will be asked.
//
// RocketMQ has no such state, since its appends go directly into the mapped file.

import type { BaseDependencies } from '../../../common/index.ts';
import { type AckTarget, isLost, type MessageStore, PutMessageStatus, putStatusName } from '../../../store/index.ts';

/** At most this many Group objects are kept for reuse. */
const KEPT_GROUPS = 16;

/** Where ends are recorded; `TransactionService` implements it. */
export interface EndedTransactions {
  /** Marks a half message as ended. Returns the queue offset of its newest copy. */
  ending(queueId: number, queueOffset: number): number;
  /** Records an end whose message can no longer be lost. */
  noteEnd(queueId: number, queueOffset: number, newest: number, topic: string): void;
  /** Opens a transaction again, because its committed message could not be written. */
  reopen(queueId: number, newest: number): void;
}

export interface PendingDependencies extends BaseDependencies {
  readonly store: MessageStore;
  readonly transactions: EndedTransactions;
}

/** The commits of one turn. */
class Group implements AckTarget {
  /** Each commit has three numbers here: queue id, offset, and offset of the newest copy. */
  readonly places: number[] = [];
  /** The topics of the messages. */
  readonly topics: string[] = [];
  readonly #settled: (group: Group, status: PutMessageStatus, reason: string) => void;

  constructor(settled: (group: Group, status: PutMessageStatus, reason: string) => void) {
    this.#settled = settled;
  }

  settle(status: PutMessageStatus, reason: string): void {
    this.#settled(this, status, reason);
  }
}

export class PendingEnds {
  readonly #deps: PendingDependencies;
  readonly #free: Group[] = [];
  /** Groups whose messages are written and can be recorded. */
  readonly #stored: Group[] = [];
  #group: Group | undefined;
  #end = 0;

  constructor(deps: PendingDependencies) {
    this.#deps = deps;
    deps.store.watchLog({ truncated: (offset, reason) => this.#truncate(offset, reason) });
  }

  /** Adds a commit whose message ends in the log at or before `logEnd`, which must not decrease. */
  add(queueId: number, queueOffset: number, topic: string, logEnd: number): void {
    this.#group ??= this.#free.pop() ?? new Group((...settled) => this.#settled(...settled));
    const newest = this.#deps.transactions.ending(queueId, queueOffset);
    this.#group.places.push(queueId, queueOffset, newest);
    this.#group.topics.push(topic);
    this.#end = logEnd;
  }

  /**
   * Works like `add`, but the commit immediately starts its own wait for the log, instead of waiting together with the
   * others of this turn.
   */
  addAlone(queueId: number, queueOffset: number, topic: string, logEnd: number): void {
    const group = new Group((...settled) => this.#settled(...settled));
    group.places.push(queueId, queueOffset, this.#deps.transactions.ending(queueId, queueOffset));
    group.topics.push(topic);
    this.#deps.store.park(logEnd, 'written', group);
  }

  /** Starts the wait for the commits of this turn. */
  endTurn(): void {
    const group = this.#group;
    if (group === undefined) return;
    this.#group = undefined;
    this.#deps.store.park(this.#end, 'written', group);
  }

  #truncate(offset: number, reason: string): void {
    const group = this.#group;
    if (group === undefined || this.#end <= offset) return;
    this.#group = undefined;
    this.#reopen(group, PutMessageStatus.SERVICE_NOT_AVAILABLE, reason);
  }

  #settled(group: Group, status: PutMessageStatus, reason: string): void {
    // An unconfirmed message counts too: the record of its end follows it in the log, so no leader has only that.
    if (isLost(status)) return this.#reopen(group, status, reason);
    // Recording may store a message, which isn't possible now: the store is still finishing its turn.
    if (this.#stored.push(group) === 1) this.#deps.clock.soon(() => this.note());
  }

  /**
   * Records the ends of all commits whose messages are written. It runs by itself one turn after the write; a caller
   * that can't wait may call it earlier.
   */
  note(): void {
    const { transactions } = this.#deps;
    for (let group = this.#stored.pop(); group !== undefined; group = this.#stored.pop()) {
      const { places, topics } = group;
      for (let i = 0; i < topics.length; i++) {
        transactions.noteEnd(places[3 * i]!, places[3 * i + 1]!, places[3 * i + 2]!, topics[i]!);
      }
      this.#give(group);
    }
  }

  #reopen(group: Group, status: PutMessageStatus, reason: string): void {
    const { transactions, logger } = this.#deps;
    const { places, topics } = group;
    for (let i = 0; i < topics.length; i++) transactions.reopen(places[3 * i]!, places[3 * i + 2]!);
    logger.warn(`${topics.length} commits could not be written: ${putStatusName(status)} ${reason}`);
    this.#give(group);
  }

  #give(group: Group): void {
    group.places.length = 0;
    group.topics.length = 0;
    if (this.#free.length < KEPT_GROUPS) this.#free.push(group);
  }
}
