// Waits for the signals that ask a process to end.

import { isatty } from 'node:tty';

const NUMBERS = { SIGINT: 2, SIGTERM: 15, SIGHUP: 1 } as const;

/**
 * Signals within this time of the first count as the same one. Under npm, Ctrl-C arrives twice: once from the terminal,
 * and once forwarded by npm.
 */
const SAME_MS = 1000;

/**
 * Resolves with the first signal. A later signal ends the process immediately, with the usual exit code of 128 + its
 * number.
 *
 * If the process writes to no terminal, SIGHUP only calls `onHangUp`. The reason is `nohup`: it tells a program to
 * ignore that signal, but Node resets this before any script runs. So the redirected output is the only remaining sign
 * of `nohup`. On Windows SIGHUP means that the console is closing, and the process is killed soon in any case.
 */
export function untilSignal(onHangUp: () => void = () => {}): Promise<string> {
  const endsWithTerminal = isatty(1) || isatty(2) || process.platform === 'win32';
  return new Promise((resolve) => {
    let since: number | undefined;
    for (const [signal, number] of Object.entries(NUMBERS)) {
      process.on(signal, () => {
        if (signal === 'SIGHUP' && !endsWithTerminal) onHangUp();
        else if (since === undefined) {
          since = performance.now();
          resolve(signal);
        } else if (performance.now() - since > SAME_MS) process.exit(128 + number);
      });
    }
  });
}
