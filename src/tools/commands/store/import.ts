import type { Command } from 'commander';
import { helpText } from '../frame.ts';
import { storeCommand, WRITE_HELP, withSettings } from './options.ts';

export function addImport(parent: Command): void {
  withSettings(storeCommand(parent, 'import', 'Append messages to a stopped store, or make a new one.'))
    .argument('<source>', 'a file of JSON lines, or another store')
    .option('--write', WRITE_HELP)
    .addHelpText(
      'after',
      helpText({
        notes: 'A line needs "topic" and "body". One bad line refuses the whole import.',
        failsIf: 'the source is not valid, or the store is corrupt or in use',
        examples: ['gantry store import ~/store orders.jsonl', 'gantry store import ~/store /tmp/orders --write'],
      }),
    )
    .action(async (directory: string, source: string, options) => {
      const { importStore } = await import('../../store/copy.ts');
      await importStore(directory, source, options);
    });
}
