// What the lag of a queue means if its group is ordered by key, renews leases, or has asked for a back-off. In each of
// these cases an old message need not mean that the consumers are too slow.

import { messagesOf, selectLater } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { KeyQueue } from '../../consume/pop/keys/key-queue.ts';
import type { KeyTable } from '../../consume/pop/keys/key-table.ts';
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
  const table = keys.keys;
  const { blocked, inFlight, retrying, ...first } = tally(table, minOffset, now, handlerMs);
  const [firstReady, firstFlowing] = [first.ready, first.flowing].map((key) =>
    key === 0 ? unscanned.first : Math.min(unscanned.first, table.offset[key]!),
  ) as [number, number];
  const lag = keys.unfinishedBetween(minOffset, scanned) + unscanned.count;
  const worst = blocked.sort((a, b) => table.offset[a]! - table.offset[b]!).slice(0, MAX_NAMED_KEYS);
  const open = table.size;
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

/** `ready` and `flowing` are the oldest key of their kind, or 0. */
function tally(table: KeyTable, minOffset: number, now: number, handlerMs: number) {
  const { dueMs, last, offset, popTime, state } = table;
  const sums = { blocked: [] as OpenKey[], inFlight: 0, retrying: 0, ready: 0, flowing: 0 };
  for (let key = table.after(0); key !== 0; key = table.after(key)) {
    if (last[key]! < minOffset) continue;
    const isHidden = state[key] !== KeyState.WAITING && dueMs[key]! > now;
    const isOut = isHidden && table.isOut(key);
    const heldMs = isOut ? now - popTime[key]! : 0;
    const hangs = state[key] === KeyState.DELIVERED && heldMs >= handlerMs && table.consumers.of(key)?.isOpen !== false;
    const isBlocked = hangs || table.attempts[key]! > (isOut ? 1 : 0);
    const flows = !isHidden || !(isBlocked || heldMs >= LONG_JOB_MS);
    if (isBlocked) sums.blocked.push(key);
    if (isHidden) sums.inFlight++;
    else if (sums.ready === 0 || offset[key]! < offset[sums.ready]!) sums.ready = key;
    if (isHidden && !isOut) sums.retrying++;
    if (flows && (sums.flowing === 0 || offset[key]! < offset[sums.flowing]!)) sums.flowing = key;
  }
  return sums;
}

/** An attempt that is still running has not failed. */
function failuresOf(table: KeyTable, key: OpenKey, now: number): number {
  return table.attempts[key]! - (table.isOut(key) && table.dueMs[key]! > now ? 1 : 0);
}

async function describe({ store, watch }: Context, keys: KeyQueue, key: OpenKey, now: number): Promise<BlockedKey> {
  const { keys: table, queueId, topic } = keys;
  // The row may belong to another key after the read.
  const [name, lastError, state] = [table.names.textOf(key), table.lastError.get(key), table.state[key]];
  const [count, dueMs, offset, popTime] = [
    table.count[key]!,
    table.dueMs[key]!,
    table.offset[key]!,
    table.popTime[key]!,
  ];
  const failures = failuresOf(table, key, now);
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
