// Holds sends until their new topic is saved. Each request is copied, and handled again in arrival order after the
// save. All topics created in one turn share a save.

import { type Request, ResponseCode } from '../../../remoting/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { LONG_BATCH_BYTES } from './long-batch-sends.ts';
import { refuse } from './send-outcome.ts';

type Context = Pick<BrokerContext, 'config' | 'stats' | 'store' | 'topics'>;

/** Held requests may take this much memory. A connection that exceeds it is paused until its request is done. */
const MAX_BYTES = 16 * 1024 * 1024;

export class HeldSends {
  readonly #context: Context;
  #bytes = 0;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Takes a request over until `topic` is saved; refuses it if that fails. */
  hold(topic: string, request: Request): void {
    const context = this.#context;
    const held = request.hold();
    const { bytes, channel } = held;
    this.#bytes += bytes;
    // A long batch is appended several turns after it is handled. The connection's later requests must wait for it.
    const isAlone = this.#bytes > MAX_BYTES || bytes > LONG_BATCH_BYTES;
    if (isAlone) channel.holdInput();
    context.topics.afterSave(topic, (failure) => {
      this.#bytes -= bytes;
      // The connection's input resumes after this turn, unless the request pauses it again.
      if (isAlone) channel.resumeInput();
      if (failure === undefined) {
        held.again();
        return;
      }
      context.stats.putFailed++;
      const remark = `topic[${topic}] cannot be saved, and nothing was stored: ${failure.message}`;
      refuse(context, held, ResponseCode.SYSTEM_ERROR, remark);
    });
  }
}
