// These store commands never change the store.

import { type Command, Option } from 'commander';
import { command, wholeNumber } from '../frame.ts';
import { countOption, storeCommand, withMessageOutput, withSelection, withSettings, zeroOrMore } from './options.ts';

export function addReading(parent: Command): void {
  storeCommand(parent, 'inspect', 'Show files, watermarks, topics and groups.', {
    notes: 'It reads the queues, but only the ends of the log. The broker may be running.',
    failsIf: 'it is no store, or a problem was seen',
    examples: ['gantry store inspect ~/store', 'gantry store inspect ~/store --topic orders'],
  })
    .option('-t, --topic <topic>', 'list the queues of this topic')
    .option('--all', 'list every queue and group')
    .action(async (directory: string, options) => (await import('../../store/inspect.ts')).inspect(directory, options));

  storeCommand(parent, 'cat', 'Print messages in the order of the log.', {
    notes:
      'Bodies are decompressed, and purged messages are left out. The broker may be running. Finding nothing is no failure.',
    failsIf: 'something that had to be read is corrupt',
    examples: [
      'gantry store cat ~/store -t orders -q 0 -o 1500 --count 10',
      'gantry store cat ~/store -t orders --key order-17 --json',
      'gantry store cat ~/store --at 361354 --hex',
    ],
    shared: withMessageOutput,
  })
    .addOption(countOption('stop after so many messages').argParser(wholeNumber))
    .option('--at <offset>', 'the record at this physical offset; with --hex also a corrupt one', zeroOrMore)
    .action(async (directory: string, options) => (await import('../../store/messages.ts')).cat(directory, options));

  storeCommand(parent, 'tail', 'Print the newest messages.', {
    notes: 'No consumer group is involved, and no offset changes.',
    failsIf: 'something that had to be read is corrupt',
    examples: ['gantry store tail ~/store', 'gantry store tail ~/store -t orders --follow'],
    shared: withMessageOutput,
  })
    .addOption(countOption('so many messages, at most 100000').argParser(zeroOrMore).default(10))
    .option('-f, --follow', 'continue printing what a running broker stores')
    .action(async (directory: string, options) => (await import('../../store/messages.ts')).tail(directory, options));

  storeCommand(parent, 'grep', 'Print messages whose body contains a text.', {
    notes: 'Compressed bodies are searched too. Finding nothing is no failure.',
    failsIf: 'something that had to be read is corrupt',
    examples: [
      'gantry store grep ~/store "customer 4711" --since 2h',
      'gantry store grep ~/store -E -i "time(d )?out" -t orders',
    ],
    shared: withMessageOutput,
  })
    .argument('<text>', 'what to search for')
    .option('-E, --regexp', 'the text is a regular expression of JavaScript')
    .option('-i, --ignore-case', 'upper and lower case are the same')
    .addOption(countOption('stop after so many messages').argParser(wholeNumber))
    .action(async (directory: string, text: string, options) =>
      (await import('../../store/messages.ts')).grep(directory, text, options),
    );

  storeCommand(parent, 'verify', 'Check every record, and all other files against the log.', {
    notes: `It checks queues, index, timer, pop records, compaction logs and config files, and changes nothing.
While a broker runs, what it is just writing may look corrupt.`,
    failsIf: 'something is corrupt',
    examples: ['gantry store verify ~/store', 'gantry store verify /var/lib/mq -c broker.conf --report report.json'],
    shared: withSettings,
  })
    .option('--report <file>', 'also write the report to this file, as JSON')
    .action(async (directory: string, options) => (await import('../../store/verify.ts')).verify(directory, options));

  storeCommand(parent, 'diff', 'Compare two stores, message by message.', {
    notes: 'Messages are paired by topic, queue and queue offset.',
    failsIf: 'the stores differ, or one is corrupt',
    examples: ['gantry store diff ~/store /backup/store', 'gantry store diff master/store slave/store --strict'],
  })
    .argument('<other>', 'the right store; the first is the left one')
    .option('-t, --topic <topic>', 'only this topic')
    .option('--strict', 'for replicas: also internal topics, places in the log, store times and hosts')
    .addOption(countOption('list at most so many differences; all are counted').argParser(zeroOrMore).default(50))
    .action(async (directory: string, other: string, options) =>
      (await import('../../store/diff.ts')).diff(directory, other, options),
    );

  command(parent, 'compaction', 'List the compaction logs, and check every record of them.', {
    notes: 'The store may be in use; what is written meanwhile may then look unfinished.',
    failsIf: 'something is corrupt',
    examples: ['gantry store compaction ~/store', 'gantry store compaction /var/lib/mq --json'],
  })
    .argument('<directory>', 'the store')
    .action(async (directory: string, options) =>
      (await import('../../store/compaction.ts')).storeCompaction(directory, options.json === true),
    );

  storeCommand(parent, 'export', 'Copy messages to JSON lines or into a new store.', {
    notes: `Deleted topics and the broker's internal ones are left out, unless --topic names one.
So are purged messages, messages that still wait for their time or their commit, and consumer offsets.`,
    failsIf: 'something that had to be read is corrupt',
    examples: [
      'gantry store export ~/store -t orders --since 1d --to orders.jsonl',
      'gantry store export ~/store -t orders --to-store /tmp/orders',
    ],
    shared: withSelection,
  })
    .option('--to <file>', 'write the lines to this new file (default: stdout)')
    .addOption(new Option('--to-store <directory>', 'make a new store there').conflicts('to'))
    .action(async (directory: string, options) =>
      (await import('../../store/copy.ts')).exportStore(directory, options),
    );
}
