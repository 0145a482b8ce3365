import type { Command } from 'commander';
import { helpText } from '../frame.ts';
import { storeCommand, WRITE_HELP } from './options.ts';

export function addUndo(parent: Command): void {
  storeCommand(parent, 'undo', 'Take back the last repair, rebuild or import.')
    .option('--write', WRITE_HELP)
    .addHelpText(
      'after',
      helpText({
        notes: 'This works until a broker has used the store. Repeat it to take back earlier changes.',
        failsIf: 'there is nothing that can be undone',
        examples: ['gantry store undo ~/store', 'gantry store undo ~/store --write'],
      }),
    )
    .action(async (directory: string, options) => {
      const { undo } = await import('../../store/undo.ts');
      await undo(directory, options);
    });
}
