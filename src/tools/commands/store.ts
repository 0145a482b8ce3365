import type { Command } from 'commander';
import type { StoreVerifyOptions } from '../store-verify.ts';
import { command, type Ends } from './frame.ts';

export function addStore(program: Command, ends: Ends): void {
  const store = command(program, 'store', 'Look at the files of a store, and mend them.');
  for (const name of ['verify', 'repair'] as const) {
    store
      .command(name)
      .description(
        name === 'verify'
          ? 'Hold every record of the log and all that is derived from it against each other: queues, index, timer, compaction logs; nothing is changed.'
          : 'As verify, and move what is damaged of that which is derived to gantry/derived-damaged: the next start builds it again from the log.',
      )
      .argument('<directory>', 'the store; nobody may have it open')
      .option('--storePathCommitLog <directory>', 'where the log lies (default: commitlog in the store)')
      .option('--maxHashSlotNum <n>', 'what index files were made with (default: 5000000)')
      .option('--maxIndexNum <n>', 'what index files were made with (default: 20000000)')
      .option('--messageDelayLevel <levels>', "what delayed messages were taken with (default: RocketMQ's)")
      .option('--timerPrecisionMs <ms>', 'what timers were taken with (default: 1000)')
      .option('--json', 'print JSON')
      .addHelpText(
        'after',
        `
Exit code 1: something is damaged${name === 'repair' ? ' that cannot be built again' : ''}.

Examples:
  gantry store ${name} ~/store
  gantry store ${name} /var/lib/mq --json`,
      )
      .action(async (directory: string, options: StoreVerifyOptions) => {
        const { storeVerify } = await import('../store-verify.ts');
        ends(await storeVerify(directory, options, name === 'repair'));
      });
  }
  store
    .command('compaction')
    .description('List the compaction logs of a store, and check every record of them.')
    .argument('<directory>', 'the store')
    .option('--json', 'print lines of JSON')
    .addHelpText(
      'after',
      `
The store may be in use; what is written meanwhile may then look unfinished. Exit code 1: something is damaged.

Examples:
  gantry store compaction ~/store
  gantry store compaction /var/lib/mq --json`,
    )
    .action(async (directory: string, options: { json?: boolean }) => {
      const { storeCompaction } = await import('../store-compaction.ts');
      ends(storeCompaction(directory, options.json === true));
    });
}
