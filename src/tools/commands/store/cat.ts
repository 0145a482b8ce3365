import type { Command } from 'commander';
import { helpText, wholeNumber } from '../frame.ts';
import { storeCommand, withMessageOutput, zeroOrMore } from './options.ts';

export function addCat(parent: Command): void {
  withMessageOutput(storeCommand(parent, 'cat', 'Print messages in the order of the log.'))
    .option('-n, --count <n>', 'stop after so many messages', wholeNumber)
    .option('--at <offset>', 'the record at this physical offset; with --hex also a corrupt one', zeroOrMore)
    .addHelpText(
      'after',
      helpText({
        notes: 'Bodies are decompressed. The broker may be running. Finding nothing is no failure.',
        failsIf: 'something that had to be read is corrupt',
        examples: [
          'gantry store cat ~/store -t orders -q 0 -o 1500 -n 10',
          'gantry store cat ~/store -t orders --key order-17 --json',
          'gantry store cat ~/store --at 361354 --hex',
        ],
      }),
    )
    .action(async (directory: string, options) => {
      const { cat } = await import('../../store/messages.ts');
      await cat(directory, options);
    });
}
