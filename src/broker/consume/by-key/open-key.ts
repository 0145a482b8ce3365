// The unfinished messages of one sharding key in one queue. The fields inherited from OpenMessage describe the first of
// these messages.

import { OpenMessage } from '../popped/open-message.ts';
import type { Heap } from './heap.ts';

/**
 * The rank of a message whose position in the log is not known yet. It sorts before every real rank, so the message
 * blocks the same sharding key in all other queues.
 */
export const UNKNOWN_RANK: number = Number.NEGATIVE_INFINITY;

export type Line<Queue extends KeyHome<Queue>> = Heap<'lineAt', OpenKey<Queue>>;

/**
 * The members of KeyQueue that OpenKey and KeyTable use. KeyQueue imports both classes, so they can't import it. See
 * KeyQueue for the meaning of each member.
 */
export interface KeyHome<Queue extends KeyHome<Queue>> {
  readonly table: { siblingsOf(name: string): OpenKey<Queue> | undefined };
  readonly keyless: string;
  readonly isRetry: boolean;
  readonly scanned: number;
  readonly searching: Heap<'searchAt', OpenKey<Queue>>;
  readonly fresh: Line<Queue>;
  readonly due: Line<Queue>;
  end: number;
  clearTo: number;
}

export class OpenKey<Queue extends KeyHome<Queue>> extends OpenMessage {
  readonly queue: Queue;
  /** The sharding key, or an empty string if this object tracks the messages that have no key. */
  readonly name: string;
  /**
   * The offset of the last message with this sharding key that pops have read from the queue. The inherited field
   * `count` counts the key's unfinished messages up to here, and is only an estimate if the group's filter has changed
   * since.
   */
  last: number;

  // The fields below exist only in memory, and are not saved.
  /**
   * The position of the sharding key's first unfinished message among the messages of all queues (`KeyQueue.rankOf`).
   */
  rank: number = UNKNOWN_RANK;
  /**
   * A cache of the sharding key's later messages, as a flat list of pairs: offset, rank, offset, rank. It is undefined
   * instead of empty.
   */
  later: number[] | undefined = undefined;
  /**
   * The sharding key's messages from this offset on are not cached in `later`, and must be searched for. It is -1 if
   * all are cached.
   */
  gapFrom = -1;
  /** The next OpenKey in the linked list of those that have the same sharding key in different queues. */
  sibling: OpenKey<Queue> | undefined = undefined;
  isHidden = false;
  /** Whether a pop has reserved this sharding key, and is about to deliver its first message. */
  isChosen = false;
  /**
   * When a pop's filter rejects the sharding key's first message, consumers with other filters are woken, but only once
   * for each delivery. This is the message's `popTime` at the last such wake-up.
   */
  offeredAt = -1;
  /**
   * The heap that currently holds this sharding key: that of the invisible keys, of the first attempts or of the due
   * retries. It is undefined while the key waits for an earlier message in another queue.
   */
  line: Line<Queue> | undefined = undefined;
  lineAt = -1;
  openAt = -1;
  searchAt = -1;

  constructor(queue: Queue, name: string, offset: number) {
    super(offset);
    this.queue = queue;
    this.name = name;
    this.last = offset;
  }

  get waitsForSibling(): boolean {
    return this.line === undefined && !this.isChosen && this.rank !== UNKNOWN_RANK;
  }

  get total(): number {
    let sum = 0;
    for (let key = this.queue.table.siblingsOf(this.name || this.queue.keyless); key; key = key.sibling) {
      sum += key.count;
    }
    return sum;
  }

  get isOpen(): boolean {
    return this.openAt >= 0;
  }
}
