// Reports on stderr what a command waits for, in cases where there is no total for a progress bar.

import { systemClock } from '../../common/index.ts';
import { safeText } from './text.ts';

const PERIOD_MS = 5000;

export class StatusLines {
  #stage = '';
  #text = '';
  #shownMs = 0;

  /** A new stage is shown immediately. Within a stage, a changed text is shown every few seconds. */
  show(stage: string, text: string): void {
    const now = systemClock.monotonic();
    if (stage === this.#stage && (text === this.#text || now - this.#shownMs < PERIOD_MS)) return;
    [this.#stage, this.#text, this.#shownMs] = [stage, text, now];
    process.stderr.write(`${safeText(text)}\n`);
  }
}
