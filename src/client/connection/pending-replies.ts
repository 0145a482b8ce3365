// Holds the requests that wait for a reply message. A broker delivers the reply with PUSH_REPLY_MESSAGE_TO_CLIENT.
// RocketMQ calls this RequestFutureHolder.

import { type Clock, GantryError, type Timer } from '../../common/index.ts';
import { PropertyName } from '../../message/index.ts';
import type { ReceivedMessage } from '../message/message-types.ts';

interface Waiting {
  owner: object;
  timer: Timer;
  resolve(message: ReceivedMessage): void;
  reject(error: unknown): void;
}

export class PendingReplies {
  readonly #clock: Clock;
  readonly #waiting = new Map<string, Waiting>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get size(): number {
    return this.#waiting.size;
  }

  /**
   * Resolves with the reply. Rejects with REMOTING_TIMEOUT after `timeoutMs`, or with the error of `fail` or `failAll`.
   */
  expect(correlationId: string, timeoutMs: number, owner: object): Promise<ReceivedMessage> {
    return new Promise((resolve, reject) => {
      const timer = this.#clock.after(timeoutMs, () => {
        this.#waiting.delete(correlationId);
        reject(new GantryError('REMOTING_TIMEOUT', `no reply to the request ${correlationId} came in time`));
      });
      this.#waiting.set(correlationId, { owner, timer, resolve, reject });
    });
  }

  /** Returns false if nobody waits for the reply. */
  deliver(reply: ReceivedMessage): boolean {
    const waiting = this.#take(reply.properties.get(PropertyName.CORRELATION_ID) ?? '');
    waiting?.resolve(reply);
    return waiting !== undefined;
  }

  fail(correlationId: string, error: unknown): void {
    this.#take(correlationId)?.reject(error);
  }

  failAll(owner: object, error: unknown): void {
    for (const [id, waiting] of [...this.#waiting]) if (waiting.owner === owner) this.fail(id, error);
  }

  #take(correlationId: string): Waiting | undefined {
    const waiting = this.#waiting.get(correlationId);
    this.#waiting.delete(correlationId);
    waiting?.timer.cancel();
    return waiting;
  }
}
