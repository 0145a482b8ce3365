import { setTimeout } from 'node:timers/promises';
import type { Command } from 'commander';
import type { BrokerReport, BrokerSnapshot } from '../../broker/index.ts';
import {
  bytesText,
  countOf,
  durationText,
  firstFindings,
  isSlaveRole,
  percentText,
  rateText,
  sumBy,
  timeText,
} from '../../common/index.ts';
import {
  type Column,
  ExitCode,
  failureLine,
  paint,
  print,
  printJson,
  safeText,
  table,
  untilSignal,
} from '../../server/terminal/index.ts';
import { stdoutClosed } from '../client-side.ts';
import type { Reported } from '../cluster.ts';
import { type Cluster, clusterCommand, grouped, numberColumn, onCluster, wholeSeconds } from './cluster-command.ts';
import { type Ends, wholeNumber } from './frame.ts';
import { lagColumns, lagRows } from './lag.ts';

interface TopOptions {
  interval: number;
  count?: number;
}

/** Switches to the terminal's alternate screen, hides the cursor and turns off line wrapping. */
const ENTER = '\x1b[?1049h\x1b[?25l\x1b[?7l';
const LEAVE = '\x1b[?7h\x1b[?25h\x1b[?1049l';
const CLEAR = '\x1b[H\x1b[J';
const MAX_QUEUES = 50;
const MAX_BUSIEST = 5;
const MAX_LIMITED = 10;
const MAX_FINDINGS = 3;
const MAX_INTERVAL_S = 86_400;

const BROKER: Column<BrokerSnapshot> = {
  title: 'BROKER',
  text: ({ name, replication }) => `${name}/${replication.brokerId}`,
};

export function addTop(program: Command, ends: Ends): void {
  clusterCommand(program, 'top', 'Watch rates, watermarks, the busiest topics and clients, and lag.', {
    notes: 'q or Ctrl-C ends it. Into a pipe it prints once, unless --count says otherwise.',
    failsIf: 'a server did not answer the last time',
    examples: ['gantry top', 'gantry top --json --count 60 > minute.jsonl'],
  })
    .option('--interval <duration>', 'seconds between two updates, like 5s', wholeSeconds, 1)
    .option('--count <n>', 'end after so many updates', wholeNumber)
    .action(onCluster(async (cluster, options: TopOptions) => ends(await top(cluster, options))));
}

async function top(cluster: Cluster, { count, interval }: TopOptions): Promise<number> {
  const { stdout } = process;
  const isLive = stdout.isTTY && !cluster.options.json && count === undefined;
  let reports = await cluster.reports();
  const { signal, leave } = untilQuit(isLive);
  try {
    for (let poll = 1; !signal.aborted; poll++) {
      if (cluster.options.json) {
        printJson(reports);
      } else if (isLive) {
        stdout.write(
          CLEAR +
            screenOf(reports)
              .split('\n', stdout.rows || undefined)
              .join('\n'),
        );
      } else {
        print(`${screenOf(reports)}\n`);
      }
      if (!isLive && poll >= (count ?? 1)) break;
      await setTimeout(1000 * Math.min(interval, MAX_INTERVAL_S), undefined, { signal }).catch(() => {});
      if (!signal.aborted) {
        reports = await cluster.reports().catch((error) => [{ address: 'name server', error: failureLine(error) }]);
      }
    }
  } finally {
    leave();
  }
  return reports.some(({ error }) => error !== undefined) ? ExitCode.FAILED : ExitCode.OK;
}

/** Takes over the terminal if `isLive`. `leave` gives it back. */
function untilQuit(isLive: boolean): { signal: AbortSignal; leave(): void } {
  const quit = new AbortController();
  const leave = (): void => quit.abort();
  void Promise.race([untilSignal(), stdoutClosed()]).then(leave);
  if (isLive) {
    const keys = process.stdin.isTTY ? process.stdin.setRawMode(true) : undefined;
    keys?.on('data', (key) => (key.includes('q') || key.includes('\x03')) && leave());
    process.stdout.write(ENTER);
    quit.signal.addEventListener('abort', () => {
      keys?.setRawMode(false).pause();
      process.stdout.write(LEAVE);
    });
  }
  return { signal: quit.signal, leave };
}

