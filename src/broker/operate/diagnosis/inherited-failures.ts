// Tells a new master which groups were failing when it took over. The counts of failures are held only in memory, but the
// failed jobs are in the log. So for each group with such jobs, this looks up what has become of the last messages that
// the group was given. A few bad jobs among many good ones are then no more reported than before the restart.

import { errorText, sumBy, TimeSlice } from '../../../common/index.ts';
import { decodeMessages, type StoredMessage } from '../../../message/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import { recordsWithId, selectLater, splitMessagesOf } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { idHashOf } from '../../consume/popped/key-names.ts';
import { MessageState } from '../../consume/popped/open-message.ts';
import { retryTopicsToRead } from '../../consume/popped/retry-topics.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { blockageOf } from './blockage.ts';

type Context = Pick<
  BrokerContext,
  'clock' | 'config' | 'failing' | 'logger' | 'offsets' | 'pop' | 'store' | 'topics' | 'unconsumed'
>;
type GroupTopic = Omit<GroupQueue, 'queueId'>;
/** A message that still runs, or waits behind another, has no outcome. */
type Outcome = 'failed' | 'finished' | undefined;

/** A group is judged by this many of its last messages. */
const SAMPLE_MESSAGES = 20;
/** If a group has a filter, its last messages are looked for among this many of each queue. */
const MAX_FILTERED_OFFSETS = 1000;
const READ_BYTES = 256 * 1024;

export class InheritedFailures {
  readonly #context: Context;
  /** Stops waiting for the tables of jobs. It is replaced at each start, and undefined while this broker is no master. */
  #run: { stopWaiting(): void } | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  start(): void {
    const { logger, pop } = this.#context;
    const run = { stopWaiting: (): void => {} };
    this.#run = run;
    const review = (): void => {
      run.stopWaiting();
      this.#reviewAll(() => this.#run === run).catch((error: unknown) => {
        if (this.#run === run) logger.warn(`it is unknown which groups were failing before: ${errorText(error)}`);
      });
    };
    if (pop.rebuild.isKnown) review();
    else run.stopWaiting = pop.rebuild.whenDone(review);
  }

  stop(): void {
    this.#run?.stopWaiting();
    this.#run = undefined;
  }

  async #reviewAll(isCurrent: () => boolean): Promise<void> {
    const context = this.#context;
    const slice = new TimeSlice(context.clock);
    for (const { group, topic } of [...context.offsets.entries()]) {
      if (slice.step()) await slice.next();
      if (!isCurrent()) return;
      if (isRetryTopic(topic) || !hasFailedJobs(context, { group, topic })) continue;
      const outcomes = await lastOutcomes(context, { group, topic }, slice);
      const countOf = (outcome: Outcome): number => sumBy(outcomes, (one) => Number(one === outcome));
      if (isCurrent()) context.failing.inherit(topic, group, countOf('failed'), countOf('finished'));
    }
  }
}

function queuesOf({ topics }: Context, { group, topic }: GroupTopic): GroupQueue[] {
  return Array.from({ length: topics.select(topic)?.readQueueNums ?? 0 }, (_, queueId) => ({ group, topic, queueId }));
}

function retryQueuesOf(context: Context, { group, topic }: GroupTopic): GroupQueue[] {
  return retryTopicsToRead(context.config, topic, group).flatMap((name) => queuesOf(context, { group, topic: name }));
}

function hasFailedJobs(context: Context, place: GroupTopic): boolean {
  const { pending } = context.pop;
  if (!pending.queries.knows(place.group)) return false;
  const hasFailed = (queue: GroupQueue): boolean =>
    pending.queries.outstanding(queue, Number.POSITIVE_INFINITY).retrying > 0;
  if (queuesOf(context, place).some(hasFailed) || retryQueuesOf(context, place).some(hasFailed)) return true;
  return blockageOf({ ...context, pending }, place.group, place.topic) !== undefined;
}

/** A message without its body and properties. */
interface Sampled extends Pick<StoredMessage, 'messageId' | 'physicalOffset' | 'queueOffset'> {
  readonly queue: GroupQueue;
  /** For a group that is ordered by key: whether it has finished the message. */
  readonly isFinishedByKey: boolean;
}

