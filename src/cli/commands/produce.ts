import { type Command, InvalidArgumentError, Option } from 'commander';
import type { ProduceOptions } from '../produce.ts';
import { clientCommand, type Ends, timeSpan, wholeNumber } from './frame.ts';

export function addProduce(program: Command, ends: Ends): void {
  clientCommand(program, 'produce', 'Send messages: BODY, or every line of standard input.', {
    notes: `Prints a line for every message: its id, then broker, queue and offset.
After a failure no further line is sent. The error names the lines that failed, and all that were stored are printed.`,
    failsIf: 'a message was not stored',
    examples: [
      'gantry produce greetings "hello"',
      'cat orders.jsonl | gantry produce orders --tags new',
      'gantry produce reminders "call back" --delay 30s',
      'gantry produce orders - --sharding-key customer-17 < events.txt',
    ],
    json: 'print results as lines of JSON',
  })
    .argument('<topic>', 'topic to send to; a broker creates it if it may')
    .argument('[body]', 'text of one message; - or nothing reads lines')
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
