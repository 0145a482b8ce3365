// A popped message that is not finished. The rules for its attempts and its deadline stand here, for every kind of pop.

import type { Holder } from '../../state/progress/queue-flow.ts';

/** The numbers are saved. */
export const MessageState = {
  /** It has not been delivered, or was given back unseen. */
  WAITING: 0,
  /** Only in order by key: its offset is not known yet. It is at `offset` or later. */
  SEARCHING: 1,
  DELIVERED: 2,
  /** It is delivered to a consumer that renews it for as long as its handler runs. */
  LEASED: 3,
  FAILED: 4,
} as const;
export type MessageState = (typeof MessageState)[keyof typeof MessageState];

/** Why a consumer changes a message's invisible time. Giving it back `unseen` undoes the attempt. */
export interface ChangeReason {
  readonly kind: 'renewal' | 'failure' | 'unseen';
  readonly lastError?: string | undefined;
}

/** `stale`: the message is no longer this consumer's. `repeated`: it had already failed or been given back. */
export type ChangeOutcome = 'changed' | 'repeated' | 'stale';

/** On what terms a pop hands messages out. */
export interface Handout {
  readonly popTime: number;
  readonly invisibleTimeMs: number;
  readonly isLease: boolean;
  readonly holder?: Holder | undefined;
  /** A client repeats this if the answer to its pop was lost. */
  readonly attemptId?: string | undefined;
}

export abstract class UnfinishedMessage {
  abstract readonly offset: number;
  /** The number of messages that this stands for: in order by key, those of its key in its queue. */
  abstract readonly count: number;
  abstract readonly state: MessageState;
  abstract readonly attempts: number;
  /** Identifies the last delivery. It is 0 before the first. */
  abstract readonly popTime: number;
  /** The message is hidden until this wall-clock time. */
  abstract readonly dueMs: number;
  abstract readonly lastError: string | undefined;
  /** Who has last got it from this broker. */
  abstract readonly holder: Holder | undefined;

  /** Whether a consumer has got it, and has not said how it ended. Its time may be over. */
  get isOut(): boolean {
    return this.state === MessageState.DELIVERED || this.state === MessageState.LEASED;
  }

  get isLeased(): boolean {
    return this.state === MessageState.LEASED;
  }

  /** When its consumer received it. */
  get sinceMs(): number {
    return this.popTime;
  }

  isHeld(nowMs: number): boolean {
    return this.isOut && this.dueMs > nowMs;
  }

  /** An attempt that is still running has not failed. */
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
    // A late renewal must not cut a back-off short.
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

/** The answer of a pop, as far as it has come. */
export interface Answer {
  readonly count: number;
  readonly maxRetries: number;
  /** It is set when the answer has a message's last attempt, and so takes no other. */
  hasLastAttempt: boolean;
}

/**
 * Returns how many of `count` further messages an answer may take. A last attempt comes alone, so that a consumer that
 * crashes at it makes no other message a dead letter. `attemptsOf` is called with ascending indexes.
 */
export function countToTake(answer: Answer, count: number, attemptsOf: (index: number) => number): number {
  for (let index = 0; index < count; index++) {
    if (attemptsOf(index) !== answer.maxRetries) continue;
    answer.hasLastAttempt = index === 0 && answer.count === 0;
    return answer.hasLastAttempt ? 1 : index;
  }
  return count;
}
