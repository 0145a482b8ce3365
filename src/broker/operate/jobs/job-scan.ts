// Iterates over the selected jobs (popped, unfinished messages) of a group: by queue, then by kind of job, then by
// offset. A request scans only for a limited time, and the next request resumes at its position. So a large backlog
// needs no long-running request.
//
// A job that is retried now may fail again while the scan is still running. Its message is then a new record, and the
// scan considers only the records that were in the log when the command began. So one command never changes a job
// twice. For a similar reason, the scan ignores ordered messages that were delivered after the command began: dropping
// the first message of a sharding key lets the next message run, which may fail too.

import { attempt, endsWithin, TimeSlice } from '../../../common/index.ts';
import { compareText, isRetryTopic, TIMER_TOPIC } from '../../../protocol/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { delayedJobOf, type FoundJob, orderedJobsIn, unorderedJobAt } from '../../consume/pending/job-list.ts';
import { MAX_AHEAD_MS } from '../../consume/unordered/revive-put.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { JobSelector } from './job-selector.ts';

export type ScanContext = Pick<BrokerContext, 'clock' | 'consumers' | 'peerClock' | 'pop' | 'store'>;

const KINDS = ['popped', 'head', 'delayed'] as const;

/**
 * Where the next request continues the scan of a group's unfinished messages. `logEnd` and `startMs` record the end of
 * the log and the time when the command began.
 */
interface Position {
  readonly logEnd: number;
  readonly startMs: number;
  topic: string;
  queueId: number;
  kind: number;
  offset: number;
}

/**
 * A request stops going through a group's unfinished messages after this time or this number of messages. The second
 * limit also works on a simulated clock that does not advance.
 */
export const MAX_REQUEST_MS = 2000;
export const MAX_REQUEST_JOBS = 50_000;
const BATCH_JOBS = 128;
const MAX_DISPATCH_MS = 1500;

export class JobScan {
  readonly group: string;
  /** Whether this is the first request of a command, and does not resume an earlier scan. */
  readonly isFirst: boolean;
  readonly selector: JobSelector;
  readonly #context: ScanContext;
  readonly #position: Position;
  readonly #slice: TimeSlice;
  #isOver = false;

  /** To continue an earlier scan, pass the value of that scan's `resume` property. */
  constructor(context: ScanContext, selector: JobSelector, resume?: string) {
    this.group = selector.group;
    this.selector = selector;
    this.isFirst = resume === undefined;
    this.#context = context;
    this.#slice = new TimeSlice(context.clock);
    const start = { logEnd: context.store.watermarks.wrote, startMs: context.clock.now() };
    const first = { ...start, topic: '', queueId: 0, kind: 0, offset: 0 };
    this.#position = resume === undefined ? first : positionIn(resume);
  }

  /** The token with which the next request continues this scan, or undefined if the scan is complete. */
  get resume(): string | undefined {
    return this.#isOver ? undefined : JSON.stringify(this.#position);
  }

  /** Where the log ended when the first request of the command arrived. */
  get logEnd(): number {
    return this.#position.logEnd;
  }

  /** When the first request of the command arrived. */
  get startMs(): number {
    return this.#position.startMs;
  }

  /** Returns the group's queues in the selected topics and their retry topics, in the order of the scan. */
  queues(): GroupQueue[] {
    const all = this.#context.pop.pending.queries.queuesOf(this.group);
    const byName = new Map(all.map((queue) => [`${queue.topic} ${queue.queueId}`, queue]));
    const selected = [...byName.values()].filter((queue) => this.selector.includesQueue(queue));
    return selected.sort(compareQueues);
  }

