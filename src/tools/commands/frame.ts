// These helpers are shared by all files that define commands. Each such file exports `addName(parent, ends)`, which
// states options, help and examples. All these files are loaded for every run, so an action imports what it needs with
// `await import()`.

import { type Command, InvalidArgumentError } from 'commander';

/** Sets the exit code of the program. Without a call it is 0. */
export type Ends = (exitCode: number) => void;

/** A command named list also runs when its parent is called alone. */
export function command(program: Command, name: string, description: string): Command {
  return program.command(name, { isDefault: name === 'list' }).description(description);
}

/** Adds a command that talks to running servers. */
export function clientCommand(parent: Command, name: string, description: string): Command {
  return command(parent, name, description).option(
    '-n, --namesrvAddr <addresses>',
    'name servers (default: NAMESRV_ADDR, or 127.0.0.1:9876)',
  );
}

export interface Help {
  readonly notes?: string;
  /** Says in which cases the exit code is 1. */
  readonly failsIf: string;
  readonly examples: readonly string[];
}

/** Returns the end of a command's help, for `addHelpText('after', ...)`. */
export function helpText(help: Help): string {
  const codes = `Exit codes: 0 done; 1 ${help.failsIf}; 2 bad command line.`;
  const examples = `Examples:\n  ${help.examples.join('\n  ')}`;
  return `\n${[help.notes, codes, examples].filter((part) => part !== undefined).join('\n\n')}`;
}

export function wholeNumber(value: string): number {
  if (!/^\d+$/.test(value) || !Number.isSafeInteger(Number(value)) || Number(value) < 1) {
    throw new InvalidArgumentError('It must be a whole number, at least 1.');
  }
  return Number(value);
}
