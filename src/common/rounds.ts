// Repeats asynchronous background work, such as that with other servers. Rounds never overlap, and a lasting failure is logged once.

import type { Timer } from './clock.ts';
import type { BaseDependencies } from './dependencies.ts';
import { errorText } from './errors.ts';

export interface RoundsOptions extends BaseDependencies {
  /** The warning about a failed round begins with this text. */
  readonly failure: string;
  /** The warning comes only when rounds have failed for this many ms without a success. The default is 0. */
  readonly quietMs?: number;
  readonly work: () => Promise<void>;
  /** The time in ms between the end of a round and the next one. */
  readonly pauseMs: () => number;
}

export class Rounds {
  readonly #options: RoundsOptions;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  /** The reason in the last warning. */
  #error: string | undefined;
  #failingSince: number | undefined;
  #stopped = false;

  constructor(options: RoundsOptions) {
    this.#options = options;
  }

  /** A round that is under way must check this after each wait, and change nothing once it is true. */
  get stopped(): boolean {
    return this.#stopped;
  }

  /** Runs a round now, unless one is under way. Resolves at its end and never rejects. More rounds follow. */
  run(): Promise<void> {
    if (this.#stopped) return Promise.resolve();
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#running ??= this.#round().finally(() => {
      this.#running = undefined;
      this.start();
    });
    return this.#running;
  }

  /** Runs the first round after a pause. It does nothing once rounds have begun. */
  start(): void {
    if (this.#stopped || this.#running !== undefined) return;
    this.#timer ??= this.#options.clock.after(this.#options.pauseMs(), () => void this.run());
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  /** Resolves when no round is under way. */
  async idle(): Promise<void> {
    await this.#running;
  }

  async #round(): Promise<void> {
    const { clock, failure, logger, quietMs = 0, work } = this.#options;
    const beganAt = clock.monotonic();
    try {
      await work();
      this.#error = undefined;
      this.#failingSince = undefined;
    } catch (error) {
      const text = errorText(error);
      this.#failingSince ??= beganAt;
      if (clock.monotonic() - this.#failingSince < quietMs) return logger.debug(`${failure}: ${text}`);
      if (text !== this.#error && !this.#stopped) logger.warn(`${failure}: ${text}; trying again`);
      this.#error = text;
    }
  }
}
