import type { Command } from 'commander';
import type { GroupSnapshot } from '../../broker/index.ts';
import { durationText, oldestMs, sumBy } from '../../common/index.ts';
import { isRetryTopic } from '../../protocol/index.ts';
import type { Column } from '../../server/terminal/index.ts';
import { CommandFailure, failureLine } from '../../server/terminal/index.ts';
import { warn } from '../client-side.ts';
import { type Cluster, clusterCommand, grouped, numberColumn, onCluster, printRows } from './cluster-command.ts';

export interface LagRow {
  readonly group: string;
  readonly topic: string;
  /** It is set for jobs of `topic` that have moved to this retry topic. `queueId` is then one of its queues. */
  readonly retryTopic?: string;
  /** The statistics may lack jobs that run or wait for a retry. */
  readonly isUnknown?: boolean;
  /** The group's filter was applied only to a sample of the messages. */
  readonly isEstimate?: boolean;
  /** A broker is down or did not answer, so its queues are missing from the rows and from their totals. */
  readonly isIncomplete?: boolean;
  readonly broker?: string;
  readonly queueId?: number;
  readonly lag: number;
  readonly inFlight: number;
  readonly retrying: number;
  readonly lagMs: number | undefined;
  readonly retryingMs?: number | undefined;
  /** Names the quota that is slowing the group. */
  readonly quota?: string | undefined;
}

const LATE_MS = 60_000;
const IF_RETIRED = 'If it was retired, the name servers forget it after a day, or at their restart';

export function addLag(program: Command): void {
  clusterCommand(program, 'lag', 'Print how far consumer groups are behind.', {
    notes:
      'Rows are sorted by lag, the largest first. With a group, the retry queues of pops follow all other rows, even if their lag is larger. Lag includes messages in flight, and leaves out those that a filter rejects. RETRYING counts failed messages that wait for their next attempt. A popped message counts under its own topic, also in a retry queue. Java brokers count rejected messages too, and tell neither age nor retries.',
    examples: ['gantry lag', 'gantry lag billing --topic orders'],
  })
    .argument('[group]', 'print each queue of this group')
    .option('--topic <topic>', 'only this topic')
    .action(onCluster(lag));
}

async function lag(cluster: Cluster, group: string | undefined, { topic }: { topic?: string }): Promise<void> {
  const { movedTopics } = await import('../../client/index.ts');
  const { clusterLag, PROMPT_MS, promptReport } = await import('../../monitoring/survey/index.ts');
  const byQueue = group !== undefined;
  const { down, serving: chosenBrokers } = await brokersToCount(cluster);
  const asked = await Promise.allSettled(
    chosenBrokers.map(async (broker) => ({ ...broker, ...(await promptReport(cluster, broker.address, group)) })),
  );
  const answered = asked.flatMap((one) => (one.status === 'fulfilled' ? one.value : []));
  const [failure] = asked.filter((one) => one.status === 'rejected');
  if (answered.length === 0) throw failure!.reason;
  const silent = chosenBrokers.filter((_, i) => asked[i]!.status === 'rejected').map(({ brokerName }) => brokerName);
  const gaps = down.map((name) => `the lag on ${name} is unknown: it is down. ${IF_RETIRED}`);
  if (failure !== undefined) gaps.push(`the lag on ${silent.join(', ')} is unknown: ${failureLine(failure.reason)}`);
  const incomplete = gaps.length === 0 ? undefined : new CommandFailure(gaps.join(' | '));
  const brokers = await clusterLag(cluster, answered, Date.now(), group);
  if (byQueue && brokers.every(({ groups }) => groups.length === 0)) {
    throw incomplete ?? new CommandFailure(`there is no group ${group}; see "gantry groups"`);
  }
  if (topic !== undefined) {
    const queues = await Promise.all(brokers.map(({ address }) => cluster.queuesAt(address, topic)));
    if (queues.flat().length === 0)
      throw incomplete ?? new CommandFailure(`there is no topic ${topic}; see "gantry topics"`);
  }
  for (const { brokerName, groups } of brokers) {
    if (groups.some((one) => one.hasUncountedJobs)) {
      warn(`${brokerName} has not counted the jobs that run or wait for a retry, so their lag is unknown`);
    } else if (groups.some((one) => one.hasUncountedRetries)) {
      warn(`${brokerName} is still counting its delayed messages, so RETRYING may be too low`);
    }
  }
  const all = brokers.flatMap(({ brokerName, groups }) => lagRows({ broker: { name: brokerName }, groups }, byQueue));
  const chosen = all.flatMap((row) => {
    const storedIn = row.retryTopic ?? row.topic;
    if (storedIn === topic) return { ...row, topic };
    const isWorthShowing = row.lag + row.retrying > 0 || !isRetryTopic(storedIn);
    return isWorthShowing && row.topic === (topic ?? row.topic) ? row : [];
  });
  const moved = brokers.map(async ({ brokerName, address }) => {
    const behind = chosen.filter((row) => row.broker === brokerName && row.lag > 0).map((row) => row.topic);
    if (behind.length === 0) return [];
    const topics = await movedTopics(cluster.within(PROMPT_MS), address).catch(() => undefined);
    return behind.filter((name) => topics?.has(name));
  });
  for (const name of new Set((await Promise.all(moved)).flat())) {
    const text = `a queue of the static topic ${name} has moved, so its lag may be too high: messages on the former broker can count although the group has passed them; "gantry lag GROUP" shows each broker`;
    warn(text);
  }
  const rows = (byQueue ? chosen : totalsByTopic(chosen)).map((row) => ({
    ...row,
    ...(incomplete && { isIncomplete: true }),
  }));
  const ifNone = `Nothing has been consumed yet${incomplete ? ' on the brokers that have answered' : ''}.`;
  printRows(cluster, rows.sort(inPrintedOrder), ifNone, lagColumns(byQueue, rows));
  if (incomplete !== undefined) throw incomplete;
}

