/** Tracks requests that run in the background, so that their owner can wait for them when it closes. */
export class Underway {
  readonly #all = new Set<Promise<void>>();

  /** `request` must not reject. */
  add(request: Promise<void>): void {
    const tracked = request.finally(() => this.#all.delete(tracked));
    this.#all.add(tracked);
  }

  get size(): number {
    return this.#all.size;
  }

  /** Resolves when the requests that are under way now have ended. */
  async ended(): Promise<void> {
    await Promise.all(this.#all);
  }
}
