import { type Command, Option } from 'commander';
import { helpText } from '../frame.ts';
import { storeCommand, withSelection } from './options.ts';

export function addExport(parent: Command): void {
  withSelection(storeCommand(parent, 'export', 'Copy messages to JSON lines or into a new store.'))
    .option('--to <file>', 'write the lines to this new file (default: stdout)')
    .addOption(new Option('--to-store <directory>', 'make a new store there').conflicts('to'))
    .addHelpText(
      'after',
      helpText({
        notes: `Deleted topics and the broker's internal ones are left out, unless --topic names one.
So are messages that still wait for their time or their commit, and consumer offsets.`,
        failsIf: 'something that had to be read is corrupt',
        examples: [
          'gantry store export ~/store -t orders --since 1d --to orders.jsonl',
          'gantry store export ~/store -t orders --to-store /tmp/orders',
        ],
      }),
    )
    .action(async (directory: string, options) => {
      const { exportStore } = await import('../../store/copy.ts');
      await exportStore(directory, options);
    });
}
