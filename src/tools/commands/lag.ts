import type { Command } from 'commander';
import type { BrokerReport } from '../../broker/index.ts';
import { durationText } from '../../common/index.ts';
import type { Column } from '../output/index.ts';
import { type Cluster, clusterCommand, figure, grouped, onCluster, printRows, sumOf } from './cluster-command.ts';
import { BUILT_IN_GROUP } from './groups.ts';

export interface LagRow {
  readonly group: string;
  readonly topic: string;
  readonly broker?: string;
  readonly queueId?: number;
  readonly lag: number;
  readonly inFlight: number;
  readonly lagMs: number | undefined;
}

/** A queue in the answer to GET_CONSUME_STATS. */
export type QueueProgress = Record<'brokerOffset' | 'consumerOffset' | 'pullOffset', number>;

const LATE_MS = 60_000;

export function addLag(program: Command): void {
  clusterCommand(program, 'lag', 'Print how far consumer groups are behind, the worst first.', {
    notes: 'Lag includes messages in flight, and those that a filter will skip. Java brokers tell no age.',
    examples: ['gantry lag', 'gantry lag billing --topic orders'],
  })
    .argument('[group]', 'print each queue of this group')
    .option('--topic <topic>', 'only this topic')
    .action(onCluster(lag));
}

async function lag(cluster: Cluster, group: string | undefined, { topic }: { topic?: string }): Promise<void> {
  const byQueue = group !== undefined;
  if (byQueue) await cluster.mastersOf(group);
  if (topic !== undefined) await cluster.queues(topic);
  const all = await cluster.fromMasters(async (address) => {
    const { report } = await cluster.report(address, group);
    return report === undefined ? rowsOfJava(cluster, address, group) : lagRows(report, byQueue);
  });
  const chosen = all.filter((row) =>
    topic === undefined ? row.lag > 0 || !row.topic.startsWith('%RETRY%') : row.topic === topic,
  );
  const rows = byQueue ? chosen : grouped(chosen, (row) => `${row.group} ${row.topic}`).map(total);
  printRows(
    cluster,
    rows.sort((a, b) => b.lag - a.lag),
    'Nothing has been consumed yet.',
    lagColumns(byQueue),
  );
}

export function lagRows({ broker, groups }: BrokerReport, byQueue: boolean): LagRow[] {
  return groups
    .filter(({ isSystem }) => !isSystem)
    .flatMap(({ group, topics }) =>
      topics.flatMap(({ topic, queues, lag, inFlight, lagMs }) => {
        const parts = byQueue && queues.length > 0 ? queues : [{ lag, inFlight, lagMs }];
        return parts.map((part) => ({ group, topic, broker: broker.name, ...part }));
      }),
    );
}

async function rowsOfJava(cluster: Cluster, address: string, only: string | undefined): Promise<LagRow[]> {
  const groups = only === undefined ? [...(await cluster.groups(address)).keys()] : [only];
  const rows: LagRow[] = [];
  for (const group of groups.filter((name) => !BUILT_IN_GROUP.test(name))) {
    const queues = await cluster.offsetTable<QueueProgress>(address, 'GET_CONSUME_STATS', { consumerGroup: group });
    for (const [{ topic, brokerName: broker, queueId }, { brokerOffset, consumerOffset, pullOffset = 0 }] of queues) {
      const lag = Math.max(0, brokerOffset - consumerOffset);
      const inFlight = Math.max(0, pullOffset - consumerOffset);
      rows.push({ group, topic, broker, queueId, lag, inFlight, lagMs: undefined });
    }
  }
  return rows;
}

function total(rows: [LagRow, ...LagRow[]]): LagRow {
  const [{ group, topic }] = rows;
  const ages = rows.flatMap(({ lagMs }) => lagMs ?? []);
  return {
    group,
    topic,
    lag: sumOf(rows, (row) => row.lag),
    inFlight: sumOf(rows, (row) => row.inFlight),
    lagMs: ages.length === 0 ? undefined : Math.max(...ages),
  };
}

export function lagColumns(byQueue: boolean): Column<LagRow>[] {
  const place: Column<LagRow>[] = [
    { title: 'BROKER', text: (row) => row.broker ?? '' },
    figure('QUEUE', (row) => row.queueId),
  ];
  return [
    { title: 'GROUP', text: (row) => row.group },
    { title: 'TOPIC', text: (row) => row.topic },
    ...(byQueue ? place : []),
    figure('LAG', (row) => row.lag),
    figure('IN FLIGHT', (row) => row.inFlight),
    {
      ...figure('AGE', (row) => row.lagMs, durationText),
      style: ({ lagMs = 0 }) => (lagMs >= LATE_MS ? 'yellow' : undefined),
    },
  ];
}
