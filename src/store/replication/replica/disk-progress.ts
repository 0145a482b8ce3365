// Judges the log's disk by its progress. A disk that hangs or has become slow reports no error, and its process still
// answers every heartbeat. All times are whole ms.

import type { Clock } from '../../../common/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';

/** Syncs that are older than this say nothing about the disk as it is now. */
const RECENT_MS = 60_000;

export interface DiskProgressDependencies {
  readonly clock: Clock;
  readonly config: MessageStoreConfig;
  readonly log: CommitLog;
}

export class DiskProgress {
  readonly #deps: DiskProgressDependencies;

  constructor(deps: DiskProgressDependencies) {
    this.#deps = deps;
  }

  /** The age of the oldest unfinished write or sync, once that has reached gantryDiskStallMillis. */
  get hungMs(): number | undefined {
    return this.#ifOverLimit(this.#unfinishedMs);
  }

  /** Works like `hungMs`, but counts only what senders wait for. While it is set, no send is acknowledged. */
  get blockedMs(): number | undefined {
    return this.#sendersWaitForSyncs ? this.hungMs : this.#ifOverLimit(this.#writingMs);
  }

  /** If senders wait for syncs, and all recent ones were slow, this is the shortest of them. */
  get slowMs(): number | undefined {
    const { clock, config, log } = this.#deps;
    if (!this.#sendersWaitForSyncs || clock.monotonic() - log.syncTimes.notedAt > RECENT_MS) return undefined;
    const ms = log.syncTimes.slowMs(config.gantryDiskStallMillis);
    return ms && Math.floor(ms);
  }

  /** The longest time that a recent or unfinished operation has taken. */
  get peakMs(): number {
    const { config, log } = this.#deps;
    return Math.ceil(Math.max(this.#unfinishedMs, log.syncTimes.peakMs(config.gantryDiskStallMillis)));
  }

  get #sendersWaitForSyncs(): boolean {
    return this.#deps.config.flushDiskType === 'SYNC_FLUSH';
  }

  get #unfinishedMs(): number {
    return Math.max(this.#writingMs, this.#deps.log.syncingMs);
  }

  get #writingMs(): number {
    const { clock, config, log } = this.#deps;
    // The transient store pool holds bytes back on purpose, and a write that has failed does not hang.
    const isWaiting = log.isWriting || !(config.transientStorePoolEnable || log.writeDelayed || log.status.error);
    return isWaiting && log.uncommittedSince > 0 ? clock.monotonic() - log.uncommittedSince : 0;
  }

  #ifOverLimit(ms: number): number | undefined {
    return ms >= this.#deps.config.gantryDiskStallMillis ? Math.floor(ms) : undefined;
  }
}
