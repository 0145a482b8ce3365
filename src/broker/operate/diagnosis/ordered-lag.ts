// What the lag of a queue means if its group is ordered by key, renews leases, or has asked for a back-off. In each of
// these cases an old message need not mean that the consumers are too slow.

import { messagesOf, selectLater } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { KeyQueue } from '../../consume/pop/keys/key-queue.ts';
import { KeyState, type OpenKey } from '../../consume/pop/keys/open-key.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';
import { BEHIND_MS } from './group-state.ts';
import { handlerMsOf } from './handler-time.ts';
import type { BlockedKey, QueueLag } from './types.ts';

type Context = Pick<BrokerContext, 'clock' | 'consumers' | 'owed' | 'pop' | 'store' | 'subscriptions' | 'watch'>;

const MAX_NAMED_KEYS = 5;
/** A leased message that is out for this long is a long job, and not one of a backlog of short ones. */
const LONG_JOB_MS = 30_000;

/** `ageAt` returns the age of the message at an offset. */
export async function keyLag(
  context: Context,
  keys: KeyQueue,
  ageAt: (offset: number) => Promise<number | undefined>,
): Promise<QueueLag> {
  const { clock, owed, store } = context;
  const { isFull, lowest, queueId, scanned, topic } = keys;
  const [now, handlerMs, maxOffset] = [clock.now(), handlerMsOf(context, keys), store.maxOffsetInQueue(topic, queueId)];
  const minOffset = store.minOffsetInQueue(topic, queueId);
  const unscanned = owed.between(keys, Math.max(scanned, minOffset), maxOffset);
  const blocked: OpenKey[] = [];
  let [inFlight, retrying, firstReady, firstFlowing] = [0, 0, unscanned.first, unscanned.first];
  for (const key of keys.keys.values()) {
    if (key.last < minOffset) continue;
    const isHidden = key.dueMs > now && key.state !== KeyState.WAITING;
    const heldMs = isHidden && key.isOut ? now - key.popTime : 0;
    const hangs = key.state === KeyState.DELIVERED && heldMs >= handlerMs && key.consumer?.isOpen !== false;
    const isBlocked = hangs || failuresOf(key, now) > 0;
    if (isBlocked) blocked.push(key);
    if (isHidden) inFlight++;
    else firstReady = Math.min(firstReady, key.offset);
    if (isHidden && !key.isOut) retrying++;
    if (!isHidden || !(isBlocked || heldMs >= LONG_JOB_MS)) firstFlowing = Math.min(firstFlowing, key.offset);
  }
  const lag = keys.unfinishedBetween(minOffset, scanned) + unscanned.count;
  const worst = blocked.sort((a, b) => a.offset - b.offset).slice(0, MAX_NAMED_KEYS);
  const open = keys.keys.size;
  const named = await Promise.all(worst.map((key) => describe(context, keys, key, now)));
  const ageOf = async (offset: number): Promise<number | undefined> =>
    Math.max(offset, minOffset) < maxOffset ? await ageAt(Math.max(offset, minOffset)) : 0;
  return {
    queueId,
    maxOffset,
    consumerOffset: lowest,
    lag,
    ready: lag - inFlight,
    inFlight,
    ...(retrying > 0 && { retrying }),
    lagMs: lag === 0 ? 0 : await ageOf(open > 0 ? lowest : unscanned.first),
    readyMs: await ageOf(firstReady),
    ...(((await ageOf(firstFlowing)) ?? BEHIND_MS) < BEHIND_MS && { isAwaited: true }),
    keys: { open, isAtLimit: isFull && unscanned.count > 0, blocked: blocked.length, named },
  };
}

/** An attempt that is still running has not failed. */
function failuresOf(key: OpenKey, now: number): number {
  return key.attempts - (key.isOut && key.dueMs > now ? 1 : 0);
}

async function describe({ store, watch }: Context, keys: KeyQueue, key: OpenKey, now: number): Promise<BlockedKey> {
  const { queueId, topic } = keys;
  const { count, dueMs, lastError, name, offset, popTime, state } = key;
  const failures = failuresOf(key, now);
  const read = async () => messagesOf(store, await selectLater(store, topic, queueId, offset, 1, 1));
  const [message] = (await watch.learn(read, { topic, queueId, offset })) ?? [];
  return {
    key: name,
    offset,
    msgId: message?.messageId,
    failures,
    waiting: count - 1,
    lastError,
    retryAtMs: state === KeyState.FAILED ? dueMs : undefined,
    heldMs: failures === 0 ? now - popTime : undefined,
  };
}

/** Whether the first message of a queue that is popped in order has a live lease, or waits for its retry. */
export function isLeasedOrBackedOff(
  { clock, pop }: Pick<Context, 'clock' | 'pop'>,
  { group, queueId, topic }: GroupQueue,
  offset: number,
  minLeaseMs = 0,
): boolean {
  const last = pop.order.lastPop(topic, group, queueId);
  if (!last?.offsets.includes(offset) || (last.hiddenUntil(offset) ?? 0) <= clock.now()) return false;
  return !last.isOut(offset) || (last.isLease && clock.now() - last.popTime >= minLeaseMs);
}

/** Whether a queue's old messages are leased, or wait for one that is leased or backed off. */
export function isAwaited(context: Context, place: GroupQueue, first: number, readyMs: number | undefined): boolean {
  const leasedUntilMs = context.pop.queues.find(place.topic, place.group, place.queueId)?.open.leasedUntilMs ?? 0;
  if (leasedUntilMs > context.clock.now()) return (readyMs ?? BEHIND_MS) < BEHIND_MS;
  return isLeasedOrBackedOff(context, place, first, LONG_JOB_MS);
}
