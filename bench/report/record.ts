// Keeps the results of a run in a JSON file, which is written again after each row.

import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import type { Effort } from '../throughput/workloads.ts';
import type { WorkloadResult } from './report.ts';

export interface RowRecord {
  name: string;
  /** The row began at this time, in UTC. */
  began: string;
  /** This includes starting the brokers and warming them up. */
  seconds: number;
  effort: Effort;
  /** The rate in each window of each warm-up. */
  warmUps: Array<{ who: string; rates: number[] }>;
  results: WorkloadResult[];
  error?: string;
}

export interface RunRecord {
  machine: string;
  rows: RowRecord[];
}

export function readRecord(file: string): RunRecord {
  return JSON.parse(readFileSync(file, 'utf8'));
}

/** Adds a row to the file, in place of an earlier one of the same name. */
export function addRow(file: string, machine: string, row: RowRecord): void {
  const others = existsSync(file) ? readRecord(file).rows.filter(({ name }) => name !== row.name) : [];
  const short = (_key: string, value: unknown) => (typeof value === 'number' ? Number(value.toPrecision(6)) : value);
  writeFileSync(`${file}.part`, `${JSON.stringify({ machine, rows: [...others, row] }, short, 2)}\n`);
  renameSync(`${file}.part`, file);
}
