// Decides whether a message that was not acknowledged in time is redelivered, and stores its retry. It handles one
// message at a time.

import { errorText } from '../../../../common/index.ts';
import type { PopCheckPoint, StoredMessage } from '../../../../message/index.ts';
import { messageInQueue, messagesInQueue } from '../../popped/message-in-queue.ts';
import { isForeign, nameOf, whyDropped } from '../dropped-pops.ts';
import { remoteMessages } from './remote-message.ts';
import { LATER, NEVER, type RetryPut } from './retry-put.ts';
import type { ReviveState } from './revive-state.ts';

/** `revive` returns this instead of an offset if the message no longer exists. */
export const GONE = 0;
/** `revive` returns this if the retry was already stored before the last restart. */
export const DONE = -3;

export class MessageReviver {
  readonly #state: ReviveState;
  readonly #put: RetryPut;
  readonly #startMs: number;

  constructor(state: ReviveState, put: RetryPut) {
    this.#state = state;
    this.#put = put;
    this.#startMs = state.deps.clock.now();
  }

  /** Returns why a check point is no longer valid, or undefined. `physicalOffset` is its position in the log. */
  whyDropped(ck: PopCheckPoint, physicalOffset: number): string | undefined {
    return whyDropped(this.#state.deps, ck, physicalOffset, this.#startMs);
  }

  /** Returns whether a retry for the first message of a check point was stored before this broker became master. */
  async wasRevived(ck: PopCheckPoint): Promise<boolean> {
    const message = await messageInQueue(this.#state.deps.store, ck, ck.startOffset);
    return message !== undefined && (await this.#put.isDone(ck, message));
  }

  /**
   * Stores the retry for one offset of a check point. Returns where the retry ends in the log, or else GONE (the
   * message no longer exists), DONE (its retry was stored before a restart), LATER (the store takes nothing now) or
   * NEVER (the message can't be read or stored).
   */
  async revive(ck: PopCheckPoint, offset: number): Promise<number> {
    const { warnings, deps } = this.#state;
    let messages: StoredMessage[];
    let message: StoredMessage | undefined;
    let isDone: boolean;
    try {
      messages = await (isForeign(deps, ck)
        ? remoteMessages(deps.reach, ck, offset)
        : messagesInQueue(deps.store, ck, offset, ck.namesMembers === true));
      // The retries for the messages of a batch are stored in order. So if the last message has a retry, all of them
      // do.
      message = messages.at(-1);
      if (message === undefined) return GONE;
      // The retry topic is created before the search for an earlier retry. After a failover, this broker may have such
      // a retry in its log, but lack the configuration of its topic.
      for (const one of messages) {
        const topic = this.#put.retryTopicOf(ck, one);
        if (!this.#put.isReady(topic, ck.group) && !(await this.#put.makeReady(topic, ck.group))) return LATER;
      }
      isDone = await this.#put.isDone(ck, message);
    } catch (error) {
      warnings.warn('read', `revive: ${nameOf(ck, [offset])} cannot be read (${errorText(error)}); it is tried again`);
      return NEVER;
    }
    // If a topic is deleted and created again, its offsets restart at 0. So a message that was stored after the pop is
    // not the one that was popped. The store time and the pop time may come from different clocks, so they decide only
    // if the pop is also older than all known pops of the new topic.
    const isOld = deps.offsets.starts.isBeforeFirstPop(ck, deps.store.deletedBelow(ck.topic));
    if (isOld && message.storeTimestamp > ck.popTime) return GONE;
    if (isDone) {
      this.#state.counts.done++;
      this.#state.endInFlight(ck, offset);
      return DONE;
    }
    const end = this.#put.revive(ck, messages);
    if (end > 0) this.#state.endInFlight(ck, offset, message);
    if (end > 0 && deps.config.enablePopLog) deps.logger.info(`revive: ${nameOf(ck, [offset])} comes back`);
    return end;
  }
}
