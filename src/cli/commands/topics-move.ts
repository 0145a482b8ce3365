import type { Command } from 'commander';
import type { MoveOptions } from '../move/plan.ts';
import { type Cluster, durationOption, onCluster, timeSpan } from './cluster-command.ts';
import { ignoreOption } from './cluster-drain.ts';
import { clientCommand } from './frame.ts';

export function addMove(topics: Command): void {
  clientCommand(topics, 'move <topic>', 'Move the producers and consumers of a topic to another broker.', {
    notes: `Either side may be Gantry, RocketMQ 4.9 or RocketMQ 5. The source stays readable, and nothing is deleted.
If the command is interrupted, run it again: until it has ended, the target may be write-only.`,
    hasOwnTimeout: true,
    failsIf: 'the move was refused, or has not ended within --timeout',
    examples: [
      'gantry topics move orders --to broker-b',
      'gantry topics move orders --to broker-b --yes --ignore old-group',
    ],
  })
    .requiredOption('--to <name>', 'the broker that takes the topic over')
    .option('--from <names>', 'the brokers that give it up, with commas (default: all others)', (text) =>
      text.split(','),
    )
    .option('--yes', 'begin or continue the move; without it this is a preview')
    .option('--unordered', 'nobody needs order, so the target may be read at once')
    .option('--force', 'also if the target may refuse clients, or a source is away')
    .addOption(durationOption('--grace', 'how long clients may keep an old route', '60s'))
    .addOption(ignoreOption())
    .option('--timeout <duration>', 'wait at most this long for the source', timeSpan)
    .action(onCluster(move));
}

async function move(cluster: Cluster, topic: string, options: MoveOptions): Promise<void> {
  await (await import('../move/move.ts')).moveTopic(cluster, topic, options);
}
