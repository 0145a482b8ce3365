// Counts the messages that a group has handled in one topic. A commit or an acknowledgement also covers the messages that
// the consumer has sent back before it, so those are taken off.

const MINUTE_MS = 60_000;

export class Successes {
  total = 0;
  /** The messages that were sent back, and are not committed or acknowledged yet. */
  returned = 0;
  #minute = 0;
  #inThisMinute = 0;
  #inLastMinute = 0;

  /** Times are monotonic. */
  finished(count: number, nowMs: number): void {
    const failed = Math.min(count, this.returned);
    this.returned -= failed;
    this.#turnTo(nowMs);
    this.total += count - failed;
    this.#inThisMinute += count - failed;
  }

  /** Returns the successes of the last one to two minutes. */
  recent(nowMs: number): number {
    this.#turnTo(nowMs);
    return this.#inThisMinute + this.#inLastMinute;
  }

  #turnTo(nowMs: number): void {
    const minute = Math.floor(nowMs / MINUTE_MS);
    if (minute === this.#minute) return;
    this.#inLastMinute = minute === this.#minute + 1 ? this.#inThisMinute : 0;
    this.#inThisMinute = 0;
    this.#minute = minute;
  }
}
