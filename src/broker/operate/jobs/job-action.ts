// Hastens, drops or dead-letters waiting jobs. What takes over from a job is stored first, so a crash can only repeat it.
//
//                  what is stored first         what ends the job
//   check point    its retry or dead letter     an acknowledgement, which follows in the log
//   copy           the same                     a delete order for the timer, which follows in the log
//   ordered head   its dead letter              the saved state of its key or queue, once the log is durable
//
// An ordered head is hastened in place, so it keeps its order.

import { countOf, errorText, TimeSlice } from '../../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import { type JobAction, MAX_NAMED_JOBS } from '../../../protocol/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import { PutMessageStatus, type PutResult } from '../../../store/index.ts';
import { type InternalMessage, putInternal } from '../../base/internal-put.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { type CopyDependencies, membersOf, popRetriesOf } from '../../consume/popped/retry-copies.ts';
import { copyEntryOf } from '../../consume/unordered/waiting-copies.ts';
import { withoutEarlierWait } from '../../produce/send/retry-delay.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';
import { deadLetterOf, makeDeadLetterTopic } from '../one-message/dead-letter-copy.ts';
import { dropNotes } from '../trace/drop-notes.ts';
import { type CopiedJob, type FoundJob, type JobScan, originOf, type PoppedJob, type ScanContext } from './job-scan.ts';
import { type JobTally, Left, obstacleOf } from './job-tally.ts';
import { deleteOrder, inLaterSlot, recalledRecords, recallOf, type TimerContext } from './timer-copies.ts';

export type ActionContext = CopyDependencies &
  ScanContext &
  TimerContext &
  Pick<BrokerContext, 'logger' | 'recordEvent' | 'schedule'>;

export interface AskedAction {
  readonly action: JobAction;
  readonly by: string;
  /** Whether the jobs that a simple consumer holds are changed too. */
  readonly withHeld: boolean;
}

const EVENTS = {
  retry: { kind: 'change', verb: 'hastened' },
  drop: { kind: 'cancelled', verb: 'dropped' },
  'dead-letter': { kind: 'dead-lettered', verb: 'dead-lettered' },
} as const;

const TOO_LARGE = [PutMessageStatus.MESSAGE_ILLEGAL, PutMessageStatus.PROPERTIES_SIZE_EXCEEDED];

export class JobActionRun {
  readonly #context: ActionContext;
  readonly #scan: JobScan;
  readonly #tally: JobTally;
  readonly #asked: AskedAction;
  readonly #slice: TimeSlice;
  /** The ids of the jobs that the current batch has changed, and of the request's first few. */
  #batchIds: string[] = [];
  readonly #firstIds: string[] = [];
  readonly #topics = new Set<string>();
  #failure: string | undefined;
  /** Each of these notes its failure in `#failure`. */
  #pending: Array<Promise<unknown>> = [];

  constructor(context: ActionContext, scan: JobScan, tally: JobTally, asked: AskedAction) {
    this.#context = context;
    this.#scan = scan;
    this.#tally = tally;
    this.#asked = asked;
    this.#slice = new TimeSlice(context.clock);
  }

