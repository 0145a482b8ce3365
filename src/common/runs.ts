// There are two ways to keep asynchronous work from overlapping: callers share the run that is under way, or queue up.

/** Whoever asks during a run gets the result of that run. */
export class SharedRun<T = void> {
  /** The run that is under way, if any. */
  current: Promise<T> | undefined;

  run(work: () => Promise<T>): Promise<T> {
    this.current ??= work().finally(() => {
      this.current = undefined;
    });
    return this.current;
  }
}

/** Each piece of work begins when the one before it has ended, whether that succeeded or failed. */
export class WorkQueue {
  /** Resolves when all work given so far has ended. It never rejects. */
  ended: Promise<unknown> = Promise.resolve();

  run<T>(work: () => Promise<T> | T): Promise<T> {
    const done = this.ended.then(work);
    this.ended = done.catch(() => {});
    return done;
  }
}
