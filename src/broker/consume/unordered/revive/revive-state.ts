// What all parts of reviving share: the running state, counters and warnings. If a message was popped but not
// acknowledged in time, reviving makes it available again.

import { type NewEvent, RateLimitedWarning, recordDiscarded } from '../../../../common/index.ts';
import type { PopCheckPoint, StoredMessage } from '../../../../message/index.ts';
import { PURGED_MARK } from '../../../../protocol/index.ts';
import { isForeign, nameOf } from '../dropped-pops.ts';
import { EarlierRetries } from './earlier-retries.ts';
import { ReviveCounts, type ReviveDependencies } from './revive-dependencies.ts';

/** Messages that can't be revived are logged one by one up to this number, and only counted afterwards. */
const MAX_LOGGED = 1000;

export class ReviveState {
  readonly deps: ReviveDependencies;
  readonly counts: ReviveCounts = new ReviveCounts();
  readonly warnings: RateLimitedWarning;
  earlier: EarlierRetries;
  running = false;
  #logged = 0;

  constructor(deps: ReviveDependencies) {
    this.deps = deps;
    this.earlier = new EarlierRetries(deps);
    this.warnings = new RateLimitedWarning(deps.clock, deps.logger);
  }

  /** Counts one message of a pop as no longer in flight, because it is revived or no longer exists. */
  endInFlight(ck: PopCheckPoint, offset: number, message?: StoredMessage): void {
    this.deps.jobs.expired(ck, offset, message);
  }

  /** Logs that messages of a pop have been given up on, and records that as a loss of its group. */
  logLostMessages(ck: PopCheckPoint, offsets: readonly number[], reason: string): void {
    const { group, queueId, topic } = ck;
    const ranges = offsets.map((from) => ({ queueId, from, to: from + 1 }));
    this.logLoss(`${nameOf(ck, offsets)} come back no more: ${reason}`, {
      topic,
      group,
      count: offsets.length,
      ranges,
    });
  }

  /**
   * Logs that a pop is dropped because its topic or group no longer exists. Unless the broker knows that the topic or
   * group was deliberately deleted, this is also recorded as a loss of messages.
   */
  logDropped(ck: PopCheckPoint, offsets: readonly number[], reason: string): void {
    const { offsets: table, store } = this.deps;
    const isGroupDeleted = ck.popTime <= table.starts.deletedMs(ck.group) || table.starts.beingDeleted.has(ck.group);
    const isMeant = isGroupDeleted || store.deletedBelow(ck.topic) > 0;
    if (isMeant) this.#log(`${nameOf(ck, offsets)} come back no more: ${reason}`);
    else this.logLostMessages(ck, offsets, reason);
  }

  /**
   * Logs that records have been discarded, and records a loss in the broker's history. `which` names the affected
   * topic, group and count, if they are known.
   */
  logLoss(text: string, which: Partial<NewEvent> = { count: undefined }): void {
    recordDiscarded(this.deps.recordEvent, `revive: ${text}`, which);
    this.#log(text);
  }

  /**
   * Logs that popped messages no longer exist. That is a loss, unless they were purged, or deleted with their topic, which has been
   * created again since. A message below the start of its queue may have expired instead, so it always counts as lost.
   */
  logGone(ck: PopCheckPoint, offsets: readonly number[]): void {
    const { offsets: table, store } = this.deps;
    const purgedTo = isForeign(this.deps, ck) ? -1 : table.query(PURGED_MARK, ck.topic, ck.queueId);
    if (offsets.every((offset) => offset < purgedTo)) return this.#log(`${nameOf(ck, offsets)} were purged`);
    const isOfDeletedTopic =
      !isForeign(this.deps, ck) &&
      table.starts.isBeforeFirstPop(ck, store.deletedBelow(ck.topic)) &&
      offsets.every((offset) => offset >= store.minOffsetInQueue(ck.topic, ck.queueId));
    if (isOfDeletedTopic) this.logDropped(ck, offsets, 'they are gone with their deleted topic');
    else this.logLostMessages(ck, offsets, 'they are gone');
  }

  #log(text: string): void {
    if (++this.#logged <= MAX_LOGGED) this.deps.logger.warn(`revive: ${text}`);
    else if (this.#logged === MAX_LOGGED + 1) this.deps.logger.warn('revive: more of this is counted but not logged');
  }
}
