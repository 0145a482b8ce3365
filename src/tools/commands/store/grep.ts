import type { Command } from 'commander';
import { helpText, wholeNumber } from '../frame.ts';
import { storeCommand, withMessageOutput } from './options.ts';

export function addGrep(parent: Command): void {
  withMessageOutput(storeCommand(parent, 'grep', 'Print messages whose body contains a text.'))
    .argument('<text>', 'what to search for')
    .option('-E, --regexp', 'the text is a regular expression of JavaScript')
    .option('-i, --ignore-case', 'upper and lower case are the same')
    .option('-n, --count <n>', 'stop after so many messages', wholeNumber)
    .addHelpText(
      'after',
      helpText({
        notes: 'Compressed bodies are searched too. Finding nothing is no failure.',
        failsIf: 'something that had to be read is corrupt',
        examples: [
          'gantry store grep ~/store "customer 4711" --since 2h',
          'gantry store grep ~/store -Ei "time(d )?out" -t orders',
        ],
      }),
    )
    .action(async (directory: string, text: string, options) => {
      const { grep } = await import('../../store/messages.ts');
      await grep(directory, text, options);
    });
}
