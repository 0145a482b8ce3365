// Writes the table and the plot of docs/reference/performance.md from the record of a run.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Figures } from '../throughput/workloads.ts';
import { latencyPlot } from './plot.ts';
import type { RunRecord } from './record.ts';
import { spread, type WorkloadResult } from './report.ts';

interface Shown {
  readonly figure: string;
  readonly unit: string;
}

const RATE: Shown = { figure: 'sends/s', unit: '/s' };
const DONE: Shown = { figure: 'done/s', unit: '/s' };
const CPU: Shown = { figure: 'broker CPU µs/msg', unit: ' µs' };
const MEDIAN: Shown = { figure: 'p50 ms', unit: ' ms' };
const P99: Shown = { figure: 'p99 ms', unit: ' ms' };
const FIRST_SEND: Shown = { figure: 'first send ms', unit: ' ms' };

/** A line names a result, says what it is, and which figure it shows. */
const LINES: ReadonlyArray<readonly [name: string, what: string, Shown]> = [
  ['day', '**An ordinary day:** CPU time for a message at 1,000/s', CPU],
  ['day', '**An ordinary day:** p99 from send to consumer at 1,000/s', P99],
  ['day', '**An ordinary day:** highest rate with a p99 below 50 ms', { figure: 'highest rate/s', unit: '/s' }],
  ['stock-remoting', "**RocketMQ's remoting client:** CPU time for a message at 1,000/s", CPU],
  ['stock-remoting', "**RocketMQ's remoting client:** median from send to consumer", MEDIAN],
  ['stock-remoting', "**RocketMQ's remoting client:** p99 from send to consumer", P99],
  ['stock-grpc', "**RocketMQ's gRPC client:** CPU time for a message at 1,000/s", CPU],
  ['stock-grpc', "**RocketMQ's gRPC client:** median from send to consumer", MEDIAN],
  ['stock-grpc', "**RocketMQ's gRPC client:** p99 from send to consumer", P99],
  ['1x1', '1 synchronous producer, 1 KiB', RATE],
  ['slow-sync', '1 synchronous producer, if a sync takes 10 ms', RATE],
  ['8x1', '8 synchronous producers, 1 KiB', RATE],
  ['64x1', '64 synchronous producers, 1 KiB', RATE],
  ['8x64', '512 sends in flight, 1 KiB', RATE],
  ['grpc-sends', 'Sends over gRPC, 256 B', RATE],
  ['grpc-receives', 'Receives over gRPC, with their acknowledgements', { figure: 'messages/s', unit: '/s' }],
  ['job-4k', 'A burst of 4 KiB is stored, and then read', { figure: 'whole job msg/s', unit: '/s' }],
  ['shared-log-1-of-5-256', 'A group catches up on 1 of 5 topics, 256 B', DONE],
  ['shared-log-1-of-20-256', 'A group catches up on 1 of 20 topics, 256 B', DONE],
  ['shared-log-1-of-100-256', 'A group catches up on 1 of 100 topics, 256 B', DONE],
  ['shared-log-tag', 'Messages examined by a tag filter', DONE],
  ['shared-log-sql', 'Messages examined by an SQL filter', DONE],
  ['shared-log-key', 'Look-ups by key', DONE],
  ['shared-log-time', 'Look-ups by time', DONE],
  ['production', 'Sends with TLS, ACL, three replicas and consumers, 1 KiB', RATE],
  ['many-queues', 'Sends over 20,000 queues, 256 B', RATE],
  ['many-queues', 'The start after `kill -9` under that load', FIRST_SEND],
  ['start', 'The start of an empty broker', FIRST_SEND],
  ['start', 'Memory when idle', { figure: 'idle RSS MB', unit: ' MB' }],
];

const BETWEEN_MARKS = /(<!-- The table begins\..*-->\n)[\s\S]*(<!-- The table ends\. -->)/;

export function writePage(record: RunRecord, docs: string): void {
  const file = join(docs, 'performance.md');
  const page = readFileSync(file, 'utf8');
  if (!BETWEEN_MARKS.test(page)) throw new Error(`${file} lacks the comments that mark the table`);
  const steps = record.rows.flatMap((row) => row.results).find(({ name }) => name === 'day')?.steps;
  if (steps !== undefined) writeFileSync(join(docs, 'latency.svg'), latencyPlot(steps));
  const plot = steps === undefined ? '' : '![End-to-end latency against rate, for Gantry and Java](latency.svg)\n\n';
  const filled = page.replace(BETWEEN_MARKS, (_all, begin, end) => `${begin}\n${pageTable(record)}\n\n${plot}${end}`);
  writeFileSync(file, filled);
}

export function pageTable({ machine, rows }: RunRecord): string {
  const lines = [
    '| row | what | Java 5.5.0 | Gantry | Gantry ÷ Java | for comparison |',
    '|---|---|---:|---:|---:|---:|',
  ];
  for (const [name, what, shown] of LINES) {
    for (const row of rows) {
      const result = row.results.find((one) => one.name === name);
      if (result !== undefined) lines.push(`| \`${row.name}\` | ${[what, ...cellsOf(result, shown)].join(' | ')} |`);
    }
  }
  const failed = rows.filter(({ error }) => error !== undefined).map(({ name }) => `\`${name}\``);
  const failures = failed.length === 0 ? '' : ` These rows failed: ${failed.join(', ')}.`;
  return `${lines.join('\n')}\n\nMachine: ${machine}.${failures}`;
}

function cellsOf({ java, gantry, others = {} }: WorkloadResult, { figure, unit }: Shown): string[] {
  const spreadOf = (rounds: readonly Figures[]) => spread(rounds.flatMap((round) => round[figure] ?? []));
  const cell = (rounds: readonly Figures[]): string => {
    const found = spreadOf(rounds);
    if (found === undefined) return '';
    return `${rounded(found.median, 3)}${unit} (${rounded(found.min, 3)}–${rounded(found.max, 3)})`;
  };
  const ours = spreadOf(gantry)?.median;
  const theirs = spreadOf(java)?.median;
  const compared = Object.entries(others).flatMap(([label, rounds]) =>
    cell(rounds) ? `${label}: ${cell(rounds)}` : [],
  );
  return [
    cell(java),
    cell(gantry),
    ours === undefined || !theirs ? '' : rounded(ours / theirs, 2),
    compared.join('; '),
  ];
}

function rounded(value: number, digits: number): string {
  return value.toLocaleString('en-US', { maximumSignificantDigits: digits });
}
