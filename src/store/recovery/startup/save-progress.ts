// Saves how far a long recovery has come, so that the next start goes on from there if this one is killed. What is
// saved is an ordinary checkpoint in the middle of the log, and the next start is an ordinary start after a crash:
//
//   sync the log ─► cut old units ─► write and sync queues and index ─► save the bounds ─► write the checkpoint (I5)
//
// A long recovery saves its progress, so it finishes in the end even if a supervisor keeps killing the process. Each
// save must sync every changed queue. So the interval between saves is one second, plus a second for every 250 changed
// queues. Two steps cannot be saved halfway, and must fit between two kills: opening the queues and the newest index
// file, and replacing corrupt records under `skip`. The resumed recovery does not check the earlier records again. If
// the body of such a record is corrupted in between, that is noticed when the message is read.

import { GantryError, promised } from '../../../common/index.ts';
import type { LogDispatcher } from '../../derived/dispatch/index.ts';
import type { IndexService } from '../../derived/index-file/index.ts';
import type { Durable } from '../../log/checkpoint/index.ts';
import { type BoundsByQueue, eachBound, raiseBound, saveQueueBounds } from '../../state-files/index.ts';
import { truncateToLog } from '../truncation/index.ts';
import type { FoundStore } from './survey.ts';

/** The default of `LoadDependencies.recoverySaveMs`. */
export const SAVE_EVERY_MS = 1000;
/** The scan runs at least this many times as long as the last save took. */
const REST_FACTOR = 4;
/** A save truncates, writes and syncs each changed queue. So it comes one period later for each this many. */
const QUEUES_PER_PERIOD = 250;
const PROGRESS_MS = 2000;

type ProgressInput = FoundStore & { index: IndexService | undefined; dispatcher: LogDispatcher };

export class ProgressSaver {
  /** The start and the store time of the last record that the scan has dispatched; -1 if there is none. */
  lastOffset = -1;
  lastTime = 0;
  readonly #input: ProgressInput;
  readonly #recoveryFrom: number;
  readonly #syncLog: () => Promise<Durable>;
  #dueAt: number;

  /**
   * `recoveryFrom` is where the first of the interrupted starts began. `syncLog` returns how far the log is intact and
   * durable.
   */
  constructor(input: ProgressInput, recoveryFrom: number, syncLog: () => Promise<Durable>) {
    this.#input = input;
    this.#recoveryFrom = recoveryFrom;
    this.#syncLog = syncLog;
    this.#dueAt = input.clock.monotonic() + input.saveEveryMs;
  }

  get isDue(): boolean {
    const { clock, queueStores, saveEveryMs } = this.#input;
    const laterMs = saveEveryMs * Math.floor(queueStores.queues.toFlush / QUEUES_PER_PERIOD);
    return this.lastOffset > 0 && clock.monotonic() >= this.#dueAt + laterMs;
  }

  /** Stops saving. The scan calls this when it finds a fault that is repaired only after the scan has ended. */
  stop(): void {
    this.#dueAt = Number.POSITIVE_INFINITY;
  }

  /** No record may be dispatched meanwhile. If the disk refuses the save, the recovery goes on without it. */
  async save(): Promise<void> {
    const { clock, logger, saveEveryMs } = this.#input;
    const log = await this.#syncLog();
    const started = clock.monotonic();
    const timer = clock.every(PROGRESS_MS, () => logger.info('recovering: the progress so far is being saved'));
    try {
      await this.#flush();
      this.#publish(log);
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      logger.warn(`the progress of this recovery cannot be saved (${error.message})`);
    } finally {
      timer.cancel();
    }
    const now = clock.monotonic();
    this.#dueAt = now + Math.max(saveEveryMs, REST_FACTOR * (now - started));
  }

  async #flush(): Promise<void> {
    const { queueStores, index, logger } = this.#input;
    // After the rewritten units, the files may still hold old units, some of them torn. The next start would
    // trust these.
    for (const queue of queueStores.queues.all()) truncateToLog(queueStores, queue, Number.POSITIVE_INFINITY, logger);
    await queueStores.queues.syncTruncations();
    await promised((done) => queueStores.flush(done));
    // A failed index does not matter here, since its own progress is saved with the bounds.
    if (index !== undefined) await new Promise<void>((resolve) => index.flush(() => resolve()));
  }

  #publish(log: Durable): void {
    const { fs, root, files, queueStores, index, checkpoint, deleted, dispatcher, loader } = this.#input;
    saveQueueBounds(fs, root, {
      logicsPhysicalOffset: this.lastOffset,
      queues: queueStores.all(),
      index: index?.progress,
      deleted,
      logMinimum: files[0]!.base,
      times: dispatcher.times.saved,
      earlier: this.#unreached(),
      recoveryFrom: this.#recoveryFrom,
    });
    loader.noteProgress();
    checkpoint.logicsPhysicalOffset = this.lastOffset;
    checkpoint.logicsMsgTimestamp = this.lastTime;
    checkpoint.mark?.raise({
      flushed: Math.max(log.flushed, this.lastOffset),
      newest: Math.max(log.newest, this.lastTime),
    });
    checkpoint.flush(true);
  }

  /** Returns the saved bounds of the queues that the scan has not yet built up to their former length. */
  #unreached(): BoundsByQueue {
    const { bounds, queueStores } = this.#input;
    const unreached: BoundsByQueue = new Map();
    for (const [topic, queueId, saved] of eachBound(bounds.queues, bounds.earlier)) {
      if ((queueStores.find(topic, queueId)?.maxOffset ?? 0) < saved.bound)
        raiseBound(unreached, topic, queueId, saved);
    }
    return unreached;
  }
}
