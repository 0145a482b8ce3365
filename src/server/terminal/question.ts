// Asks the person at the terminal for a yes.

import { createInterface } from 'node:readline';

/** Returns true for "y" or "yes". Anything else is a no, and so is the end of the input. */
export async function isConfirmed(question: string): Promise<boolean> {
  process.stderr.write(`${question} [y/N] `);
  const lines = createInterface({ input: process.stdin, terminal: false });
  const { value = '' } = await lines[Symbol.asyncIterator]().next();
  lines.close();
  return /^y(es)?$/i.test(value.trim());
}
