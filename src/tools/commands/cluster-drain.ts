import { type Command, Option } from 'commander';
import { onCluster } from './cluster-command.ts';
import { clientCommand, helpText } from './frame.ts';
import { timeSpan } from './store/options.ts';

export interface DrainOptions {
  yes?: boolean;
  undo?: boolean;
  force?: boolean;
  wait: boolean;
  grace: number;
  timeout?: number;
  ignore?: string[];
}

export function addDrain(cluster: Command): void {
  clientCommand(
    cluster,
    'drain',
    'Move producers off a broker, and wait until it may go. Without --yes it is a preview.',
  )
    .argument('<broker>', 'its name, or the host:port of its master')
    .option('--yes', 'begin the drain, or continue waiting for it')
    .addOption(new Option('--undo', 'end the drain, so that producers come back').conflicts('yes'))
    .option('--force', 'also if no other broker takes sends for some of its topics')
    .addOption(
      new Option('--grace <time>', 'take sends for this long, while clients have old routes')
        .argParser(timeSpan)
        .default(60_000, '60s'),
    )
    .option('--ignore <name>', 'do not wait for this row; may be repeated', (name, names: string[] = []) => [
      ...names,
      name,
    ])
    .option('--timeout <time>', 'wait at most this long; the drain continues', timeSpan)
    .option('--no-wait', 'return as soon as the drain has begun')
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      helpText({
        notes: 'The broker keeps the drain, also over a restart or a failover. Ctrl-C only ends the waiting.',
        failsIf: 'the drain was refused, or has not ended within --timeout',
        examples: [
          'gantry cluster drain broker-b',
          'gantry cluster drain broker-b --yes --ignore old-group',
          'gantry cluster drain broker-b --undo',
        ],
      }),
    )
    .action(
      onCluster(async (brokers, broker: string, options: DrainOptions) =>
        (await import('../drain.ts')).drain(brokers, broker, options),
      ),
    );
}
