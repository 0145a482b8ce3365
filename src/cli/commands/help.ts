import type { Command } from 'commander';
import { printJson } from '../../server/terminal/index.ts';
import { command } from './frame.ts';

/** Replaces Commander's help command, which prints the help of everything when it does not know the command. */
export function addHelp(program: Command): void {
  command(program, 'help', 'Print the help of a command, with its rules and limits.', {
    failsIf: 'the help cannot be written',
    examples: ['gantry help store verify', 'gantry help --json'],
  })
    .argument('[command...]', 'its name, like start, or store verify')
    .action(async (names: string[], { json }) => {
      let found = program;
      const path: string[] = [];
      for (const name of names) {
        const next = found.commands.find((each) => [each.name(), ...each.aliases()].includes(name));
        found = next ?? found.error(`error: unknown command '${name}'`);
        path.push(found.name());
      }
      if (json) return printJson(outline(found));
      found.outputHelp();
      const { notesOn } = await import('./notes.ts');
      for (const notes of notesOn(path)) process.stdout.write(`\n${notes}\n`);
    });
}

function outline(of: Command): object {
  const help = of.createHelp();
  const options = help.visibleOptions(of).map(({ flags, description }) => ({ flags, description }));
  const commands = help.visibleCommands(of).map(outline);
  return { name: of.name(), usage: help.commandUsage(of), description: of.description(), options, commands };
}
