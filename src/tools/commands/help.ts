import type { Command } from 'commander';
import { command } from './frame.ts';

/** Replaces Commander's help command, which prints the help of everything when it does not know the command. */
export function addHelp(program: Command): void {
  command(program, 'help', 'Print the help of a command.')
    .argument('[command...]', 'its name, like start, or store verify')
    .action((names: string[]) => {
      let found = program;
      for (const name of names) {
        const next = found.commands.find((each) => each.name() === name);
        if (next === undefined) found.error(`error: unknown command '${name}'`);
        else found = next;
      }
      found.outputHelp();
    });
}
