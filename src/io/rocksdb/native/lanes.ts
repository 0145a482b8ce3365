// Calls outside the event loop run in libuv's small pool, which the CommitLog needs too. So all databases share three
// of its four threads. A lane limits how many calls of one kind run at a time. Flushes and compactions are slow, and
// get only one thread each.

import { Fifo } from '../../../common/index.ts';
import type { CFunction } from './c-api.ts';

export class Lane {
  readonly #waiting = new Fifo<() => void>();
  readonly #within: Lane | undefined;
  #free: number;

  constructor(places: number, within?: Lane) {
    this.#within = within;
    this.#free = places;
  }

  /** Runs `work` as soon as a place is free, which may be immediately. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await (this.#within?.run(work) ?? work());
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

const all = new Lane(3);
export const lanes: Record<'reads' | 'writes' | 'flushes' | 'compactions', Lane> = {
  reads: new Lane(2, all),
  writes: new Lane(2, all),
  flushes: new Lane(1, all),
  compactions: new Lane(1, all),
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
