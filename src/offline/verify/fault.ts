// Describes the faults that a check finds.

import { firstReached } from '../../common/index.ts';
/** The check of one queue, or of the timer, names at most this many faults. */
export const MAX_FAULTS = 100;

/** An invalid place in a file. */
export interface Fault {
  /** The part of the store that the file belongs to. */
  readonly of: 'log' | 'kept' | 'queue' | 'index' | 'timer' | 'compaction' | 'pop' | 'config' | 'other';
  readonly file: string;
  readonly byte: number;
  /** Names the place if `file` is the folder of a RocksDB. */
  readonly row?: string;
  readonly reason: string;
}

/** The damaged ranges of the log, in order. A unit is not faulty just because it points into one. */
export class DamagedRuns {
  readonly #runs: Array<{ start: number; end: number }> = [];

  add(start: number, end: number): void {
    this.#runs.push({ start, end });
  }

  has(offset: number): boolean {
    const run = this.#runs[firstReached(0, this.#runs.length, (i) => this.#runs[i]!.end > offset)];
    return run !== undefined && run.start <= offset;
  }
}

const PARTS: ReadonlyArray<[RegExp, Fault['of']]> = [
  [/^(batch)?consumequeue/, 'queue'],
  [/^commitlog/, 'log'],
  [/^kept/, 'kept'],
  [/^index/, 'index'],
  [/^(timer|config\/timercheck)/, 'timer'],
  [/^compaction/, 'compaction'],
  [/^config/, 'config'],
];

/** Returns a fault of a whole file or folder. */
export function faultOfPath(root: string, logFolders: string | readonly string[], file: string, reason: string): Fault {
  const part = PARTS.find(([pattern]) => pattern.test(file.slice(root.length + 1)))?.[1] ?? 'other';
  return { of: [logFolders].flat().some((folder) => file.startsWith(folder)) ? 'log' : part, file, byte: 0, reason };
}

export function noFilesFault(folder: string, records: number): Fault {
  const reason = `the queue has no files, and the log has ${records} records for it`;
  return { of: 'queue', file: folder, byte: 0, reason };
}
