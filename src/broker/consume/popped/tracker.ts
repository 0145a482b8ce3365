// A tracker remembers the unfinished messages of one kind of pop: without order, by queue or lite topic, or by key.

import type { ReceiptHandle } from '../../../message/index.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { ChangeOutcome, ChangeReason, Handout, UnfinishedMessage } from './open-message.ts';

/** What a receipt handle says: from which queue a pop has delivered, and when. */
export interface Receipt extends GroupQueue {
  readonly handle: Pick<ReceiptHandle, 'invisibleTimeMs' | 'popTime' | 'reviveQueueId' | 'startOffset'>;
}

/** A consumer renews a message, fails it or gives it back. The invisible time counts from now. */
export interface Change extends Receipt, Omit<Handout, 'popTime'> {
  readonly offset: number;
  readonly reason: ChangeReason;
}

export interface Changed {
  readonly outcome: ChangeOutcome;
  /** These two are those of the message's new handle. */
  readonly popTime: number;
  readonly invisibleTimeMs: number;
  /** The answer must wait for the log up to here, or for this promise. */
  readonly logEnd?: number;
  readonly synced?: Promise<void>;
}

/** In order by key, it is the first message of a key in its queue, and has the optional fields. */
export interface Unfinished extends UnfinishedMessage {
  readonly name?: string;
  /** The offset of the key's last message in this queue, and the number of its messages in all queues. */
  readonly last?: number;
  readonly total?: number;
  /** Whether another queue has an earlier message of the key. */
  readonly waitsForSibling?: boolean;
}

/** A method returns a text if it refuses. */
export interface Tracker<Taken> {
  take(taken: Taken, handout: Handout): string | undefined;
  acknowledge(receipt: Receipt, offsets: readonly number[]): string | undefined;
  change(change: Change): Changed | string;
  /** The order of the list is arbitrary. */
  list(queue: GroupQueue): readonly Unfinished[];
}

/** As in RocketMQ, the pop time of an ordered pop does not change, and the invisible time is counted from it. */
export function changedInOrder({ handle: { popTime } }: Change, outcome: ChangeOutcome, dueMs: number): Changed {
  return { outcome, popTime, invisibleTimeMs: dueMs - popTime };
}

/** Names one delivery of a message. */
export function deliveryKey({ group, queueId, topic }: GroupQueue, offset: number, popTime: number): string {
  return `${topic}@${group}@${queueId}@${offset}@${popTime}`;
}

/** No key has this name, because its first character separates properties. */
export function keylessName(queue: number | string): string {
  return `\u0002${queue}`;
}
