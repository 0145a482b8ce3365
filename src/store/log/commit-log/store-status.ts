// Holds the store's one fatal error. Only a restart clears it.
//
//   writable ──► read-only    no more messages, syncs or saved positions; reads go on
//       └───────────┴───────► halted    an invariant is broken: no more writes or dispatch either
//
// After a fatal error no position is saved, like with leveldb's `bg_error_`. The files are left as a kill would leave
// them, and the next start recovers. A condition that can pass by itself, such as a full disk, is not fatal and belongs
// to write/pipeline/disk-monitor.ts.

import type { GantryError } from '../../../common/index.ts';

export type FailureCause = 'sync' | 'write' | 'shortened' | 'replaced' | 'truncation' | 'queues' | 'invariant';

/** The error of a broken invariant describes itself. */
const DESCRIPTIONS: Record<Exclude<FailureCause, 'invariant'>, string> = {
  sync: 'a sync of the CommitLog failed',
  write: 'a failed write of the CommitLog cannot be undone',
  shortened: 'a file of the CommitLog was shortened',
  replaced: 'another program has moved, deleted or replaced the CommitLog',
  truncation: 'a truncation of the CommitLog failed halfway',
  queues: 'the ConsumeQueues could not be rebuilt',
};

export class StoreStatus {
  /** The first fatal error, unless an invariant broke later. It is undefined while the store is writable. */
  error: GantryError | undefined;
  cause: FailureCause | undefined;
  /** Describes cause and error for the log, for refused sends and for `doctor`. */
  reason: string | undefined;
  readonly #onFailure: (reason: string, isFirst: boolean) => void;

  /** `onFailure` is called for every failure, since a later failure may drop bytes whose senders still wait. */
  constructor(onFailure: (reason: string, isFirst: boolean) => void) {
    this.#onFailure = onFailure;
  }

  get isHalted(): boolean {
    return this.cause === 'invariant';
  }

  fail(cause: FailureCause, error: GantryError): void {
    const isFirst = this.reason === undefined;
    if (this.reason === undefined || cause === 'invariant') {
      this.error = error;
      this.cause = cause;
      this.reason = cause === 'invariant' ? error.message : `${DESCRIPTIONS[cause]}: ${error.message}`;
    }
    this.#onFailure(this.reason, isFirst);
  }
}