/** Retry queues come last, so that a script which looks for a topic and a queue id finds the topic's own queue first. */
function inPrintedOrder(a: LagRow, b: LagRow): number {
  return Number(a.retryTopic !== undefined) - Number(b.retryTopic !== undefined) || b.lag - a.lag;
}

/** Chooses one broker of each name, and warns if that is a slave. `down` has the names of which no broker runs. */
async function brokersToCount(
  cluster: Cluster,
): Promise<{ down: string[]; serving: Array<{ brokerName: string; address: string }> }> {
  const { servingBrokers, withoutMaster } = await import('../../client/index.ts');
  const { PROMPT_MS } = await import('../../monitoring/survey/index.ts');
  const address = cluster.onlyAddress;
  if (address !== undefined) {
    const brokerName = (await cluster.within(PROMPT_MS).settings(address)).get('brokerName') ?? address;
    return { down: [], serving: [{ brokerName, address }] };
  }
  const routes = await cluster.routes(PROMPT_MS);
  const serving = servingBrokers(routes.brokers);
  if (serving.length === 0) throw cluster.noneKnown('master');
  const down: string[] = [];
  for (const name of withoutMaster(routes)) {
    if (serving.some(({ brokerName }) => brokerName === name))
      warn(`${name} has no master, so its figures are a slave's`);
    else down.push(name);
  }
  return { down, serving };
}

export function lagRows(
  { broker, groups }: { broker: { name: string }; groups: readonly GroupSnapshot[] },
  byQueue: boolean,
): LagRow[] {
  return groups
    .filter(({ isSystem }) => !isSystem)
    .flatMap(({ group, hasUncountedJobs, topics }) =>
      topics.flatMap(
        ({ topic, retryOf, queues, lag, inFlight, retrying = 0, lagMs, retryingMs, quota, isEstimate }) => {
          const parts =
            byQueue && queues.length > 0
              ? queues
              : [{ lag, inFlight, retrying, lagMs, retryingMs, ...(isEstimate && { isEstimate }) }];
          return parts.map((part) => ({
            group,
            topic: retryOf ?? topic,
            ...(retryOf !== undefined && { retryTopic: topic }),
            ...(hasUncountedJobs && { isUnknown: true }),
            broker: broker.name,
            ...part,
            retrying: part.retrying ?? 0,
            ...(quota && { quota }),
          }));
        },
      ),
    );
}

export function totalsByTopic(rows: LagRow[]): LagRow[] {
  return grouped(rows, (row) => `${row.group} ${row.topic}`).map(total);
}

function total(rows: [LagRow, ...LagRow[]]): LagRow {
  const [{ group, topic }] = rows;
  const ages = rows.flatMap(({ lagMs }) => lagMs ?? []);
  const retryAges = rows.flatMap(({ retryingMs }) => retryingMs ?? []);
  const quota = rows.find((row) => row.quota !== undefined)?.quota;
  return {
    group,
    topic,
    ...(rows.some((row) => row.isUnknown) && { isUnknown: true }),
    ...(rows.some((row) => row.isEstimate) && { isEstimate: true }),
    lag: sumBy(rows, (row) => row.lag),
    inFlight: sumBy(rows, (row) => row.inFlight),
    retrying: sumBy(rows, (row) => row.retrying),
    lagMs: ages.length === 0 ? undefined : Math.max(...ages),
    ...(retryAges.length > 0 && { retryingMs: Math.max(...retryAges) }),
    ...(quota && { quota }),
  };
}

export function lagColumns(byQueue: boolean, rows: readonly LagRow[] = []): Column<LagRow>[] {
  const quota: Column<LagRow> = { title: 'LIMITED BY QUOTA', text: (row) => row.quota ?? '' };
  const queue = numberColumn<LagRow>('QUEUE', (row) => row.queueId);
  const place: Column<LagRow>[] = [
    { title: 'BROKER', text: (row) => row.broker ?? '' },
    { ...queue, text: (row) => (row.retryTopic === undefined ? '' : 'retry-') + queue.text(row) },
  ];
  const lag = numberColumn<LagRow>('LAG', (row) => row.lag);
  const lagText = (row: LagRow): string =>
    `${row.isEstimate ? '~' : ''}${lag.text(row)}${row.isIncomplete && !byQueue ? '+' : ''}`;
  return [
    { title: 'GROUP', text: (row) => row.group },
    { title: 'TOPIC', text: (row) => row.topic },
    ...(byQueue ? place : []),
    { ...lag, text: (row) => (row.isUnknown ? 'unknown' : lagText(row)) },
    numberColumn('IN FLIGHT', (row) => row.inFlight),
    numberColumn('RETRYING', (row) => row.retrying),
    {
      ...numberColumn('AGE', oldestMs, durationText),
      style: ({ lagMs = 0 }) => (lagMs >= LATE_MS ? 'yellow' : undefined),
    },
    ...(rows.some((row) => row.quota !== undefined) ? [quota] : []),
  ];
}
