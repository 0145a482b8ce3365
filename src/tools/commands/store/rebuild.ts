import { type Command, Option } from 'commander';
import { helpText } from '../frame.ts';
import { pointInTime, storeCommand, WRITE_HELP, withSettings } from './options.ts';

export function addRebuild(parent: Command): void {
  withSettings(storeCommand(parent, 'rebuild', 'Build queues, index, timer or consumer offsets from the log.'))
    .option('--queues', 'the queues')
    .option('--index', 'the index of keys')
    .option('--timer', 'timer log and wheel')
    .option('--offsets', 'consumer offsets: saved ones stay, and lost ones are filled in')
    .option('--reader <topic@group...>', 'with --offsets: a group that reads a topic')
    .option('--since <time>', 'with --offsets: where lost ones continue (default: the oldest message)', pointInTime)
    .addOption(new Option('--to <directory>', 'build in this new folder, and only read the store').conflicts('write'))
    .option('--write', WRITE_HELP)
    .addHelpText(
      'after',
      helpText({
        notes: `The default is --queues --index. New files are built beside the old ones, then swapped.
The broker must be stopped for --write.`,
        failsIf: 'the log is corrupt, or the store is in use',
        examples: [
          'gantry store rebuild ~/store --write',
          'gantry store rebuild ~/store --queues --to /tmp/rebuilt',
          'gantry store rebuild ~/store --offsets --reader orders@billing --since 1h --write',
        ],
      }),
    )
    .action(async (directory: string, options) => {
      const { rebuildStore } = await import('../../store/rebuild.ts');
      await rebuildStore(directory, options);
    });
}
