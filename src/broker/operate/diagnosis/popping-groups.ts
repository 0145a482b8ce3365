// A pop takes from any queue, so a group that pops is judged by its topic. One of its queues may well rest for long.

import { NOT_READ_MS, sumBy } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { MessageState } from '../../consume/account/open-message.ts';
import type { QueueAccount } from '../../consume/pop/account.ts';
import { holdsBack } from '../../consume/pop/account.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';
import { retentionMs } from '../../state/topic/topic-keeping.ts';
import type { PopLimit, QueueLag, TopicLag } from './types.ts';

type Context = Pick<BrokerContext, 'clock' | 'config' | 'offsets' | 'pop' | 'store' | 'topics' | 'watch'>;

/** A wait is reported if it takes its successors past this part of their retention time. */
const EXPIRING_SHARE = 0.8;

/** Returns undefined if the group does not pop the topic, or has no backlog in it. */
export function popLimitOf(context: Context, group: string, lag: TopicLag): PopLimit | undefined {
  if (lag.ready === 0) return undefined;
  const { clock, offsets, pop } = context;
  const now = clock.now();
  const accounts = accountsOf(context, group, lag.topic);
  const isBusy = now - pop.account.busyMs(lag.retryOf ?? lag.topic, group) < NOT_READ_MS;
  if (accounts.length === 0 && !isBusy) return undefined;
  if (lag.quota !== undefined) return { by: 'quota' };
  const heads = accounts
    .flatMap(({ order, unfinished }) => (order === 'none' ? [] : unfinished))
    .filter((one) => !one.waitsForSibling);
  const failing = heads.filter((one) => one.failures(now) > 0 && one.dueMs > now - NOT_READ_MS);
  const heldBack = sumBy(failing, ({ total = lag.lag / heads.length }) => total);
  if (lag.failures?.isFailing || 2 * heldBack > lag.lag) return { by: 'failures' };
  const runs = ({ unfinished }: QueueAccount): boolean =>
    unfinished.some((one) => one.isHeld(now) && one.holder?.isOpen !== false);
  const isAsked = isBusy || accounts.some(({ usedMs }) => now - usedMs < NOT_READ_MS);
  if (!isAsked && !offsets.topicsOf(group).some((topic) => accountsOf(context, group, topic).some(runs)))
    return { by: 'nobody' };
  const hot = heads.find(({ total = 0 }) => total > 1 && 2 * total > lag.lag);
  if (hot !== undefined) return { by: 'key', key: hot.name!, messages: hot.total! };
  const isAllOut = ({ lag: count, maxOffset, queueId }: QueueLag): boolean => {
    const { order, readTo = 0, unfinished = [] } = pop.account.of({ group, queueId, topic: lag.topic }) ?? {};
    return count === 0 || (order === 'queue' ? unfinished.length > 0 : readTo >= maxOffset);
  };
  const isSerial = heads.length > 0 && heads.every(({ dueMs }) => dueMs > now) && lag.queues.every(isAllOut);
  return { by: isSerial ? 'order' : 'slots' };
}

function accountsOf({ pop, topics }: Context, group: string, topic: string): QueueAccount[] {
  const length = topics.select(topic)?.readQueueNums ?? 0;
  return Array.from({ length }, (_, queueId) => pop.account.of({ group, queueId, topic }) ?? []).flat();
}

/** A waiting message is kept, but its successors are not. They are no older than it is. */
export async function expiryOfSuccessors(
  context: Context,
  queue: GroupQueue,
  lag: number,
): Promise<number | undefined> {
  const now = context.clock.now();
  const { order = 'none', unfinished = [] } = context.pop.account.of(queue) ?? {};
  if (order !== 'none' && isRetryTopic(queue.topic)) return await expiryBehindCopies(context, queue, unfinished);
  const waiting =
    order === 'none' ? [] : unfinished.filter((one) => one.state === MessageState.FAILED && (one.total ?? lag) > 1);
  if (waiting.length === 0) return undefined;
  const keptMs = retentionMs(context, queue.topic);
  const oldest = waiting.reduce((a, b) => (a.offset < b.offset ? a : b));
  const latest = waiting.reduce((a, b) => (a.dueMs > b.dueMs ? a : b));
  for (const { dueMs, offset } of new Set([oldest, latest])) {
    const storedMs = (await context.watch.storeTime(queue.topic, queue.queueId, offset)) ?? now;
    if (dueMs - storedMs >= keptMs * EXPIRING_SHARE) return storedMs + keptMs;
  }
  return undefined;
}

/** The successors of a copy lie in the topic itself, and expire by its retention. */
async function expiryBehindCopies(
  context: Context,
  { group, topic: retryTopic }: GroupQueue,
  copies: QueueAccount['unfinished'],
): Promise<number | undefined> {
  const { offsets, store, topics, watch } = context;
  const topic = normalTopicOf(retryTopic, group);
  const keptMs = retentionMs(context, topic);
  for (let queueId = 0; queueId < (topics.select(topic)?.readQueueNums ?? 0); queueId++) {
    const first = Math.max(offsets.query(group, topic, queueId), store.minOffsetInQueue(topic, queueId));
    if (first >= store.maxOffsetInQueue(topic, queueId)) continue;
    const holding = copies.filter((copy) => holdsBack(copy, queueId));
    const storedMs = holding.length === 0 ? undefined : await watch.storeTime(topic, queueId, first);
    if (storedMs !== undefined && holding.some(({ dueMs }) => dueMs - storedMs >= keptMs * EXPIRING_SHARE))
      return storedMs + keptMs;
  }
  return undefined;
}
