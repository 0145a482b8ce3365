// A pop takes from any queue, so a group that pops is judged by its topic. One of its queues may well rest for long.

import { NOT_READ_MS, sumBy } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { PendingInQueue } from '../../consume/pending/queries.ts';
import { holdsBack } from '../../consume/pending/queries.ts';
import { MessageState } from '../../consume/popped/open-message.ts';
import type { Unfinished } from '../../consume/popped/tracker.ts';
import { writtenRetentionMs } from '../../state/topic/topic-keeping.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { PopLimit, TopicLag } from './types.ts';

type Context = Pick<BrokerContext, 'clock' | 'config' | 'offsets' | 'pop' | 'store' | 'topics' | 'watch'>;

/** A wait is reported if it takes its successors past this part of their retention time. */
const EXPIRING_SHARE = 0.8;

/**
 * Returns what keeps a group from going faster. The first cause that applies counts. Returns undefined if the group does
 * not pop the topic, or has no backlog in it.
 */
export function popLimitOf(context: Context, group: string, lag: TopicLag): PopLimit | undefined {
  if (lag.ready === 0) return undefined;
  const { clock, pop } = context;
  const now = clock.now();
  const inQueues = pendingInQueues(context, group, lag.topic);
  const isBusy = now - pop.pending.queries.busyMs(lag.retryOf ?? lag.topic, group) < NOT_READ_MS;
  if (inQueues.length === 0 && !isBusy) return undefined;
  if (lag.quota !== undefined) return { by: 'quota' };

  const heads = headsOf(inQueues);
  if (isHeldByFailures(lag, heads, now)) return { by: 'failures' };

  const hasPoppedLately = inQueues.some(({ usedMs }) => now - usedMs < NOT_READ_MS);
  const hasConsumer = isBusy || hasPoppedLately || hasRunningHandler(context, group, now);
  if (!hasConsumer) return { by: 'nobody' };

  const hotKey = heads.find(({ total = 0 }) => total > 1 && isMostOf(lag, total));
  if (hotKey !== undefined) return { by: 'key', key: hotKey.name!, messages: hotKey.total! };

  const areAllHeadsInvisible = heads.length > 0 && heads.every(({ dueMs }) => dueMs > now);
  if (areAllHeadsInvisible && hasNoFurtherHead(context, group, lag)) return { by: 'order' };
  return { by: 'slots' };
}

/** Returns the unfinished messages for which the rest of their key or queue waits. */
function headsOf(inQueues: readonly PendingInQueue[]): Unfinished[] {
  return inQueues
    .filter(({ order }) => order !== 'none')
    .flatMap(({ unfinished }) => unfinished)
    .filter(({ waitsForSibling }) => !waitsForSibling);
}

function isMostOf({ lag }: TopicLag, messages: number): boolean {
  return 2 * messages > lag;
}

function isHeldByFailures(lag: TopicLag, heads: readonly Unfinished[], now: number): boolean {
  if (lag.failures?.isFailing) return true;
  const failing = heads.filter((head) => head.failures(now) > 0 && head.dueMs > now - NOT_READ_MS);
  // Only order by key counts the messages behind a head.
  const equalShare = lag.lag / heads.length;
  const heldBack = sumBy(failing, ({ total }) => total ?? equalShare);
  return isMostOf(lag, heldBack);
}

/** All topics of the group count, since its consumers may be busy with another. */
function hasRunningHandler(context: Context, group: string, now: number): boolean {
  const isRunning = (message: Unfinished): boolean => message.isHeld(now) && message.holder?.isOpen !== false;
  return context.offsets
    .topicsOf(group)
    .some((topic) => pendingInQueues(context, group, topic).some(({ unfinished }) => unfinished.some(isRunning)));
}

/** Whether each queue is empty, blocked, or read to its end, so that another consumer would find nothing. */
function hasNoFurtherHead({ pop }: Context, group: string, { queues, topic }: TopicLag): boolean {
  return queues.every(({ lag, maxOffset, queueId }) => {
    if (lag === 0) return true;
    const inQueue = pop.pending.queries.of({ group, queueId, topic });
    if (inQueue?.order === 'queue') return inQueue.unfinished.length > 0;
    return (inQueue?.readTo ?? 0) >= maxOffset;
  });
}

function pendingInQueues({ pop, topics }: Context, group: string, topic: string): PendingInQueue[] {
  const length = topics.select(topic)?.readQueueNums ?? 0;
  return Array.from({ length }, (_, queueId) => pop.pending.queries.of({ group, queueId, topic }) ?? []).flat();
}

/** A written limit spares a waiting message, but not its successors. They are no older than it is. */
export async function expiryOfSuccessors(
  context: Context,
  queue: GroupQueue,
  lag: number,
): Promise<number | undefined> {
  const now = context.clock.now();
  const { order = 'none', unfinished = [] } = context.pop.pending.queries.of(queue) ?? {};
  if (order === 'none') return undefined;
  if (isRetryTopic(queue.topic)) return await expiryBehindCopies(context, queue, unfinished);
  const hasSuccessors = ({ total = lag }: Unfinished): boolean => total > 1;
  const waiting = unfinished.filter((message) => message.state === MessageState.FAILED && hasSuccessors(message));
  if (waiting.length === 0) return undefined;
  const keptMs = writtenRetentionMs(context, queue.topic);
  const oldest = waiting.reduce((a, b) => (a.offset < b.offset ? a : b));
  const latest = waiting.reduce((a, b) => (a.dueMs > b.dueMs ? a : b));
  for (const { dueMs, offset } of new Set([oldest, latest])) {
    const storedMs = (await context.watch.storeTime(queue.topic, queue.queueId, offset)) ?? now;
    if (dueMs - storedMs >= keptMs * EXPIRING_SHARE) return storedMs + keptMs;
  }
  return undefined;
}

/** The messages that an ordered retry blocks are in the original topic, and expire by that topic's retention. */
async function expiryBehindCopies(
  context: Context,
  { group, topic: retryTopic }: GroupQueue,
  retries: PendingInQueue['unfinished'],
): Promise<number | undefined> {
  const { offsets, store, topics, watch } = context;
  const topic = normalTopicOf(retryTopic, group);
  const keptMs = writtenRetentionMs(context, topic);
  for (let queueId = 0; queueId < (topics.select(topic)?.readQueueNums ?? 0); queueId++) {
    const first = Math.max(offsets.query(group, topic, queueId), store.minOffsetInQueue(topic, queueId));
    if (first >= store.maxOffsetInQueue(topic, queueId)) continue;
    const holding = retries.filter((retry) => holdsBack(retry, queueId));
    if (holding.length === 0) continue;
    const storedMs = await watch.storeTime(topic, queueId, first);
    if (storedMs === undefined) continue;
    if (holding.some(({ dueMs }) => dueMs - storedMs >= keptMs * EXPIRING_SHARE)) return storedMs + keptMs;
  }
  return undefined;
}
