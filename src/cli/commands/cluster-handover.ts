import type { Command } from 'commander';
import { clusterCommand, durationOption, onCluster, timeSpan } from './cluster-command.ts';

export interface HandoverOptions {
  yes?: boolean;
  to?: string;
  allowIncomplete?: boolean;
  hold: number;
  linger: number;
  timeout: number;
  waitForReplicas?: number;
}

export function addHandover(cluster: Command): void {
  clusterCommand(cluster, 'handover', 'Hand the master role over to a slave without a failed send.', {
    notes: `The master holds requests for a moment, and then forwards them for clients that have an old route. When the
command ends with 0, the broker may be stopped, unless it says that the group still needs it; --wait-for-replicas makes
that an error. On a slave there is nothing to do, which counts as done.`,
    hasOwnTimeout: true,
    failsIf: 'the master has not handed over, clients still send to the former one, or --wait-for-replicas has run out',
    examples: ['gantry cluster handover -b broker-a', 'gantry cluster handover -b 127.0.0.1:10911 --yes'],
  })
    .option('--yes', 'hand over; without it this is a preview')
    .option('--to <replica>', 'the id or host:port of the successor (default: the first that is in sync)')
    .option('--allow-incomplete', 'accept a successor that lacks old messages, which consumers then skip')
    .addOption(durationOption('--hold', 'abort if the successor has not caught up in this time', '1500ms'))
    .addOption(durationOption('--linger', 'wait this long afterwards, until old routes have expired', '35s'))
    .addOption(durationOption('--timeout', 'wait this long for a successor, and again for late senders', '30s'))
    .option(
      '--wait-for-replicas <duration>',
      'wait up to this long while the group would take no sends without this broker',
      timeSpan,
    )
    .action(
      onCluster(async (brokers, options: HandoverOptions) =>
        (await import('../handover.ts')).handOver(brokers, options),
      ),
    );
}
