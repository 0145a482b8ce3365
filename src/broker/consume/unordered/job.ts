// The entries of a JobTable. A job is a message that a group has popped without order, and has not finished.

import type { PopCheckPoint, ReceiptHandle } from '../../../message/index.ts';
import type { Holder } from '../../state/progress/queue-flow.ts';
import { MessageState, OpenMessage, UnfinishedMessage } from '../popped/open-message.ts';

/** What brings a job back if nobody acknowledges it. The values are bits, so that a step can allow several. */
export const Place = {
  /** There is no such job. */
  NONE: 1,
  /** Nothing is stored yet. The merge buffer will store a check point. */
  BUFFER: 2,
  /** Nothing can be stored. The group's offset stays before the message, which is popped again from its queue. */
  QUEUE: 4,
  CHECK_POINT: 8,
  /** A row of kvStore. */
  ROW: 16,
  /** A copy of the message, in the timer or at a delay level. */
  DELAYED: 32,
} as const;
export type Place = (typeof Place)[keyof typeof Place];

/** The revive service does not say from which of its queues it has read a check point. */
export type JobHandle = Pick<ReceiptHandle, 'popTime' | 'startOffset'> & { readonly reviveQueueId?: number };

/** A lease that is renewed for longer than this counts as received that long ago. */
const MAX_SPAN_MS = 2 ** 31 - 1;

/**
 * The jobs of one check point share one such object, so it is replaced and not changed when one of them moves on. Times
 * are kept as distances from `popTime`, because V8 allocates 16 bytes for each number that is no small integer.
 */
export class Job extends UnfinishedMessage {
  /** The start offset of the check point. */
  readonly offset: number;
  readonly popTime: number;
  readonly invisibleTimeMs: number;
  readonly reviveQueueId: number;
  readonly place: Place;
  /** A truncation before this offset of the log removes the record. */
  readonly logEnd: number;
  /** These two follow from the check point alone, so that they are the same after a restart. */
  readonly state: MessageState;
  readonly lastError: string | undefined;
  holder: Holder | undefined = undefined;
  /** The table sets this, and counts the job as in flight while it equals its own. */
  epoch = 0;
  #heldMs = 0;
  #replacedMs = 0;
  /** With `watchAcks`, the number of its jobs that lack a stored acknowledgement, and where the others' end in the log. */
  #left = 0;
  #ackEnds: number[] | undefined = undefined;

  constructor(ck: PopCheckPoint, reviveQueueId: number, place: Place, logEnd: number) {
    super();
    this.offset = ck.startOffset;
    this.popTime = ck.popTime;
    this.invisibleTimeMs = ck.invisibleTimeMs;
    this.reviveQueueId = reviveQueueId;
    this.place = place;
    this.logEnd = logEnd;
    this.state = stateOf(ck);
    this.lastError = ck.lastError || undefined;
  }

  get count(): number {
    return 1;
  }

  /** Earlier attempts are counted in the message's record. */
  get attempts(): number {
    return this.state === MessageState.WAITING ? 0 : 1;
  }

  get dueMs(): number {
    return this.popTime + this.invisibleTimeMs;
  }

  /** A change of the invisible time gives a job a new pop time, but keeps this. */
  override get sinceMs(): number {
    return this.popTime - this.#heldMs;
  }

  get handle(): Pick<ReceiptHandle, 'invisibleTimeMs' | 'popTime' | 'reviveQueueId' | 'startOffset'> {
    const { invisibleTimeMs, offset: startOffset, popTime, reviveQueueId } = this;
    return { invisibleTimeMs, popTime, reviveQueueId, startOffset };
  }

  /** Whether an acknowledgement with this handle would end the stored record. A row has no start offset and no queue. */
  hasHandle({ popTime, reviveQueueId = this.reviveQueueId, startOffset }: JobHandle): boolean {
    if (popTime !== this.popTime) return false;
    return this.place === Place.ROW || (startOffset === this.offset && reviveQueueId === this.reviveQueueId);
  }

  /** Takes over from the entry that it replaces since when the consumer has the message. */
  continues({ holder, sinceMs }: Pick<Job, 'holder' | 'sinceMs'>): this {
    this.holder = holder;
    this.#heldMs = span(this.popTime - sinceMs);
    return this;
  }

  /** Notes the handle with which a consumer has asked for this entry. It repeats that handle if the answer is lost. */
  answers({ popTime }: JobHandle): void {
    this.#replacedMs = span(this.popTime - popTime);
  }

  isAnswerTo({ popTime }: JobHandle): boolean {
    return this.#replacedMs !== 0 && this.popTime - this.#replacedMs === popTime;
  }

  /** Must be called only if this master has stored the check point in its own log, and sees all `count` jobs end. */
  watchAcks(count: number): void {
    this.#left = count;
  }

  /** Notes the record that has acknowledged `count` of its jobs. After the last job, it returns the ends of all of them. */
  acknowledgedBy(recordEnd: number, count: number): number[] | undefined {
    if (this.#left === 0) return undefined;
    if (this.#ackEnds === undefined) this.#ackEnds = [recordEnd];
    else this.#ackEnds.push(recordEnd);
    this.#left -= count;
    return this.#left === 0 ? this.#ackEnds : undefined;
  }

  /** Describes one of its messages. */
  at(offset: number): UnfinishedMessage {
    return offset === this.offset ? this : new JobMessage(this, offset);
  }
}

/** A description of one message that can be changed without changing its entry. */
export class JobMessage extends OpenMessage {
  readonly #job: Job;

  constructor(job: Job, offset: number) {
    super(offset);
    this.#job = job;
    this.state = job.state;
    this.attempts = job.attempts;
    this.popTime = job.popTime;
    this.dueMs = job.dueMs;
    this.lastError = job.lastError;
    this.holder = job.holder;
  }

  override get sinceMs(): number {
    return this.#job.sinceMs;
  }
}

/** A failed job whose copy waits for its retry. It belongs to the queue of the retry topic that it will go to. */
export interface DelayedRetry {
  readonly place: typeof Place.DELAYED;
  readonly msgId: string | undefined;
  /** Its own id in the timer. A copy that version 0.9.0 or an earlier one has stored has only the id of its message. */
  readonly timerId: string | undefined;
  /** The label under which lists show it. It may be shortened, so no selection compares it. */
  readonly key: string | undefined;
  /** See `keyBitsOf`. */
  readonly keyBits: number;
  readonly failures: number;
  readonly lastError: string | undefined;
  readonly bornMs: number;
  /** When its consumer received the message. If the record does not say that, it is the time of the record. */
  readonly sinceMs: number;
  readonly dueMs: number;
  /** Its delay level, or 0 for the timer, and its offset in that one's queue. */
  readonly level: number;
  readonly queueOffset: number;
}

function stateOf({ isFailed, isLease, lastError, suspend }: PopCheckPoint): MessageState {
  if (isFailed || lastError !== undefined) return MessageState.FAILED;
  if (suspend) return MessageState.WAITING;
  return isLease ? MessageState.LEASED : MessageState.DELIVERED;
}

function span(ms: number): number {
  return Math.max(-MAX_SPAN_MS, Math.min(MAX_SPAN_MS, ms)) | 0;
}
