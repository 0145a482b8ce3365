// A popped message that is not finished. This file has the rules for counting its attempts and setting its deadline,
// for every kind of pop.

import type { Holder } from '../../state/progress/queue-flow.ts';

/** The delivery states of a message. These numbers are saved to disk, so they must not change. */
export const MessageState = {
  /** The message has not been delivered, or its consumer has given it back without processing it. */
  WAITING: 0,
  /**
   * Used only if the queue is tracked by sharding key: the key's next message has yet to be found. It lies at `offset`
   * or later.
   */
  SEARCHING: 1,
  DELIVERED: 2,
  /** The message is delivered to a consumer that renews its invisible time for as long as the handler runs. */
  LEASED: 3,
  FAILED: 4,
} as const;
export type MessageState = (typeof MessageState)[keyof typeof MessageState];

/**
 * Why a consumer changes the invisible time of a message. `unseen` means that the consumer gives the message back
 * without having processed it, so the delivery does not count as an attempt.
 */
export interface ChangeReason {
  readonly kind: 'renewal' | 'failure' | 'unseen';
  readonly lastError?: string | undefined;
}

/**
 * The result of changing an invisible time. `stale` means that the consumer no longer holds the message. `repeated`
 * means that the message had already failed or been given back.
 */
export type ChangeOutcome = 'changed' | 'repeated' | 'stale';

/** Describes a delivery by a pop: its time, its invisible time and its consumer. */
export interface Handout {
  readonly popTime: number;
  readonly invisibleTimeMs: number;
  readonly isLease: boolean;
  readonly holder?: Holder | undefined;
  /** Identifies the client's request. A client sends the same id again if it did not receive the answer to its pop. */
  readonly attemptId?: string | undefined;
}

export abstract class UnfinishedMessage {
  abstract readonly offset: number;
  /**
   * The number of messages that this object represents. It is 1, unless the queue is tracked by sharding key: then it
   * counts the key's unfinished messages in this queue.
   */
  abstract readonly count: number;
  abstract readonly state: MessageState;
  abstract readonly attempts: number;
  /**
   * The time of the message's last pop, which also identifies that delivery. It is 0 if the message has not been
   * delivered.
   */
  abstract readonly popTime: number;
  /** The wall-clock time until which the message is invisible to pops. */
  abstract readonly dueMs: number;
  abstract readonly lastError: string | undefined;
  /** The connection of the consumer that last received the message from this broker. */
  abstract readonly holder: Holder | undefined;

  /**
   * Whether a consumer has received the message and has not reported a result. The invisible time may already be over.
   */
  get isOut(): boolean {
    return this.state === MessageState.DELIVERED || this.state === MessageState.LEASED;
  }

  get isLeased(): boolean {
    return this.state === MessageState.LEASED;
  }

  /** When the consumer received the message. */
  get sinceMs(): number {
    return this.popTime;
  }

  isHeld(nowMs: number): boolean {
    return this.isOut && this.dueMs > nowMs;
  }

  /** Returns the number of failed attempts. An attempt that is still running is not counted. */
  failures(nowMs: number): number {
    return this.attempts - (this.isHeld(nowMs) ? 1 : 0);
  }
}

export class OpenMessage extends UnfinishedMessage {
  offset: number;
  count = 1;
  state: MessageState = MessageState.WAITING;
  attempts = 0;
  popTime = 0;
  dueMs = 0;
  lastError: string | undefined = undefined;
  holder: Holder | undefined = undefined;

  constructor(offset: number) {
    super();
    this.offset = offset;
  }

  deliver({ holder, invisibleTimeMs, isLease, popTime }: Handout): void {
    this.attempts++;
    this.state = isLease ? MessageState.LEASED : MessageState.DELIVERED;
    this.popTime = popTime;
    this.dueMs = popTime + invisibleTimeMs;
    this.holder = holder;
  }

  change({ kind, lastError }: ChangeReason, dueMs: number): ChangeOutcome {
    // A renewal that arrives after the failure is ignored, because it would shorten the delay before the retry.
    if (!this.isOut && kind === 'renewal') return 'stale';
    this.dueMs = dueMs;
    if (!this.isOut) return 'repeated';
    if (kind === 'failure') {
      this.state = MessageState.FAILED;
      this.lastError = lastError;
    } else if (kind === 'unseen') {
      this.state = MessageState.WAITING;
      this.attempts--;
    }
    return 'changed';
  }
}

/** The state of a pop's answer while it is being built. */
export interface Answer {
  readonly count: number;
  readonly maxRetries: number;
  /** Whether the answer contains a message on its last attempt. The answer then takes no other message. */
  hasLastAttempt: boolean;
}

/**
 * Returns how many of `count` further messages an answer may take. Consumers fetch several messages at once, and a
 * crash fails them all. So a message on its last attempt is delivered alone: if it crashes the process, only that
 * message becomes a dead letter. `attemptsOf` is called with ascending indexes, and returns undefined for a message
 * that need not come alone.
 */
export function countToTake(answer: Answer, count: number, attemptsOf: (index: number) => number | undefined): number {
  for (let index = 0; index < count; index++) {
    if (attemptsOf(index) !== answer.maxRetries) continue;
    answer.hasLastAttempt = index === 0 && answer.count === 0;
    return answer.hasLastAttempt ? 1 : index;
  }
  return count;
}
