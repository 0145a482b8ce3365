import { type Command, Option } from 'commander';
import type { ConsumeOptions } from '../consume.ts';
import { clientCommand, type Ends, wholeNumber } from './frame.ts';

export function addConsume(program: Command, ends: Ends): void {
  clientCommand(program, 'consume', 'Print the messages of a topic, one a line.', {
    notes: `It runs until it has printed --count messages, or until you stop it.
Without --group it only looks: it saves no position, and the broker keeps no message for it.
A group stays after the command, and the broker keeps its unread messages until "gantry groups delete".
With --pop, a broker gives a new group all of a queue whose first message is recent, even with --from-now.
If a server does not answer or the topic does not exist yet, it says so and keeps waiting, without a time limit.`,
    failsIf: 'a server refused it before the first message, for lack of permission',
    examples: [
      'gantry consume greetings',
      'gantry consume orders --from-now --count 10',
      'gantry consume jobs --group workers --pop',
      'gantry consume orders --group audit --tags "new || paid" --json',
    ],
    json: 'print whole messages as lines of JSON',
  })
    .usage('<topic> [options]')
    .argument('<topic>', 'topic to read')
    .option('--group <group>', 'read as this consumer group, which continues where it stopped')
    .option('--from-start', 'begin with the first message, unless the group has a position (the default)')
    .addOption(
      new Option('--from-now', 'begin with the next message, unless the group has a position').conflicts('fromStart'),
    )
    .option('--tags <expression>', 'only messages with these tags: "a || b"')
    .option('--count <n>', 'end after so many messages', wholeNumber)
    .option('--pop', 'take messages from any queue and acknowledge each (pop), instead of rebalancing the queues')
    .action(async (topic: string, options: ConsumeOptions, self: Command) => {
      if (options.pop === true && options.group === undefined) self.error("--pop needs '--group <group>'");
      const { consume } = await import('../consume.ts');
      ends(await consume(topic, options));
    });
}
