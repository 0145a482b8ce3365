// The jobs (popped, unfinished messages) of one group in one queue. `change` is the only function that adds, replaces
// or removes an entry, and `Step` lists what it allows. docs/design/delivery.md has the diagram.
//
// The stored records are authoritative: a job is redelivered because its check point has no acknowledgement, whatever
// this table says. So a full table does not stop deliveries, and job-rebuild.ts can rebuild the table when a broker
// becomes master.

import { assert, type FailStop } from '../../../common/index.ts';
import type { UnfinishedMessage } from '../popped/open-message.ts';
import { type DelayedRetry, type Job, type JobHandle, Place } from './job.ts';

/**
 * A table tracks at most this many popped messages, and as many delayed retries. Beyond that, the broker reports the
 * group's unfinished messages as unknown.
 */
export const MAX_TRACKED = 1_000_000;

const { BUFFER, CHECK_POINT, DELAYED, NONE, QUEUE, ROW } = Place;
const RECORD = CHECK_POINT | ROW;

/**
 * An allowed transition of a job (a popped, unfinished message). `from` and `to` are bit masks of `Place` values: where
 * the job may be recorded before and after the transition.
 */
export interface Step {
  readonly from: number;
  readonly to: number;
}

export const Step = {
  POP: { from: NONE, to: BUFFER | QUEUE | RECORD } as Step,
  /** While the table is being rebuilt, the stored record of an unfinished message has been found. */
  FIND: { from: NONE, to: RECORD | DELAYED } as Step,
  /** A pop was held in memory (enablePopBufferMerge) and not acknowledged soon enough, so its check point is stored. */
  STORE: { from: BUFFER, to: RECORD } as Step,
  /** A popped message gets a new record with another deadline. The table may not have known the old record. */
  CHANGE: { from: NONE | BUFFER | RECORD, to: RECORD } as Step,
  /** A popped message for which no check point could be stored gets a new invisible time, or is popped again. */
  CHANGE_UNSTORED: { from: QUEUE, to: QUEUE } as Step,
  /**
   * A new record, such as a delayed retry, replaces a popped message. A delayed retry belongs to the table of its retry
   * queue, so this step both removes the message from one table and adds the retry to the other.
   */
  DELAY: { from: NONE | BUFFER | RECORD, to: NONE | DELAYED } as Step,
  ACKNOWLEDGE: { from: BUFFER | QUEUE | RECORD, to: NONE } as Step,
  /** The delayed retry in the timer is cancelled, by an operator or because its consumer has acknowledged the job. */
  RECALL: { from: DELAYED, to: NONE } as Step,
  /**
   * The message's invisible time or retry delay is over. Either its retry is now in the retry topic, or the broker has
   * given up on the message and logged that.
   */
  EXPIRE: { from: RECORD | DELAYED, to: NONE } as Step,
  /**
   * The popped message is no longer tracked here: its record was truncated or is on another broker, its topic or group
   * was deleted, or another broker now serves the group.
   */
  FORGET: { from: BUFFER | QUEUE | RECORD | DELAYED, to: NONE } as Step,
} as const;

export class JobTable {
  readonly #failStop: FailStop | undefined;
  /** The newest delivery of each popped, unfinished message, by queue offset. */
  readonly #newest = new Map<number, Job>();
  /**
   * The earlier, still unfinished deliveries of messages that were popped again after a crash or a reset, by queue
   * offset. Empty lists are removed.
   */
  #older: Map<number, Job[]> | undefined;
  #delayedRetries: Map<string, DelayedRetry> | undefined;
  #list: UnfinishedMessage[] | undefined;
  #epoch = 1;
  #inFlight = 0;
  #unstored = 0;

  constructor(failStop?: FailStop) {
    this.#failStop = failStop;
  }

  /** The number of popped messages, not counting delayed retries. */
  get size(): number {
    return this.#newest.size;
  }

  get isEmpty(): boolean {
    return this.#newest.size === 0 && !this.#delayedRetries?.size;
  }

  /**
   * The number of unacknowledged messages that count towards popInflightMessageThreshold. Like RocketMQ's
   * PopInflightMessageCounter, it leaves out the pops from before a restart or a reset.
   */
  get inFlight(): number {
    return this.#inFlight;
  }

  /**
   * The number of popped, unfinished messages that are tracked only in memory, because no check point could be stored
   * for them.
   */
  get unstored(): number {
    return this.#unstored;
  }

  hasRoomFor(count: number): boolean {
    return this.size + count <= MAX_TRACKED;
  }

  /**
   * Resets the number of messages that count towards popInflightMessageThreshold to 0. The popped messages stay in the
   * table.
   */
  forgetInFlight(): void {
    this.#epoch++;
    this.#inFlight = 0;
  }

