// A message that waits in RocksDB for a long time would keep retention from removing its file of the CommitLog. So such
// messages are stored again in the timer's topic from time to time. When TimerQueue reads the new record, it points the
// message's row at that record. RocketMQ calls this TimelineRollService.

import { HOUR_MS } from '../../../common/index.ts';
import { DueUnits } from './due-units.ts';
import { Pace } from './pace.ts';
import { RecordFetch } from './record-fetch.ts';
import type { Timeline } from './timeline.ts';
import { RETRY, type TimerDelivery } from './timer-delivery.ts';
import { TimerRecord } from './timer-record.ts';
import type { TimerState } from './timer-state.ts';

const PAGE_ROWS = 1024;

export class RowRolling {
  readonly #state: TimerState;
  readonly #delivery: TimerDelivery;
  /**
   * Messages that wait long in RocksDB are regularly stored again in the log. This is the monotonic time at which that
   * was last finished, or Infinity while it is in progress.
   */
  #lastMs: number;

  constructor(state: TimerState, delivery: TimerDelivery) {
    this.#state = state;
    this.#delivery = delivery;
    this.#lastMs = state.clock.monotonic();
  }

  rollIfDue(): void {
    const { clock, store, timeline } = this.#state;
    const intervalMs = Math.max(1, store.config.timerRocksDBRollIntervalHours) * HOUR_MS;
    if (timeline === undefined || !this.#mayRoll || clock.monotonic() - this.#lastMs < intervalMs) return;
    this.#lastMs = Number.POSITIVE_INFINITY;
    void this.#roll(timeline)
      .catch((error: unknown) => timeline.rows.report(error))
      .finally(() => {
        this.#lastMs = clock.monotonic();
      });
  }

  /**
   * Whether the timed messages that wait in RocksDB may be stored again at the end of the log now. Only a real master
   * may do that. A slave that acts as master would send the new records to other brokers and keep its own rows in
   * RocksDB, so the messages would be delivered twice.
   */
  get #mayRoll(): boolean {
    const { running, isOnSlave, config, timeline } = this.#state;
    const { catchingUp } = this.#state.progress;
    const isMaster = running && !isOnSlave;
    return isMaster && !catchingUp && !config.timerStopDequeue && timeline?.isChosen === true;
  }

  async #roll(timeline: Timeline): Promise<void> {
    const state = this.#state;
    const { config, watermarks } = state.store;
    const newestFile = watermarks.wrote - (watermarks.wrote % config.mappedFileSizeCommitLog);
    const aheadMs = state.clock.now() + Math.max(1, config.timerRocksDBRollRangeHours) * HOUR_MS;
    // The rows of delivered messages are kept for a while, and lie ahead if the clock has been set back.
    const fromMs = Math.max(aheadMs, timeline.doneMs);
    const pace = new Pace(state, config.timerRocksDBRollMaxTps);
    for await (const message of messagesOfRows(state, timeline, fromMs, newestFile)) {
      if (!this.#mayRoll || this.#delivery.deliver(message, undefined, true) === RETRY) return;
      await pace.after(1);
    }
  }
}

/**
 * Yields the timed messages that wait in RocksDB, are due from `fromMs` on, and are stored before `offset` in the log.
 * Unreadable ones are left out. One object is reused, so each message is valid only until the next is yielded.
 */
export async function* messagesOfRows(
  state: TimerState,
  timeline: Timeline,
  fromMs: number,
  offset: number = Number.POSITIVE_INFINITY,
): AsyncGenerator<TimerRecord> {
  const fetch = new RecordFetch(state.store, state.clock);
  const message = new TimerRecord();
  for await (const page of pagesOfRows(state, timeline, fromMs, offset)) {
    for (let i = 0; i < page.count && state.running;) {
      const batch = await fetch.read(page, i);
      for (let k = 0; k < batch.length; k++, i++) if (batch.open(k, message) === undefined) yield message;
    }
  }
}

/**
 * Yields, page by page, the log positions of the timed messages that wait in RocksDB, are due from `fromMs` on, and are
 * stored before `offset`.
 */
export async function* pagesOfRows(
  state: TimerState,
  { rows }: Timeline,
  fromMs: number,
  offset: number = Number.POSITIVE_INFINITY,
): AsyncGenerator<DueUnits> {
  await rows.timer.write();
  for (let next: number | Buffer | undefined = fromMs; next !== undefined && state.running;) {
    const page = new DueUnits();
    const { below } = state.copyMark;
    const from = next;
    next = undefined;
    await rows.timer.scan(from, undefined, (_timeMs, place, size, key) => {
      if (page.count === PAGE_ROWS) next = Buffer.from(key);
      else if (place >= below && place < offset) page.pushRow(place, size);
      return next === undefined;
    });
    yield page;
  }
}
