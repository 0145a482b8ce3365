import { type Command, Option } from 'commander';
import type { MoveOptions } from '../../client/operations/move/index.ts';
import { usage } from '../../server/terminal/index.ts';
import { type Cluster, durationOption, onCluster, timeSpan } from './cluster-command.ts';
import { ignoreOption } from './cluster-drain.ts';
import { clientCommand } from './frame.ts';

export function addMove(topics: Command): void {
  clientCommand(topics, 'move <topic>', 'Move the producers and consumers of a topic to another broker.', {
    notes: `Either side may be Gantry, RocketMQ 4.9 or RocketMQ 5. The name servers keep a record of the move, and nothing is deleted.
If the command is interrupted, run it again: until it has ended, the target may be write-only.`,
    hasOwnTimeout: true,
    failsIf: 'the move was refused, or has not ended within --timeout',
    examples: [
      'gantry topics move orders --to broker-b',
      'gantry topics move orders --to broker-b --yes --ignore old-group',
      'gantry topics move orders --back --yes',
    ],
  })
    .option('--to <name>', 'the broker that takes the topic over')
    .addOption(
      new Option('--back', 'restore the placement before the last move, also if its target is dead').conflicts([
        'to',
        'from',
      ]),
    )
    .addOption(
      new Option('--finish', 'take the sources of the last move out of the route').conflicts(['to', 'from', 'back']),
    )
    .option('--from <names>', 'the brokers that give it up, with commas (default: all others)', (text) =>
      text.split(','),
    )
    .option('--yes', 'begin or continue the move; without it this is a preview')
    .option('--unordered', 'nobody needs order, so the target may be read at once')
    .option('--force', 'also if the target may refuse clients, a source is away, or a group does not consume')
    .addOption(durationOption('--grace', 'how long clients may keep an old route', '60s'))
    .addOption(ignoreOption())
    .option(
      '--timeout <duration>',
      'wait at most this long for the source, also for groups that have yet to start',
      timeSpan,
    )
    .action(onCluster(move));
}

async function move(cluster: Cluster, topic: string, options: MoveOptions): Promise<void> {
  if (options.to === undefined && !options.back && !options.finish) {
    usage('--to, --back or --finish is needed; see --help');
  }
  await (await import('../move.ts')).moveTopic(cluster, topic, options);
}
