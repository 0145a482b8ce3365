import { type Command, Option } from 'commander';
import { helpText } from '../frame.ts';
import { storeCommand, withSettings } from './options.ts';

export function addConvert(parent: Command): void {
  withSettings(storeCommand(parent, 'convert', 'Copy a store with its log in the plain or the DLedger layout.'))
    .requiredOption('--to <directory>', 'the new store; it must not exist yet')
    .addOption(new Option('--layout <layout>', 'of the new log').choices(['plain', 'dledger']).makeOptionMandatory())
    .option('--dLegerSelfId <id>', 'with --layout dledger: the member that gets the store', 'n0')
    .addHelpText(
      'after',
      helpText({
        notes: `The broker must be stopped. The original stays as it is, and the copy is compared with it.
Queue offsets and consumers' progress stay. Offset ids of messages change.`,
        failsIf: 'the store is in use or corrupt, or has compacted topics',
        examples: [
          'gantry store convert ~/store --layout dledger --dLegerSelfId n0 --to ~/store-n0',
          'gantry store convert ~/store-n0 --layout plain --to ~/store-plain',
        ],
      }),
    )
    .action(async (directory: string, options) => {
      const { convert } = await import('../../store/convert.ts');
      await convert(directory, options);
    });
}
