// The state of ordered pops is saved and copied with a delay, so after a crash or a failover a consumer may hold a
// message that this broker takes for undelivered. Its receipt handle proves the delivery, and that the message's
// predecessors were finished. The broker adopts it unless the offset may mean another message by now, the group was
// reset, or this broker has itself delivered from the key or the queue.

import { errorText, TimeSlice } from '../../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import { isOrderedByKey } from '../../../protocol/index.ts';
import { messagesOf, selectLater } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { placeOf } from '../../state/offset/group-history.ts';
import { type KeyName, keyName } from './keys/open-key.ts';
import type { PopQueue } from './pop-queue.ts';

export type OrderContext = Pick<BrokerContext, 'clock' | 'groups' | 'logger' | 'offsets' | 'pop' | 'store'>;

/** One delivery of a message that was popped in order. */
export interface OrderedDelivery {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
  readonly offset: number;
  readonly popTime: number;
}

/** A message that is further ahead of the known state is not adopted. */
const MAX_AHEAD = 50_000;
const READ_MESSAGES = 32;
const READ_BYTES = 256 * 1024;

/** Calls `run` when no pop is reading the queue, and the delivery has been adopted if that is needed and safe. */
export function whenKnown(context: OrderContext, delivery: OrderedDelivery, isLease: boolean, run: () => void): void {
  const { groups, logger, pop } = context;
  const { group, popTime, queueId, topic } = delivery;
  if (!pop.leases.mayAdopt(popTime) || !groups.has(group)) {
    pop.queues.whenFree(topic, group, queueId, run);
    return;
  }
  const queue = pop.queues.of(topic, group, queueId);
  queue.whenFree(() => {
    if (!isUnknown(context, delivery, isLease)) return run();
    queue.tryLock();
    void adopt(context, delivery, queue)
      .finally(run)
      .catch((error: unknown) => logger.warn(`a pop of ${group} from ${topic} is not adopted: ${errorText(error)}`))
      .finally(() => queue.unlock());
  });
}

function isUnknown(context: OrderContext, delivery: OrderedDelivery, isLease: boolean): boolean {
  const { groups, offsets, pop, store } = context;
  const { group, offset, popTime, queueId, topic } = delivery;
  const committed = offsets.query(group, topic, queueId);
  const isNext = offset === Math.max(committed, store.minOffsetInQueue(topic, queueId));
  const last = pop.order.lastPop(topic, group, queueId);
  if (offset < committed || (committed < 0 && !isNext) || (last?.popTime ?? 0) >= popTime) return false;
  const { steps } = offsets.history.of(placeOf(group, topic, queueId)[0]);
  const isReset = steps.some(({ atMs, from }) => from !== undefined && atMs >= popTime);
  if (isReset || offsets.hasReset(group, topic, queueId) || popTime < offsets.starts.deletedMs(group)) return false;
  const keys = pop.order.byKey.peek(topic, group, queueId);
  const key = keys?.deliveredAt(offset);
  if (isOrderedByKey(groups.find(group))) return (key === undefined ? 0 : keys!.keys.popTime[key]!) < popTime;
  // The handle of a batch says nothing about the messages before it, but a lease is one message.
  return keys === undefined && (last?.isLease === true || (isLease && isNext));
}

async function adopt(context: OrderContext, delivery: OrderedDelivery, queue: PopQueue): Promise<void> {
  const { groups, pop, store } = context;
  const { group, offset, popTime, queueId, topic } = delivery;
  const { generation } = queue;
  const [message] = await messagesOf(store, await selectLater(store, topic, queueId, offset, 1, 1));
  if (message?.queueOffset !== offset || queue.generation !== generation || queue.hasReset) return;
  if (message.physicalOffset >= pop.leases.inheritedTo || message.storeTimestamp > popTime) return;
  if (queue.committed < 0) queue.commit(offset);
  if (isOrderedByKey(groups.find(group))) return await adoptKey(context, delivery, queue, nameOf(message));
  pop.order.popped(undefined, topic, group, queueId, popTime, 1, [offset], true);
  queue.commit(offset);
}

async function adoptKey(
  context: OrderContext,
  delivery: OrderedDelivery,
  queue: PopQueue,
  name: KeyName,
): Promise<void> {
  const { clock, pop, store } = context;
  const { group, offset, popTime, queueId, topic } = delivery;
  const { byKey } = pop.order;
  const keys = byKey.of(topic, group, queueId, queue.committed);
  if (offset - keys.scanned > MAX_AHEAD) return;
  const isCurrent = (): boolean => byKey.has(keys) && queue.committed === keys.lowest;
  if (!keys.isVerified) {
    const [mark] = await messagesOf(store, await selectLater(store, topic, queueId, keys.markOffset, 1, 1));
    keys.isVerified = mark?.storeTimestamp === keys.markStoreMs;
    if (!keys.isVerified || !isCurrent()) return;
  }
  const slice = new TimeSlice(clock);
  while (keys.scanned <= offset && !keys.isFull) {
    if (slice.step()) await slice.next();
    const result = await selectLater(store, topic, queueId, keys.scanned, READ_MESSAGES, READ_BYTES);
    const messages = await messagesOf(store, result);
    if (!isCurrent() || result.nextBeginOffset <= keys.scanned) return;
    const refused = messages.find((one) => !keys.scan(nameOf(one), one.queueOffset, one.storeTimestamp));
    keys.scanned = refused?.queueOffset ?? result.nextBeginOffset;
    queue.commit(keys.lowest);
  }
  const table = keys.keys;
  const key = table.names.find(name);
  if (key === undefined || table.consumers.of(key) !== undefined) return;
  if (table.popTime[key]! > popTime || table.last[key]! < offset) return;
  if (keys.skipTo(key, offset)) keys.deliver(key, popTime, clock.now(), true);
  pop.keysChanged(keys);
}

function nameOf({ properties }: StoredMessage): KeyName {
  return keyName(properties.get(PropertyName.SHARDING_KEY));
}
