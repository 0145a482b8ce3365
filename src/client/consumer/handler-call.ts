// One call of a handler or listener, and the signal by which the consumer asks it to stop.

import type { AbortSignalLike } from '../connection/abort.ts';
import type { MessageQueue } from '../message/queues.ts';

/** This is the global AbortSignal in a program that has Node's or the browser's types. */
export type HandlerSignal = typeof globalThis extends { AbortSignal: { prototype: infer Signal } }
  ? Signal
  : AbortSignalLike;

export class HandlerCall {
  readonly queue: MessageQueue;
  /** The id of its first message. */
  msgId = '';
  /** On the monotonic clock. */
  beganAt = 0;
  /** Resolves when the handler has returned, even if the call was abandoned before. */
  ended: Promise<void> | undefined;
  /** Ends the consumer's wait for the handler. */
  release: ((failure: { error: Error }) => void) | undefined;
  /** Why the signal was aborted. */
  reason: Error | undefined;
  isAbandoned = false;
  hasSucceeded = false;
  /** Whether the call has outlasted its lease, and continues under the lease of its message's retry. */
  hasOutlastedLease = false;
  // An AbortController costs more than an empty handler, so it is made only for a handler that reads its signal.
  #controller: AbortController | undefined;

  constructor(queue: MessageQueue) {
    this.queue = queue;
  }

  get signal(): HandlerSignal {
    this.#controller ??= new AbortController();
    if (this.reason !== undefined) this.#controller.abort(this.reason);
    return this.#controller.signal;
  }

  get hasSignal(): boolean {
    return this.#controller !== undefined;
  }

  /** Asks the handler to stop. The consumer still waits for its result. */
  abort(text: string, name: 'AbortError' | 'TimeoutError' = 'AbortError'): Error {
    this.reason ??= Object.assign(new Error(text), { name });
    this.#controller?.abort(this.reason);
    return this.reason;
  }

  /** Aborts the signal, and fails the call at once, which frees its slot. The handler's result is ignored. */
  abandon(text: string, name?: 'TimeoutError'): void {
    this.isAbandoned = true;
    const error = this.abort(text, name);
    this.release?.({ error });
  }
}

/** What a handler sees of its call. */
export class CallContext {
  readonly queue: MessageQueue;
  readonly #call: HandlerCall;

  constructor(call: HandlerCall) {
    this.queue = call.queue;
    this.#call = call;
  }

  get signal(): HandlerSignal {
    return this.#call.signal;
  }
}
