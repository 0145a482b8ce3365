import type { Command } from 'commander';
import { command, helpText } from '../frame.ts';

export function addCompaction(parent: Command): void {
  command(parent, 'compaction', 'List the compaction logs, and check every record of them.')
    .argument('<directory>', 'the store')
    .option('--json', 'print lines of JSON')
    .addHelpText(
      'after',
      helpText({
        notes: 'The store may be in use; what is written meanwhile may then look unfinished.',
        failsIf: 'something is corrupt',
        examples: ['gantry store compaction ~/store', 'gantry store compaction /var/lib/mq --json'],
      }),
    )
    .action(async (directory: string, options) => {
      const { storeCompaction } = await import('../../store-compaction.ts');
      storeCompaction(directory, options.json === true);
    });
}
