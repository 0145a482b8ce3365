// Tells a new master which groups were failing when it took over. The counts of failures are held only in memory, but the
// failed jobs are in the log. So for each group with such jobs, this looks up what has become of the last messages that
// the group was given. A few bad jobs among many good ones are then no more reported than before the restart.

import { type BaseDependencies, errorText, sumBy, TimeSlice } from '../../../common/index.ts';
import { decodeMessages, type StoredMessage } from '../../../message/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { recordsWithId, selectLater, splitMessagesOf } from '../../base/store-reads.ts';
import type { PopState } from '../../consume/pop/pop-state.ts';
import { idHashOf } from '../../consume/popped/key-names.ts';
import { MessageState } from '../../consume/popped/open-message.ts';
import { retryTopicsToRead } from '../../consume/popped/retry-topics.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import type { FailingGroups } from '../../state/progress/failing-groups.ts';
import type { GroupQueue, UnconsumedMessages } from '../../state/unconsumed/unconsumed-messages.ts';
import { blockageOf } from './blockage.ts';

interface Dependencies extends BaseDependencies, Pick<ConsumptionTables, 'offsets' | 'topics'> {
  readonly config: BrokerConfig;
  readonly failing: FailingGroups;
  readonly pop: PopState;
  readonly store: MessageStore;
  readonly unconsumed: UnconsumedMessages;
}

type GroupTopic = Omit<GroupQueue, 'queueId'>;
/** A message that still runs, or waits behind another, has no outcome. */
type Outcome = 'failed' | 'finished' | undefined;

/** A group is judged by this many of its last messages. */
const SAMPLE_MESSAGES = 20;
/** If a group has a filter, its last messages are looked for among this many of each queue. */
const MAX_FILTERED_OFFSETS = 1000;
const READ_BYTES = 256 * 1024;

export class InheritedFailures {
  readonly #deps: Dependencies;
  /** Stops waiting for the tables of jobs. It is replaced at each start, and undefined while this broker is no master. */
  #run: { stopWaiting(): void } | undefined;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  start(): void {
    const { logger, pop } = this.#deps;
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
    const deps = this.#deps;
    const slice = new TimeSlice(deps.clock);
    for (const { group, topic } of [...deps.offsets.entries()]) {
      if (slice.step()) await slice.next();
      if (!isCurrent()) return;
      if (isRetryTopic(topic) || !hasFailedJobs(deps, { group, topic })) continue;
      const outcomes = await lastOutcomes(deps, { group, topic }, slice);
      const countOf = (outcome: Outcome): number => sumBy(outcomes, (one) => Number(one === outcome));
      if (isCurrent()) deps.failing.inherit(topic, group, countOf('failed'), countOf('finished'));
    }
  }
}

function queuesOf({ topics }: Dependencies, { group, topic }: GroupTopic): GroupQueue[] {
  return Array.from({ length: topics.select(topic)?.readQueueNums ?? 0 }, (_, queueId) => ({ group, topic, queueId }));
}

function retryQueuesOf(deps: Dependencies, { group, topic }: GroupTopic): GroupQueue[] {
  return retryTopicsToRead(deps.config, topic, group).flatMap((name) => queuesOf(deps, { group, topic: name }));
}

function hasFailedJobs(deps: Dependencies, place: GroupTopic): boolean {
  const { pending } = deps.pop;
  if (!pending.queries.knows(place.group)) return false;
  const hasFailed = (queue: GroupQueue): boolean =>
    pending.queries.outstanding(queue, Number.POSITIVE_INFINITY).retrying > 0;
  if (queuesOf(deps, place).some(hasFailed) || retryQueuesOf(deps, place).some(hasFailed)) return true;
  return blockageOf({ ...deps, pending }, place.group, place.topic) !== undefined;
}

/** A message without its body and properties. */
interface Sampled extends Pick<StoredMessage, 'messageId' | 'physicalOffset' | 'queueOffset'> {
  readonly queue: GroupQueue;
  /** For a group that is ordered by key: whether it has finished the message. */
  readonly isFinishedByKey: boolean;
}

async function lastOutcomes(deps: Dependencies, place: GroupTopic, slice: TimeSlice): Promise<Outcome[]> {
  const { queries } = deps.pop.pending;
  let sample: Sampled[] = [];
  for (const queue of queuesOf(deps, place)) {
    sample = [...sample, ...(await lastGiven(deps, queue))]
      .sort((a, b) => a.physicalOffset - b.physicalOffset)
      .slice(-SAMPLE_MESSAGES);
    if (slice.step()) await slice.next();
  }
  const ids = sample.map(({ messageId }) => messageId);
  const delayed = retryQueuesOf(deps, place).flatMap((queue) => queries.delayedRetriesOf(queue, ids));
  const outcomes: Outcome[] = [];
  for (const message of sample) {
    const isDelayed = delayed.some(({ idHash }) => idHash === idHashOf(message.messageId));
    outcomes.push(isDelayed || (await isInRetryTopic(deps, message)) ? 'failed' : outcomeInQueue(deps, message));
  }
  return outcomes;
}

/** Returns the last messages of a queue that the group's pops have read, and that its filter of tags accepts. */
async function lastGiven({ pop, store, unconsumed }: Dependencies, queue: GroupQueue): Promise<Sampled[]> {
  const { queries } = pop.pending;
  const { group, queueId, topic } = queue;
  const readTo = Math.max(pop.nextOffset(topic, group, queueId), queries.of(queue)?.readTo ?? 0);
  const end = Math.min(readTo, store.maxOffsetInQueue(topic, queueId));
  const span = unconsumed.isFiltered(queue) ? MAX_FILTERED_OFFSETS : SAMPLE_MESSAGES;
  const given: Sampled[] = [];
  for (let offset = Math.max(end - span, store.minOffsetInQueue(topic, queueId)); offset < end;) {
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

function outcomeInQueue({ offsets, pop }: Dependencies, { isFinishedByKey, queue, queueOffset }: Sampled): Outcome {
  const { queries } = pop.pending;
  const isOrdered = (queries.orderOf(queue) ?? 'none') !== 'none';
  const job = isOrdered ? queries.orderedAt(queue, queueOffset) : queries.jobAt(queue, queueOffset);
  if (job !== undefined) return job.state === MessageState.FAILED ? 'failed' : undefined;
  const isPassed = !isOrdered || queueOffset < offsets.query(queue.group, queue.topic, queue.queueId);
  return isPassed || isFinishedByKey ? 'finished' : undefined;
}

/** Returns whether the message has an unfinished retry in a retry topic. That is found only if the index is on. */
async function isInRetryTopic(
  { config, pop, store, topics }: Dependencies,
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
