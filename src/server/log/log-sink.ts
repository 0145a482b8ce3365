// Writes log lines to stderr without blocking or crashing the server. Lines lost to a stalled reader or a full disk are
// counted and reported later. pino's own destination would end the process at the first error.

import { write, writeSync } from 'node:fs';

/** What the lines are written to. */
export interface SinkTarget {
  write(bytes: Buffer, done: (error: NodeJS.ErrnoException | null, written: number) => void): void;
  writeSync(bytes: Buffer): number;
}

const STDERR: SinkTarget = {
  write: (bytes, done) => write(2, bytes, 0, bytes.length, null, done),
  writeSync: (bytes) => writeSync(2, bytes),
};

/** At most this many characters wait for a slow reader. */
const MAX_WAITING_CHARS = 4_194_304;
const RETRY_MS = 50;
/** At the exit of the process, `flush` tries this many times to write to a slow reader. */
const LAST_TRIES = 20;

export class LogSink {
  readonly #target: SinkTarget;
  #waiting: string[] = [];
  #waitingLength = 0;
  #busy = false;
  #lost = 0;

  constructor(target: SinkTarget = STDERR) {
    this.#target = target;
  }

  /** Takes a line with its line break. */
  write(line: string): void {
    if (this.#waitingLength > MAX_WAITING_CHARS) {
      this.#lost++;
      return;
    }
    this.#waiting.push(line);
    this.#waitingLength += line.length;
    if (!this.#busy) this.#writeNext();
  }

  /** Writes the buffered lines before the process exits. */
  flush(): void {
    let { bytes } = this.#take();
    for (let tries = 0; bytes.length > 0 && tries < LAST_TRIES;) {
      try {
        bytes = bytes.subarray(this.#target.writeSync(bytes));
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') return;
        tries++;
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS);
      }
    }
  }

  /**
   * Takes all waiting lines. `lines` is the number of lines that will be lost if these bytes can't be written, earlier
   * losses included.
   */
  #take(): { bytes: Buffer; lines: number } {
    if (this.#waiting.length === 0) return { bytes: Buffer.alloc(0), lines: 0 };
    const lines = this.#waiting.length + this.#lost;
    // The note begins with a line break, because the last line may have been written only in part.
    const gap = this.#lost === 0 ? '' : `\n(${this.#lost} log lines could not be written)\n`;
    const bytes = Buffer.from(gap + this.#waiting.join(''));
    this.#waiting = [];
    this.#waitingLength = 0;
    this.#lost = 0;
    return { bytes, lines };
  }

  #writeNext(): void {
    if (this.#waiting.length === 0) return;
    this.#busy = true;
    const { bytes, lines } = this.#take();
    this.#write(bytes, lines);
  }

  #write(bytes: Buffer, lines: number): void {
    this.#target.write(bytes, (error, written) => {
      if (error?.code === 'EAGAIN') {
        setTimeout(() => this.#write(bytes, lines), RETRY_MS);
        return;
      }
      if (error === null && written < bytes.length) {
        this.#write(bytes.subarray(written), lines);
        return;
      }
      if (error !== null) this.#lost += lines;
      this.#busy = false;
      this.#writeNext();
    });
  }
}
