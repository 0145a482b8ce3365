import { type Command, InvalidArgumentError, Option } from 'commander';
import type { ProduceOptions } from '../produce.ts';
import { clientCommand, type Ends, timeSpan, wholeNumber } from './frame.ts';

export function addProduce(program: Command, ends: Ends): void {
  clientCommand(program, 'produce', 'Send messages: BODY, a file, or every line of standard input.', {
    notes: `Prints a line for every message: its id, then broker, queue and offset.
After a failure no further line is sent. The error names the lines that failed, and all that were stored are printed.
--messages checks all lines before it sends one. It keeps keys, tag, properties and sharding key, and gives new ids.
The messages of a queue or of a sharding key keep their order. An id for de-duplication needs "gantry topics set TOPIC --deduplication true".`,
    failsIf: 'a message was not stored',
    examples: [
      'gantry produce greetings "hello"',
      'cat orders.jsonl | gantry produce orders --tags new',
      'gantry produce reminders "call back" --delay 30s',
      'gantry produce orders - --sharding-key customer-17 < events.txt',
      'gantry produce orders --file order.json --deduplication-id order-17',
      'gantry produce orders --messages < day.jsonl',
    ],
    json: 'print results as lines of JSON',
  })
    .argument('<topic>', 'topic to send to; a broker creates it if it may')
    .argument('[body]', 'text of one message; - or nothing reads lines')
    .addOption(
      new Option('--file <file>', 'send this file as one message; - is standard input').conflicts([
        'lines',
        'messages',
      ]),
    )
    .addOption(new Option('--lines', 'send each line, even of formatted JSON or binary input').conflicts('messages'))
    .addOption(
      new Option(
        '--messages',
        'read lines of "gantry topics cat --json" from standard input, and send the messages that they describe',
      ).conflicts(['tags', 'keys', 'property', 'shardingKey', 'deduplicationId']),
    )
    .option('--from-line <n>', 'with --messages, go on at this line', wholeNumber)
    .option('--tags <tag>', 'tag by which consumers filter')
    .option('--keys <keys>', 'keys by which messages are found, with blanks between them')
    .option('--property <name=value>', 'property of the message; may be repeated', collect, [])
    .addOption(
      new Option('--delay <duration>', 'deliver after this time, as in 30s or 2h')
        .argParser(timeSpan)
        .conflicts('delayLevel'),
    )
    .option('--delay-level <level>', 'deliver later: 1 is 1 s, 2 is 5 s, ... 18 is 2 h', wholeNumber)
    .option('--sharding-key <key>', 'send all to the queue of this key, so that they keep their order')
    .option('--deduplication-id <id>', 'do not store the message if this id was sent within the last 10 minutes')
    .option('--group <group>', 'producer group', 'PID_gantry_cli')
    .option('--quiet', 'print no results')
    .action(async (topic: string, body: string | undefined, options: ProduceOptions) => {
      const { produce } = await import('../produce.ts');
      ends(await produce(topic, body, options));
    });
}

function collect(value: string, previous: string[]): string[] {
  if (!/^[^=]+=/.test(value)) throw new InvalidArgumentError('It must be NAME=VALUE.');
  return [...previous, value];
}
