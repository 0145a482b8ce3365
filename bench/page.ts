// Writes the table and the plot of docs/internals/performance.md from the record of a run.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { latencyPlot } from './plot.ts';
import type { RunRecord } from './record.ts';
import { spread, type WorkloadResult } from './report.ts';
import type { Figures } from './workloads.ts';

/** Names a figure of a result, and the unit that is printed behind it. */
type Shown = readonly [figure: string, unit: string];

const RATE: Shown = ['sends/s', '/s'];
const CPU: Shown = ['broker CPU µs/msg', ' µs'];
const P99: Shown = ['p99 ms', ' ms'];
const PULLED: Shown = ['pulled msg/s', '/s'];
const DONE: Shown = ['done/s', '/s'];
const JOB: Shown = ['whole job msg/s', '/s'];
const PEER = [RATE, CPU, ['peak own memory MB', ' MB']] as const;
const GROUP = [RATE, ['CPU of all brokers µs/msg', ' µs']] as const;
const FIRST_SEND: Shown = ['first send ms', ' ms'];

/** A line of the table is a heading, or names a result, says what it is, and lists the figures to show. */
const LINES: ReadonlyArray<string | readonly [name: string, what: string, ...Shown[]]> = [
  'The whole job: a burst is stored, and then a new group reads it',
  ['job-1k', '600,000 × 1 KiB', JOB],
  ['job-4k', '300,000 × 4 KiB', JOB],
  ['job-64k', '20,000 × 64 KiB', JOB],
  ['job-4k', '4 KiB: the burst alone', RATE],
  ['job-4k', '4 KiB: reading it; the same beside 1,000 sends/s', PULLED, ['pulled beside sends msg/s', '/s']],
  ['job-3s', 'reading 3 s of sends of 4 KiB', PULLED],
  ['slow-disk', '512 MB and a slow disk: catch-up; p99 at the end of the log meanwhile', PULLED, P99],
  'Sends with keys, and pulls',
  ['64x1', '64 × 1, 1 KiB', RATE, CPU],
  ['1000x1', '1,000 × 1, 1 KiB', RATE, CPU],
  ['1x1', '1 × 1, 1 KiB', RATE, CPU],
  ['4k', '8 × 64, 4 KiB', RATE, CPU],
  ['64k', '8 × 8, 64 KiB', RATE, CPU],
  ['pull-4k', 'pulls of 32 × 4 KiB', PULLED, CPU],
  ['by-key', 'look-ups by key, 8 in flight', ['look-ups/s', '/s'], CPU],
  'Reads that pick their records from a shared log',
  ['shared-log-1-of-20-256', 'a group catches up on 1 of 20 topics, 256 B', DONE, CPU],
  ['shared-log-1-of-20-1024', 'the same with 1 KiB', DONE, CPU],
  ['shared-log-1-of-100-256', 'on 1 of 100, 256 B', DONE, CPU],
  ['shared-log-1-of-5-256', 'on 1 of 5', DONE, CPU],
  ['shared-log-1-of-2-256', 'on 1 of 2', DONE, CPU],
  ['shared-log-pops', 'pops of 1 of 20 topics, with acknowledgements', DONE, CPU],
  ['shared-log-tag', 'messages examined by a tag filter that takes 1 of 20', DONE, CPU],
  ['shared-log-sql', 'the same with an SQL filter', DONE, CPU],
  ['shared-log-key', 'look-ups by key', DONE, CPU],
  ['shared-log-id', 'by id', DONE, CPU],
  ['shared-log-time', 'by time', DONE, CPU],
  ['shared-log-timers', 'timed messages that fall due together', CPU],
  'Many queues, 8 × 64, 256 B with keys',
  ['few-queues', 'sends over 8 queues', RATE, CPU],
  ['many-queues', 'sends over 20,000 queues', RATE, CPU],
  ['few-queues', 'the start after `kill -9`, 8 queues', FIRST_SEND],
  ['many-queues', 'the same with 20,000', FIRST_SEND],
  'A backlog of 20 GB in 100 topics, 16 KiB',
  ['backlog', 'storing it', RATE],
  ['backlog', 'one topic read from disk', ['read msg/s', '/s'], ['MB from disk', ' MB read']],
  [
    'backlog',
    'p99 of 5,000 sends/s: beside that, and alone',
    ['send p99 beside ms', ' ms'],
    ['send p99 alone ms', ' ms'],
  ],
  'What the second core gains, and what it costs',
  ['spare-core-job-4k', 'a burst of 300,000 × 4 KiB', RATE, ['broker CPU µs/send', ' µs']],
  ['spare-core-job-4k', 'reading it', PULLED, ['broker CPU µs/pulled', ' µs']],
  ['spare-core-job-4k', 'the whole job', JOB],
  ['spare-core-64k', '8 × 8, 64 KiB', RATE, CPU],
  'As production runs it: TLS, ACL, three replicas, producers and consumers',
  ['production', '16 × 16, 1 KiB; CPU of all brokers', ...GROUP],
  ['production-bucket', 'the same, and Gantry has a bucket', ...GROUP],
  'What a feature costs the sends, 8 × 64 with keys',
  ['acl-128', 'ACL, 128 B', RATE, CPU],
  ['acl-1024', 'ACL, 1 KiB', RATE, CPU],
  ['tls-128', 'TLS, 128 B', RATE, CPU],
  ['tls-1024', 'TLS, 1 KiB', RATE, CPU],
  ['quota-128', 'a quota that is not reached, 128 B', RATE, CPU],
  ['bucket-1024', 'a bucket on the same disk, 1 KiB', RATE, CPU],
  'Producers and consumers at once',
  ['latency', 'p99 from send to consumer at 5,000/s', P99],
  ['neighbour', 'the same at 1,000/s, beside a flood that a quota limits', P99],
  ['mixed', 'highest rate with an end-to-end p99 below 20 ms', ['rate', '/s']],
  ['mixed-sync', 'the same with SYNC_FLUSH', ['rate', '/s']],
  ['mixed-replica', 'the same with a synchronous slave', ['rate', '/s']],
  ['client-remoting', "Java's remoting client, 64 threads and a push consumer", RATE, CPU],
  ['client-grpc', "Java's gRPC client, the same", RATE, CPU],
  'Beside other brokers',
  ['nats-64x1', '64 × 1, 1 KiB', ...PEER],
  ['nats-128', '8 × 64, 128 B', ...PEER],
  ['nats-4k', '8 × 64, 4 KiB', ...PEER],
  ['kafka-1k', '1 × 64, 1 KiB', ...PEER],
  ['kafka-4k', '1 × 64, 4 KiB', ...PEER],
  ['kafka-batch', '1 × 5, batches of 110 × 128 B', ...PEER],
  ['bullmq', 'jobs of 256 B: 64 adders; then 64 empty handlers', ['added/s', '/s'], ['handled/s', '/s']],
  'Small messages, 128 B',
  ['send', '8 × 64; with p99', RATE, CPU, P99],
  ['send-keys', 'the same with keys', RATE, CPU],
  ['batch', '8 × 8, batches of 32', RATE, CPU],
  ['pull', 'pulls of 32', PULLED, CPU],
  ['pop', 'pop, and acknowledge each', ['popped and acknowledged msg/s', '/s'], CPU],
  ['transactions', 'half message and commit', ['transactions/s', '/s']],
  ['sync-8x64', 'SYNC_FLUSH, 8 × 64', RATE],
  ['sync-1x1', 'SYNC_FLUSH, 1 × 1', RATE],
  'gRPC, 256 B',
  ['grpc-sends', 'sends, 4 × 16; with p99', RATE, ['CPU µs', ' µs'], P99],
  ['grpc-receives', 'receives of 32, a call for each acknowledgement', ['messages/s', '/s']],
  ['grpc-batches', 'the same, acknowledged in one call', ['messages/s', '/s']],
  'Replicas, 8 × 64, 128 B',
  ['replica-sync', 'sends, synchronous slave', RATE],
  ['replica-async', 'sends, asynchronous slave', RATE],
  ['replica-lag', "the slave's lag at 5,000 sends/s, p99", P99],
  ['replica-catch-up', 'catch-up of 1 GB', ['MB/s without senders', ' MB/s']],
  ['failover', "master's kill to first send", FIRST_SEND],
  ['dledger', 'sends, group of three', RATE],
  ['dledger', "leader's kill to first send", ['kill to first send ms', ' ms']],
  'Starts',
  ['start', 'exec to first accepted send; idle memory', FIRST_SEND, ['idle RSS MB', ' MB']],
  ['restart', 'after `kill -9`, 1.7 GB of log', FIRST_SEND],
  ['restart', 'the same, derived files deleted', ['first send ms, derived files deleted', ' ms']],
];

