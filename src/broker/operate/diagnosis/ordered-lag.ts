// What the lag of a queue means if its group is ordered by key, renews leases, or has asked for a back-off. In each of
// these cases an old message need not mean that the consumers are too slow.

import type { BrokerContext } from '../../broker-context.ts';
import type { PendingInQueue } from '../../consume/pending/queries.ts';
import { hasRenewedLease } from '../../consume/pending/queries.ts';
import { messageInQueue } from '../../consume/popped/message-in-queue.ts';
import { MessageState } from '../../consume/popped/open-message.ts';
import type { Unfinished } from '../../consume/popped/tracker.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { BEHIND_MS } from './group-state.ts';
import { handlerMsOf } from './handler-time.ts';
import type { BlockedKey, QueueLag } from './types.ts';

type Context = Pick<
  BrokerContext,
  'clock' | 'consumers' | 'offsets' | 'unconsumed' | 'pop' | 'store' | 'subscriptions' | 'watch'
>;

const MAX_NAMED_KEYS = 5;
/** A leased message that is out for this long is a long job, and not one of a backlog of short ones. */
const LONG_JOB_MS = 30_000;

/** `ageAt` returns the age of the message at an offset. */
export async function keyLag(
  context: Context,
  place: GroupQueue,
  { isFull, lacksMemory, readTo, unfinished }: PendingInQueue,
  ageAt: (offset: number) => Promise<number | undefined>,
): Promise<QueueLag> {
  const { clock, offsets, unconsumed, store } = context;
  const { group, queueId, topic } = place;
  const now = clock.now();
  const handlerMs = handlerMsOf(context, place);
  const minOffset = store.minOffsetInQueue(topic, queueId);
  const maxOffset = store.maxOffsetInQueue(topic, queueId);
  const consumerOffset = offsets.query(group, topic, queueId);
  const { count: lag, first, isEstimate } = unconsumed.between(place, minOffset, maxOffset);
  const unscanned = unconsumed.between(place, Math.max(readTo, minOffset), maxOffset);
  const blocked: Unfinished[] = [];
  let inFlight = 0;
  let retrying = 0;
  let firstReady = unscanned.first;
  let firstFlowing = unscanned.first;
  for (const key of unfinished) {
    if (key.last! < minOffset || key.waitsForSibling) continue;
    const isHidden = key.state !== MessageState.WAITING && key.dueMs > now;
    const heldMs = key.isHeld(now) ? now - key.popTime : 0;
    const hangs = key.state === MessageState.DELIVERED && heldMs >= handlerMs && key.holder?.isOpen !== false;
    const isBlocked = hangs || key.failures(now) > 0;
    if (isBlocked) blocked.push(key);
    if (isHidden) inFlight++;
    else firstReady = Math.min(firstReady, key.offset);
    if (isHidden && !key.isOut) retrying++;
    if (!isHidden || !(isBlocked || heldMs >= LONG_JOB_MS)) firstFlowing = Math.min(firstFlowing, key.offset);
  }
  const open = unfinished.length;
  const worst = blocked.sort((a, b) => a.offset - b.offset).slice(0, MAX_NAMED_KEYS);
  const named = await Promise.all(worst.map((key) => describe(context, place, key, now)));
  const ageOf = async (offset: number): Promise<number | undefined> =>
    Math.max(offset, minOffset) < maxOffset ? await ageAt(Math.max(offset, minOffset)) : 0;
  return {
    queueId,
    maxOffset,
    consumerOffset,
    lag,
    ...(isEstimate && { isEstimate }),
    ready: Math.max(0, lag - inFlight),
    inFlight,
    ...(retrying > 0 && { retrying }),
    lagMs: await ageOf(first),
    readyMs: await ageOf(firstReady),
    ...(((await ageOf(firstFlowing)) ?? BEHIND_MS) < BEHIND_MS && { isAwaited: true }),
    keys: {
      open,
      isAtLimit: isFull && unscanned.count > 0,
      ...(lacksMemory && { lacksMemory }),
      blocked: blocked.length,
      named,
    },
  };
}

async function describe(
  { store, watch }: Context,
  place: GroupQueue,
  key: Unfinished,
  now: number,
): Promise<BlockedKey> {
  // The key may have moved on after the read.
  const { dueMs, lastError, name, offset, popTime, state, total } = key;
  const failures = key.failures(now);
  const message = await watch.learn(() => messageInQueue(store, place, offset), { ...place, offset });
  return {
    key: name!,
    offset,
    msgId: message?.messageId,
    failures,
    waiting: total! - 1,
    lastError,
    retryAtMs: state === MessageState.FAILED ? dueMs : undefined,
    heldMs: failures === 0 ? now - popTime : undefined,
  };
}

/** Whether the first message of a queue that is popped in order has a live lease, or waits for its retry. */
export function isLeasedOrBackedOff(
  { clock, pop }: Pick<Context, 'clock' | 'pop'>,
  place: GroupQueue,
  offset: number,
  minLeaseMs = 0,
): boolean {
  const inQueue = pop.pending.queries.of(place);
  const head = inQueue?.order === 'queue' ? inQueue.unfinished.find((one) => one.offset === offset) : undefined;
  if (head === undefined || head.dueMs <= clock.now()) return false;
  return !head.isOut || (head.state === MessageState.LEASED && clock.now() - head.popTime >= minLeaseMs);
}

/** Whether a queue's old messages are leased, or wait for one that is leased or backed off. */
export function isAwaited(context: Context, place: GroupQueue, first: number, readyMs: number | undefined): boolean {
  const inQueue = context.pop.pending.queries.of(place);
  if (inQueue !== undefined && hasRenewedLease(inQueue, context.clock.now())) return (readyMs ?? BEHIND_MS) < BEHIND_MS;
  return isLeasedOrBackedOff(context, place, first, LONG_JOB_MS);
}
