// What the runner and a test process say to each other.

export interface Job {
  /** The path of a built test file. */
  readonly file: string;
  /** Only the tests with these titles run. */
  readonly only?: readonly string[];
  /** The numbers of the mutants that are switched on, in sources that scripts/mutations has prepared. */
  readonly mutants?: readonly number[];
}

export type Order =
  { kind: 'replace'; sources: Readonly<Record<string, string>> } | { kind: 'run'; job: Job } | { kind: 'explain' };

export type Verdict = 'passed' | 'failed' | 'skipped';

export type Report =
  | { kind: 'begun'; title: string }
  | { kind: 'ended'; title: string; verdict: Verdict; ms: number; error: string }
  | { kind: 'reached'; mutant: number }
  | { kind: 'pending'; resources: string[] }
  /** All tests and hooks of the file have run. */
  | { kind: 'complete' }
  /** The file has left nothing behind, and the process waits for another. */
  | { kind: 'free' };

export function report(message: Report): void {
  process.send!(message);
}
