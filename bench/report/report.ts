// The table that a person reads: medians of A and B with their spread, and the ratio of the medians.

import type { Figures } from '../throughput/workloads.ts';

/** The figures of all rounds of one workload against both brokers. */
export interface WorkloadResult {
  name: string;
  title: string;
  /** Rounds against the Java broker; empty if there is none. */
  java: Figures[];
  gantry: Figures[];
  /** Holds the rounds of a limit or of a peer, under its name. */
  others?: Record<string, Figures[]>;
  /** Why a part of the figures is missing. The row then counts as failed, and the rest is kept. */
  error?: string;
  /** Holds the figures at each rate that was tried. */
  steps?: { java: Figures[]; gantry: Figures[] };
}

const FLUSH_MODES = 'Unless a row names a flush mode, each has its default: Java ASYNC_FLUSH, and Gantry SYNC_FLUSH.';

/** One line of the table. */
export interface Line {
  figure: string;
  java: Spread | undefined;
  gantry: Spread | undefined;
  /** Gantry by Java, of the medians. */
  ratio: number | undefined;
}

/** A figure over the rounds. */
export interface Spread {
  median: number;
  min: number;
  max: number;
}

export function spread(values: readonly number[]): Spread | undefined {
  if (values.length === 0) return undefined;
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  const median = sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2;
  return { median, min: sorted[0]!, max: sorted.at(-1)! };
}

/** A line for each figure that any round has. */
export function linesOf(result: WorkloadResult): Line[] {
  const names = new Set([...result.java, ...result.gantry].flatMap((figures) => Object.keys(figures)));
  return [...names].map((figure) => {
    const of = (rounds: readonly Figures[]) =>
      spread(rounds.map((round) => round[figure]).filter((value) => value !== undefined));
    const java = of(result.java);
    const gantry = of(result.gantry);
    const ratio =
      java !== undefined && gantry !== undefined && java.median > 0 ? gantry.median / java.median : undefined;
    return { figure, java, gantry, ratio };
  });
}

/** The table as text. */
export function table(results: readonly WorkloadResult[]): string {
  const rows: string[][] = [['', 'A: Java 5.5.0', 'B: Gantry', 'B/A']];
  for (const result of results) {
    rows.push([`${result.name}: ${result.title}`]);
    for (const line of linesOf(result)) {
      const ratio = line.ratio === undefined ? '-' : line.ratio.toPrecision(3);
      rows.push([`  ${line.figure}`, cell(line.java), cell(line.gantry), ratio]);
    }
    for (const [name, rounds] of Object.entries(result.others ?? {})) {
      for (const line of linesOf({ ...result, java: [], gantry: rounds })) {
        rows.push([`  ${name}, ${line.figure}: ${cell(line.gantry)}`]);
      }
    }
  }
  const widths = [0, 1, 2, 3].map((column) =>
    Math.max(...rows.filter((row) => row.length > 1).map((row) => row[column]!.length)),
  );
  rows.push([FLUSH_MODES]);
  return rows
    .map((row) =>
      row
        .map((text, i) => (row.length === 1 || i === 0 ? text.padEnd(widths[0]!) : text.padStart(widths[i]! + 2)))
        .join(''),
    )
    .join('\n');
}

function cell(value: Spread | undefined): string {
  if (value === undefined) return '-';
  const middle = short(value.median);
  return value.min === value.max ? middle : `${middle} (${short(value.min)} to ${short(value.max)})`;
}

function short(value: number): string {
  if (value === 0) return '0';
  if (value >= 10_000) return Math.round(value).toLocaleString('en-US');
  return value >= 100 ? value.toFixed(0) : value.toPrecision(3);
}
