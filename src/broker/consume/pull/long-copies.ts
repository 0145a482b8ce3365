// Holds the buffers of large answers. All pulls that want the same large message at the same time share one copy of its
// bytes. That is common among the members of a broadcasting group.

import { AnswerBody, type AnswerMemory } from '../../../remoting/index.ts';
import type { GetResult, MessageStore } from '../../../store/index.ts';
import type { Pull } from './pull.ts';

export interface LongCopy {
  readonly body: AnswerBody;
  readonly topic: string | undefined;
  readonly queueId: number;
  /** The pulls that wait while the message is read from disk. It is undefined once `body` holds the message. */
  waiting: Pull[] | undefined;
}

export class LongCopies {
  /**
   * The shared buffers, by the physical offset of their record. A buffer stays here for as long as any connection is
   * sending it.
   */
  readonly #copies = new Map<number, LongCopy>();

  constructor(store: Pick<MessageStore, 'watchLog'>) {
    // After a truncation, another record may get the same physical offset, so the shared buffers are forgotten.
    store.watchLog({ truncated: () => this.#copies.clear() });
  }

  /** Returns the copy of the selected records that another pull has made, or is making. */
  find(result: GetResult): LongCopy | undefined {
    const copy = isShareable(result) ? this.#copies.get(result.positions[0]!) : undefined;
    const isSame = copy?.body.bytes.length === result.totalBytes && copy.topic === result.topic;
    return isSame && copy.queueId === result.queueId ? copy : undefined;
  }

  /**
   * Allocates a response buffer for the selected records, which other pulls of the same message can share. The caller
   * fills it, and then calls `end`.
   */
  begin(memory: AnswerMemory, result: GetResult): LongCopy {
    const { queueId, topic, totalBytes } = result;
    const body = new AnswerBody(memory, memory.slabs.take(totalBytes), totalBytes);
    const copy: LongCopy = { body, topic, queueId, waiting: [] };
    const position = result.positions[0]!;
    if (isShareable(result) && !this.#copies.has(position)) {
      this.#copies.set(position, copy);
      body.onFree = () => this.#copies.get(position) === copy && this.#copies.delete(position);
    }
    return copy;
  }

  /** Stops sharing a buffer, so that later pulls don't find it. */
  withdraw(copy: LongCopy): void {
    copy.body.onFree?.();
  }

  /**
   * Resumes the pulls that waited for a shared buffer to be filled. If the read was incomplete (`isWhole` is false),
   * each of them reads the message itself.
   */
  end(copy: LongCopy, isWhole: boolean): void {
    const { body, waiting = [] } = copy;
    copy.waiting = undefined;
    if (!isWhole) this.withdraw(copy);
    for (const pull of waiting) pull.resume();
    body.release();
  }
}

function isShareable({ count, elsewhere }: GetResult): boolean {
  return count === 1 && elsewhere === undefined;
}
