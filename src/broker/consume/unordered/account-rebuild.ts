// Derives the tables of jobs from what is stored, when a broker begins to lead. Pops go on meanwhile, and the account is
// unknown. This class repeats a RebuildAttempt until one succeeds.

import { errorText, RateLimitedWarning, RETRY_MS, type Timer } from '../../../common/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';
import type { JobHandle } from './job.ts';
import { RebuildAttempt, type RebuildDependencies } from './rebuild-attempt.ts';

const MAX_RETRY_MS = 60_000;

export class AccountRebuild {
  readonly #deps: RebuildDependencies;
  readonly #warnings: RateLimitedWarning;
  readonly #listeners = new Set<() => void>();
  #state: 'stopped' | 'rebuilding' | 'done' = 'stopped';
  #attempt: RebuildAttempt | undefined;
  #retry: Timer | undefined;
  #retryMs = RETRY_MS;
  #wasDone = false;

  constructor(deps: RebuildDependencies) {
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
    // A failed write may have taken acknowledgements with it.
    deps.store.watchLog({ cut: () => this.repeat() });
  }

  /** A broker that does not lead keeps no account. It knows only if nothing was ever popped. */
  get isKnown(): boolean {
    return this.#state === 'stopped' ? !this.#mayHavePops() : this.#state === 'done';
  }

  get isUnderway(): boolean {
    return this.#state === 'rebuilding';
  }

  /** Whether this master has yet to count for the first time. During a repetition, the account keeps its pops. */
  get isFirstUnderway(): boolean {
    return this.isUnderway && !this.#wasDone;
  }

  start(): void {
    this.#wasDone = false;
    this.#state = this.#mayHavePops() ? 'rebuilding' : 'done';
    if (this.#state === 'rebuilding') void this.#run();
  }

  stop(): void {
    this.#state = 'stopped';
    this.#cancel();
    this.#retry?.cancel();
    this.#retry = undefined;
  }

  /** Makes the account unknown until it has been derived once more. */
  repeat(): void {
    if (this.#state === 'stopped' || this.#retry !== undefined || !this.#mayHavePops()) return;
    this.#wasDone ||= this.#state === 'done';
    this.#state = 'rebuilding';
    this.#cancel();
    this.#retry = this.#deps.clock.after(this.#retryMs, () => {
      this.#retry = undefined;
      void this.#run();
    });
  }

  /** Calls `listener` after each rebuild, until the returned function is called. */
  whenDone(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Must be called for each delivery that ends. One that is replaced is acknowledged; one that is revived is not. */
  ended(queue: GroupQueue, handle: JobHandle, offsets: readonly number[], isAcknowledged: boolean): void {
    this.#attempt?.ended(queue, handle, offsets, isAcknowledged);
  }

  #mayHavePops(): boolean {
    const { revive, rows, store } = this.#deps;
    if (rows !== undefined || store.maxOffsetInQueue(TIMER_TOPIC, 0, false) > 0) return true;
    return store.queueIdsOf(revive.topic).length > 0;
  }

  #cancel(): void {
    if (this.#attempt !== undefined) this.#attempt.isCancelled = true;
    this.#attempt = undefined;
  }

  async #run(): Promise<void> {
    const attempt = new RebuildAttempt(this.#deps);
    this.#attempt = attempt;
    const failure = await attempt.run().then(() => undefined, errorText);
    if (attempt.isCancelled) return;
    this.#attempt = undefined;
    if (failure !== undefined) {
      this.#warnings.warn(
        'rebuild',
        `unfinished jobs are not counted, so retention, moves and drains wait: ${failure}`,
      );
      this.repeat();
      this.#retryMs = Math.min(MAX_RETRY_MS, 2 * this.#retryMs);
      return;
    }
    this.#state = 'done';
    this.#retryMs = RETRY_MS;
    for (const listener of this.#listeners) listener();
  }
}
