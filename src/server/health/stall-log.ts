// Logs one kind of stall: a warning for the first, and a summary when there has been none for a while. Stalls that
// follow each other closely are one episode, so a disk that is slow all night logs one line a minute.
//
// A broker logs a warning when a write or sync of the CommitLog takes 500 ms, when dispatch or the event loop stalls
// for 1 s, and after a pause of the whole process. Stalls that are less than 10 s apart are reported together.

import { type Clock, countOf, durationText, type Logger, timeText } from '../../common/index.ts';

/** An episode is over after this long without a stall. */
const QUIET_MS = 10_000;
const REMINDER_MS = 60_000;

export interface Stall {
  /** The wall time at which it began. It also tells one stall from the next. */
  readonly sinceMs: number;
  /** How long it has lasted so far. */
  readonly ms: number;
}

export class StallLog {
  readonly #kind: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #episode: { first: Stall; longest: Stall; last: Stall; count: number } | undefined;
  #notedAt = 0;
  #loggedAt = 0;

  /** `kind` is a noun such as "slow sync". Each line has it in the field `stall`. */
  constructor(kind: string, clock: Clock, logger: Logger) {
    this.#kind = kind;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Call this once after a stall, or repeatedly while it lasts. `text` is logged if the stall begins an episode. */
  note(stall: Stall, text: string): void {
    const episode = this.#episode;
    this.#notedAt = this.#clock.monotonic();
    if (episode === undefined) {
      this.#episode = { first: stall, longest: stall, last: stall, count: 1 };
      this.#warn(text);
      return;
    }
    if (stall.sinceMs !== episode.last.sinceMs) episode.count++;
    if (stall.ms > episode.longest.ms) episode.longest = stall;
    episode.last = stall;
    if (this.#notedAt - this.#loggedAt >= REMINDER_MS) this.#warn(`Ongoing: ${this.#summary()}`);
  }

  /** Call this regularly, so that the end of an episode is logged. */
  tick(): void {
    if (this.#episode === undefined || this.#clock.monotonic() - this.#notedAt < QUIET_MS) return;
    this.#logger.info(`Resolved: ${this.#summary()}`, { stall: this.#kind });
    this.#episode = undefined;
  }

  #warn(text: string): void {
    this.#loggedAt = this.#notedAt;
    this.#logger.warn(text, { stall: this.#kind });
  }

  #summary(): string {
    const { count, first, last, longest } = this.#episode!;
    const span = `from ${timeText(first.sinceMs)} to ${timeText(last.sinceMs + last.ms)}`;
    const which = count === 1 ? 'It' : `The longest began at ${timeText(longest.sinceMs)} and`;
    return `${countOf(count, this.#kind)} ${span}. ${which} lasted ${durationText(longest.ms)}.`;
  }
}
