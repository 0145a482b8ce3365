// These are the ways in which a command ends. Scripts may rely on the codes, and docs/reference/error-codes.md lists
// them.

import { errorText, GantryError } from '../../common/index.ts';
import { safeText } from './text.ts';

export const ExitCode = {
  /** The command has finished, or a signal has stopped it gracefully. */
  OK: 0,
  /** It could not start, or what was asked for did not happen. One line on stderr says why. */
  FAILED: 1,
  /** The command line cannot be understood. Nothing was done. */
  USAGE: 2,
} as const;

/** Ends a command with one line on stderr. */
export class CommandFailure extends Error {
  readonly exitCode: number;

  constructor(message: string, exitCode: number = ExitCode.FAILED) {
    super(message);
    this.name = 'CommandFailure';
    this.exitCode = exitCode;
  }
}

/** Refuses a command line that cannot be understood. */
export function usage(text: string): never {
  throw new CommandFailure(text, ExitCode.USAGE);
}

/** Formats any error as one line. Bugs keep their stack trace, which a bug report needs. */
export function failureLine(error: unknown): string {
  if (error instanceof CommandFailure || error instanceof GantryError) return oneLine(error.message);
  if (error instanceof Error && (error as NodeJS.ErrnoException).code !== undefined) return oneLine(errorText(error));
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}

function oneLine(text: string): string {
  return safeText(text.replace(/\s*\n\s*/g, ' '));
}

/** Prints the error as one line, and returns the exit code. */
export function reportFailure(error: unknown): number {
  process.stderr.write(`gantry: ${failureLine(error)}\n`);
  return error instanceof CommandFailure ? error.exitCode : ExitCode.FAILED;
}
