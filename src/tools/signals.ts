// Signals that ask a process to end.

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
const NUMBERS: Readonly<Record<(typeof SIGNALS)[number], number>> = { SIGINT: 2, SIGTERM: 15, SIGHUP: 1 };

/** Under npm, Ctrl-C arrives twice: from the terminal, and forwarded by npm. */
const SAME_MS = 1000;

/** Resolves with the first signal. A later one ends the process at once, with 128 + its number as any shell would say. */
export function untilSignal(): Promise<string> {
  return new Promise((resolve) => {
    let since: number | undefined;
    for (const signal of SIGNALS) {
      process.on(signal, () => {
        if (since === undefined) {
          since = performance.now();
          resolve(signal);
        } else if (performance.now() - since > SAME_MS) process.exit(128 + NUMBERS[signal]);
      });
    }
  });
}
