// Dates a file of the log by its messages. RocketMQ goes by the file's modification time, which says little: a copy
// renews it, and on Windows the writes to a mapped file leave it as it was when the file was created.
//
// Finding the last record of a file would take a scan. But a file is closed when the first record of the next one is
// stored, so that record gives its date.

import { attempt } from '../../common/index.ts';
import type { LogDispatcher } from '../derived/dispatch/index.ts';
import type { CommitLog } from '../log/commit-log/index.ts';
import { firstStoreTime } from '../log/scan/index.ts';
import type { SegmentFile } from '../log/segment/index.ts';

/**
 * Returns when the first of some consecutive files was closed, or undefined if no record tells. `firstTimes` has the
 * store time of each file's first record, unless that is unreadable. `knownTimes` are those of any other records up to
 * the end of the first file. They matter if the clock was set back before the next file began.
 */
export function closedAt(
  firstTimes: Iterable<number | undefined>,
  nowMs: number,
  knownTimes: readonly number[] = [],
): number | undefined {
  // A time in the future is from a clock that has been set back since. It must not keep the whole log until that day.
  const isPast = (time: number | undefined): time is number => time !== undefined && time <= nowMs;
  let upToEnd: number[] | undefined;
  for (const time of firstTimes) {
    if (upToEnd === undefined) upToEnd = [time, ...knownTimes].filter(isPast);
    else if (isPast(time)) return Math.max(time, ...upToEnd);
  }
  return undefined;
}

interface FileAgeDependencies {
  readonly log: CommitLog;
  readonly dispatcher: LogDispatcher;
}

export class FileAge {
  readonly #deps: FileAgeDependencies;
  /** The head of a file is read only once, unless a truncation may have changed it. */
  #firstTimes = new WeakMap<SegmentFile, number>();
  #truncations = 0;

  constructor(deps: FileAgeDependencies) {
    this.#deps = deps;
  }

  /** Returns the date of the log's oldest file. It is Infinity as long as that is not known. */
  ofOldest(nowMs: number): number {
    const { log, dispatcher } = this.#deps;
    const { end } = log.files[0]!;
    if (log.files.length < 2) return Number.POSITIVE_INFINITY;
    const stretches = dispatcher.times.stretches(log.minimum);
    const ended = stretches.filter((_, at) => (stretches[at + 1]?.start ?? Number.POSITIVE_INFINITY) <= end);
    const knownTimes = ended.map(({ newest }) => newest);
    return closedAt(this.#times(0), nowMs, knownTimes) ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Returns about where the files end that were closed by `timeMs`. It reads only a few files, and assumes that their
   * times ascend.
   */
  closedTo(timeMs: number, nowMs: number): number {
    const { files } = this.#deps.log;
    let [low, high] = [0, files.length - 1];
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if ((this.#begunBy(middle, nowMs) ?? Number.POSITIVE_INFINITY) <= timeMs) low = middle;
      else high = middle - 1;
    }
    return files[low]!.base;
  }

  /** Returns the date of the file that came before the oldest. It is 0 if that is not known. */
  beforeOldest(nowMs: number): number {
    return this.#begunBy(0, nowMs) ?? 0;
  }

  /** Returns when a file was begun at the latest. If its time is unusable, it is no newer than the one after it. */
  #begunBy(at: number, nowMs: number): number | undefined {
    return this.#times(at).find((time) => time !== undefined && time <= nowMs);
  }

  *#times(from: number): Generator<number | undefined> {
    const { log, dispatcher } = this.#deps;
    if (this.#truncations !== log.truncations) this.#firstTimes = new WeakMap();
    this.#truncations = log.truncations;
    for (const file of log.files.values().drop(from)) if (file.base < log.committed) yield this.#firstTimeOf(file);
    // The newest record stands in if no later file begins with a usable one.
    if (dispatcher.dispatched >= log.files[from]!.end) yield dispatcher.lastStoreTimestamp || undefined;
  }

  #firstTimeOf(file: SegmentFile): number | undefined {
    const read = (head: Uint8Array) => file.handle().readSync(head, 0, head.length, 0);
    const time = this.#firstTimes.get(file) ?? attempt(() => firstStoreTime(file.base, read));
    if (time !== undefined) this.#firstTimes.set(file, time);
    return time;
  }
}
