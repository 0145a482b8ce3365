// gantry/timer-progress.json: how far the timer had come before its position was moved back
// (docs/formats/waiting-messages.md). That happens when the clock is set back, or when `timerPrecisionMs` is raised.
// The checkpoint has only one position, and by that position some delivered messages are not due yet. This file keeps
// them from being delivered again.
//
// Losing an entry can only repeat messages, whereas a wrong entry could skip some. So an entry in doubt is dropped.
//
//   {"version":1,"delivered":[{"queueOffset":1200,"readMs":1700028800000,"logEnd":5242880}]}
//
// A start drops an entry once lastReadTimeMs has passed `readMs`, or if the CommitLog ends before `logEnd`. RocketMQ
// ignores the file, and may deliver those messages again.

import { errorText, GantryError, type Logger } from '../../common/index.ts';
import { type FileSystem, StateFile } from '../../io/index.ts';

interface Progress {
  /** The messages before this offset of the timer's queue are delivered, if they were due before `readMs`. */
  readonly queueOffset: number;
  readonly readMs: number;
  /** Those deliveries lie before this offset of the CommitLog. */
  readonly logEnd: number;
}

export class EarlierProgress {
  readonly #file: StateFile;
  #entries: readonly Progress[];

  /** Reads the file, and changes nothing. `corrupt` is told if the file can't be used. @throws GantryError IO. */
  constructor(fs: FileSystem, root: string, corrupt: (problem: string) => void = () => {}) {
    this.#file = new StateFile(fs, `${root}/gantry/timer-progress.json`, 'never');
    this.#entries = this.#file.load(parse, corrupt) ?? [];
  }

  /** Returns whether the message at an offset of the timer's queue, whose TIMER_OUT_MS is `dueMs`, was delivered. */
  covers(queueOffset: number, dueMs: number): boolean {
    for (const entry of this.#entries) if (queueOffset < entry.queueOffset && dueMs < entry.readMs) return true;
    return false;
  }

  /**
   * Adds the progress that the timer has saved, before it continues at `readMs`. Drops the entries that this position
   * has passed, and those whose deliveries the CommitLog may have lost. A full disk does not prevent the start.
   * @throws GantryError IO.
   */
  update(saved: Progress, readMs: number, logger: Logger): void {
    const isNeeded = (entry: Progress): boolean =>
      entry.readMs > readMs &&
      entry.queueOffset > 0 &&
      entry.queueOffset <= saved.queueOffset &&
      entry.logEnd <= saved.logEnd;
    const kept = this.#entries.filter(isNeeded);
    const isAdded =
      isNeeded(saved) && !kept.some((entry) => entry.queueOffset === saved.queueOffset && entry.readMs >= saved.readMs);
    if (kept.length === this.#entries.length && !isAdded) return;
    this.#entries = isAdded ? [...kept, saved] : kept;
    try {
      if (this.#entries.length === 0) this.#file.remove();
      else this.#file.save(JSON.stringify({ version: 1, delivered: this.#entries }));
    } catch (error) {
      if (!(error instanceof GantryError) || error.code !== 'DISK_FULL') throw error;
      this.#file.remove();
      logger.warn(`the next start may repeat timed messages that were delivered: ${errorText(error)}`);
    }
  }
}

function parse(text: string): Progress[] {
  const { delivered } = JSON.parse(text) as { delivered: Progress[] };
  return delivered.map(({ queueOffset, readMs, logEnd }) => {
    if (![queueOffset, readMs, logEnd].every(Number.isSafeInteger)) throw new Error('an entry lacks a number');
    return { queueOffset, readMs, logEnd };
  });
}
