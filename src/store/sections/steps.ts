// Making an object of several MiB takes some milliseconds, and no send would be answered meanwhile. So such work is
// written as a generator, and a broker lets other work run where it yields.

/** Work that yields after each step, and returns a result. A step takes about a tenth of a millisecond. */
export type PausableWork<T> = Generator<void, T, void>;

/** Does all steps without a pause. */
export function atOnce<T>(steps: PausableWork<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** Waits for `pause` between the steps. If `pause` rejects, the work ends. */
export async function withPauses<T>(steps: PausableWork<T>, pause: () => Promise<void> | undefined): Promise<T> {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    await pause();
  }
}
