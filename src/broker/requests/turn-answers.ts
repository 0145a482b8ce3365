// Collects the answers of one loop turn. At its end they start to wait for the log, one entry for each connection. If a
// write fails during the turn, its messages are refused at once, because later messages will reuse their offsets.

import { assert } from '../../common/index.ts';
import type { Channel } from '../../remoting/index.ts';
import { type MessageStore, PutMessageStatus } from '../../store/index.ts';
import type { ConnectionAnswers, ConnectionAnswersPool } from './connection-answers.ts';

export class TurnAnswers {
  readonly #log: Pick<MessageStore, 'park'>;
  readonly #pool: ConnectionAnswersPool;
  readonly #flush: boolean;
  readonly #acks = new Map<Channel, ConnectionAnswers>();
  #last: ConnectionAnswers | undefined;
  /** The last message of this turn ends here. All answers of the turn wait for this offset. */
  #end = 0;
  /** The answers of earlier turns wait for this offset, or for lower ones. */
  #earlierEnd = 0;
  /** This is undefined if the answers wait for something other than the store's log. */
  readonly #store: MessageStore | undefined;

  /**
   * With `flush`, the answers wait for the sync if the settings ask for one. They wait for `log`, or else the store.
   */
  constructor(store: MessageStore, pool: ConnectionAnswersPool, flush: boolean, log?: Pick<MessageStore, 'park'>) {
    this.#log = log ?? store;
    this.#store = log === undefined ? store : undefined;
    this.#pool = pool;
    this.#flush = flush;
    store.watchLog({ cut: (offset, reason) => this.#cut(offset, reason) });
  }

  /** Returns the place for one response, for a message that ends at `logEnd`. */
  writerOf(channel: Channel, logEnd: number): Pick<ConnectionAnswers, 'response' | 'writer'> {
    this.#end = logEnd;
    let acks = this.#last;
    if (acks?.channel !== channel) {
      acks = this.#acks.get(channel);
      if (acks === undefined) {
        acks = this.#pool.take(channel);
        this.#acks.set(channel, acks);
      }
      this.#last = acks;
    }
    acks.count++;
    return acks;
  }

  /** Queues the turn's responses. They wait for everything that the turn appended. */
  endTurn(): void {
    if (this.#acks.size === 0) return;
    if (this.#store !== undefined) {
      this.#assert(this.#end > this.#earlierEnd, 'answers to sends follow the order of the log');
      this.#assert(this.#end <= this.#store.watermarks.wrote, 'an answer to a send waits for bytes that were appended');
      this.#earlierEnd = this.#end;
    }
    for (const acks of this.#acks.values()) this.#log.park(this.#end, this.#flush, acks);
    this.#clear();
  }

  /** The answers are refused first. If they stayed, every later turn would end in the same throw. */
  #assert(holds: boolean, invariant: string): void {
    if (!holds) this.#refuseAll(`broken invariant: ${invariant}`);
    assert(holds, invariant);
  }

  #cut(offset: number, reason: string): void {
    this.#earlierEnd = Math.min(this.#earlierEnd, offset);
    if (this.#acks.size > 0 && this.#end > offset) this.#refuseAll(reason);
  }

  #refuseAll(reason: string): void {
    const lost = [...this.#acks.values()];
    this.#clear();
    for (const acks of lost) acks.settle(PutMessageStatus.SERVICE_NOT_AVAILABLE, reason);
  }

  #clear(): void {
    this.#acks.clear();
    this.#last = undefined;
  }
}
