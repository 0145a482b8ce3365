// These store commands change a store, or make a changed copy of it.

import { type Command, Option } from 'commander';
import { clientCommand, yesOption } from '../frame.ts';
import { pointInTime, storeCommand, withSettings, withStoreOptions } from './options.ts';

export function addChanging(parent: Command): void {
  storeCommand(parent, 'repair', 'Repair a corrupt store. The broker must be stopped.', {
    notes: `With neither --dry-run nor --yes, it only moves corrupt queues, index and timer files to
gantry/derived-damaged, and Gantry's next start builds them again. gantry store undo takes any repair back.`,
    failsIf: 'something is still corrupt',
    examples: ['gantry store repair ~/store --dry-run', 'gantry store repair ~/store --skip-damaged --yes'],
    shared: withSettings,
  })
    .addOption(new Option('--dry-run', 'show the steps, and change nothing').conflicts('yes'))
    .addOption(yesOption('make all steps; Gantry and Java brokers can then start on the store'))
    .option('--skip-damaged', 'replace corrupt records inside the log; their messages are lost')
    .action(async (directory: string, options) => (await import('../../store/repair.ts')).repair(directory, options));

  storeCommand(parent, 'rebuild', 'Build queues, index, timer or consumer offsets from the log.', {
    notes: `The default is --queues --index. New files are built beside the old ones, then swapped.
The broker must be stopped for --yes.`,
    failsIf: 'the log is corrupt, or the store is in use',
    examples: [
      'gantry store rebuild ~/store --yes',
      'gantry store rebuild ~/store --queues --to /tmp/rebuilt',
      'gantry store rebuild ~/store --offsets --reader orders@billing --since 1h --yes',
    ],
    shared: withSettings,
  })
    .option('--queues', 'the queues')
    .option('--index', 'the index of keys')
    .option('--timer', 'timer log and wheel')
    .option('--offsets', 'consumer offsets: saved ones stay, and lost ones are filled in')
    .option('--reader <topic@group...>', 'with --offsets: a group that reads a topic')
    .option('--since <time>', 'with --offsets: where lost ones continue (default: the oldest message)', pointInTime)
    .addOption(new Option('--to <directory>', 'build in this new folder, and only read the store').conflicts('yes'))
    .addOption(yesOption())
    .action(async (directory: string, options) =>
      (await import('../../store/rebuild.ts')).rebuildStore(directory, options),
    );

  storeCommand(parent, 'undo', 'Take back the last change that a store command has made.', {
    notes: 'This works until a broker has used the store. Repeat it to take back earlier changes.',
    failsIf: 'there is nothing that can be undone',
    examples: ['gantry store undo ~/store', 'gantry store undo ~/store --yes'],
  })
    .addOption(yesOption())
    .action(async (directory: string, options) => (await import('../../store/undo.ts')).undo(directory, options));

  storeCommand(parent, 'import', 'Append messages to a stopped store, or make a new one.', {
    notes: 'A line needs "topic" and "body". One bad line refuses the whole import.',
    failsIf: 'the source is not valid, or the store is corrupt or in use',
    examples: ['gantry store import ~/store orders.jsonl', 'gantry store import ~/store /tmp/orders --yes'],
    shared: withSettings,
  })
    .argument('<source>', 'a file of JSON lines, or another store')
    .addOption(yesOption())
    .action(async (directory: string, source: string, options) =>
      (await import('../../store/copy.ts')).importStore(directory, source, options),
    );

  storeCommand(parent, 'append-kept', 'Put the messages of kept files back into the log.', {
    notes: `Run this before a Java broker, or a Gantry that does not know kept files, gets the store.
The broker must be stopped. The preview says which offsets and ids change.`,
    failsIf: 'the store is in use or corrupt, has a bucket, or its disk has no room',
    examples: ['gantry store append-kept ~/store', 'gantry store append-kept ~/store -c broker.conf --yes'],
    shared: withSettings,
  })
    .option('--skip-damaged', 'leave out the corrupt records of kept files; their messages are lost')
    .addOption(yesOption())
    .action(async (directory: string, options) =>
      (await import('../../store/append-kept.ts')).appendKeptFiles(directory, options),
    );

  storeCommand(parent, 'convert', 'Copy a store with its log in the plain or the DLedger layout.', {
    notes: `The broker must be stopped. The original stays as it is, and the copy is compared with it.
Queue offsets and consumers' progress stay. Offset ids of messages change.`,
    failsIf: 'the store is in use or corrupt, or has compacted topics or kept files',
    examples: [
      'gantry store convert ~/store --layout dledger --dLegerSelfId n0 --to ~/store-n0',
      'gantry store convert ~/store-n0 --layout plain --to ~/store-plain',
    ],
    shared: withSettings,
  })
    .requiredOption('--to <directory>', 'the new store; it must not exist yet')
    .addOption(new Option('--layout <layout>', 'of the new log').choices(['plain', 'dledger']).makeOptionMandatory())
    .option('--dLegerSelfId <id>', 'with --layout dledger: the member that gets the store', 'n0')
    .action(async (directory: string, options) => (await import('../../store/convert.ts')).convert(directory, options));

  withStoreOptions(
    clientCommand(parent, 'migrate', 'Migrate the queues of a store from files to RocksDB, or back.', {
      notes: `A stopped store migrates in one run. The new queues are compared with the old ones first.
If the command is interrupted, run it again.

A running broker migrates in three steps, with a restart after each. The command waits until older units are copied,
compares both kinds, and prints the settings of the next step. --yes saves them in the broker's configuration file.`,
      failsIf: 'the store is in use or corrupt, or switching is not safe',
      examples: [
        'gantry store migrate ~/store -c broker.conf --to rocksdb --yes',
        'gantry store migrate -b broker-a --to rocksdb',
      ],
    }),
  )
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
    .addOption(yesOption())
    .action(async (directory: string | undefined, options) =>
      (await import('../../store/migrate.ts')).migrate(directory, options),
    );
}
