import { type Command, Option } from 'commander';
import { helpText } from '../frame.ts';
import { storeCommand, withSettings } from './options.ts';

export function addRepair(parent: Command): void {
  withSettings(storeCommand(parent, 'repair', 'Repair a corrupt store. The broker must be stopped.'))
    .addOption(new Option('--dry-run', 'show the steps, and change nothing').conflicts('write'))
    .option('--write', 'make all steps; Gantry and Java brokers can then start on the store')
    .option('--skip-damaged', 'replace corrupt records inside the log; their messages are lost')
    .addHelpText(
      'after',
      helpText({
        notes: `With neither --dry-run nor --write, it only moves corrupt queues, index and timer files to
gantry/derived-damaged, and Gantry's next start builds them again. gantry store undo takes any repair back.`,
        failsIf: 'something is still corrupt',
        examples: ['gantry store repair ~/store --dry-run', 'gantry store repair ~/store --skip-damaged --write'],
      }),
    )
    .action(async (directory: string, options) => {
      const { repair } = await import('../../store/repair.ts');
      await repair(directory, options);
    });
}
