import { type Command, Option } from 'commander';
import { type ClusterOptions, durationOption, timeSpan, withTarget } from './cluster-command.ts';
import { clientCommand } from './frame.ts';

export interface DrainOptions {
  yes?: boolean;
  undo?: boolean;
  force?: boolean;
  wait: boolean;
  grace: number;
  timeout?: number;
  ignore?: string[];
}

export function ignoreOption(): Option {
  const option = new Option('--ignore <name>', 'do not wait for this row; may be repeated');
  return option.argParser((one, all: string[] = []) => [...all, one]);
}

export function addDrain(cluster: Command): void {
  const drain = clientCommand(cluster, 'drain', 'Take producers off a broker, and wait until it may go.', {
    notes: 'The broker keeps the drain, also over a restart or a failover. Ctrl-C only ends the waiting.',
    hasOwnTimeout: true,
    failsIf: 'the drain was refused, or has not ended within --timeout',
    examples: [
      'gantry cluster drain -b broker-b',
      'gantry cluster drain -b broker-b --yes --ignore old-group',
      'gantry cluster drain -b broker-b --undo',
    ],
  });
  withTarget(drain)
    .option('--yes', 'begin the drain, or continue waiting for it; without it this is a preview')
    .addOption(new Option('--undo', 'end the drain, so that producers come back').conflicts('yes'))
    .option('--force', 'also if no other broker takes sends for some of its topics')
    .addOption(durationOption('--grace', 'take sends for this long, while clients have old routes', '60s'))
    .addOption(ignoreOption())
    .option('--timeout <duration>', 'wait at most this long; the drain continues', timeSpan)
    .option('--no-wait', 'return as soon as the drain has begun')
    .action(async ({ broker, ...options }: DrainOptions & ClusterOptions & { broker: string }) => {
      // An address stays as it is: it must be that of the master, and needs no name server.
      const { Cluster } = await import('../cluster.ts');
      await Cluster.use(options, async (brokers) => (await import('../drain.ts')).drain(brokers, broker, options));
    });
}
