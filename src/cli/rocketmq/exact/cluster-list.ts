// Scripts wait with `clusterList` for a name server or a broker, so only the name server has to answer.

import { setTimeout as sleep } from 'node:timers/promises';
import type { RoutedBroker } from '../../../client/index.ts';
import { failureLine, untilSignal } from '../../../server/terminal/index.ts';
import { stdoutClosed, warn } from '../../client-side.ts';
import type { Cluster } from '../../cluster.ts';
import { inHashOrder, printLine } from './java-text.ts';
import { registeredBrokers, type SubCommand, TOOL_TIMEOUT_MS } from './sub-command.ts';

/** The answer to GET_BROKER_RUNTIME_INFO. It is undefined if the broker gave none. */
type Statistics = Readonly<Record<string, string>> | undefined;

interface Row extends RoutedBroker {
  readonly statistics: Statistics;
}

const MAX_INTERVAL_SECONDS = 86_400;
const HOUR_MS = 3_600_000;

export const clusterList: SubCommand = {
  description: 'List the brokers that the name server knows.',
  options: {
    clusterName: { letter: 'c', text: 'only this cluster' },
    interval: { letter: 'i', text: 'repeat the list after so many seconds, without end' },
    moreStats: { letter: 'm', kind: 'switch', text: 'print the totals of yesterday and today' },
  },
  async run(cluster, line) {
    const seconds = line.integer('interval', 0, MAX_INTERVAL_SECONDS);
    const printRows = line.has('moreStats') ? printTotals : printStates;
    const list = async (): Promise<void> => printRows(await rowsOf(cluster, line.text('clusterName')));
    await (seconds === undefined ? list() : repeat(list, seconds * 1000));
  },
};

async function repeat(list: () => Promise<void>, intervalMs: number): Promise<void> {
  const ended = new AbortController();
  void Promise.race([untilSignal(), stdoutClosed()]).then(() => ended.abort());
  while (!ended.signal.aborted) {
    await list();
    await sleep(intervalMs, undefined, { signal: ended.signal }).catch(() => {});
  }
}

async function rowsOf(cluster: Cluster, only: string | undefined): Promise<Row[]> {
  const brokers = (await registeredBrokers(cluster)).filter((broker) => !only || broker.cluster === only);
  if (brokers.length === 0) warn(`the name server knows no broker${only ? ' in that cluster' : ''}`);
  const clusters = inHashOrder(
    Map.groupBy(brokers, (broker) => broker.cluster),
    ([name]) => name,
  );
  const ordered = clusters.flatMap(([, members]) => members);
  return Promise.all(ordered.map(async (broker) => ({ ...broker, statistics: await statisticsOf(cluster, broker) })));
}

async function statisticsOf(cluster: Cluster, { address, brokerName }: RoutedBroker): Promise<Statistics> {
  try {
    return (await cluster.within(TOOL_TIMEOUT_MS).json<{ table: Statistics }>(address, 'GET_BROKER_RUNTIME_INFO'))
      ?.table;
  } catch (error) {
    warn(`the figures of ${brokerName} are unknown: ${failureLine(error)}`);
    return undefined;
  }
}

function printStates(rows: readonly Row[]): void {
  const start = '%-22s  %-22s  %-4s  %-22s %-16s  %16s  %30s  %-22s';
  const titles = '#Cluster Name,#Broker Name,#BID,#Addr,#Version,#InTPS(LOAD),#OutTPS(LOAD),#Timer(Progress)';
  printLine(
    `${start}  %-11s  %-12s  %-8s  %-10s`,
    ...titles.split(','),
    '#PCWait(ms)',
    '#Hour',
    '#SPACE',
    '#ACTIVATED',
  );
  for (const { address, brokerId, brokerName, cluster, statistics } of rows) {
    const text = (name: string, ifMissing = 'null'): string => (statistics ? (statistics[name] ?? ifMissing) : '');
    const number = (name: string): number => Number.parseFloat(text(name)) || 0;
    const rate = (name: string): string => number(name).toFixed(2).padStart(9);
    const load = (pool: string, ifMissing?: string): string =>
      `${text(`${pool}ThreadPoolQueueSize`, ifMissing)},${text(`${pool}ThreadPoolQueueHeadWaitTimeMills`, ifMissing)}ms`;
    const timerBehind = `${number('timerReadBehind')}-${number('timerOffsetBehind')}`;
    const timerWaiting = (number('timerCongestNum') / 10_000).toFixed(1);
    const timerRates = `${number('timerEnqueueTps').toFixed(1)}, ${number('timerDequeueTps').toFixed(1)}`;
    const ageMs = statistics?.['earliestMessageTimeStamp'] ? Date.now() - number('earliestMessageTimeStamp') : 0;
    printLine(
      `${start}  %11s  %-12s  %-8s  %10s`,
      cluster,
      brokerName,
      brokerId,
      address,
      text('brokerVersionDesc'),
      `${rate('putTps')}(${load('send')})`,
      `${rate('getTransferredTps')}(${load('pull')}|${load('ack', 'N')})`,
      `${timerBehind}(${timerWaiting}w, ${timerRates})`,
      text('pageCacheLockTimeMills'),
      (ageMs / HOUR_MS).toFixed(2),
      number('commitLogDiskRatio').toFixed(4),
      text('brokerActive') === 'true',
    );
  }
}

function printTotals(rows: readonly Row[]): void {
  const layout = '%-16s  %-32s %14s %14s %14s %14s';
  printLine(
    layout,
    '#Cluster Name',
    '#Broker Name',
    '#InTotalYest',
    '#OutTotalYest',
    '#InTotalToday',
    '#OutTotalToday',
  );
  for (const { brokerName, cluster, statistics } of rows) {
    const total = (name: string): number => Number(statistics?.[name] ?? 0);
    const yesterday = (kind: string): number => total(`${kind}TodayMorning`) - total(`${kind}YesterdayMorning`);
    const today = (kind: string): number => total(`${kind}TodayNow`) - total(`${kind}TodayMorning`);
    const kinds = ['msgPutTotal', 'msgGetTotal'];
    printLine(layout, cluster, brokerName, ...kinds.map(yesterday), ...kinds.map(today));
  }
}
