// The unfinished jobs of one group in one queue. `change` is the only function that adds, replaces or removes an entry,
// and `Step` lists what it allows. docs/design/delivery.md has the diagram.
//
// The stored records are the truth. A job comes back because its check point has no acknowledgement, whatever this
// table says. So a full table stops no delivery, and job-rebuild.ts can restore it when a broker begins to lead.

import { assert, type FailStop } from '../../../common/index.ts';
import type { UnfinishedMessage } from '../popped/open-message.ts';
import { type DelayedRetry, type Job, type JobHandle, Place } from './job.ts';

/** With more popped messages or more copies than this in one queue, the jobs of its group are unknown. */
export const MAX_TRACKED = 1_000_000;

const { BUFFER, CHECK_POINT, DELAYED, NONE, QUEUE, ROW } = Place;
const RECORD = CHECK_POINT | ROW;

/** The places from which and to which a step may take a job. */
export interface Step {
  readonly from: number;
  readonly to: number;
}

export const Step = {
  POP: { from: NONE, to: BUFFER | QUEUE | RECORD } as Step,
  /** A rebuild has found its record. */
  FIND: { from: NONE, to: RECORD | DELAYED } as Step,
  /** Its time in the merge buffer is over. */
  STORE: { from: BUFFER, to: RECORD } as Step,
  /** It has a new record with another deadline. The table may have lacked the old one. */
  CHANGE: { from: NONE | BUFFER | RECORD, to: RECORD } as Step,
  /** It is changed or popped again while nothing can be stored. */
  CHANGE_UNSTORED: { from: QUEUE, to: QUEUE } as Step,
  /** Another record takes over. A waiting copy is an entry of another table, where it takes this step too. */
  DELAY: { from: NONE | BUFFER | RECORD, to: NONE | DELAYED } as Step,
  ACKNOWLEDGE: { from: BUFFER | QUEUE | RECORD, to: NONE } as Step,
  /** An operator has taken its copy out of the timer. */
  RECALL: { from: DELAYED, to: NONE } as Step,
  /** Its retry is in the retry topic, or it has been given up and named. */
  EXPIRE: { from: RECORD | DELAYED, to: NONE } as Step,
  /** Its record is truncated or elsewhere, its topic or group is deleted, or another broker serves the group. */
  FORGET: { from: BUFFER | QUEUE | RECORD | DELAYED, to: NONE } as Step,
} as const;

export class JobTable {
  readonly #failStop: FailStop | undefined;
  /** The newest entry of each message, by queue offset. */
  readonly #newest = new Map<number, Job>();
  /** A message that is popped again after a crash or a reset has further ones. No list is empty. */
  #older: Map<number, Job[]> | undefined;
  #delayedRetries: Map<string, DelayedRetry> | undefined;
  #list: UnfinishedMessage[] | undefined;
  #epoch = 1;
  #inFlight = 0;
  #unstored = 0;

  constructor(failStop?: FailStop) {
    this.#failStop = failStop;
  }

  /** The number of popped messages, without the copies. */
  get size(): number {
    return this.#newest.size;
  }

  get isEmpty(): boolean {
    return this.#newest.size === 0 && !this.#delayedRetries?.size;
  }

  /**
   * The number of entries that limits further pops. As RocketMQ's PopInflightMessageCounter does, it leaves out the pops
   * from before a restart or a reset.
   */
  get inFlight(): number {
    return this.#inFlight;
  }

  /** The number of entries whose place is the queue itself. */
  get unstored(): number {
    return this.#unstored;
  }

  hasRoomFor(count: number): boolean {
    return this.size + count <= MAX_TRACKED;
  }

  /** Starts `inFlight` again at 0. */
  forgetInFlight(): void {
    this.#epoch++;
    this.#inFlight = 0;
  }

  /**
   * Replaces the entry `from` by `to`. The key of a popped message is its offset, and that of a copy its id. Returns false
   * if there is no room.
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
   * A repeated request can store two check points with one handle. An acknowledgement ends both, so they share an entry,
   * and the timer must forward that acknowledgement.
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

  /** Takes a step that ends each entry for which `isEnded` holds. */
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

  /** Returns every entry of a message, the newest first. */
  all(offset: number): Job[] {
    const newest = this.#newest.get(offset);
    return newest === undefined ? [] : [newest, ...(this.#older?.get(offset)?.toReversed() ?? [])];
  }

  offsets(): Iterable<number> {
    return this.#newest.keys();
  }

  /** Lists each popped message once. */
  list(): readonly UnfinishedMessage[] {
    this.#list ??= Array.from(this.#newest, ([offset, job]) => job.at(offset));
    return this.#list;
  }

  /** This includes the copies that were delivered since the last sweep (delayed-retries.ts). */
  delayedRetries(): ReadonlyMap<string, DelayedRetry> {
    return this.#delayedRetries ?? NO_DELAYED_RETRIES;
  }
}

const NO_DELAYED_RETRIES: ReadonlyMap<string, DelayedRetry> = new Map();
