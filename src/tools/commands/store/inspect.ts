import type { Command } from 'commander';
import { helpText } from '../frame.ts';
import { storeCommand } from './options.ts';

export function addInspect(parent: Command): void {
  storeCommand(parent, 'inspect', 'Show files, watermarks, topics and groups.')
    .option('-t, --topic <topic>', 'list the queues of this topic')
    .option('--all', 'list every queue and group')
    .addHelpText(
      'after',
      helpText({
        notes: 'It reads only the ends of files. The broker may be running.',
        failsIf: 'it is no store, or a problem was seen',
        examples: ['gantry store inspect ~/store', 'gantry store inspect ~/store --topic orders'],
      }),
    )
    .action(async (directory: string, options) => {
      const { inspect } = await import('../../store/inspect.ts');
      await inspect(directory, options);
    });
}
