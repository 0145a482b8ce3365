// Randomness is passed in, so that a seed can reproduce a failure.

export interface Random {
  /** Returns a whole number in [0, bound). */
  int(bound: number): number;
  /** Returns a fraction in [0, 1). */
  fraction(): number;
}

export const systemRandom: Random = {
  int: (bound) => Math.floor(Math.random() * bound),
  fraction: () => Math.random(),
};

/** This small generator (mulberry32) gives the same sequence for the same seed on every machine. */
export class SeededRandom implements Random {
  #state: number;

  constructor(seed: number) {
    this.#state = seed >>> 0;
  }

  fraction(): number {
    this.#state = (this.#state + 0x6d2b79f5) >>> 0;
    let t = this.#state;
    t = Math.imul(t ^ (t >>> 15), t | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) / 0x1_0000_0000;
  }

  int(bound: number): number {
    return Math.floor(this.fraction() * bound);
  }
}
