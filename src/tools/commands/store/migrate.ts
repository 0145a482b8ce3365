import { type Command, Option } from 'commander';
import { clientCommand, helpText } from '../frame.ts';
import { WRITE_HELP, withStoreOptions } from './options.ts';

export function addMigrate(parent: Command): void {
  withStoreOptions(clientCommand(parent, 'migrate', 'Move the queues of a store from files to RocksDB, or back.'))
    .argument('[directory]', 'a stopped store')
    .addOption(new Option('--to <kind>', 'where the queues go').choices(['rocksdb', 'file']).makeOptionMandatory())
    .addOption(
      new Option('-b, --broker <broker>', 'a running broker instead: its name, or host:port').conflicts([
        'configFile',
        'storePathCommitLog',
        'readOnlyCommitLogStorePaths',
        'messageDelayLevel',
      ]),
    )
    .option('--messageDelayLevel <levels>', "the broker's delay levels (default: RocketMQ's)")
    .option('--write', WRITE_HELP)
    .addHelpText(
      'after',
      helpText({
        notes: `A stopped store moves in one run, with its topics, groups and offsets. The new queues are compared with the old
ones first. If the command is interrupted, run it again.

A running broker moves in three steps, with a restart after each. The command waits until older units are copied,
compares both kinds, and prints the settings of the next step. --write saves them in the broker's configuration file.`,
        failsIf: 'the store is in use or corrupt, or switching is not safe',
        examples: [
          'gantry store migrate ~/store -c broker.conf --to rocksdb --write',
          'gantry store migrate -b broker-a --to rocksdb',
        ],
      }),
    )
    .action(async (directory: string | undefined, options) => {
      const { migrate } = await import('../../store/migrate.ts');
      await migrate(directory, options);
    });
}
