// Notes that the log may have lost its end, so that new messages may get queue offsets which consumers have already
// read. Whoever learns of such a loss notes it here. The note stays in `<root>/gantry/lost-end` until a master has
// saved what protects its consumers (broker/state/offset/offset-limits.ts), so a further crash does not forget it.

import { errorText, GantryError, type Logger, newMap } from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, readWhole, removeDurably, writeWhole } from '../../io/index.ts';

/** Each text completes "Queues may have lost their ends ...". */
export const LOSS_CAUSES = {
  'power-failure': 'in a power failure',
  'kill-or-power-failure': 'if the last run was ended by a power failure',
  truncation: 'when the log was truncated',
  failover: 'in a failover to a replica that may have lagged',
  'unclean-election': 'in an unclean election',
  'copy-back': 'before the log was copied back from a slave',
  copy: 'after this store was copied from another directory',
  restore: 'after the backup that was restored',
  'missed-master': 'under a master whose state this broker lacks',
} as const;

export type LossCause = keyof typeof LOSS_CAUSES;

/**
 * The state of a running copy never lags this far. An older loss is found on a store that RocketMQ has run on since.
 */
const MAX_MISSED_MS = 3_600_000;

/** The new ends of queues, by topic and queue id. */
export type ShortenedQueues = ReadonlyMap<string, ReadonlyMap<number, number>>;

function writeNote(fs: FileSystem, root: string, name: string, text = ''): void {
  makeDirectoryDurably(fs, `${root}/gantry`);
  writeWhole(fs, `${root}/gantry/${name}`, text, true);
  fs.syncDirectory(`${root}/gantry`);
}

/** @throws GantryError IO, DISK_FULL */
export function writeTailLoss(fs: FileSystem, root: string, cause: LossCause, sinceMs?: number): void {
  writeNote(fs, root, 'lost-end', sinceMs === undefined ? cause : `${cause} ${sinceMs}`);
}

export class TailLoss {
  readonly #fs: FileSystem;
  readonly #logger: Logger;
  readonly #root: string;
  #cause: LossCause | undefined;
  #missedSinceMs: number | undefined;
  #mayLackRetries: boolean;
  #powerBackMs: number;
  readonly #shortened = new Map<string, Map<number, number>>();
  #onUncovered: ((queues: ShortenedQueues) => void) | undefined;

  /** @throws GantryError IO */
  constructor(fs: FileSystem, logger: Logger, root: string) {
    this.#fs = fs;
    this.#logger = logger;
    this.#root = root;
    this.#mayLackRetries = fs.stat(`${root}/gantry/lost-retries`) !== undefined;
    this.#powerBackMs = Number(Buffer.from(readWhole(fs, `${root}/gantry/power-back`) ?? []).toString());
    const bytes = readWhole(fs, `${root}/gantry/lost-end`);
    if (bytes === undefined) return;
    const [cause = '', sinceMs = ''] = Buffer.from(bytes).toString().split(' ');
    // A power failure may have torn the file.
    this.#cause = Object.hasOwn(LOSS_CAUSES, cause) ? (cause as LossCause) : 'power-failure';
    if (/^\d+$/.test(sinceMs)) this.#missedSinceMs = Number(sinceMs);
  }

  /** It is undefined if no loss waits to be handled. Of several causes, `missed-master` or else the first is kept. */
  get cause(): LossCause | undefined {
    return this.#cause;
  }

  /** Returns whether the note is durable. If it is not, it still holds for this run. */
  note(cause: LossCause): boolean {
    if (this.#cause !== undefined) return true;
    this.#cause = cause;
    return this.#attempt(() => writeTailLoss(this.#fs, this.#root, cause));
  }

  /**
   * Notes that a power failure may have taken retries or dead letters whose consumers were told that they are stored.
   * That can happen under SYNC_FLUSH too, although no queue has then lost a message that was read. Returns whether the
   * note is durable. If it is not, it still holds for this run.
   */
  noteLostRetries(nowMs: number): boolean {
    this.#mayLackRetries = true;
    this.#powerBackMs = Math.ceil(nowMs);
    return this.#attempt(() => {
      writeNote(this.#fs, this.#root, 'power-back', String(this.#powerBackMs));
      writeNote(this.#fs, this.#root, 'lost-retries');
    });
  }

  /** Whether a loss of retries is noted, and consumers that pull are not yet protected from it. */
  get mayLackRetries(): boolean {
    return this.#mayLackRetries;
  }

  /**
   * Returns whether a retry or a dead letter that was confirmed before this wall-clock time may be lost. `clear` does
   * not change the answer, because the receipt of a pop from that time can arrive in any later run.
   */
  mayLackRetriesBefore(ms: number): boolean {
    return ms <= this.#powerBackMs;
  }

  /** Messages of this log from this store time on may have offsets at which consumers have read other messages. */
  get missedSinceMs(): number | undefined {
    return this.#missedSinceMs;
  }

  /** Notes that an earlier master has reused offsets from `sinceMs` on, and that this broker lacks its limits. */
  noteMissedMaster(sinceMs: number, lastStoreMs: number): void {
    if (lastStoreMs - sinceMs > MAX_MISSED_MS) return;
    this.#cause = 'missed-master';
    this.#missedSinceMs = Math.max(0, Math.min(Math.floor(sinceMs), this.#missedSinceMs ?? sinceMs));
    this.#attempt(() => writeTailLoss(this.#fs, this.#root, 'missed-master', this.#missedSinceMs));
  }

  /** Whether the last run has shown consumers only synced messages. The file `gantry/shows-synced` says so. */
  get showedOnlySynced(): boolean {
    return this.#fs.stat(`${this.#root}/gantry/shows-synced`) !== undefined;
  }

  /** Call this before consumers see a message, and when the settings change. They may differ at the next start. */
  showsOnlySynced(isSo: boolean): void {
    if (isSo === this.showedOnlySynced) return;
    if (isSo) this.#attempt(() => writeNote(this.#fs, this.#root, 'shows-synced'));
    else this.#remove('shows-synced');
  }

  /** Notes that a truncation has removed messages which consumers could read. */
  shortened(topic: string, queueId: number, end: number): void {
    const ends = this.#shortened.getOrInsertComputed(topic, newMap);
    ends.set(queueId, Math.min(end, ends.get(queueId) ?? end));
  }

  /** Calls `listener` if this log was truncated to follow a master that does not protect its consumers. */
  whenUncovered(listener: (queues: ShortenedQueues) => void): void {
    this.#onUncovered = listener;
  }

  /**
   * Call this when the log has caught up with a master's. The limits of that master, if it sets any, cover the loss.
   */
  caughtUp(setsLimits: boolean): void {
    if (!setsLimits && this.#shortened.size > 0) this.#onUncovered?.(this.#shortened);
    this.clear();
  }

  /** Call this when the limits are saved. */
  clear(): void {
    this.#shortened.clear();
    if (this.#mayLackRetries) this.#remove('lost-retries');
    this.#mayLackRetries = false;
    if (this.#cause === undefined) return;
    this.#cause = this.#missedSinceMs = undefined;
    this.#remove('lost-end');
  }

  #remove(name: string): void {
    this.#attempt(() => removeDurably(this.#fs, `${this.#root}/gantry/${name}`));
  }

  #attempt(change: () => void): boolean {
    try {
      change();
      return true;
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      this.#logger.warn(`a note in ${this.#root}/gantry cannot be changed: ${errorText(error)}`);
      return false;
    }
  }
}
