// The lock that a pop holds while it reads from disk, so that no other pop of its group takes the same messages.

export class ReadLock {
  #isLocked = false;
  #waiting: Array<() => void> = [];

  get isLocked(): boolean {
    return this.#isLocked;
  }

  /** Returns false if the lock is taken. */
  tryLock(): boolean {
    if (this.#isLocked) return false;
    this.#isLocked = true;
    return true;
  }

  unlock(): void {
    this.#isLocked = false;
    const waiting = this.#waiting;
    if (waiting.length === 0) return;
    this.#waiting = [];
    for (const run of waiting) this.whenFree(run);
  }

  /** Calls `run` when the lock is free, which may be immediately. */
  whenFree(run: () => void): void {
    if (this.#isLocked) this.#waiting.push(run);
    else run();
  }
}
