// An async generator costs several promises for each value. This iterator behaves like one, but waits only between pages.

export type Pages<T> = AsyncGenerator<Iterator<T, void>, void>;

const DONE: IteratorReturnResult<void> = Object.freeze({ value: undefined, done: true });

export class PagedIterator<T> implements AsyncGenerator<T, void> {
  readonly #pages: Pages<T>;
  #page: Iterator<T, void> | undefined;
  /** A call that waits. Later calls wait behind it, so that they get their values in order. */
  #waiting: Promise<unknown> | undefined;

  constructor(pages: Pages<T>) {
    this.#pages = pages;
  }

  next(): Promise<IteratorResult<T, void>> {
    if (this.#waiting === undefined && this.#page !== undefined) {
      try {
        const step = this.#page.next();
        if (step.done !== true) return Promise.resolve(step);
      } catch (error) {
        return this.throw(error);
      }
    }
    return this.#inOrder(() => this.#nextOfAnyPage());
  }

  return(): Promise<IteratorResult<T, void>> {
    return this.#inOrder(() => this.#end());
  }

  throw(error: unknown): Promise<IteratorResult<T, void>> {
    return this.#inOrder(() => this.#end().then(() => Promise.reject(error)));
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  async #nextOfAnyPage(): Promise<IteratorResult<T, void>> {
    try {
      for (;;) {
        const step = this.#page?.next();
        if (step !== undefined && step.done !== true) return step;
        this.#page = (await this.#pages.next()).value ?? undefined;
        if (this.#page === undefined) return DONE;
      }
    } catch (error) {
      await this.#end();
      throw error;
    }
  }

  async #end(): Promise<IteratorResult<T, void>> {
    this.#page = undefined;
    await this.#pages.return();
    return DONE;
  }

  #inOrder<R>(call: () => Promise<R>): Promise<R> {
    const result = this.#waiting === undefined ? call() : this.#waiting.then(call);
    const leave = (): void => {
      if (this.#waiting === waiting) this.#waiting = undefined;
    };
    const waiting = result.then(leave, leave);
    this.#waiting = waiting;
    return result;
  }
}
