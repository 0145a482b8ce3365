// Removes the blanks and line ends around names, keys and ids. People paste them, or read them from a file of Windows.

import type { Command } from 'commander';

const NAMES = ['topic', 'group', 'key', 'keys', 'id', 'ids', 'msgId'];

function trimmed(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(trimmed);
  return typeof value === 'string' ? value.trim() : value;
}

export function trimNames(_program: Command, command: Command): void {
  for (const [at, argument] of command.registeredArguments.entries()) {
    if (NAMES.includes(argument.name())) command.processedArgs[at] = trimmed(command.processedArgs[at]);
  }
  for (const [name, value] of Object.entries(command.opts())) {
    if (NAMES.includes(name))
      command.setOptionValueWithSource(name, trimmed(value), command.getOptionValueSource(name)!);
  }
}
