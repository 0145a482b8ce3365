// This file has the assertions, and decides what happens when one fails. Assertions stay on in production. Bytes from a
// disk or a peer never trip an assertion.
//
// A broken invariant means that Gantry's own state is wrong, so going on could damage the files. Each server, and each
// broker, store or client inside a host program, has one FailStop. Its parts are given it as `failStop`.
//
//   assert(false, text, failStop) ─► FailStop: logs one line, fails its owner ─► throws InvariantError
//                                     ▲                                                 │
//                                     └──── reported again, and dropped ◄─── guarded callback of the event loop
//
// The FailStop's owner is marked as failed before anything is thrown, so no catch block can hide the failure. The throw
// only ends the current work. An assertion in code without a FailStop fails the owner later, when its error reaches
// `reportBroken` or `guarded`.

import type { Clock } from './clock.ts';
import { GantryError } from './errors.ts';
import { type Logger, silentLogger } from './logger.ts';

/** This error is thrown when Gantry finds its own state wrong. */
export class InvariantError extends Error {
  override name = 'InvariantError';
}

/** Fails the owner of `failStop` and throws, unless `condition` holds. Keep the message a constant on hot paths. */
export function assert(condition: boolean, message: string, failStop?: FailStop): asserts condition {
  if (condition) return;
  const error = new InvariantError(message);
  failStop?.fail(error);
  throw error;
}

/** Records the first broken invariant of one server, broker, store or client. */
export class FailStop {
  /** Once this is set, the owner refuses all calls with this error. After a broken invariant, its code is INVARIANT. */
  failure: GantryError | undefined;
  readonly #logger: Logger;
  readonly #listeners: Array<(failure: GantryError) => void> = [];

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /**
   * Adds a listener. It is called in the middle of the work that failed, so it should do little more than set flags.
   */
  onFailure(listener: (failure: GantryError) => void): void {
    if (this.failure === undefined) this.#listeners.push(listener);
    else listener(this.failure);
  }

  fail(cause: InvariantError): void {
    if (this.failure !== undefined) return;
    const text = `Gantry has stopped because of a bug of its own (broken invariant: ${cause.message})`;
    this.#logger.error(`${text}. Start it again, and please report this line`, { at: callerOf(cause) });
    this.#end(new GantryError('INVARIANT', text, { cause }));
  }

  /** Stops the owner in the same way for a reason that is no bug, and that it could not know at its start. */
  refuse(reason: GantryError): void {
    if (this.failure !== undefined) return;
    this.#logger.error(reason.message, { code: reason.code });
    this.#end(reason);
  }

  #end(failure: GantryError): void {
    this.failure = failure;
    for (const listener of this.#listeners) listener(failure);
  }
}

class Unowned extends FailStop {
  override onFailure(): void {}

  override fail(cause: InvariantError): void {
    throw cause;
  }
}

/** For a part that is used on its own, and so has no owner to stop. A broken invariant is thrown on. */
export const NO_FAIL_STOP: FailStop = new Unowned(silentLogger);

/** If `error` is a broken invariant, fails the owner of `failStop` and returns true. */
export function reportBroken(failStop: FailStop, error: unknown): boolean {
  if (!(error instanceof InvariantError)) return false;
  failStop.fail(error);
  return true;
}

/** Wraps a callback of the event loop, so that a broken invariant in it is not thrown into the host program. */
export function guarded<A extends unknown[]>(failStop: FailStop, fn: (...args: A) => void): (...args: A) => void {
  return (...args) => {
    try {
      fn(...args);
    } catch (error) {
      if (!reportBroken(failStop, error)) throw error;
    }
  };
}

/** Returns a clock whose callbacks are all `guarded`. */
export function guardedClock(failStop: FailStop, clock: Clock): Clock {
  return {
    now: () => clock.now(),
    monotonic: () => clock.monotonic(),
    after: (delayMs, fn) => clock.after(delayMs, guarded(failStop, fn)),
    every: (intervalMs, fn) => clock.every(intervalMs, guarded(failStop, fn)),
    soon: (fn) => clock.soon(guarded(failStop, fn)),
  };
}

/** Returns the line of the stack that made the assertion. The whole stack would bury the message. */
function callerOf(error: InvariantError): string | undefined {
  return error.stack?.split('\n    at ')[2];
}
