// A read is written as a generator, which yields only if it has to wait. So the same code answers at once from memory,
// without a promise, or continues after each wait with its variables and buffers as it left them.

import { GantryError } from '../../../common/index.ts';

/** Called when a wait has ended, with an error if the bytes can't be read. */
export type Ready = (error?: GantryError) => void;
/** Begins a wait. It calls `ready` exactly once, after it has returned. An error is thrown at the `yield`. */
export type Wait = (ready: Ready) => void;
export type Steps<T = void> = Generator<Wait, T, void>;

/** Returns the result if the steps need no wait, and otherwise a promise of it. */
export function run<T>(steps: Steps<T>): T | Promise<T> {
  const step = steps.next();
  if (step.done) return step.value;
  return new Promise((resolve, reject) => resume(steps, step.value, resolve, reject));
}

/** Returns whether the steps have succeeded without a wait. If not, they are abandoned. */
export function runAtOnce(steps: Steps): boolean {
  try {
    if (steps.next().done) return true;
    steps.return();
  } catch (error) {
    // The caller falls back to a read that may wait, which meets the same failure and reports it.
    if (!(error instanceof GantryError)) throw error;
  }
  return false;
}

/** Runs steps to their end that have just yielded `wait`. */
export function resume<T>(
  steps: Steps<T>,
  wait: Wait,
  resolve: (value: T) => void,
  reject: (error: unknown) => void,
): void {
  const ready: Ready = (error) => {
    let step: IteratorResult<Wait, T>;
    try {
      step = error === undefined ? steps.next() : steps.throw(error);
      if (!step.done) return step.value(ready);
    } catch (thrown) {
      return reject(thrown);
    }
    resolve(step.value);
  };
  wait(ready);
}

/** Waits for the promise that `begin` returns. Steps that are abandoned here never call it. */
export function* waitFor<T>(begin: () => Promise<T>): Steps<T> {
  let result: T | undefined;
  yield (ready) => {
    begin().then((value) => {
      result = value;
      ready();
    }, ready);
  };
  return result as T;
}

/**
 * Runs the steps of `begin`, and begins them again if `version` has changed during a wait. So the steps themselves can
 * assume that nothing is truncated, expired or deleted under them. `version` is called only around waits.
 */
export function* consistently<T>(version: () => unknown, begin: () => Steps<T>): Steps<T> {
  let steps = begin();
  let step = steps.next();
  while (!step.done) {
    const before = version();
    let failure: unknown;
    try {
      yield step.value;
    } catch (error) {
      failure = error;
    }
    if (version() !== before) {
      steps.return(undefined as T);
      steps = begin();
      failure = undefined;
    }
    step = failure === undefined ? steps.next() : steps.throw(failure);
  }
  return step.value;
}
