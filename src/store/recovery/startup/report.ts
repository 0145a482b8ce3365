// The report of a start: what it found, what it did, and how long that took.

import { type BaseDependencies, type Clock, onceEvery } from '../../../common/index.ts';
import type { Aside } from '../truncation/index.ts';

const PROGRESS_EVERY_MS = 2000;

/** All offsets in the report are physical offsets. */
export interface RecoveryReport {
  clean: boolean;
  /** Where the scan began, from where records were dispatched again, and where the log ends. */
  scannedFrom: number;
  dispatchedFrom: number;
  end: number;
  /** Records from here to the end wait for other brokers to confirm them. */
  confirmed: number;
  scannedBytes: number;
  /** The number of intact records, and of those that were dispatched again. */
  records: number;
  dispatched: number;
  /** The number of queues to which records were dispatched again. */
  queuesRebuilt: number;
  /** Why the scan began where it did. */
  reason: string;
  /** What was wrong at the end of the log, and the file with the bytes that were truncated. */
  damage: string | undefined;
  aside: Aside | undefined;
  /** Damaged bytes that were replaced, and the number of records in their place (gantryDamagedRecord=skip). */
  skipped: ReadonlyArray<{ offset: number; bytes: number; records: number }>;
  /** The start of the last intact record; -1 if there is none. */
  lastRecord: number;
  /** The milliseconds that the start took, in total and for each phase. */
  tookMs: number;
  phases: { queues: number; look: number; index: number; scan: number; sync: number; cut: number };
}

export function emptyReport(clean: boolean, reason: string): RecoveryReport {
  return {
    clean,
    scannedFrom: 0,
    dispatchedFrom: 0,
    end: 0,
    confirmed: 0,
    scannedBytes: 0,
    records: 0,
    dispatched: 0,
    queuesRebuilt: 0,
    reason,
    damage: undefined,
    aside: undefined,
    skipped: [],
    lastRecord: -1,
    tookMs: 0,
    phases: { queues: 0, look: 0, index: 0, scan: 0, sync: 0, cut: 0 },
  };
}

/** Measures the phases of a start, in milliseconds. */
export class Stopwatch {
  readonly phases: RecoveryReport['phases'] = emptyReport(true, '').phases;
  readonly #clock: Clock;
  readonly #started: number;
  #phaseStarted = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#started = clock.monotonic();
  }

  get total(): number {
    return this.#clock.monotonic() - this.#started;
  }

  /** Begins a phase. The time since the previous phase ended is included only in the total. */
  restart(): void {
    this.#phaseStarted = this.total;
  }

  /** Ends a phase and begins the next one. */
  end(phase: keyof RecoveryReport['phases']): void {
    this.phases[phase] = this.total - this.#phaseStarted;
    this.restart();
  }
}

/** Returns a function to call for each queue of a phase. It logs their number if the phase is long. */
export function queueProgress({ clock, logger }: Pick<BaseDependencies, 'clock' | 'logger'>, done: string): () => void {
  let count = 0;
  const isDue = onceEvery(clock, PROGRESS_EVERY_MS);
  return () => {
    count++;
    if (isDue()) logger.info(`recovering: ${count} queues are ${done}`);
  };
}

/** Logs that a phase without countable steps is still running. */
export async function withProgress<T>(
  { clock, logger }: Pick<BaseDependencies, 'clock' | 'logger'>,
  what: string,
  work: Promise<T> | T,
): Promise<T> {
  const timer = clock.every(PROGRESS_EVERY_MS, () => logger.info(`recovering: still ${what}`));
  try {
    return await work;
  } finally {
    timer.cancel();
  }
}

/** Describes a start in one line for the log. */
export function describeRecovery(report: RecoveryReport): string {
  const { phases } = report;
  const cut = report.aside === undefined ? 'nothing was truncated' : `${report.aside.bytes} bytes were truncated`;
  const skipped = report.skipped.length === 0 ? '' : `${report.skipped.length} corrupt places were skipped, `;
  const rebuilt =
    report.dispatched === 0
      ? 'nothing was missing in the queues and the index'
      : `${report.dispatched} records went to ${report.queuesRebuilt} queues and the index again`;
  const times = Object.entries(phases)
    .filter(([, ms]) => ms >= 1)
    .map(([name, ms]) => `${name} ${Math.round(ms)}`);
  return (
    `the store was opened after ${report.clean ? 'a clean stop' : 'an unclean stop'} in ${Math.round(report.tookMs)} ms ` +
    `(${times.join(', ')}): scanned ${megabytes(report.scannedBytes)} from offset ${report.scannedFrom} on, since ${report.reason}; ` +
    `${report.records} intact records up to ${report.end}, ${cut}, ${skipped}${rebuilt}`
  );
}

function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(bytes < 1e6 ? 2 : 0)} MB`;
}

/** Two warnings of a start have these words. They are normal after a restore, which leaves them out of its output. */
export const QUEUES_ARE_BUILT = 'they are built from the log';
export const MESSAGES_ARE_GONE = 'its messages are gone from the log';
