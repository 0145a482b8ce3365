// Ends waits early when the caller's AbortSignal is aborted.

import { is, type Rule } from '../../common/index.ts';

/** The part of an AbortSignal that we use. It is spelt out so that our types need neither Node's nor the browser's. */
export interface AbortSignalLike {
  /** True once the signal has been aborted. */
  readonly aborted: boolean;
  /** Why it was aborted. */
  readonly reason?: unknown;
  /** Calls the listener when the signal is aborted. */
  addEventListener(type: 'abort', listener: () => void, options?: { once?: boolean }): void;
}

/** A call with these options can be ended early. */
export interface Abortable {
  /** When this signal is aborted, the call ends immediately and rejects with the signal's reason. */
  signal?: AbortSignalLike | undefined;
}

export const SIGNAL: Rule = { ...is.having('', 'addEventListener'), allowed: 'an AbortSignal' };

/**
 * A signal gets one listener no matter how many calls share it. With more than ten listeners, Node would warn of a
 * leak.
 */
const waiting = new WeakMap<AbortSignalLike, Set<() => void>>();

/** Calls `aborted` if the signal is aborted later. Returns a function that removes the callback. */
export function onAbort(signal: AbortSignalLike | undefined, aborted: () => void): () => void {
  if (signal === undefined) return () => {};
  const all = waiting.get(signal) ?? new Set();
  if (!waiting.has(signal)) {
    waiting.set(signal, all);
    const tellAll = (): void => {
      for (const tell of [...all]) tell();
    };
    signal.addEventListener('abort', tellAll, { once: true });
  }
  all.add(aborted);
  return () => void all.delete(aborted);
}

export function throwIfAborted(signal: AbortSignalLike | undefined): void {
  if (signal?.aborted) throw signal.reason;
}

/** Returns the outcome of `work`, unless the signal is aborted first. The work itself goes on. */
export function abortable<T>(signal: AbortSignalLike | undefined, work: Promise<T>): Promise<T> {
  if (signal === undefined) return work;
  return new Promise((resolve, reject) => {
    if (signal.aborted) reject(signal.reason);
    const stop = onAbort(signal, () => reject(signal.reason));
    work.then(resolve, reject).finally(stop);
  });
}
