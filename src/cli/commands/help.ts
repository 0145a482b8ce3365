import type { Command } from 'commander';
import { printJson } from '../../server/terminal/index.ts';
import { command } from './frame.ts';

/** Replaces Commander's help command, which prints the help of everything when it does not know the command. */
export function addHelp(program: Command): void {
  command(program, 'help', 'Print the help of a command.', {
    failsIf: 'the help cannot be written',
    examples: ['gantry help store verify', 'gantry help --json'],
  })
    .argument('[command...]', 'its name, like start, or store verify')
    .action((names: string[], { json }) => {
      let found = program;
      for (const name of names) {
        const next = found.commands.find((each) => [each.name(), ...each.aliases()].includes(name));
        found = next ?? found.error(`error: unknown command '${name}'`);
      }
      if (json) printJson(outline(found));
      else found.outputHelp();
    });
}

function outline(of: Command): object {
  const help = of.createHelp();
  const options = help.visibleOptions(of).map(({ flags, description }) => ({ flags, description }));
  const commands = help.visibleCommands(of).map(outline);
  return { name: of.name(), usage: help.commandUsage(of), description: of.description(), options, commands };
}
