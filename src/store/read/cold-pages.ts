// With coldDataScanEnable, a record is cold if the page cache lacks its first page. RocketMQ calls this
// ColdDataCheckService.
//
// The system is asked about a whole window of the log, and its answer is used for a minute. Asked at each read, it
// would call nearly everything warm, because the read-ahead has just loaded it.

import type { BaseDependencies } from '../../common/index.ts';
import type { CommitLog } from '../log/commit-log/index.ts';
import { type SegmentFile, segmentAt } from '../log/segment/index.ts';

const WINDOW_BYTES = 64 * 1024 * 1024;
const ANSWER_MS = 60_000;

export interface ColdPagesDependencies extends BaseDependencies {
  readonly log: Pick<CommitLog, 'committed' | 'files'>;
}

export class ColdPages {
  readonly #deps: ColdPagesDependencies;
  /** The answers, by the physical offset of their window. The log was written up to `end` when they were given. */
  readonly #windows = new Map<number, { pages: Uint8Array | undefined; end: number }>();
  #endsAtMs = 0;
  #hasWarned = false;

  constructor(deps: ColdPagesDependencies) {
    this.#deps = deps;
  }

  /** Returns undefined if the system can't tell. */
  isCold(position: number): boolean | undefined {
    const { clock, log } = this.#deps;
    const file = segmentAt(log.files, position);
    if (file === undefined || !file.ready) return undefined;
    if (clock.monotonic() >= this.#endsAtMs) {
      this.#windows.clear();
      this.#endsAtMs = clock.monotonic() + ANSWER_MS;
    }
    const inWindow = (position - file.base) % WINDOW_BYTES;
    const start = position - inWindow;
    const window = this.#windows.getOrInsertComputed(start, () => ({
      pages: this.#ask(file, start),
      end: log.committed,
    }));
    const { pages, end } = window;
    return pages && position < end && (pages[Math.floor((inWindow * pages.length) / WINDOW_BYTES)]! & 1) === 0;
  }

  #ask(file: SegmentFile, start: number): Uint8Array | undefined {
    try {
      const pages = file.handle().cachedPages?.(start - file.base, WINDOW_BYTES);
      if (pages !== undefined || this.#hasWarned) return pages;
      this.#hasWarned = true;
      this.#deps.logger.warn(
        'coldDataScanEnable needs Linux and the optional package koffi, so messages count as cold by their age',
      );
    } catch {
      // The read of the record fails too, and reports why the file can't be opened.
    }
    return undefined;
  }
}
