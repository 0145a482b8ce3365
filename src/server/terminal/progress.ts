// Shows the progress of long work on stderr: as a bar on a terminal, otherwise as a line now and then. Short work shows
// nothing.

import { type Clock, countText, durationText, percentText, systemClock } from '../../common/index.ts';
import { cutText, safeText } from './text.ts';

const TERMINAL_PERIOD_MS = 200;
const LOG_PERIOD_MS = 5000;
const BAR_WIDTH = 20;
const CLEAR_LINE = '\r\x1b[K';

interface Output {
  readonly isTTY?: boolean;
  readonly columns?: number;
  write(text: string): unknown;
}

/**
 * The output is written by `update` and not by a timer, so it also appears during work that never yields to the event
 * loop.
 */
export class Progress {
  readonly #label: string;
  readonly #unit: (amount: number) => string;
  readonly #output: Output;
  readonly #clock: Clock;
  readonly #startMs: number;
  #shownMs: number;

  /** @param unit formats an amount, like `bytesText` */
  constructor(
    label: string,
    unit: (amount: number) => string = countText,
    output: Output = process.stderr,
    clock: Clock = systemClock,
  ) {
    this.#label = safeText(label);
    this.#unit = unit;
    this.#output = output;
    this.#clock = clock;
    this.#startMs = clock.now();
    this.#shownMs = this.#startMs;
  }

  update(done: number, total: number): void {
    const now = this.#clock.now();
    const { isTTY, columns } = this.#output;
    if (now - this.#shownMs < (isTTY ? TERMINAL_PERIOD_MS : LOG_PERIOD_MS)) return;
    this.#shownMs = now;
    const part = total > 0 ? Math.max(0, Math.min(1, done / total)) : 0;
    const left = part > 0 ? `, ${durationText(((now - this.#startMs) * (1 - part)) / part)} left` : '';
    const text = `${percentText(part)}, ${this.#unit(done)} of ${this.#unit(total)}${left}`;
    const bar = '#'.repeat(Math.round(part * BAR_WIDTH)).padEnd(BAR_WIDTH, '.');
    if (isTTY) this.#output.write(CLEAR_LINE + cutText(`${this.#label} [${bar}] ${text}`, (columns || 80) - 1));
    else this.#output.write(`${this.#label}: ${text}\n`);
  }

  /** Removes the bar. */
  end(): void {
    if (this.#output.isTTY && this.#shownMs !== this.#startMs) this.#output.write(CLEAR_LINE);
  }
}
