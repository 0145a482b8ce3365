// Runs the listener calls of a consumer, at most `limit` at a time. The others wait in order of arrival.

import { errorText, type FailStop, Fifo, type Logger, reportBroken } from '../../common/index.ts';

export class CallPool<T> {
  readonly #limit: number;
  readonly #logger: Logger;
  readonly #failStop: FailStop;
  readonly #call: (task: T) => Promise<void>;
  readonly #mayStart: () => boolean;
  readonly #waiting = new Fifo<T>();
  #running = 0;
  #stopped = false;
  #paused = false;
  #idle: Array<() => void> = [];

  /** `call` rejects only for a bug of ours. After a broken invariant, no further call begins. */
  constructor(
    limit: number,
    logger: Logger,
    failStop: FailStop,
    call: (task: T) => Promise<void>,
    mayStart = (): boolean => true,
  ) {
    this.#mayStart = mayStart;
    this.#logger = logger;
    this.#failStop = failStop;
    this.#limit = limit;
    this.#call = call;
  }

  get isStopped(): boolean {
    return this.#stopped;
  }

  /** Whether calls begin. */
  get isOpen(): boolean {
    return !this.#stopped && !this.#paused && this.#failStop.failure === undefined;
  }

  /** The number of running and waiting tasks. */
  get size(): number {
    return this.#running + this.#waiting.length;
  }

  get waiting(): number {
    return this.#waiting.length;
  }

  setPaused(paused: boolean): void {
    this.#paused = paused;
    // No handler begins inside the program's call of `resume`.
    void Promise.resolve().then(() => this.pump());
  }

  /** Takes waiting tasks out, the oldest first, until one does not match. */
  withdraw(matches: (task: T) => boolean): T[] {
    const tasks: T[] = [];
    while (this.#waiting.length > 0 && matches(this.#waiting.peek()!)) tasks.push(this.#waiting.shift()!);
    return tasks;
  }

  /** Does nothing after `stop`. */
  add(task: T): void {
    if (this.#stopped) return;
    this.#waiting.push(task);
    this.pump();
  }

  /** Starts no more calls, and resolves when the running ones have ended. */
  stop(): Promise<void> {
    this.#stopped = true;
    this.#waiting.drain();
    if (this.#running === 0) return Promise.resolve();
    return new Promise((resolve) => this.#idle.push(resolve));
  }

  /** Starts what may start. The owner calls this when `mayStart` has become true again. */
  pump(): void {
    while (this.#running < this.#limit && this.isOpen && this.#waiting.length > 0 && this.#mayStart()) {
      const task = this.#waiting.shift()!;
      this.#running++;
      this.#call(task).then(this.#ended, this.#failed);
    }
  }

  readonly #ended = (): void => {
    this.#running--;
    this.pump();
    if (this.#running === 0) for (const resolve of this.#idle.splice(0)) resolve();
  };

  readonly #failed = (error: unknown): void => {
    if (!reportBroken(this.#failStop, error)) this.#logger.error(`a listener call failed: ${errorText(error)}`);
    this.#ended();
  };
}
