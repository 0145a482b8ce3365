// Rebuilds the tables of jobs (popped, unfinished messages) from the stored records when a broker becomes master. Pops
// are served meanwhile, but the jobs count as unknown. This class repeats a RebuildAttempt until an attempt succeeds.
//
// A job table has a size limit. If a group exceeds it, only that group's jobs count as unknown, and only they are
// counted again later.

import {
  countText,
  errorText,
  type Findings,
  RateLimitedWarning,
  RETRY_MS,
  type Timer,
} from '../../../common/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { JobHandle } from './job.ts';
import { MAX_TRACKED } from './job-table.ts';
import { RebuildAttempt, type RebuildDependencies } from './rebuild-attempt.ts';
import { reviveTopicsOf } from './revive-topics.ts';

const MAX_RETRY_MS = 60_000;
/** If a group had more unfinished messages than a JobTable can track, its tables are rebuilt after this time. */
const RECOUNT_MS = 60_000;
const FINDING = 'too-many-jobs';

type Dependencies = RebuildDependencies & { readonly findings: Findings };

export class JobRebuild {
  readonly #deps: Dependencies;
  readonly #warnings: RateLimitedWarning;
  readonly #listeners = new Set<() => void>();
  #state: 'stopped' | 'rebuilding' | 'done' = 'stopped';
  #attempt: RebuildAttempt | undefined;
  #retry: Timer | undefined;
  #retryMs = RETRY_MS;
  #wasDone = false;
  /** The groups that have had more popped, unfinished messages in a queue than a JobTable can track. */
  readonly #full = new Set<string>();
  #recount: Timer | undefined;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
    // A truncation after a failed write may have removed acknowledgements, so the tables of unfinished messages must be
    // rebuilt.
    deps.store.watchLog({ cut: () => this.repeat() });
  }

  /**
   * Whether the tables of popped, unfinished messages are complete. A broker that is not master does not build them, so
   * there this is true only if the store can't contain any pops.
   */
  get isKnown(): boolean {
    return this.#state === 'stopped' ? !this.#mayHavePops() : this.#state === 'done';
  }

  /** Whether every popped, unfinished message of a group is tracked. */
  knows(group: string): boolean {
    return this.isKnown && !this.#full.has(group);
  }

  get isUnderway(): boolean {
    return this.#state === 'rebuilding';
  }

  /**
   * Whether the first rebuild of the tables of unfinished messages since this broker became master is still running.
   * During a later rebuild, the tables keep the pops that they already have.
   */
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
    this.#recount?.cancel();
    this.#recount = undefined;
    for (const group of this.#full) this.#deps.findings.withdraw(FINDING, group);
    this.#full.clear();
  }

  /**
   * Must be called when a popped message of the group could not be tracked because its JobTable is full. Raises a
   * finding, and schedules a rebuild of the group's tables.
   */
  overflowed(group: string): void {
    if (this.#state === 'stopped') return;
    if (this.#attempt?.covers(group)) this.#attempt.full.add(group);
    if (this.#full.has(group)) return;
    this.#full.add(group);
    this.#deps.findings.raise({
      id: FINDING,
      subject: group,
      group,
      severity: 'warning',
      text:
        `Group ${group} has more than ${countText(MAX_TRACKED)} unfinished jobs (popped messages ` +
        'that are not acknowledged) in one queue, which is more than the broker keeps track of. ' +
        `They are still retried. But the group's lag is unknown, "gantry jobs" is refused for it, ` +
        'and expired messages of its topics are not deleted.',
      advice: `Repair what makes the jobs fail, or stop the group's consumers so that no more jobs fail. The broker counts the jobs again every minute.`,
    });
    this.#recountLater();
  }

  #recountLater(): void {
    if (this.#full.size === 0) return;
    this.#recount ??= this.#deps.clock.after(RECOUNT_MS, () => {
      this.#recount = undefined;
      // If a rebuild of all groups is running or planned, it covers these groups too.
      if (this.#state === 'done' && this.#attempt === undefined) void this.#run(new Set(this.#full));
    });
  }

  /**
   * Schedules another rebuild of the tables of popped, unfinished messages. Those messages count as unknown until it
   * has finished.
   */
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

  /**
   * Calls `listener` after each rebuild of the tables of unfinished messages, until the returned function is called.
   */
  whenDone(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Must be called whenever the delivery of a popped message ends, so that a running rebuild does not put the message
   * back into its JobTable. `isAcknowledged` is also true if a new record has replaced the delivery, and is false if
   * the delivery has expired.
   */
  ended(queue: GroupQueue, handle: JobHandle, offsets: readonly number[], isAcknowledged: boolean): void {
    this.#attempt?.ended(queue, handle, offsets, isAcknowledged);
  }

  #mayHavePops(): boolean {
    const { rows, store } = this.#deps;
    if (rows !== undefined || store.maxOffsetInQueue(TIMER_TOPIC, 0, false) > 0) return true;
    return reviveTopicsOf(this.#deps).some((topic) => store.queueIdsOf(topic).length > 0);
  }

  #cancel(): void {
    if (this.#attempt !== undefined) this.#attempt.isCancelled = true;
    this.#attempt = undefined;
  }

  /** Rebuilds the tables of popped, unfinished messages, for all groups or only for `groups`. */
  async #run(groups?: ReadonlySet<string>): Promise<void> {
    const attempt = new RebuildAttempt(this.#deps, groups);
    this.#attempt = attempt;
    const failure = await attempt.run().then(() => undefined, errorText);
    if (attempt.isCancelled) return;
    this.#attempt = undefined;
    if (failure !== undefined) {
      this.#warnings.warn(
        'rebuild',
        `unfinished jobs are not counted, so retention, moves and drains wait: ${failure}`,
      );
      if (groups !== undefined) return this.#recountLater();
      this.repeat();
      this.#retryMs = Math.min(MAX_RETRY_MS, 2 * this.#retryMs);
      return;
    }
    this.#state = 'done';
    this.#retryMs = RETRY_MS;
    for (const group of attempt.full) this.overflowed(group);
    for (const group of this.#full) {
      if (!attempt.covers(group) || attempt.full.has(group)) continue;
      this.#full.delete(group);
      this.#deps.findings.clear(FINDING, group);
    }
    this.#recountLater();
    for (const listener of this.#listeners) listener();
  }
}