  /**
   * Yields the unfinished messages that match the request, in batches. All messages of a batch have the same `kind` and
   * queue. A message may have been finished or redelivered by the time the caller gets it.
   */
  async *batches(): AsyncGenerator<FoundJob[]> {
    const { peerClock } = this.#context;
    const at = this.#position;
    await expectDispatched(this.#context, at.logEnd);
    const endMs = peerClock.monotonic() + MAX_REQUEST_MS;
    let seen = 0;
    for (const queue of this.queues().filter((one) => compareQueues(one, at) >= 0)) {
      if (compareQueues(queue, at) > 0)
        Object.assign(at, { topic: queue.topic, queueId: queue.queueId, kind: 0, offset: 0 });
      for (; at.kind < KINDS.length; at.kind++, at.offset = 0) {
        const kind = KINDS[at.kind]!;
        if (kind === 'delayed' && isRetryTopic(queue.topic)) await this.selector.prepareFor(queue);
        for (const batch of batchesOf(this.#jobsIn(queue, kind))) {
          if (this.#slice.step(batch.length)) await this.#slice.next();
          yield await this.selector.select(batch);
          at.offset = batch.at(-1)!.offset + 1;
          seen += batch.length;
          if (seen >= MAX_REQUEST_JOBS || peerClock.monotonic() >= endMs) return;
        }
      }
    }
    this.#isOver = true;
  }

  /** Yields a queue's unfinished messages of one kind, from the scan's position on, by ascending offset. */
  *#jobsIn(queue: GroupQueue, kind: FoundJob['kind']): Generator<FoundJob> {
    const context = this.#context;
    const { clock, pop, store } = context;
    const { queries } = pop.pending;
    const { logEnd, offset: from, startMs } = this.#position;
    const endOf = (topic: string, queueId: number): number => store.offsetAtPosition(topic, queueId, logEnd);
    if (kind === 'delayed' && isRetryTopic(queue.topic)) {
      const timerEnd = endOf(TIMER_TOPIC, 0);
      for (const retry of queries.delayedRetriesIn(queue, from)) {
        if (retry.level > 0 || retry.queueOffset < timerEnd) yield delayedJobOf(queue, retry);
      }
    } else if (kind === 'head') {
      // Messages that were delivered after the command began are left out. A pop time in the future is not such a
      // delivery: it dates from before the clock was set back.
      const isNew = (popTime: number): boolean => popTime > startMs && popTime < clock.now() + MAX_AHEAD_MS;
      yield* orderedJobsIn(context, queue)
        .filter(({ offset, popTime }) => !isNew(popTime) && offset >= from)
        .sort((a, b) => a.offset - b.offset);
    } else if (kind === 'popped' && queries.hasPopped(queue)) {
      const end = endOf(queue.topic, queue.queueId);
      const isSelected = (job: FoundJob): boolean => this.selector.mayMatch(job);
      for (const offset of queries.offsetsIn(queue, from)) {
        if (offset >= end) return;
        const job = unorderedJobAt(context, queue, offset, isSelected);
        if (job !== undefined) yield job;
      }
    }
  }
}

/**
 * Retries at different delay levels can have the same offset. They stay in one batch, because the scan resumes at the
 * next higher offset.
 */
function* batchesOf(jobs: Iterable<FoundJob>): Generator<FoundJob[]> {
  let batch: FoundJob[] = [];
  for (const job of jobs) {
    if (batch.length >= BATCH_JOBS && job.offset !== batch.at(-1)!.offset) {
      yield batch;
      batch = [];
    }
    batch.push(job);
  }
  if (batch.length > 0) yield batch;
}

/** Waits until the queues list all records before `logEnd`, and refuses the request as busy if that takes long. */
export async function expectDispatched(
  { peerClock, store }: Pick<ScanContext, 'peerClock' | 'store'>,
  logEnd: number,
): Promise<void> {
  if (await endsWithin(peerClock, MAX_DISPATCH_MS, store.whenDispatched(Math.min(logEnd, store.watermarks.wrote))))
    return;
  refuse(
    ResponseCode.SYSTEM_BUSY,
    'the newest messages in the CommitLog are not confirmed (flushed or ' +
      'replicated) or not dispatched to their queues yet; try again',
  );
}

function compareQueues(a: Omit<GroupQueue, 'group'>, b: Omit<GroupQueue, 'group'>): number {
  return compareText(a.topic, b.topic) || a.queueId - b.queueId;
}

function positionIn(text: string): Position {
  const { kind, logEnd, offset, queueId, startMs, topic } = attempt(() => JSON.parse(text)) ?? {};
  const isValid = [kind, logEnd, offset, queueId, startMs].every((one) => Number.isSafeInteger(one) && one >= 0);
  if (!isValid || typeof topic !== 'string')
    refuse(ResponseCode.INVALID_PARAMETER, 'resume must be a value that an earlier response returned');
  return { logEnd, startMs, topic, queueId, kind, offset };
}
