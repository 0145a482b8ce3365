// The pause before another attempt at something that has failed. It doubles with each failure in a row, so a short
// fault costs little time, and a lasting one little work.

import type { Random } from './random.ts';

export interface BackOffRange {
  readonly firstMs: number;
  readonly maxMs: number;
}

/** The pause for work that keeps no count of its failures, since each attempt is cheap. `QUICK` ends at the same. */
export const RETRY_MS = 1000;
/** The same for attempts that are expensive. `STEADY` ends at it. */
export const SLOW_RETRY_MS = 5000;

/** The ranges by what an attempt costs. */
export const BackOffs: Readonly<Record<'QUICK' | 'STEADY' | 'PATIENT', BackOffRange>> = {
  /** For a disk or a server of the cluster. Work resumes within a second after the fault has ended. */
  QUICK: { firstMs: 100, maxMs: RETRY_MS },
  /** For attempts that are expensive, or that burden a service which is not ours. */
  STEADY: { firstMs: 1000, maxMs: SLOW_RETRY_MS },
  /** For faults that usually last until a person acts. */
  PATIENT: { firstMs: 1000, maxMs: 60_000 },
};

/** Returns the pause after this many failures in a row, which are counted from 1. */
export function backOffMs(failures: number, { firstMs, maxMs }: BackOffRange = BackOffs.QUICK): number {
  return Math.min(maxMs, firstMs * 2 ** Math.max(0, failures - 1));
}

/** Shortens a pause by up to half, so that those whom one fault has hit don't all return at the same moment. */
export function withJitter(ms: number, random: Random | undefined): number {
  return random === undefined ? ms : Math.ceil((ms * (1 + random.fraction())) / 2);
}

/** Counts the failures of one kind of work. Work with a server that many share passes `random`, and gets jitter. */
export class BackOff {
  readonly #range: BackOffRange;
  readonly #random: Random | undefined;
  #failures = 0;

  constructor(range: BackOffRange = BackOffs.QUICK, random?: Random) {
    this.#range = range;
    this.#random = random;
  }

  /** The number of failures since the last success. */
  get failures(): number {
    return this.#failures;
  }

  /** Counts a failure, and returns the pause in ms before the next attempt. */
  failed(): number {
    return withJitter(backOffMs(++this.#failures, this.#range), this.#random);
  }

  succeeded(): void {
    this.#failures = 0;
  }
}
