import type { Command } from 'commander';
import type { BrokerReport, ReplicationState } from '../../broker/index.ts';
import {
  bytesText,
  countOf,
  countText,
  durationText,
  percentText,
  rateText,
  sumBy,
  timeText,
} from '../../common/index.ts';
import { folderFacts } from '../../server/log-folders.ts';
import { ExitCode, facts, paint, print, printJson, safeText } from '../../server/terminal/index.ts';
import type { Reported } from '../cluster.ts';
import { isHealthy } from '../findings.ts';
import { clusterCommand, onCluster } from './cluster-command.ts';
import type { Ends } from './frame.ts';

export function addStatus(program: Command, ends: Ends): void {
  clusterCommand(program, 'status', 'Print the state of each broker.', {
    failsIf: 'a server did not answer',
    examples: ['gantry status', 'gantry status -b 10.0.0.1:10911 --json'],
  }).action(
    onCluster(async (cluster) => {
      const reports = await cluster.reports();
      if (cluster.options.json) printJson(reports);
      else print(reports.map((one) => `${titleOf(one)}\n${statusText(one)}`).join('\n\n'));
      if (reports.some(({ error }) => error !== undefined)) ends(ExitCode.FAILED);
    }),
  );
}

export function titleOf({ address, report }: Reported): string {
  return paint('bold', safeText(report === undefined ? address : `${report.broker.name} at ${address}`));
}

function statusText({ report, table, error }: Reported): string {
  if (report !== undefined) return reportText(report);
  return facts(table === undefined ? [['error', error]] : Object.entries(table).sort());
}

function reportText({ broker, groups, findings }: BrokerReport): string {
  const { disk, log, rates, timer, transactions } = broker;
  const { minimum, wrote, flushed } = log.watermarks;
  const ofUsers = groups.filter(({ isSystem }) => !isSystem);
  const lag = countOf(
    sumBy(ofUsers, (group) => group.lag),
    'message',
  );
  const dead = countOf(
    sumBy(ofUsers, (group) => group.deadLettersWaiting ?? group.deadLetters),
    'dead letter',
  );
  const delayed = countText(sumBy(broker.delayLevels, (level) => level.waiting));
  const connections = countOf(broker.network.connections, 'connection');
  const refusals = Object.entries(broker.refusals).map(([cause, count]) => `${countText(count)} ${cause}`);
  return facts([
    ['health', isHealthy(findings) ? 'healthy' : `${findings[0]!.text} See "gantry doctor".`],
    ['role', `${broker.replication.role} in ${broker.cluster}, up ${durationText(broker.atMs - broker.bootMs)}`],
    ['replication', replicationText(broker.replication)],
    ['traffic', `${rateText(rates?.messagesIn)} in, ${rateText(rates?.messagesOut)} out, ${connections}`],
    ['refused', refusals.join(', ') || undefined],
    ['log', `${bytesText(wrote - minimum)} in ${countOf(log.files, 'file')}, ${log.folder}`],
    ['oldest', log.firstMs === undefined ? undefined : timeText(log.firstMs)],
    ['sync', `${log.flushDiskType}, ${bytesText(Math.max(0, wrote - flushed))} not yet flushed`],
    ['disk', disk && `${percentText(disk.used)} of ${bytesText(disk.totalBytes)} used`],
    ...folderFacts(log.folders),
    ['consumers', `${countOf(ofUsers.length, 'group')}, ${lag} behind, ${dead}`],
    [
      'waiting',
      `${delayed} delayed and ${countText(timer?.waiting)} timed messages, ` +
        `${countOf(transactions.open, 'open transaction')}`,
    ],
  ]);
}

function replicationText({ master, replicas }: ReplicationState): string | undefined {
  if (master !== undefined) return master.connected ? `replicates from ${master.address}` : 'not connected to a master';
  return (
    replicas.map(({ address, behindBytes }) => `${address} is ${bytesText(behindBytes)} behind`).join(', ') || undefined
  );
}