const BETWEEN_MARKS = /(<!-- The table begins\..*-->\n)[\s\S]*(<!-- The table ends\. -->)/;

export function writePage(record: RunRecord, docs: string): void {
  const file = join(docs, 'performance.md');
  const page = readFileSync(file, 'utf8');
  if (!BETWEEN_MARKS.test(page)) throw new Error(`${file} lacks the comments that mark the table`);
  const steps = record.rows.flatMap((row) => row.results).find(({ name }) => name === 'mixed')?.steps;
  if (steps !== undefined) writeFileSync(join(docs, 'latency.svg'), latencyPlot(steps));
  const plot = steps === undefined ? '' : '![End-to-end latency against rate, for Gantry and Java](latency.svg)\n\n';
  const filled = page.replace(BETWEEN_MARKS, (_all, begin, end) => `${begin}\n${pageTable(record)}\n\n${plot}${end}`);
  writeFileSync(file, filled);
}

export function pageTable({ machine, rows }: RunRecord): string {
  const lines = ['| row | what | Java 5.5.0 | Gantry | Gantry ÷ Java | compared with | Gantry ÷ that |'];
  lines.push('|---|---|---:|---:|---:|---:|---:|');
  let heading: string | undefined;
  for (const entry of LINES) {
    if (typeof entry === 'string') {
      heading = `| | **${entry}** | | | | | |`;
      continue;
    }
    const [name, what, ...shown] = entry;
    const row = rows.find(({ results }) => results.some((result) => result.name === name));
    if (row === undefined) continue;
    if (heading !== undefined) lines.push(heading);
    heading = undefined;
    const cells = cellsOf(row.results.find((result) => result.name === name)!, shown);
    lines.push(`| \`${row.name}\` | ${[what, ...cells].join(' | ')} |`);
  }
  const failed = rows.filter(({ error }) => error !== undefined).map(({ name }) => `\`${name}\``);
  const failures = failed.length === 0 ? '' : ` These rows failed: ${failed.join(', ')}.`;
  return `${lines.join('\n')}\n\nMachine: ${machine}.${failures}`;
}

function cellsOf({ java, gantry, others = {} }: WorkloadResult, shown: readonly Shown[]): string[] {
  const median = (rounds: readonly Figures[], figure: string): number | undefined =>
    spread(rounds.flatMap((round) => round[figure] ?? []))?.median;
  const cell = (rounds: readonly Figures[]): string =>
    shown
      .flatMap(([figure, unit]) => {
        const value = median(rounds, figure);
        return value === undefined ? [] : rounded(value, 3) + unit;
      })
      .join(', ');
  const ratios = (rounds: readonly Figures[]): string =>
    shown
      .flatMap(([figure]) => {
        const ours = median(gantry, figure);
        const theirs = median(rounds, figure);
        return ours === undefined || !theirs ? [] : rounded(ours / theirs, 2);
      })
      .join(', ');
  const [label, rounds = []] = Object.entries(others)[0] ?? [];
  return [
    cell(java),
    cell(gantry),
    ratios(java),
    label === undefined ? '' : `${label}: ${cell(rounds)}`,
    ratios(rounds),
  ];
}

function rounded(value: number, digits: number): string {
  return value.toLocaleString('en-US', { maximumSignificantDigits: digits });
}
