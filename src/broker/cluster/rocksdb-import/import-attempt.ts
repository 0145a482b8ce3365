// Appends the records of one attempt at an import, and tells when they are safe.

import { type Clock, GantryError, waitFor } from '../../../common/index.ts';
import { type MessageStore, PutMessageStatus, type PutResult, putStatusName } from '../../../store/index.ts';
import { OwnLog } from '../../base/own-log.ts';

const WAIT = { limitMs: 10_000, everyMs: 5 };

export class ImportAttempt {
  /** Is set when the broker ceases to be the master, or a truncation may have removed records of this attempt. */
  isCancelled = false;
  readonly #clock: Clock;
  readonly #log: OwnLog;

  constructor(clock: Clock, store: MessageStore) {
    this.#clock = clock;
    this.#log = new OwnLog(store);
  }

  /** Call this after each wait, before anything is changed. @throws GantryError */
  check(): void {
    if (this.isCancelled) throw new GantryError('STORE_UNWRITABLE', 'the log was truncated, or has another master');
  }

  /** @throws GantryError STORE_UNWRITABLE if the store has refused a record. */
  expectStored({ reason, status }: PutResult): void {
    if (status !== PutMessageStatus.PUT_OK) throw new GantryError('STORE_UNWRITABLE', reason || putStatusName(status));
  }

  /** Resolves when neither a power failure nor an election can remove the records so far. @throws GantryError */
  async whenSafe(): Promise<void> {
    const log = this.#log;
    const { wrote } = log.watermarks;
    const isSafe = (): boolean => {
      log.requestFlush();
      return log.safeEnd >= wrote;
    };
    const isMet = await waitFor(this.#clock, isSafe, { ...WAIT, isCancelled: () => this.isCancelled });
    this.check();
    if (!isMet) throw new GantryError('STORE_UNWRITABLE', 'the disk or the replicas have not confirmed the records');
  }
}
