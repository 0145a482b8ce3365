// Runs the listener calls of a consumer, at most `limit` at a time. The others wait in order of arrival.

import { errorText, type FailStop, Fifo, type Logger, reportBroken } from '../../common/index.ts';

export class CallPool<T> {
  readonly #limit: number;
  readonly #logger: Logger;
  readonly #failStop: FailStop;
  readonly #call: (task: T) => Promise<void>;
  readonly #waiting = new Fifo<T>();
  #running = 0;
  #stopped = false;
  #idle: Array<() => void> = [];

  /** `call` rejects only for a bug of ours. After a broken invariant, no further call begins. */
  constructor(limit: number, logger: Logger, failStop: FailStop, call: (task: T) => Promise<void>) {
    this.#logger = logger;
    this.#failStop = failStop;
    this.#limit = limit;
    this.#call = call;
  }

  get isStopped(): boolean {
    return this.#stopped;
  }

  /** Does nothing after `stop`. */
  add(task: T): void {
    if (this.#stopped) return;
    this.#waiting.push(task);
    this.#pump();
  }

  /** Starts no more calls, and resolves when the running ones have ended. */
  stop(): Promise<void> {
    this.#stopped = true;
    this.#waiting.drain();
    if (this.#running === 0) return Promise.resolve();
    return new Promise((resolve) => this.#idle.push(resolve));
  }

  #pump(): void {
    while (this.#running < this.#limit && this.#failStop.failure === undefined) {
      const task = this.#waiting.shift();
      if (task === undefined) return;
      this.#running++;
      const call = this.#call(task).catch((error: unknown) => {
        if (!reportBroken(this.#failStop, error)) this.#logger.error(`a listener call failed: ${errorText(error)}`);
      });
      void call.finally(() => {
        this.#running--;
        this.#pump();
        if (this.#running === 0) for (const resolve of this.#idle.splice(0)) resolve();
      });
    }
  }
}
