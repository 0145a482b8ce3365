// The unfinished messages of one key in one queue. Its inherited fields describe the first of them.

import { OpenMessage } from '../popped/open-message.ts';
import type { Heap } from './heap.ts';

/** Such a rank comes before all others, so it holds back the rest of its key. */
export const UNKNOWN_RANK: number = Number.NEGATIVE_INFINITY;

export type Line<Queue extends KeyHome<Queue>> = Heap<'lineAt', OpenKey<Queue>>;

/** What keys and their table need from a KeyQueue, which builds on both. That class explains each member. */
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
  /** It is empty for the messages without a key. */
  readonly name: string;
  /** The offset of the last message that the scan has seen. After a change of filter, `count` is an estimate. */
  last: number;

  // The other fields are not saved.
  /** Where the first message stands among those of all queues (`KeyQueue.rankOf`). */
  rank: number = UNKNOWN_RANK;
  /** The offset and the rank of each message that follows the first, in turn. The list is never empty. */
  later: number[] | undefined = undefined;
  /** From this offset on, `later` lacks the key's messages. With -1 it is complete. */
  gapFrom = -1;
  /** The same key in another queue. These links form a list. */
  sibling: OpenKey<Queue> | undefined = undefined;
  isHidden = false;
  /** A pop is about to take the first message. */
  isChosen = false;
  /** The `popTime` at which the members with other filters were woken for the first message. */
  offeredAt = -1;
  /** The heap of hidden, fresh or due keys that it is in. A key that waits for a sibling is in none. */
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
