// A handler may succeed after its lease has expired. The broker then skips the message's retry, unless the retry has
// been popped already. Usually the same consumer has popped it, so this class lets the consumer recognise the retry and
// not run it.
//
// If a lease without `order` is renewed too late, as under a blocked event loop, the handler goes on, and its success
// counts unless another consumer has got the message. If the message returns to this Worker within 10 s, the running
// handler gets the new lease. Otherwise the lease is lost.

import { createHash } from 'node:crypto';
import { setNewest } from '../../common/index.ts';
import type { ReceivedMessage } from '../message/message-types.ts';

const MAX_REMEMBERED = 10_000;

export class LateSuccesses {
  readonly #outcomes = new Map<string, Promise<boolean>>();

  note(message: ReceivedMessage, hasSucceeded: Promise<boolean>): void {
    setNewest(this.#outcomes, idOf(message, message.reconsumeTimes + 1), hasSucceeded, MAX_REMEMBERED);
  }

  /**
   * Returns the outcome of a message's previous attempt, if that attempt ran in this consumer and outlasted its lease.
   */
  take(message: ReceivedMessage): Promise<boolean> | undefined {
    if (this.#outcomes.size === 0 || message.reconsumeTimes === 0) return undefined;
    const id = idOf(message, message.reconsumeTimes);
    const outcome = this.#outcomes.get(id);
    this.#outcomes.delete(id);
    return outcome;
  }
}

export function isRetryOf(retry: ReceivedMessage, earlier: ReceivedMessage): boolean {
  if (retry.msgId !== earlier.msgId) return false;
  return idOf(retry, retry.reconsumeTimes) === idOf(earlier, earlier.reconsumeTimes + 1);
}

/** A Java producer that reuses its message gives different messages one id. */
function idOf({ bornTimestamp, msgId, storedBody, topic }: ReceivedMessage, retries: number): string {
  return `${topic} ${msgId} ${bornTimestamp} ${retries} ${createHash('sha256').update(storedBody).digest('base64')}`;
}
