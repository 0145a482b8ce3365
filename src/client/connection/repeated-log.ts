// The client's warnings. While a broker is away, the same warning would come every second, so its rate is limited. A
// changed text is logged at once, and a repeated text says how often it was suppressed.

import { type Clock, type Logger, RateLimitedWarning } from '../../common/index.ts';

/** A limit is needed, since subjects may hold numbers that change. */
const MAX_SUBJECTS = 1000;

interface Said {
  text: string;
  skipped: number;
}

export class RepeatedLog {
  readonly #logger: Logger;
  readonly #warnings: RateLimitedWarning;
  readonly #said = new Map<string, Said>();
  readonly #saidOnce = new Set<string>();

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger;
    this.#warnings = new RateLimitedWarning(clock, logger);
  }

  /** True while a client closes: failures are expected then. */
  muted = false;

  /** `subject` says what the line is about, for instance a topic or an address. */
  warn(subject: string, text: string): void {
    if (this.muted) return;
    const last = this.#said.get(subject);
    const isRepeat = last !== undefined && last.text === text;
    if (isRepeat && this.#warnings.isSuppressed(subject)) {
      last.skipped++;
      return;
    }
    const more = isRepeat && last.skipped > 0 ? ` (and ${last.skipped} times since)` : '';
    const isFull = last === undefined && this.#said.size >= MAX_SUBJECTS;
    if (isFull) for (const other of this.#said.keys()) this.clear(other);
    this.#said.set(subject, { text, skipped: 0 });
    this.#warnings.reset(subject);
    this.#warnings.warn(subject, `${text}${more}`);
  }

  /** Warns of a mistake in the program, which would be the same each time. */
  once(subject: string, text: string): void {
    if (this.#saidOnce.has(subject) || this.#saidOnce.size >= MAX_SUBJECTS) return;
    this.#saidOnce.add(subject);
    this.#logger.warn(text);
  }

  /** Notes that the trouble is over, so the subject's next warning is logged immediately. */
  clear(subject: string): void {
    this.#said.delete(subject);
    this.#warnings.reset(subject);
  }
}
