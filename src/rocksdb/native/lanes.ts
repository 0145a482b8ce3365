// Calls off the loop run in libuv's small pool, which the CommitLog needs too. So all databases share a few places
// there. Slow calls have their own, and never hold up reads and writes.

import { Fifo } from '../../common/index.ts';
import type { CFunction } from './c-api.ts';

export class Lane {
  readonly #waiting = new Fifo<() => void>();
  #free: number;

  constructor(places: number) {
    this.#free = places;
  }

  /** Runs `work` when a place is free; at once if one is. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await work();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#free++;
      else next();
    }
  }

  call(fn: CFunction, ...args: unknown[]): Promise<number> {
    return this.run(() => offLoop(fn, ...args));
  }
}

export const lanes: Record<'reads' | 'writes' | 'flushes' | 'compactions', Lane> = {
  reads: new Lane(2),
  writes: new Lane(2),
  flushes: new Lane(1),
  compactions: new Lane(1),
};

/** Keeps buffers from the garbage collector while the library uses them. */
const inUse = new Set<unknown[]>();

export function offLoop(fn: CFunction, ...args: unknown[]): Promise<number> {
  return new Promise((resolve, reject) => {
    fn.async(...args, (error: unknown, result: number) => {
      inUse.delete(args);
      if (error) reject(error);
      else resolve(result);
    });
    inUse.add(args);
  });
}
