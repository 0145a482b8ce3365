// Adopts ordered deliveries that this broker has no record of, which means that it records them as its own. The state
// of ordered pops is saved and replicated with a delay. So after a crash or a failover, a consumer may hold a message
// that this broker considers undelivered. The consumer's receipt handle proves the delivery, and also proves that the
// messages before it with the same sharding key (or, under ordering by queue, in the same queue) were finished.
//
// The broker accepts that proof, unless the offset may belong to another message by now, the group was reset, or this
// broker has itself delivered from the same key or queue. A handle proves nothing about other queues, because a master
// of release 0.6 did not order keys across queues. So if the key has an earlier unfinished message in another queue,
// its later messages are delivered again instead.
//
// Nor does a handle finish earlier messages after a power failure. One of them may have ended as a dead letter that was
// not synced, so they are delivered again.

import { type BaseDependencies, errorText, TimeSlice } from '../../../common/index.ts';
import { isOrderedByKey, isRetryTopic } from '../../../protocol/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import { selectLater, splitMessagesOf } from '../../base/store-reads.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import { placeOf } from '../../state/offset/group-history.ts';
import type { InheritedKeys } from '../by-key/inherited-keys.ts';
import type { KeyQueue } from '../by-key/key-queue.ts';
import type { KeyTracker } from '../by-key/key-tracker.ts';
import type { Leases } from '../popped/leases.ts';
import { messageInQueue } from '../popped/message-in-queue.ts';
import type { Receipt } from '../popped/tracker.ts';
import type { PopQueue } from '../unordered/pop-queue.ts';
import type { PopQueues } from '../unordered/pop-queues.ts';
import type { QueueLevelConsumerManager } from './queue-level-consumer-manager.ts';

export interface AdoptionDependencies extends BaseDependencies, ConsumptionTables {
  readonly store: MessageStore;
  readonly inherited: InheritedKeys;
  readonly keys: KeyTracker;
  readonly leases: Leases;
  readonly orders: QueueLevelConsumerManager;
  readonly queues: PopQueues;
}

/**
 * After a crash or a failover, a consumer may present the receipt handle of an ordered pop that this broker has no
 * record of. The handle is not honoured if the broker would have to read more than this many messages of the queue to
 * reach its message.
 */
const MAX_AHEAD = 50_000;
const READ_MESSAGES = 32;
const READ_BYTES = 256 * 1024;

/**
 * If a receipt belongs to an ordered pop that this broker has no record of, records that delivery where this is safe.
 * Then calls `run` in any case. No pop may be reading the queue at the time of the call.
 */
export function adoptIfUnknown(
  deps: AdoptionDependencies,
  receipt: Receipt,
  offset: number,
  isLease: boolean,
  run: () => void,
): void {
  const { groups, leases, logger, orders, queues, topics } = deps;
  const { group, handle, queueId, topic } = receipt;
  if (!leases.mayAdopt(handle.popTime) || !groups.has(group) || !isUnknown(deps, receipt, offset, isLease)) {
    return run();
  }
  const queue = queues.of(topic, group, queueId);
  if (queue.committed < 0) queue.commit(offset);
  const isBatchQueue = topics.select(topic)?.isBatchQueue;
  const keys = isByKey(deps, receipt) ? orders.byKey.of(queue, queue.committed, isBatchQueue) : undefined;
  const lock = keys?.table ?? queue;
  if (!lock.tryLock()) return lock.whenFree(() => adoptIfUnknown(deps, receipt, offset, isLease, run));
  void adopt(deps, queue, keys, offset, handle.popTime)
    .finally(run)
    .catch((error: unknown) => logger.warn(`a pop of ${group} from ${topic} is not adopted: ${errorText(error)}`))
    .finally(() => lock.unlock());
}

function isByKey({ groups }: AdoptionDependencies, { group, topic }: Receipt): boolean {
  return isRetryTopic(topic) || isOrderedByKey(groups.find(group));
}

