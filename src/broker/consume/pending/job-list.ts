// Decides which popped, unfinished messages are listed as jobs, whether each job is running or waiting, and what a list
// shows about it. `gantry jobs` and the snapshot of a group both build their lists with these functions.

import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { shownKeyOf } from '../popped/key-names.ts';
import { keylessName, type Unfinished } from '../popped/tracker.ts';
import { type DelayedRetry, Job } from '../unordered/job.ts';

type Context = Pick<BrokerContext, 'clock' | 'consumers' | 'pop'>;

interface Found {
  readonly queue: GroupQueue;
  /**
   * The queue offset of the message. For a delayed retry, it is the offset in the queue of the timer or of the delay
   * level.
   */
  readonly offset: number;
  /**
   * `held` means that the message is invisible, but its consumer has no way to report a failure. So the broker can't
   * tell whether the consumer is still processing the message.
   */
  readonly state: 'running' | 'held' | 'waiting';
  readonly dueMs: number;
  /** When the consumer received the message. */
  readonly sinceMs: number;
  readonly lastError: string | undefined;
}

/**
 * An unfinished message that is still in the queue from which it was popped. The kind is `popped` for an unordered pop,
 * and `head` for a message that blocks an ordered sharding key or queue.
 */
export type PoppedJob = Found & {
  readonly kind: 'popped' | 'head';
  readonly job: Unfinished;
  /**
   * A snapshot of three fields of `job`. It is needed because that object is reused for the next message with the same
   * sharding key.
   */
  readonly popTime: number;
  readonly attempts: number;
  readonly holder: Unfinished['holder'];
};
/** A failed message whose retry waits in the timer or at a delay level. */
export type DelayedJob = Found & { readonly kind: 'delayed'; readonly retry: DelayedRetry };
export type FoundJob = PoppedJob | DelayedJob;

/**
 * Returns whether an ordered message has had an attempt. The pop time alone does not show that, because a message that
 * was given back unprocessed keeps its pop time.
 */
export function hasRun({ attempts, popTime }: Unfinished): boolean {
  return popTime > 0 && attempts > 0;
}

export function poppedJobOf(
  { clock, consumers, pop }: Context,
  queue: GroupQueue,
  kind: PoppedJob['kind'],
  offset: number,
  job: Unfinished,
): PoppedJob {
  const { attempts, dueMs, holder, isLeased, lastError, popTime, sinceMs } = job;
  const reportsFailures = isLeased || consumers.find(queue.group)?.behaviour.consumeType === 'CONSUME_PASSIVELY';
  const isRunning = pop.pending.queries.isRunning(job, clock.now());
  const state = !isRunning ? 'waiting' : reportsFailures ? 'running' : 'held';
  return { kind, queue, offset, state, dueMs, sinceMs, lastError, job, popTime, attempts, holder };
}

/** Returns a job whose delivery has reported no error with the error of the attempt before, which its message has. */
export function withEarlierError(job: FoundJob, { properties }: StoredMessage): FoundJob {
  const lastError = properties.get(PropertyName.LAST_ERROR);
  if (lastError === undefined && job.kind !== 'delayed' && job.job instanceof Job) job.job.noteNoEarlierError();
  return { ...job, lastError };
}

/** Returns whether a job has no error of its own, and its message may have the error of an earlier attempt. */
export function mayHaveEarlierError(job: FoundJob): boolean {
  if (job.kind === 'delayed' || job.lastError !== undefined) return false;
  return !(job.job instanceof Job && job.job.lacksEarlierError);
}

export function delayedJobOf(queue: GroupQueue, retry: DelayedRetry): DelayedJob {
  const { dueMs, lastError, queueOffset: offset, sinceMs } = retry;
  return { kind: 'delayed', queue, offset, state: 'waiting', dueMs, sinceMs, lastError, retry };
}

/** Returns the unfinished messages of an ordered queue that have had at least one attempt. */
export function orderedJobsIn(context: Context, queue: GroupQueue): PoppedJob[] {
  const inQueue = context.pop.pending.queries.of(queue);
  if (inQueue === undefined || inQueue.order === 'none') return [];
  return inQueue.unfinished.filter(hasRun).map((head) => poppedJobOf(context, queue, 'head', head.offset, head));
}

/**
 * Returns what a list of jobs shows for an unfinished message of an unordered pop. After a reset or a crash, a message
 * can be running while an earlier delivery still waits for its retry. The message is then listed once, as waiting,
 * because an operator can act on a waiting message. A delivery that `isSelected` is preferred to all others.
 */
export function unorderedJobAt(
  context: Context,
  queue: GroupQueue,
  offset: number,
  isSelected: (job: PoppedJob) => boolean = () => true,
): PoppedJob | undefined {
  const all = context.pop.pending.queries
    .jobsAt(queue, offset)
    .map((job) => poppedJobOf(context, queue, 'popped', offset, job));
  const deliveries = all.length > 1 ? all.filter(isSelected) : all;
  return deliveries.find(({ state }) => state === 'waiting') ?? deliveries[0] ?? all[0];
}

export interface JobDetails {
  readonly msgId: string | undefined;
  readonly key: string | undefined;
  /** The number of the attempt that is running, or else of the next attempt. The first attempt is 1. */
  readonly attempt: number | undefined;
  readonly lastError: string | undefined;
  /** The address of the consumer, while that consumer is processing the message. */
  readonly consumer: string | undefined;
}

/**
 * Returns the details that `gantry jobs` shows about an unfinished message. If `readMessage` finds no message, the
 * fields that need it are undefined.
 */
export async function detailsOf(
  found: FoundJob,
  readMessage: () => Promise<StoredMessage | undefined>,
  maxKeyChars?: number,
): Promise<JobDetails> {
  const message = await readMessage();
  const key = message && shownKeyOf(message.properties, maxKeyChars);
  if (found.kind === 'delayed') {
    const { failures, lastError } = found.retry;
    return { msgId: message?.messageId, key, attempt: failures + 1, lastError, consumer: undefined };
  }
  const isWaiting = found.state === 'waiting';
  return {
    msgId: message?.messageId,
    key: message === undefined ? trackedKeyOf(found.job) : key,
    attempt: message && message.reconsumeTimes + found.attempts + (isWaiting ? 1 : 0),
    lastError: found.lastError ?? message?.properties.get(PropertyName.LAST_ERROR),
    consumer: isWaiting ? undefined : found.holder?.remoteAddress,
  };
}

/** Returns the sharding key under which an ordered message is tracked, unless that is the placeholder for "no key". */
function trackedKeyOf({ name }: Unfinished): string | undefined {
  return name && !name.startsWith(keylessName('')) ? name : undefined;
}
