import type { Command } from 'commander';
import type { ConsumeOptions } from '../consume.ts';
import { clientCommand, type Ends, wholeNumber } from './frame.ts';

export function addConsume(program: Command, ends: Ends): void {
  clientCommand(program, 'consume', 'Print the messages of a topic, one a line.', {
    notes: `It runs until it has printed --count messages, or until you stop it.
If a server does not answer or the topic does not exist yet, it says so and keeps waiting, without a time limit.`,
    failsIf: 'a server refused it before the first message, for lack of permission',
    examples: [
      'gantry consume greetings --group readers --from-start',
      'gantry consume jobs --group workers --from-start --pop',
      'gantry consume orders --group audit --tags "new || paid" --json',
      'gantry consume orders --group one-shot --from-start --count 10',
    ],
    json: 'print whole messages as lines of JSON',
  })
    .usage('<topic> --group <group> [options]')
    .argument('<topic>', 'topic to read')
    .option('--group <group>', 'required: the consumer group, which continues where it stopped')
    .option(
      '--from-start',
      'let a new group begin with the first message; otherwise it begins with the next, unless the whole queue is recent',
    )
    .option('--tags <expression>', 'only messages with these tags: "a || b"')
    .option('--count <n>', 'end after so many messages', wholeNumber)
    .option('--pop', 'take messages from any queue and acknowledge each (pop), instead of rebalancing the queues')
    .action(async (topic: string, options: ConsumeOptions, self: Command) => {
      // The parser could check this, but it would complain of a missing group before it names a misspelt option.
      if (options.group === undefined) self.error("required option '--group <group>' not specified");
      const { consume } = await import('../consume.ts');
      ends(await consume(topic, options));
    });
}
