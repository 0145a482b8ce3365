// Logs a lasting condition once a minute instead of on every occurrence.

import type { Clock } from './clock.ts';
import type { Logger } from './logger.ts';

const QUIET_MS = 60_000;

/** Warns about each condition at most once a minute. */
export class RateLimitedWarning {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #warnedAt = new Map<string, number>();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** `condition` is the key for the rate limit. The text may differ each time. */
  warn(condition: string, text: string): void {
    if (this.isSuppressed(condition)) return;
    this.#warnedAt.set(condition, this.#clock.monotonic());
    this.#logger.warn(text);
  }

  isSuppressed(condition: string): boolean {
    const last = this.#warnedAt.get(condition);
    return last !== undefined && this.#clock.monotonic() - last < QUIET_MS;
  }

  /** The next warning about the condition is logged at once. */
  reset(condition: string): void {
    this.#warnedAt.delete(condition);
  }
}
