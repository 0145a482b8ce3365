// Finds where store times step back in the part of the log that Gantry has not dispatched itself, such as the log of a
// Java broker. The background pass of self-repair reads all of the log anyway, and reports the times here. Only a short
// part is read for the first search that needs it. What was found is saved with the queues' bounds.

import { bytesText, type Clock, GantryError, type Logger, promised, viewOf } from '../../../common/index.ts';
import { ENTRY_HEAD_BYTES, frameSizeAt, headBytesAt, isFillerAt, MIN_RECORD_BYTES } from '../../../message/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import { STORE_TIME_HEAD_BYTES, storeTimeIn } from '../../log/scan/index.ts';
import { TimeOrder } from './time-order.ts';

const WINDOW_BYTES = 1024 * 1024;
/** A longer unknown part is left to the background pass, unless that is turned off. */
const MAX_SURVEY_BYTES = 32 * 1024 * 1024;
/** Searches wait for a survey until this many ms after it began. Clients give up after 3 s. */
const MAX_WAIT_MS = 1500;

export class TimeSurvey {
  readonly #order: TimeOrder;
  readonly #log: CommitLog;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #hasScrubber: () => boolean;
  /** Set while a survey runs. It resolves when searches need not wait any longer. */
  #waited: Promise<void> | undefined;
  #running: Promise<void> | undefined;
  #isStopped = false;
  #hasWarned = false;
  /** What the pass has seen of the unknown part, and the log's number of truncations when it began. */
  #passed: { readonly order: TimeOrder; readonly truncations: number } | undefined;

  constructor(
    order: TimeOrder,
    log: CommitLog,
    { clock, logger }: { clock: Clock; logger: Logger },
    hasScrubber: () => boolean,
  ) {
    this.#hasScrubber = hasScrubber;
    this.#order = order;
    this.#log = log;
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Returns the order of store times. With `isNeeded`, a short unknown part of the log is read first. If that takes
   * longer than MAX_WAIT_MS, it continues in the background, and the result covers only a part of the log.
   */
  async order(isNeeded: boolean): Promise<TimeOrder> {
    if (!isNeeded || !this.#hasWork) return this.#order;
    if (this.#order.from - this.#log.minimum > MAX_SURVEY_BYTES && this.#hasScrubber()) this.#warnOfUnknownPart();
    else this.#waited ??= new Promise((resolve) => this.#start(resolve));
    await this.#waited;
    return this.#order;
  }

  /** The pass calls this before each step, and at its end. It has reported all records since its previous call. */
  passReaches(position: number): void {
    const { truncations } = this.#log;
    const passed =
      this.#passed?.truncations === truncations && this.#waited === undefined ? this.#passed.order : undefined;
    if (position >= this.#order.from) {
      if (passed !== undefined && passed.from < this.#order.from) this.#order.prepend(passed);
      this.#passed = undefined;
    } else if (passed === undefined) {
      // A pass that a restart has interrupted adds what follows its position. The next pass adds the rest.
      this.#passed = { order: new TimeOrder(), truncations };
      this.#passed.order.beginAt(position);
    }
  }

  /** The pass calls this for each record, in the order of the log. */
  readonly noteRecord = (physicalOffset: number, time: number): void => {
    if (physicalOffset < this.#order.from) this.#passed?.order.note(physicalOffset, time);
  };

  #warnOfUnknownPart(): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    this.#logger.warn(
      `${bytesText(this.#order.from - this.#log.minimum)} of the log are not checked yet for store times that step back; ` +
        'until they have been read in the background, a search by time can skip messages at such a step',
    );
  }

  /** Resolves when nothing is being read any more. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  get #hasWork(): boolean {
    return !this.#isStopped && this.#order.from > this.#log.minimum;
  }

  #start(endWait: () => void): void {
    const timer = this.#clock.after(MAX_WAIT_MS, () => {
      this.#warnOfUnknownPart();
      endWait();
    });
    this.#running = this.#run().finally(() => {
      timer.cancel();
      this.#waited = undefined;
      endWait();
    });
  }

  async #run(): Promise<void> {
    const window = new Uint8Array(WINDOW_BYTES);
    try {
      while (this.#hasWork) await this.#addFile(window);
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      this.#logger.warn(`a search by time can skip messages, because the log cannot be read: ${error.message}`);
    }
  }

  /** Adds the records of one file that precede the known part. Only their heads are looked at. */
  async #addFile(window: Uint8Array): Promise<void> {
    const log = this.#log;
    const end = this.#order.from;
    const base = Math.floor((end - 1) / log.fileSize) * log.fileSize;
    const older = new TimeOrder();
    older.beginAt(base);
    // Retention may remove the file meanwhile, and a truncation may change it.
    const isCurrent = (): boolean => this.#hasWork && this.#order.from === end && base >= log.minimum;
    for (let position = base; end - position >= MIN_RECORD_BYTES;) {
      const bytes = window.subarray(0, Math.min(window.length, end - position));
      await promised((done) => log.reads.readStored(position, bytes, true, done));
      if (!isCurrent()) return;
      position += noteHeads(older, viewOf(bytes), position);
    }
    this.#order.prepend(older);
  }
}

/**
 * Notes the records whose heads are in the view. Returns the distance from the start of the view to the next record, or
 * Infinity if the file has no more.
 */
function noteHeads(order: TimeOrder, view: DataView, position: number): number {
  let at = 0;
  do {
    const size = frameSizeAt(view, at);
    const record = at + headBytesAt(view, at);
    const isRecord = size >= MIN_RECORD_BYTES && record + STORE_TIME_HEAD_BYTES <= view.byteLength;
    if (!isRecord || isFillerAt(view, at)) return Number.POSITIVE_INFINITY;
    order.note(position + record, storeTimeIn(view, record));
    at += size;
  } while (at + ENTRY_HEAD_BYTES + STORE_TIME_HEAD_BYTES <= view.byteLength);
  return at;
}