  async change(batch: readonly FoundJob[]): Promise<void> {
    const { clock } = this.#context;
    const jobs = batch.filter((job) => {
      const obstacle = this.#isMeant(job) ? obstacleOf(job, this.#scan, clock.now()) : undefined;
      if (obstacle !== undefined) this.#tally.leave(obstacle, job.kind === 'copy' ? job.copy.msgId : undefined);
      return this.#isMeant(job) && obstacle === undefined;
    });
    const [first] = jobs;
    if (first === undefined) return;
    if (this.#asked.action === 'dead-letter') await makeDeadLetterTopic(this.#context, this.#scan.group);
    try {
      if (first.kind === 'copy') await this.#changeCopies(jobs as CopiedJob[]);
      else if (first.kind === 'head') await this.#changeHeads(jobs as PoppedJob[]);
      else for (const job of jobs as PoppedJob[]) await this.#changePopped(job);
    } finally {
      this.#noteDrops(first.queue);
    }
  }

  /** Resolves when all changes in the log are on disk and on the replicas. */
  async whenDurable(): Promise<void> {
    await Promise.all(this.#pending.splice(0));
    await this.#whenConfirmed();
    await this.#context.store.flushLog();
  }

  /** Must also be called after a failure, since some jobs may have changed. */
  recordEvent(): void {
    const { logger, recordEvent } = this.#context;
    const { action, by } = this.#asked;
    const { changed: count } = this.#tally;
    if (count === 0) return;
    const { group } = this.#scan;
    const { kind, verb } = EVENTS[action];
    const text = `An operator has ${verb} ${countOf(count, 'waiting job')} of ${group}.`;
    const topic = this.#topics.size === 1 ? [...this.#topics][0] : undefined;
    logger.warn(`${text} ${by} has asked for it`);
    recordEvent({ kind, text, topic, group, by, count, msgIds: this.#firstIds });
  }

  #isMeant({ state }: FoundJob): boolean {
    return state === 'waiting' || (state === 'held' && this.#asked.withHeld);
  }

  // --- Check points

  async #changePopped(found: PoppedJob): Promise<void> {
    const { clock, pop } = this.#context;
    const { interventions } = pop.account;
    const { job, offset, queue } = found;
    if (this.#slice.step()) await this.#slice.next();
    const message = await this.#scan.messageOf(found);
    const successors = await this.#successorsOf(queue, message, job.attempts, job.lastError);
    if (successors === undefined) return this.#tally.leave(Left.UNREADABLE, message?.messageId);
    // Nothing waits from here on, so neither a consumer nor the revive service comes between.
    const meant = interventions.jobsAt(queue, offset).filter((one) => {
      const now = this.#scan.describe(queue, 'popped', offset, one);
      return this.#isMeant(now) && this.#scan.matchesStatus(now) && one.dueMs > clock.now();
    });
    if (meant.length === 0)
      return this.#tally.leave(job.dueMs > clock.now() ? Left.TAKEN : Left.DUE, message?.messageId);
    if (!this.#appendSuccessors(successors)) return this.#tally.leave(Left.TOO_LARGE, message?.messageId);
    for (const one of meant) {
      const { synced } = interventions.end(queue, offset, one, this.#fail);
      if (synced !== undefined) this.#pending.push(synced.catch((error: unknown) => this.#fail(errorText(error))));
    }
    this.#expectNoFailure();
    this.#count(queue, message?.messageId);
  }

  // --- Copies

  async #changeCopies(jobs: readonly CopiedJob[]): Promise<void> {
    const { store, timer } = this.#context;
    const reopen = jobs
      .map((job) => recallOf(this.#context, job))
      .map(({ key, slotMs }) => timer.closeSlot(slotMs, key));
    try {
      // The index must have every retry that has got into one of these slots.
      await this.#whenConfirmed();
      await store.whenDispatched(store.watermarks.wrote);
      for (const job of jobs) await this.#changeCopy(job);
    } finally {
      for (const one of reopen) one();
    }
  }

  async #changeCopy(job: CopiedJob): Promise<void> {
    const context = this.#context;
    const { clock, pop, timer } = context;
    const { interventions } = pop.account;
    const recall = recallOf(context, job);
    // The order of an earlier job with the same id has taken this one along.
    if (timer.isRecalled(recall.slotMs, recall.key)) return;
    if (this.#slice.step()) await this.#slice.next();
    const records = await recalledRecords(context, job);
    if (typeof records === 'string') return this.#tally.leave(records, job.copy.msgId);
    const steps = [];
    for (const record of records) {
      const entry = copyEntryOf(context, record);
      const isMeant =
        entry !== undefined && interventions.hasCopy(entry) && this.#scan.selectsCopy(entry.queue, entry.copy);
      const real = isMeant && { ...record, topic: entry.queue.topic, queueId: entry.queue.queueId };
      steps.push({ record, entry, successors: real && (await this.#successorsOf(entry.queue, real, 0, undefined)) });
    }
    if (!steps.some(({ successors }) => successors)) return this.#tally.leave(Left.UNREADABLE, job.copy.msgId);
    if (timer.isRecalled(recall.slotMs, recall.key)) return;
    if (!timer.mayRecall(recall.slotMs)) return this.#tally.leave(Left.DUE, job.copy.msgId);

    if (!this.#appendSuccessors(steps.flatMap(({ successors }) => successors || []))) {
      return this.#tally.leave(Left.TOO_LARGE, job.copy.msgId);
    }
    const moved = steps.map(({ record, successors }) => {
      if (successors) return undefined;
      const later = inLaterSlot(context, record, recall);
      const { queueOffset } = this.#append(later);
      return copyEntryOf(context, { ...later, queueOffset, storeTimestamp: clock.now() });
    });
    this.#append(deleteOrder(context, job));
    timer.recalled(recall.slotMs, recall.key);
    for (const [at, { entry, successors }] of steps.entries()) {
      if (entry !== undefined) interventions.replaceCopy(entry, moved[at]);
      if (successors) this.#count(entry!.queue, entry!.copy.msgId);
    }
  }

  // --- Ordered heads

  async #changeHeads(heads: readonly PoppedJob[]): Promise<void> {
    const { account } = this.#context.pop;
    const { action } = this.#asked;
    const ready: Array<{ head: PoppedJob; msgId: string | undefined }> = [];
    for (const head of heads) {
      if (this.#slice.step()) await this.#slice.next();
      const { attempts, lastError } = head.job;
      const message = await this.#scan.messageOf(head);
      const letters = action === 'retry' ? [] : await this.#successorsOf(head.queue, message, attempts, lastError);
      if (letters === undefined) this.#tally.leave(Left.UNREADABLE, message?.messageId);
      else if (!this.#isUnchanged(head, head.job)) this.#tally.leave(Left.TAKEN, message?.messageId);
      else if (!this.#appendSuccessors(letters)) this.#tally.leave(Left.TOO_LARGE, message?.messageId);
      else ready.push({ head, msgId: message?.messageId });
    }
    if (action === 'dead-letter') await this.whenDurable();
    for (const { head, msgId } of ready) {
      const isUnchanged = (now: PoppedJob['job']): boolean => this.#isUnchanged(head, now);
      const { offset, queue } = head;
      const isDone = await (action === 'retry'
        ? account.hasten(queue, offset, isUnchanged)
        : account.finish(queue, offset, isUnchanged));
      if (isDone) this.#count(queue, msgId);
      else
        this.#tally.leave(
          action === 'dead-letter' ? `${Left.TAKEN}, so their dead letters are duplicates` : Left.TAKEN,
          msgId,
        );
    }
  }

  /** The object of a key goes on to describe its next message. */
  #isUnchanged({ offset, popTime, queue }: PoppedJob, now: PoppedJob['job']): boolean {
    const isSame = now.offset === offset && now.popTime === popTime;
    return isSame && this.#isMeant(this.#scan.describe(queue, 'head', offset, now));
  }

  // --- Records

  /** Returns what takes over from a job that has had `attempts` more than its record says, or undefined if that can't be made. */
  async #successorsOf(
    queue: GroupQueue,
    message: StoredMessage | undefined,
    attempts: number,
    lastError: string | undefined,
  ): Promise<InternalMessage[] | undefined> {
    const { action } = this.#asked;
    if (action === 'drop') return [];
    if (message?.topic !== queue.topic) return undefined;
    if (action === 'retry') {
      return (await popRetriesOf(this.#context, queue.group, message, attempts, lastError)).map(withoutEarlierWait);
    }
    return membersOf(message).map((one) => {
      const letter = withoutEarlierWait(deadLetterOf(queue.group, one, attempts, lastError));
      letter.properties.set(PropertyName.RETRY_TOPIC, originOf(queue)).set(PropertyName.DELAY, '0');
      for (const name of [PropertyName.REAL_TOPIC, PropertyName.REAL_QID]) letter.properties.delete(name);
      return letter;
    });
  }

  /** Returns false if the store will never take one of them, which must not hold up the other jobs. */
  #appendSuccessors(successors: readonly InternalMessage[]): boolean {
    return successors.every((one) => this.#append(one, TOO_LARGE).status === PutMessageStatus.PUT_OK);
  }

  #append(message: InternalMessage, tolerated: readonly PutMessageStatus[] = []): PutResult {
    const { pop, store, storeHost } = this.#context;
    // A change of role or a failed write has come during a wait.
    if (!pop.account.isKnown) refuse(ResponseCode.SYSTEM_BUSY, 'this broker has to count its jobs again; try again');
    const result = putInternal(store, { ...message, waitStoreMsgOK: false }, storeHost, (status, _, reason) => {
      if (status !== PutMessageStatus.PUT_OK && !tolerated.includes(status)) this.#fail(reason);
    });
    if (result.status === PutMessageStatus.PUT_OK || tolerated.includes(result.status)) return result;
    return refuse(ResponseCode.SYSTEM_ERROR, `${message.topic} does not take the job, so it stays: ${result.reason}`);
  }

  /** A record is dispatched only once the replicas have it, so a wait for that must end if they don't answer. */
  async #whenConfirmed(): Promise<void> {
    const { store } = this.#context;
    await new Promise<void>((resolve) =>
      store.whenDurable(store.watermarks.wrote, true, (status, reason) => {
        if (status !== PutMessageStatus.PUT_OK) this.#fail(reason);
        resolve();
      }),
    );
    this.#expectNoFailure();
  }

  readonly #fail = (reason: string): void => {
    this.#failure ??= reason;
  };

  #expectNoFailure(): void {
    if (this.#failure === undefined) return;
    refuse(ResponseCode.SYSTEM_ERROR, `the change is not stored safely: ${this.#failure}`);
  }

  #count(queue: GroupQueue, msgId: string | undefined): void {
    this.#tally.changed++;
    this.#topics.add(originOf(queue));
    if (msgId === undefined) return;
    this.#batchIds.push(msgId);
    if (this.#firstIds.length < MAX_NAMED_JOBS) this.#firstIds.push(msgId);
  }

  #noteDrops(queue: GroupQueue): void {
    const { action, by } = this.#asked;
    const msgIds = this.#batchIds;
    this.#batchIds = [];
    if (action === 'drop') for (const note of dropNotes(this.#context, queue, by, msgIds)) this.#append(note);
  }
}
