import type { Command } from 'commander';
import { helpText } from '../frame.ts';
import { storeCommand, zeroOrMore } from './options.ts';

export function addDiff(parent: Command): void {
  storeCommand(parent, 'diff', 'Compare two stores, message by message.')
    .argument('<other>', 'the right store; the first is the left one')
    .option('-t, --topic <topic>', 'only this topic')
    .option('--strict', 'for replicas: also internal topics, places in the log, store times and hosts')
    .option('-n, --count <n>', 'list at most so many differences; all are counted', zeroOrMore, 50)
    .addHelpText(
      'after',
      helpText({
        notes: 'Messages are paired by topic, queue and queue offset.',
        failsIf: 'the stores differ, or one is corrupt',
        examples: ['gantry store diff ~/store /backup/store', 'gantry store diff master/store slave/store --strict'],
      }),
    )
    .action(async (directory: string, other: string, options) => {
      const { diff } = await import('../../store/diff.ts');
      await diff(directory, other, options);
    });
}
