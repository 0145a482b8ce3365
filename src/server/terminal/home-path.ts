// A path that begins with ~ is in the home folder. Gantry expands the ~ itself. Shells do so only at the start of a
// word, which misses --store=~/data and paths in files, and Windows shells don't do so for other programs at all.

import type { Command } from 'commander';
import { withHomeFolder } from '../../io/index.ts';

/** An argument or an option's value is a path if the help calls it by one of these names. */
const PATH_NAMES = new Set(['file', 'directory', 'source', 'other']);

export function expandHome(path: string): string {
  return withHomeFolder(path, (text) => process.stderr.write(`gantry: ${text}\n`));
}

/** Expands ~ in all paths on the command line of a command that is about to run. */
export function expandHomeInPaths(command: Command): void {
  for (const option of command.options) {
    const name = option.attributeName();
    const value: unknown = command.getOptionValue(name);
    const isPath = PATH_NAMES.has(/<(\w+)>/.exec(option.flags)?.[1] ?? '');
    if (isPath && typeof value === 'string') command.setOptionValue(name, expandHome(value));
  }
  command.processedArgs = command.processedArgs.map((value: unknown, i) =>
    typeof value === 'string' && PATH_NAMES.has(command.registeredArguments[i]!.name()) ? expandHome(value) : value,
  );
}