function isUnknown(deps: AdoptionDependencies, receipt: Receipt, offset: number, isLease: boolean): boolean {
  const { offsets, orders, store } = deps;
  const { group, queueId, topic } = receipt;
  const { popTime } = receipt.handle;
  const committed = offsets.query(group, topic, queueId);
  const isNext = offset === Math.max(committed, store.minOffsetInQueue(topic, queueId));
  const last = orders.byQueue.lastPop(receipt)?.handout;
  if (offset < committed || (committed < 0 && !isNext) || (last?.popTime ?? 0) >= popTime) return false;
  const { steps } = offsets.history.of(placeOf(group, topic, queueId)[0]);
  const isReset = steps.some(({ atMs, from }) => from !== undefined && atMs >= popTime);
  if (isReset || offsets.hasReset(group, topic, queueId) || popTime < offsets.starts.deletedMs(group)) return false;
  const keys = orders.byKey.peek(receipt);
  if (isByKey(deps, receipt)) return (keys?.deliveredAt(offset)?.popTime ?? 0) < popTime;
  // If the group is ordered by queue, an unknown pop is accepted only if it was a lease (a pop that its consumer keeps
  // renewing). A lease takes a single message of the queue, which proves that all earlier messages are finished. Any
  // other pop may have delivered several messages, and the earlier ones may still be unfinished.
  return keys === undefined && (last?.isLease === true || (isLease && isNext));
}

async function adopt(
  deps: AdoptionDependencies,
  queue: PopQueue,
  keys: KeyQueue | undefined,
  offset: number,
  popTime: number,
): Promise<void> {
  const { inherited, keys: tracker, leases, orders, store } = deps;
  const { generation, group, queueId, topic } = queue;
  const message = await messageInQueue(store, queue, offset);
  if (message === undefined || queue.generation !== generation || queue.hasReset) return;
  if (message.physicalOffset >= leases.inheritedTo || message.storeTimestamp > popTime) return;
  const handout = { popTime, invisibleTimeMs: 1, isLease: true };
  const maySkip = !store.lostEnd.mayLackRetriesBefore(popTime);
  if (keys === undefined) {
    if (offset > queue.committed && !maySkip) return;
    orders.byQueue.take({ group, queueId, topic, offsets: [offset] }, handout);
    return queue.commit(offset);
  }
  if (await inherited.hasPredecessor(keys, message)) return;
  if (!(await scanTo(deps, queue, keys, offset))) return;
  const name = keys.nameOf(message.queueOffset, message.properties);
  const key = keys.find(name);
  if (key === undefined || key.popTime > popTime || key.last < offset || (key.offset < offset && !maySkip)) return;
  for (let one = keys.table.siblingsOf(name || keys.keyless); one !== undefined; one = one.sibling) {
    if (one.holder !== undefined || (one.queue.isRetry && !keys.isRetry)) return;
  }
  if (keys.skipTo(key, message)) tracker.take(key, handout);
  orders.byQueue.remove(queue);
  tracker.changed(keys);
}

/**
 * Reads the sharding keys of a queue's messages into `keys`, up to `offset`. Returns false if the offset is too far
 * ahead, if the saved keys don't match the stored messages, or if the keys were replaced during a read.
 */
async function scanTo(deps: AdoptionDependencies, queue: PopQueue, keys: KeyQueue, offset: number): Promise<boolean> {
  const { clock, keys: tracker, orders, store } = deps;
  const isCurrent = (): boolean => orders.byKey.peek(queue) === keys && queue.committed === keys.lowest;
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
    const from = keys.scanned;
    const result = await selectLater(store, queue.topic, queue.queueId, from, READ_MESSAGES, READ_BYTES);
    const messages = await splitMessagesOf(store, result, { offset: from, maxMessages: READ_MESSAGES });
    if (!isCurrent() || result.nextBeginOffset <= keys.scanned) return false;
    const refused = messages.find((one) => !keys.scan(keys.nameOf(one.queueOffset, one.properties), one));
    keys.scanned = refused?.queueOffset ?? result.nextBeginOffset;
    tracker.commit(keys);
  }
  return isCurrent();
}
