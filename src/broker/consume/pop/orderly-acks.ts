// Acknowledges messages that were popped in order. The group's offset moves to the first message that is not
// acknowledged. RocketMQ calls this AckMessageProcessor#ackOrderly.

import { popQueueKey } from '../../../message/index.ts';
import { isOrderedByKey } from '../../../protocol/index.ts';
import { Acknowledged } from '../../state/offset/order-info.ts';
import { type OrderContext as Context, type OrderedDelivery, whenKnown } from './adoption.ts';

export interface OrderlyAck extends OrderedDelivery {
  readonly invisibleTimeMs: number;
}

/**
 * Acknowledges a message, either immediately or as soon as no pop is reading its queue. `done` gets the reason if the
 * acknowledgement is invalid (answered with MESSAGE_ILLEGAL).
 */
export function ackOrderly(
  context: Context,
  ack: OrderlyAck,
  peer: string,
  done: (fault: string | undefined) => void,
): void {
  const { offsets, pop } = context;
  const { group, topic, queueId, offset, popTime, invisibleTimeMs } = ack;
  // The group has already passed this message.
  if (offset < offsets.query(group, topic, queueId)) {
    done(undefined);
    return;
  }
  whenKnown(context, ack, false, () => {
    const old = offsets.query(group, topic, queueId);
    if (offset < old) {
      done(undefined);
      return;
    }
    const keys = pop.order.byKey.find(topic, group, queueId, old);
    const key = keys?.deliveredAt(offset);
    if (keys !== undefined && (key !== undefined || pop.order.lastPop(topic, group, queueId) === undefined)) {
      // If the message was delivered again, its key stays blocked for the consumer that has it now.
      if (key !== undefined && keys.keys.popTime[key] === popTime) {
        keys.finish(key);
        pop.keysChanged(keys);
        pop.queues.landed(topic, group, queueId, popTime, 1);
      }
      done(undefined);
      return;
    }
    let next = pop.order.commitAndNext(topic, group, queueId, offset, popTime);
    // After a crash, it is not known which messages were delivered. The offset then moves only if this message is the
    // very next one. RocketMQ moves it past any acknowledged message, and so skips earlier ones that are not
    // acknowledged.
    if (next === Acknowledged.UNKNOWN && offset === old && !isOrderedByKey(context.groups.find(group)))
      next = offset + 1;
    if (next === Acknowledged.ILLEGAL) {
      const key = popQueueKey(topic, group, queueId);
      done(`offset is illegal, key:${key}, old:${old}, commit:${offset}, next:${next}, ${peer}`);
      return;
    }
    if (next >= 0) {
      if (!offsets.hasReset(group, topic, queueId)) offsets.commit(peer, group, topic, queueId, next);
      if (!pop.order.isBlocked(undefined, topic, group, queueId, invisibleTimeMs)) {
        pop.wakeIfAny(topic, group, queueId);
      }
    }
    pop.queues.landed(topic, group, queueId, popTime, 1);
    done(undefined);
  });
}

/** Acknowledges a message of a group that is ordered by key, in the common case. Otherwise `ackOrderly` is needed. */
export function ackKeyNow(
  { pop }: Context,
  topic: string,
  group: string,
  queueId: number,
  offset: number,
  popTime: number,
): boolean {
  const keys = pop.order.byKey.peek(topic, group, queueId);
  const key = keys?.deliveredBy(popTime, offset);
  if (keys === undefined || key === undefined) return false;
  const queue = pop.queues.find(topic, group, queueId);
  if (queue === undefined || queue.isLocked || queue.hasReset || queue.committed !== keys.lowest) return false;
  keys.finish(key);
  pop.keysChanged(keys, queue);
  pop.queues.landed(topic, group, queueId, popTime, 1);
  return true;
}

/** The acknowledgements of ordered messages in one BATCH_ACK. Some may have to wait while a pop reads their queue. */
export class OrderlyBatch {
  /** Why the first invalid acknowledgement was refused. */
  fault: string | undefined;
  #waiting = 0;
  #whenDone: (() => void) | undefined;

  /** Whether all acknowledgements have been applied, and were valid. */
  get hasSucceeded(): boolean {
    return this.#waiting === 0 && this.fault === undefined;
  }

  add(context: Context, ack: OrderlyAck, peer: string): void {
    if (ackKeyNow(context, ack.topic, ack.group, ack.queueId, ack.offset, ack.popTime)) return;
    this.#waiting++;
    ackOrderly(context, ack, peer, (fault) => {
      this.fault ??= fault;
      if (--this.#waiting === 0) this.#whenDone?.();
    });
  }

  /** Calls `run` when no acknowledgement waits any more. Call this once, after the last `add`. */
  whenDone(run: () => void): void {
    if (this.#waiting === 0) run();
    else this.#whenDone = run;
  }
}