function screenOf(all: readonly Reported[]): string {
  const reports = all.flatMap(({ report }) => report ?? []);
  const brokers = reports.map(({ broker }) => broker);
  const queues = reports
    .filter(({ broker }) => !isSlaveRole(broker.replication.role))
    .flatMap((report) => lagRows(report, true))
    .filter(({ lag }) => lag > 0)
    .sort((a, b) => b.lag - a.lag);
  const head = [`gantry top, ${timeText(Date.now())}`, ...all.flatMap(troublesOf)].join('\n');
  if (brokers.length === 0) return head;
  const lag =
    queues.length === 0 ? 'No group is behind.' : table(queues.slice(0, MAX_QUEUES), lagColumns(true, queues));
  const more =
    queues.length > MAX_QUEUES ? `\n${countOf(queues.length - MAX_QUEUES, 'more queue')} with "gantry lag"` : '';
  return [
    head,
    ratesTable(brokers),
    watermarksTable(brokers),
    ...busiestTables(reports),
    ...quotasTable(brokers),
    `${lag}${more}`,
  ].join('\n\n');
}

function troublesOf({ address, report, error = 'not a Gantry broker' }: Reported): string[] {
  const findings = report?.findings.filter(({ severity }) => severity !== 'note') ?? [{ text: error }];
  return firstFindings<{ text: string }>(findings, MAX_FINDINGS).map(({ text }) =>
    paint('yellow', safeText(`${report?.broker.name ?? address}: ${text}`)),
  );
}

function ratesTable(brokers: readonly BrokerSnapshot[]): string {
  return table(brokers, [
    BROKER,
    numberColumn('IN', ({ rates }) => rates?.messagesIn, rateText),
    numberColumn('OUT', ({ rates }) => rates?.messagesOut, rateText),
    numberColumn('REFUSED', ({ rates }) => rates?.refused, rateText),
    numberColumn('WRITTEN/S', ({ rates }) => rates?.logBytes, bytesText),
    numberColumn('SYNC TIME', ({ rates }) => (rates?.syncs ? rates.syncMs / rates.syncs : undefined), durationText),
    numberColumn('DISK', ({ disk }) => disk?.used, percentText),
    numberColumn('CONNECTIONS', ({ network }) => network.connections),
  ]);
}

/** A topic's rates are summed over all brokers. A client is listed for each of its connections. */
function busiestTables(reports: readonly BrokerReport[]): string[] {
  const parts = reports.flatMap(({ busiest }) => busiest.topics);
  const topics = grouped(parts, ({ topic }) => topic).map((rows) => ({
    name: rows[0].topic,
    rateIn: sumBy(rows, ({ rateIn }) => rateIn),
    rateOut: sumBy(rows, ({ rateOut }) => rateOut),
  }));
  const clients = reports.flatMap(({ broker, busiest }) =>
    busiest.clients.map(({ address, clientId, ...rates }) => ({
      name: `${clientId === undefined ? address : `${clientId} at ${address}`}, on ${BROKER.text(broker)}`,
      ...rates,
    })),
  );
  const tableOf = (title: string, rows: typeof topics, unit: typeof rateText): string[] => {
    const first = rows.sort((a, b) => b.rateIn + b.rateOut - a.rateIn - a.rateOut).slice(0, MAX_BUSIEST);
    const columns: Column<(typeof rows)[number]>[] = [
      { title, text: ({ name }) => name },
      numberColumn('IN', ({ rateIn }) => rateIn, unit),
      numberColumn('OUT', ({ rateOut }) => rateOut, unit),
    ];
    return first.length === 0 ? [] : [table(first, columns)];
  };
  return [
    ...tableOf('BUSIEST TOPIC', topics, rateText),
    ...tableOf('BUSIEST CLIENT', clients, (n) => `${bytesText(n)}/s`),
  ];
}

/** The counts are those of requests. */
function quotasTable(brokers: readonly BrokerSnapshot[]): string[] {
  const rows = brokers.flatMap((broker) =>
    (broker.quotas ?? []).filter(({ isLimited }) => isLimited).map((use) => ({ ...use, broker: BROKER.text(broker) })),
  );
  const columns: Column<(typeof rows)[number]>[] = [
    { title: 'LIMITED BY QUOTA', text: ({ text }) => text },
    { title: 'BROKER', text: ({ broker }) => broker },
    numberColumn('DELAYED', ({ delayed }) => delayed),
    numberColumn('REFUSED', ({ refused }) => refused),
  ];
  return rows.length === 0 ? [] : [table(rows.slice(0, MAX_LIMITED), columns)];
}

function watermarksTable(brokers: readonly BrokerSnapshot[]): string {
  const followers = (['flushed', 'confirmed', 'dispatched', 'indexed'] as const).map((mark) =>
    numberColumn<BrokerSnapshot>(
      mark.toUpperCase(),
      ({ log }) => log.watermarks.wrote - log.watermarks[mark],
      (bytes = 0) => (bytes > 0 ? `-${bytesText(bytes)}` : 'all'),
    ),
  );
  return table(brokers, [BROKER, numberColumn('WROTE', ({ log }) => log.watermarks.wrote), ...followers]);
}
