// A slave that acts as master can't store check points. If no other master takes them, its pops are kept here in
// memory, and the group's offset moves past a message only when it is acknowledged. A message whose time is over is
// popped again from its own queue. So nothing is lost if the slave dies or the master returns: the group goes on at its
// first unacknowledged message.
//
// This is unlike RocketMQ, which hands the messages out and loses their check points.

import type { Clock, Timer } from '../../../common/index.ts';
import { offsetByIndex, type PopCheckPoint, reviveTimeOf } from '../../../message/index.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';
import type { Change, Receipt } from '../popped/keeper.ts';
import type { ChangeOutcome, Handout } from '../popped/open-message.ts';
import { OpenMessage } from '../popped/open-message.ts';
import type { PoppedRange, PopQueue } from './pop-queue.ts';
import type { PopQueues } from './pop-queues.ts';

/** A queue with this many unacknowledged messages hands out only those whose time is over. */
export const MAX_UNACKNOWLEDGED = 10_000;
/** The time in ms between two checks for messages whose time is over. */
const CHECK_INTERVAL_MS = 200;

/** A message that is not acknowledged. */
interface Open extends OpenMessage {
  /** The pop that delivered the message. `left` is the number of its messages that are not acknowledged. */
  readonly pop: { readonly range: PoppedRange; readonly popTime: number; left: number };
}

interface OpenQueue {
  /** The queue's `generation` at the first of these pops. */
  readonly generation: number;
  /** The keys are queue offsets, the lowest first. */
  readonly messages: Map<number, Open>;
  /** No message is due before this time. */
  dueMs: number;
}

export class UnstoredPops {
  readonly #clock: Clock;
  readonly #queues: PopQueues;
  readonly #wake: (queue: PopQueue) => void;
  readonly #open = new Map<PopQueue, OpenQueue>();
  #timer: Timer | undefined;

  /** `wake` is called with each queue that has a message whose time is over. */
  constructor(clock: Clock, queues: PopQueues, wake: (queue: PopQueue) => void) {
    this.#clock = clock;
    this.#queues = queues;
    this.#wake = wake;
  }

  /** Keeps a pop. Returns false if its queue has too many unacknowledged messages. */
  add(ck: PopCheckPoint, queue: PopQueue, next: number, handout: Handout): boolean {
    const visibleMs = reviveTimeOf(ck);
    const open = this.#of(queue) ?? { generation: queue.generation, messages: new Map(), dueMs: visibleMs };
    if (open.messages.size >= MAX_UNACKNOWLEDGED) return false;
    this.#open.set(queue, open);
    const pop = { range: this.#queues.add(queue, ck.startOffset, next, -1), popTime: ck.popTime, left: ck.num };
    for (let i = 0; i < ck.num; i++) {
      const message = Object.assign(new OpenMessage(offsetByIndex(ck, i)), { pop });
      message.deliver(handout);
      open.messages.set(message.offset, message);
    }
    open.dueMs = Math.min(open.dueMs, visibleMs);
    this.#timer ??= this.#clock.every(CHECK_INTERVAL_MS, () => this.#check());
    return true;
  }

  /** Returns a queue's unacknowledged messages, by offset. */
  messagesOf(queue: PopQueue): ReadonlyMap<number, OpenMessage> | undefined {
    return this.#of(queue)?.messages;
  }

  /** Returns the first run of consecutive messages in a queue whose invisible time is over. */
  due(queue: PopQueue): { offset: number; count: number } | undefined {
    const open = this.#of(queue);
    if (open === undefined) return undefined;
    const now = this.#clock.now();
    if (now < open.dueMs) return undefined;
    const isDue = (offset: number): boolean => (open.messages.get(offset)?.dueMs ?? now + 1) <= now;
    let dueMs = Number.POSITIVE_INFINITY;
    for (const [offset, { dueMs: visibleMs }] of open.messages) {
      dueMs = Math.min(dueMs, visibleMs);
      let count = 0;
      while (isDue(offset + count)) count++;
      if (count > 0) return { offset, count };
    }
    open.dueMs = dueMs;
    return undefined;
  }

  /** Hides a message that is popped again. Returns how often it has come back. */
  poppedAgain(queue: PopQueue, offset: number, handout: Handout): number {
    const message = this.#of(queue)?.messages.get(offset);
    message?.deliver(handout);
    return (message?.attempts ?? 1) - 1;
  }

  /** Changes when a message comes back. Returns undefined if the message is not kept here. */
  change({ group, handle, offset, queueId, reason, topic }: Change, dueMs: number): ChangeOutcome | undefined {
    const open = this.#of(this.#queues.find(topic, group, queueId));
    if (open !== undefined) open.dueMs = Math.min(open.dueMs, dueMs);
    const message = open?.messages.get(offset);
    return message && (isHandleOf(message, handle) ? message.change(reason, dueMs) : 'stale');
  }

  /** Applies acknowledgements, of which the broker's own have no handle. Returns false if their messages are not kept here. */
  ack({ group, handle, queueId, topic }: GroupQueue & Partial<Receipt>, offsets: readonly number[]): boolean {
    if (this.#open.size === 0) return false;
    const queue = this.#queues.find(topic, group, queueId);
    const open = this.#of(queue);
    if (queue === undefined || open === undefined || !offsets.some((offset) => open.messages.has(offset))) return false;
    for (const offset of offsets) {
      const message = open.messages.get(offset);
      if (message === undefined || (handle !== undefined && !isHandleOf(message, handle))) continue;
      open.messages.delete(offset);
      if (--message.pop.left === 0) message.pop.range.logEnd = 0;
    }
    queue.advance();
    return true;
  }

  /** Forgets all pops. Nothing is lost, since the groups' offsets have not moved past the unacknowledged messages. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#open.clear();
  }

  /**
   * Returns the open pops of a queue. They are forgotten if, after they were made, the queue's offset was reset or its
   * topic or group was deleted.
   */
  #of(queue: PopQueue | undefined): OpenQueue | undefined {
    const open = queue && this.#open.get(queue);
    if (queue === undefined || open === undefined || open.generation === queue.generation) return open;
    this.#open.delete(queue);
    return undefined;
  }

  #check(): void {
    for (const [queue, { messages }] of this.#open) {
      if (messages.size === 0) this.#open.delete(queue);
      else if (this.due(queue) !== undefined) this.#wake(queue);
    }
    if (this.#open.size === 0) this.stop();
  }
}

/** A handle from before this slave's pops is a master's, whose log may have had another message at that offset. */
function isHandleOf(message: Open, { popTime }: Receipt['handle']): boolean {
  return popTime >= Math.min(message.pop.popTime, message.popTime);
}
