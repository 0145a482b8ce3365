import type { Command } from 'commander';
import { helpText } from '../frame.ts';
import { storeCommand, withMessageOutput, zeroOrMore } from './options.ts';

export function addTail(parent: Command): void {
  withMessageOutput(storeCommand(parent, 'tail', 'Print the newest messages.'))
    .option('-n, --count <n>', 'so many messages, at most 100000', zeroOrMore, 10)
    .option('-f, --follow', 'continue printing what a running broker stores')
    .addHelpText(
      'after',
      helpText({
        notes: 'No consumer group is involved, and no offset moves.',
        failsIf: 'something that had to be read is corrupt',
        examples: ['gantry store tail ~/store', 'gantry store tail ~/store -t orders --follow'],
      }),
    )
    .action(async (directory: string, options) => {
      const { tail } = await import('../../store/messages.ts');
      await tail(directory, options);
    });
}
