// Collects the answers of one loop turn. At the end of the turn they are handed to the store, grouped by connection,
// and the store releases them when their messages are safe. If a write fails during the turn, its messages are refused
// immediately, because later messages will reuse their offsets.

import { assert } from '../../../common/index.ts';
import type { Channel } from '../../../remoting/index.ts';
import { type MessageStore, PutMessageStatus, type WaitLevel } from '../../../store/index.ts';
import type { ConnectionAnswers, ConnectionAnswersPool } from './connection-answers.ts';

export class TurnAnswers {
  readonly #log: Pick<MessageStore, 'park'>;
  readonly #pool: ConnectionAnswersPool;
  readonly #level: WaitLevel;
  /**
   * The requests of one read follow each other, so a connection nearly always has one entry. Several entries of one
   * connection are released in this order.
   */
  #acks: ConnectionAnswers[] = [];
  #last: ConnectionAnswers | undefined;
  /** The last message of this turn ends here. All answers of the turn wait for this offset. */
  #end = 0;
  /** The answers of earlier turns wait for this offset, or for lower ones. */
  #earlierEnd = 0;
  /** Undefined if the answers wait for something other than the store's log. */
  readonly #store: MessageStore | undefined;

  /** If `log` is given, the answers wait for that log in place of the store's. */
  constructor(store: MessageStore, pool: ConnectionAnswersPool, level: WaitLevel, log?: Pick<MessageStore, 'park'>) {
    this.#log = log ?? store;
    this.#store = log === undefined ? store : undefined;
    this.#pool = pool;
    this.#level = level;
    store.watchLog({ truncated: (offset, reason) => this.#truncate(offset, reason) });
  }

  /** Returns the place for one response, for a message that ends at `logEnd`. */
  writerOf(channel: Channel, logEnd: number): Pick<ConnectionAnswers, 'response' | 'writer'> {
    this.#end = logEnd;
    let acks = this.#last;
    if (acks?.channel !== channel) {
      acks = this.#pool.take(channel);
      this.#acks.push(acks);
      this.#last = acks;
    }
    acks.count++;
    return acks;
  }

  /** Queues the turn's responses. They wait for everything that the turn appended. */
  endTurn(): void {
    if (this.#acks.length === 0) return;
    if (this.#store !== undefined) {
      this.#assert(this.#end > this.#earlierEnd, 'answers to sends follow the order of the log');
      this.#assert(this.#end <= this.#store.watermarks.wrote, 'an answer to a send waits for bytes that were appended');
      this.#earlierEnd = this.#end;
    }
    const end = this.#end;
    for (const acks of this.#takeAll()) this.#log.park(end, this.#level, acks);
  }

  /** The answers are refused before the assertion throws. If they stayed, every later turn would throw again. */
  #assert(holds: boolean, invariant: string): void {
    if (!holds) this.#refuseAll(`broken invariant: ${invariant}`);
    assert(holds, invariant);
  }

  #truncate(offset: number, reason: string): void {
    this.#earlierEnd = Math.min(this.#earlierEnd, offset);
    if (this.#acks.length > 0 && this.#end > offset) this.#refuseAll(reason);
  }

  #refuseAll(reason: string): void {
    for (const acks of this.#takeAll()) acks.settle(PutMessageStatus.SERVICE_NOT_AVAILABLE, reason);
  }

  #takeAll(): ConnectionAnswers[] {
    const all = this.#acks;
    this.#acks = [];
    this.#last = undefined;
    return all;
  }
}