  /**
   * Changes the tracked state of a message from `from` to `to`. An undefined `from` adds the message to the table, and
   * an undefined `to` removes it. `key` is the queue offset of a popped message, or the id of a delayed retry. Returns
   * false if the table is full.
   */
  change(step: Step, key: number, from: Job | undefined, to: Job | undefined): boolean;
  change(step: Step, key: string, from: DelayedRetry | undefined, to: DelayedRetry | undefined): boolean;
  change(step: Step, key: number | string, from?: Job | DelayedRetry, to?: Job | DelayedRetry): boolean {
    const isAllowed = (step.from & (from?.place ?? NONE)) !== 0 && (step.to & (to?.place ?? NONE)) !== 0;
    assert(isAllowed, 'a job moves only as its step allows', this.#failStop);
    if (typeof key === 'string') return this.#setDelayedRetry(key, to as DelayedRetry | undefined);
    return this.#setJob(step, key, from as Job | undefined, to as Job | undefined);
  }

  #setDelayedRetry(id: string, retry: DelayedRetry | undefined): boolean {
    this.#delayedRetries ??= new Map();
    if (retry === undefined) this.#delayedRetries.delete(id);
    else if (this.#delayedRetries.size < MAX_TRACKED || this.#delayedRetries.has(id))
      this.#delayedRetries.set(id, retry);
    else return false;
    return true;
  }

  #setJob(step: Step, offset: number, from: Job | undefined, to: Job | undefined): boolean {
    const newest = this.#newest.get(offset);
    if (newest === undefined && from === undefined && !this.hasRoomFor(1)) return false;
    if (to !== undefined && (newest !== from || this.#older?.has(offset)) && this.#joinsTwin(offset, from, to)) {
      return from === undefined || this.#setJob(step, offset, from, undefined);
    }
    if (newest !== from || this.#older?.has(offset)) this.#setAmongSeveral(offset, from, to);
    else if (to === undefined) this.#newest.delete(offset);
    else this.#newest.set(offset, to);
    if (to !== undefined) to.epoch = step === Step.POP ? this.#epoch : (from?.epoch ?? 0);
    this.#inFlight += Number(to?.epoch === this.#epoch) - Number(from?.epoch === this.#epoch);
    this.#unstored += Number(to?.place === QUEUE) - Number(from?.place === QUEUE);
    this.#list = undefined;
    return true;
  }

  /**
   * Returns whether the table already tracks the message under the same receipt handle as `to`. That happens when a
   * repeated request stores a second check point. One acknowledgement finishes both check points, so they share one
   * Job. The timer normally discards a fully acknowledged check point together with its acknowledgements. That is
   * turned off here, because the other check point would be left unacknowledged.
   */
  #joinsTwin(offset: number, from: Job | undefined, to: Job): boolean {
    const { handle } = to;
    const isTwin = (job: Job): boolean => job !== from && job.place !== QUEUE && job.hasHandle(handle);
    const twin = to.place === QUEUE ? undefined : this.all(offset).find(isTwin);
    if (twin === undefined) return false;
    twin.watchAcks(0);
    to.watchAcks(0);
    return true;
  }

  #setAmongSeveral(offset: number, from: Job | undefined, to: Job | undefined): void {
    const all = this.all(offset);
    assert(from === undefined || all.includes(from), 'only an entry of the table is changed', this.#failStop);
    const jobs = all.filter((job) => job !== from).concat(to ?? []);
    jobs.sort((a, b) => a.popTime - b.popTime);
    this.#newest.set(offset, jobs.pop()!);
    this.#older ??= new Map();
    if (jobs.length > 0) this.#older.set(offset, jobs);
    else this.#older.delete(offset);
  }

  /** Removes every popped message for which `isEnded` returns true, using the transition `step`. */
  endIf(step: Step, isEnded: (job: Job) => boolean): void {
    for (const [offset, jobs] of this.#older ?? []) {
      for (const job of jobs.filter(isEnded)) this.change(step, offset, job, undefined);
    }
    for (const [offset, job] of this.#newest) if (isEnded(job)) this.change(step, offset, job, undefined);
  }

  endDelayedRetriesIf(step: Step, isEnded: (retry: DelayedRetry) => boolean): void {
    for (const [id, retry] of this.delayedRetries()) if (isEnded(retry)) this.change(step, id, retry, undefined);
  }

  find(offset: number, handle: JobHandle): Job | undefined {
    const newest = this.#newest.get(offset);
    if (newest === undefined || newest.hasHandle(handle)) return newest;
    return this.#older?.get(offset)?.find((job) => job.hasHandle(handle));
  }

  /** Returns every unfinished delivery of a message, the newest first. */
  all(offset: number): Job[] {
    const newest = this.#newest.get(offset);
    return newest === undefined ? [] : [newest, ...(this.#older?.get(offset)?.toReversed() ?? [])];
  }

  offsets(): Iterable<number> {
    return this.#newest.keys();
  }

  /** Lists each popped message once, with the state of its newest delivery. */
  list(): readonly UnfinishedMessage[] {
    this.#list ??= Array.from(this.#newest, ([offset, job]) => job.at(offset));
    return this.#list;
  }

  /**
   * Returns the delayed retries by id. Retries that have already reached their retry topic stay in this map until the
   * next periodic cleanup, and `deliveredRetries` recognizes them.
   */
  delayedRetries(): ReadonlyMap<string, DelayedRetry> {
    return this.#delayedRetries ?? NO_DELAYED_RETRIES;
  }
}

const NO_DELAYED_RETRIES: ReadonlyMap<string, DelayedRetry> = new Map();
