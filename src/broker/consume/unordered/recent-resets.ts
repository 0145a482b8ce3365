// Tells the jobs and retries from before an offset reset from those that came after it, so that
// `gantry reset --drop-retries` can drop the former while consumers keep running.
//
// A retry has no position of its first pop, only the time. Times can be compared only on one master, and only as long as
// its clock does not step back. So a reset is remembered in memory, together with the pop times that were handed out
// since. A time that may be among those never counts as old, and another master knows of no reset at all.

import { type Clock, newMap } from '../../../common/index.ts';
import { normalTopicOf, type PopCheckPoint, type StoredMessage } from '../../../message/index.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { FIRST_POP_TIME } from '../popped/retry-message.ts';
import { MAX_AHEAD_MS } from './revive-put.ts';

/** Whether something is from before a reset. It is `unsure` if the clock has shown its time both before and after. */
export type Age = 'old' | 'unsure' | 'new';

export class Reset {
  readonly atMs: number;
  /** Where the log ended when the offsets were moved. */
  readonly logEnd: number;
  readonly #clock: Clock;
  /** The new offset of each queue. */
  readonly #targets: ReadonlyMap<number, number>;
  /** The range of the pop times that were handed out since the reset. */
  #earliestMs = Number.POSITIVE_INFINITY;
  #latestMs = Number.NEGATIVE_INFINITY;
  /** The retries of old jobs whose 1ST_POP_TIME is later than the reset, by `lineOf`. */
  readonly #lateRetries = new Set<string>();

  constructor(clock: Clock, atMs: number, logEnd: number, targets: ReadonlyMap<number, number> = new Map()) {
    this.atMs = atMs;
    this.#clock = clock;
    this.logEnd = logEnd;
    this.#targets = targets;
  }

  ageOfPop(popTime: number): Age {
    if (popTime < this.atMs) return popTime < this.#earliestMs ? 'old' : 'unsure';
    // A time in the future dates from before the clock was set back.
    return popTime > Math.max(this.#latestMs, this.#clock.now() + MAX_AHEAD_MS) ? 'old' : 'new';
  }

  /** Judges a record of a retry topic, or a delayed retry. */
  ageOfRetry(retry: StoredMessage): Age {
    if (retry.physicalOffset < this.logEnd) return 'old';
    const firstPopTime = Number(retry.properties.get(FIRST_POP_TIME));
    // A replayed dead letter begins again without an attempt, but may still have the first pop time of its earlier life.
    if (retry.reconsumeTimes === 0 || !(firstPopTime > 0)) return 'new';
    return this.#lateRetries.has(lineOf(retry, firstPopTime)) ? 'old' : this.ageOfPop(firstPopTime);
  }

  popped(popTime: number): void {
    this.#earliestMs = Math.min(this.#earliestMs, popTime);
    this.#latestMs = Math.max(this.#latestMs, popTime);
  }

  /**
   * Notes that the first retry of a message has been stored, whose consumer had received it at `sinceMs`. The retry's
   * 1ST_POP_TIME is the time of the last renewal or of the failure, which may be after the reset. A message that the
   * reset delivers again is left out, because its new delivery could have the same time.
   */
  revived({ popTime, queueId }: PopCheckPoint, message: StoredMessage, sinceMs: number): void {
    if (this.ageOfPop(sinceMs) !== 'old' || this.ageOfPop(popTime) === 'old') return;
    if (message.queueOffset < (this.#targets.get(queueId) ?? 0)) this.#lateRetries.add(lineOf(message, popTime));
  }
}

/** Returns a text that all retries of one delivery of a message have in common. */
function lineOf({ bodyCrc, bornTimestamp, messageId }: StoredMessage, firstPopTime: number): string {
  return `${messageId} ${bornTimestamp} ${bodyCrc} ${firstPopTime}`;
}

/** The last reset of each group in each topic, since this broker became master. */
export class RecentResets {
  readonly #byGroup = new Map<string, Map<string, Reset>>();

  add(group: string, topic: string, reset: Reset): void {
    this.#byGroup.getOrInsertComputed(group, newMap).set(topic, reset);
  }

  /** `topic` may also be a retry topic of the topic that was reset. */
  find({ group, topic }: Omit<GroupQueue, 'queueId'>): Reset | undefined {
    return this.#byGroup.get(group)?.get(normalTopicOf(topic, group));
  }

  forget(): void {
    this.#byGroup.clear();
  }
}
