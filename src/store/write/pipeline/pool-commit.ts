// With the transient store pool, appended messages stay in memory for a while before they are written. RocketMQ calls
// this TransientStorePool and CommitRealTimeService.
//
//   put ... put ─► wrote (answered, with asynchronous flush)      committed: what readers see      flushed
//                    └─ enough pages, or enough time ─► write, off the loop ─► sync, at the next interval
//
// The pool's size limits the unwritten bytes. While a disk stalls or is full, appends go on until the pool is used up,
// and are then refused. RocketMQ allocates and locks all buffers at the start; Gantry does not. Under SYNC_FLUSH the
// log is written after every turn of the event loop, since the senders wait for the sync that follows.

import { type Clock, everyLive } from '../../../common/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';

const PAGE_BYTES = 4096;

export class PoolCommit {
  readonly #log: CommitLog;
  readonly #clock: Clock;
  readonly #config: MessageStoreConfig;
  #lastCommit: number;
  #timer: { cancel(): void } | undefined;

  constructor(log: CommitLog, clock: Clock, config: MessageStoreConfig) {
    this.#log = log;
    this.#clock = clock;
    this.#config = config;
    this.#lastCommit = clock.monotonic();
  }

  start(): void {
    this.#timer = everyLive(
      this.#clock,
      () => this.#config.commitIntervalCommitLog,
      () => {
        this.#commitIfDue();
        // Written bytes are synced soon, not only after the flush's thorough interval.
        this.#log.flush();
      },
    );
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Returns the number of free buffers. */
  get free(): number {
    return Math.max(0, this.#config.transientStorePoolSize - this.#log.uncommittedFiles);
  }

  /** Senders that wait for no sync are answered up to this offset. */
  get answered(): number {
    return this.#log.wrote;
  }

  /** Called after a turn of the event loop that appended something. */
  endTurn(): void {
    if (this.#config.flushDiskType === 'SYNC_FLUSH') this.#log.commit();
    else if (this.#config.wakeCommitWhenPutMessage) this.#commitIfDue();
  }

  #commitIfDue(): void {
    const { commitCommitLogLeastPages: pages, commitCommitLogThoroughInterval: thorough } = this.#config;
    const now = this.#clock.monotonic();
    const { wrote, committed } = this.#log;
    const due = Math.floor(wrote / PAGE_BYTES) - Math.floor(committed / PAGE_BYTES) >= pages;
    if (!due && now - this.#lastCommit < thorough) return;
    this.#lastCommit = now;
    this.#log.commit();
  }
}
