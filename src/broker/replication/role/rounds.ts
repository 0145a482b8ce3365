// Repeats background work that talks to other servers. Rounds never overlap, and a lasting failure is logged once.

import { type BaseDependencies, errorText, type Timer } from '../../../common/index.ts';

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
    this.#running ??= this.#round().finally(() => {
      this.#running = undefined;
      if (!this.#stopped) this.#timer = this.#options.clock.after(this.#options.pauseMs(), () => void this.run());
    });
    return this.#running;
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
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
