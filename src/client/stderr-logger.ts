// The logger of clients that were given none. Without it a wrong address would fail silently.

import type { Logger } from '../common/index.ts';

function line(level: string, text: string): void {
  process.stderr.write(`gantry ${level}: ${text}\n`);
}

/** Writes `warn` and `error` lines to standard error and drops the rest. */
export const stderrLogger: Logger = {
  debug() {},
  info() {},
  warn: (text) => line('warning', text),
  error: (text) => line('error', text),
};
