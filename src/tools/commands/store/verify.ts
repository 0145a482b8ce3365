import type { Command } from 'commander';
import { helpText } from '../frame.ts';
import { storeCommand, withSettings } from './options.ts';

export function addVerify(parent: Command): void {
  withSettings(storeCommand(parent, 'verify', 'Check every record, and all other files against the log.'))
    .option('--report <file>', 'also write the report to this file, as JSON')
    .addHelpText(
      'after',
      helpText({
        notes: `It checks queues, index, timer, pop records, compaction logs and config files, and changes nothing.
While a broker runs, what it is just writing may look corrupt.`,
        failsIf: 'something is corrupt',
        examples: [
          'gantry store verify ~/store',
          'gantry store verify /var/lib/mq -c broker.conf --report report.json',
        ],
      }),
    )
    .action(async (directory: string, options) => {
      const { verify } = await import('../../store/verify.ts');
      await verify(directory, options);
    });
}