async function lastOutcomes(context: Context, place: GroupTopic, slice: TimeSlice): Promise<Outcome[]> {
  const { queries } = context.pop.pending;
  let sample: Sampled[] = [];
  for (const queue of queuesOf(context, place)) {
    sample = [...sample, ...(await lastGiven(context, queue))]
      .sort((a, b) => a.physicalOffset - b.physicalOffset)
      .slice(-SAMPLE_MESSAGES);
    if (slice.step()) await slice.next();
  }
  const ids = sample.map(({ messageId }) => messageId);
  const delayed = retryQueuesOf(context, place).flatMap((queue) => queries.delayedRetriesOf(queue, ids));
  const outcomes: Outcome[] = [];
  for (const message of sample) {
    const isDelayed = delayed.some(({ idHash }) => idHash === idHashOf(message.messageId));
    outcomes.push(isDelayed || (await isInRetryTopic(context, message)) ? 'failed' : outcomeInQueue(context, message));
  }
  return outcomes;
}

/** Returns the last messages of a queue that the group's pops have read, and that its filter of tags accepts. */
async function lastGiven({ pop, store, unconsumed }: Context, queue: GroupQueue): Promise<Sampled[]> {
  const { queries } = pop.pending;
  const { group, queueId, topic } = queue;
  const readTo = Math.max(pop.nextOffset(topic, group, queueId), queries.of(queue)?.readTo ?? 0);
  const end = Math.min(readTo, store.maxOffsetInQueue(topic, queueId));
  const span = unconsumed.isFiltered(queue) ? MAX_FILTERED_OFFSETS : SAMPLE_MESSAGES;
  const given: Sampled[] = [];
  for (let offset = Math.max(end - span, store.minOffsetInQueue(topic, queueId)); offset < end; ) {
    const maxMessages = Math.min(SAMPLE_MESSAGES, end - offset);
    const result = await selectLater(
      store,
      topic,
      queueId,
      offset,
      maxMessages,
      READ_BYTES,
      unconsumed.filterOf(queue),
    );
    for (const message of await splitMessagesOf(store, result, { offset, maxMessages })) {
      const { messageId, physicalOffset, queueOffset } = message;
      const isFinishedByKey = queries.keyHeadOf(group, message) === 'finished';
      if (queueOffset < end) given.push({ queue, messageId, physicalOffset, queueOffset, isFinishedByKey });
    }
    offset = result.nextBeginOffset > offset ? result.nextBeginOffset : end;
  }
  return given.slice(-SAMPLE_MESSAGES);
}

function outcomeInQueue({ offsets, pop }: Context, { isFinishedByKey, queue, queueOffset }: Sampled): Outcome {
  const { queries } = pop.pending;
  const isOrdered = (queries.orderOf(queue) ?? 'none') !== 'none';
  const job = isOrdered ? queries.orderedAt(queue, queueOffset) : queries.jobAt(queue, queueOffset);
  if (job !== undefined) return job.state === MessageState.FAILED ? 'failed' : undefined;
  const isPassed = !isOrdered || queueOffset < offsets.query(queue.group, queue.topic, queue.queueId);
  return isPassed || isFinishedByKey ? 'finished' : undefined;
}

/** Returns whether the message has an unfinished retry in a retry topic. That is found only if the index is on. */
async function isInRetryTopic(
  { config, pop, store, topics }: Context,
  { messageId, queue }: Sampled,
): Promise<boolean> {
  const { group } = queue;
  for (const topic of retryTopicsToRead(config, queue.topic, group).filter((name) => topics.has(name))) {
    const records = await recordsWithId(store, topic, messageId, store.config.maxMsgsNumBatch);
    for (const { queueId, queueOffset } of records.flatMap((record) => decodeMessages(record))) {
      const isPopped = pop.pending.queries.jobAt({ group, topic, queueId }, queueOffset) !== undefined;
      if (isPopped || queueOffset >= pop.nextOffset(topic, group, queueId)) return true;
    }
  }
  return false;
}
