// The state of ordered pops is saved and copied with a delay, so after a crash or a failover a consumer may hold a
// message that this broker takes for undelivered. Its receipt handle proves the delivery, and that the message's
// predecessors were finished. The broker adopts it unless the offset may mean another message by now, the group was
// reset, or this broker has itself delivered from the key or the queue. A handle proves nothing about other queues,
// because a master of release 0.6 did not wait for them. So a key with a predecessor there repeats its tail instead.

import { errorText, TimeSlice } from '../../../common/index.ts';
import { isOrderedByKey, isRetryTopic } from '../../../protocol/index.ts';
import { messagesOf, selectLater } from '../../base/store-reads.ts';
import { placeOf } from '../../state/offset/group-history.ts';
import type { KeyQueue } from '../by-key/key-queue.ts';
import type { PopState, PopStateDependencies } from '../pop/pop-state.ts';
import type { Receipt } from '../popped/keeper.ts';
import { messageInQueue } from '../popped/message-in-queue.ts';
import type { PopQueue } from '../unordered/pop-queue.ts';

export type OrderContext = PopStateDependencies & { readonly pop: PopState };

/** A message that is further ahead of the known state is not adopted. */
const MAX_AHEAD = 50_000;
const READ_MESSAGES = 32;
const READ_BYTES = 256 * 1024;

/** Calls `run` when the delivery has been adopted, if that is needed and safe. No pop may be reading the queue. */
export function adoptIfUnknown(
  context: OrderContext,
  receipt: Receipt,
  offset: number,
  isLease: boolean,
  run: () => void,
): void {
  const { groups, logger, pop } = context;
  const { group, handle, queueId, topic } = receipt;
  if (!pop.leases.mayAdopt(handle.popTime) || !groups.has(group) || !isUnknown(context, receipt, offset, isLease)) {
    return run();
  }
  const queue = pop.queues.of(topic, group, queueId);
  if (queue.committed < 0) queue.commit(offset);
  const keys = isByKey(context, receipt) ? pop.order.byKey.of(queue, queue.committed) : undefined;
  const lock = keys?.table ?? queue;
  if (!lock.tryLock()) return lock.whenFree(() => adoptIfUnknown(context, receipt, offset, isLease, run));
  void adopt(context, queue, keys, offset, handle.popTime)
    .finally(run)
    .catch((error: unknown) => logger.warn(`a pop of ${group} from ${topic} is not adopted: ${errorText(error)}`))
    .finally(() => lock.unlock());
}

function isByKey({ groups }: OrderContext, { group, topic }: Receipt): boolean {
  return isRetryTopic(topic) || isOrderedByKey(groups.find(group));
}

function isUnknown(context: OrderContext, receipt: Receipt, offset: number, isLease: boolean): boolean {
  const { offsets, pop, store } = context;
  const { group, queueId, topic } = receipt;
  const { popTime } = receipt.handle;
  const committed = offsets.query(group, topic, queueId);
  const isNext = offset === Math.max(committed, store.minOffsetInQueue(topic, queueId));
  const last = pop.order.byQueue.lastPop(receipt)?.handout;
  if (offset < committed || (committed < 0 && !isNext) || (last?.popTime ?? 0) >= popTime) return false;
  const { steps } = offsets.history.of(placeOf(group, topic, queueId)[0]);
  const isReset = steps.some(({ atMs, from }) => from !== undefined && atMs >= popTime);
  if (isReset || offsets.hasReset(group, topic, queueId) || popTime < offsets.starts.deletedMs(group)) return false;
  const keys = pop.order.byKey.peek(receipt);
  if (isByKey(context, receipt)) return (keys?.deliveredAt(offset)?.popTime ?? 0) < popTime;
  // The handle of a batch says nothing about the messages before it, but a lease is one message.
  return keys === undefined && (last?.isLease === true || (isLease && isNext));
}

async function adopt(
  context: OrderContext,
  queue: PopQueue,
  keys: KeyQueue | undefined,
  offset: number,
  popTime: number,
): Promise<void> {
  const { pop, store } = context;
  const { generation, group, queueId, topic } = queue;
  const message = await messageInQueue(store, queue, offset);
  if (message === undefined || queue.generation !== generation || queue.hasReset) return;
  if (message.physicalOffset >= pop.leases.inheritedTo || message.storeTimestamp > popTime) return;
  const handout = { popTime, invisibleTimeMs: 1, isLease: true };
  if (keys === undefined) {
    pop.order.byQueue.take({ group, queueId, topic, offsets: [offset] }, handout);
    return queue.commit(offset);
  }
  if (await pop.inherited.hasPredecessor(keys, message)) return;
  if (!(await scanTo(context, queue, keys, offset))) return;
  const name = keys.nameOf(message.queueOffset, message.properties);
  const key = keys.find(name);
  if (key === undefined || key.popTime > popTime || key.last < offset) return;
  for (let one = keys.table.siblingsOf(name || keys.keyless); one !== undefined; one = one.sibling) {
    if (one.holder !== undefined || (one.queue.isRetry && !keys.isRetry)) return;
  }
  if (keys.skipTo(key, message)) pop.keys.take(key, handout);
  pop.order.byQueue.remove(queue);
  pop.keys.changed(keys);
}

/** Returns false if the state does not describe the queue, or was replaced meanwhile. */
async function scanTo(context: OrderContext, queue: PopQueue, keys: KeyQueue, offset: number): Promise<boolean> {
  const { clock, pop, store } = context;
  const isCurrent = (): boolean => pop.order.byKey.peek(queue) === keys && queue.committed === keys.lowest;
  if (offset - keys.scanned > MAX_AHEAD) return false;
  if (!keys.isVerified) {
    const marked = await messageInQueue(store, queue, keys.markOffset);
    keys.isVerified = marked?.storeTimestamp === keys.markStoreMs;
    if (!keys.isVerified) return false;
    keys.setMark(marked!);
  }
  const slice = new TimeSlice(clock);
  while (keys.scanned <= offset && !keys.isFull) {
    if (slice.step()) await slice.next();
    const result = await selectLater(store, queue.topic, queue.queueId, keys.scanned, READ_MESSAGES, READ_BYTES);
    const messages = await messagesOf(store, result);
    if (!isCurrent() || result.nextBeginOffset <= keys.scanned) return false;
    const refused = messages.find((one) => !keys.scan(keys.nameOf(one.queueOffset, one.properties), one));
    keys.scanned = refused?.queueOffset ?? result.nextBeginOffset;
    pop.keys.commit(keys);
  }
  return isCurrent();
}
