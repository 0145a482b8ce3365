// Runs a piece of work, never twice at the same time. All requests that come during a run are served by one more run
// after it.

export class Coalesced {
  readonly #work: () => Promise<void>;
  #running: Promise<void> | undefined;
  #again = false;

  /** `work` must not reject. */
  constructor(work: () => Promise<void>) {
    this.#work = work;
  }

  /** Resolves after a run that began at or after this call. */
  run(): Promise<void> {
    if (this.#running !== undefined) {
      this.#again = true;
      return this.#running;
    }
    this.#running = this.#runs();
    return this.#running;
  }

  async #runs(): Promise<void> {
    try {
      do {
        this.#again = false;
        await this.#work();
      } while (this.#again);
    } finally {
      // This must follow the last check of `#again` without an await, or a request in between is lost.
      this.#running = undefined;
    }
  }
}
