// Avoids reviving a message twice across a restart. To revive is to copy a popped, unacknowledged message to its retry
// topic. Saved progress can lag, so a restart may replay check points (records of pops) that were already handled. This
// class looks for an earlier retry near the end of the retry queue, by unique key, delivery count, body CRC and store
// time. RocketMQ stores the message twice in this case.

import { noteMoment } from '../../../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../../../message/index.ts';
import { messagesOf, selectLater } from '../../../base/store-reads.ts';
import type { ReviveDependencies } from './revive-dependencies.ts';

/**
 * The search for retries that were already stored before a restart reads this many messages from the end of a retry
 * queue.
 */
const MAX_MESSAGES = 20_000;
const READ_MESSAGES = 256;
const READ_BYTES = 1024 * 1024;
/**
 * Once this many retries are cached in total, no further retry queue is searched. Messages for those queues may then be
 * revived twice.
 */
const MAX_RETRIES = 400_000;
/** The cache of the retries that were stored before a restart is dropped when it has not been needed for this long. */
const KEPT_MS = 600_000;
/**
 * A former master's clock may have been ahead. So pops that are due up to this long after this broker's start may
 * already have been revived.
 */
const MAX_SKEW_MS = 5000;

type Retry = Pick<StoredMessage, 'physicalOffset' | 'storeTimestamp'>;

export class EarlierRetries {
  readonly #deps: ReviveDependencies;
  readonly #startMs: () => number;
  /**
   * Where the log ended when the revive service started. Only retries before this offset were stored before the restart
   * or failover. Store times can't decide that, because a former master's clock may have been ahead.
   */
  readonly #startEnd: number;
  readonly #maxRetries: number;
  #kept = 0;
  #usedMs = 0;
  /** Records, for each retry topic and queue, where and when the newest retry of a message was stored. */
  #queues = new Map<string, Promise<Map<string, Retry>>>();

  constructor(deps: ReviveDependencies, maxRetries: number = MAX_RETRIES) {
    this.#deps = deps;
    this.#maxRetries = maxRetries;
    this.#startMs = noteMoment(deps.clock);
    this.#startEnd = deps.store.watermarks.wrote;
  }

  /**
   * Returns whether a retry of the message whose `reconsumeTimes` is `tries` was stored between `reviveMs` (the
   * acknowledgement deadline) and startup.
   * @throws GantryError IO.
   */
  async has(topic: string, queueId: number, message: StoredMessage, tries: number, reviveMs: number): Promise<boolean> {
    const nowMs = this.#deps.clock.monotonic();
    const key = message.properties.get(PropertyName.UNIQ_KEY);
    if (reviveMs > this.#startMs() + MAX_SKEW_MS || key === undefined) {
      if (this.#kept > 0 && nowMs > this.#usedMs + KEPT_MS) {
        this.#queues.clear();
        this.#kept = 0;
      }
      return false;
    }
    this.#usedMs = nowMs;
    const queue = `${topic} ${queueId}`;
    let retries = this.#queues.get(queue);
    if (retries === undefined) {
      if (this.#kept >= this.#maxRetries) return false;
      retries = this.#read(topic, queueId);
      this.#queues.set(queue, retries);
      // A failed read is not cached, so the next call reads the queue again.
      retries.catch(() => this.#queues.delete(queue));
    }
    const retry = (await retries).get(nameOf(key, tries, message.bodyCrc));
    // A message that is given back unprocessed keeps its `reconsumeTimes`. If it was popped from the retry topic, and
    // was stored by a clock that was ahead, it could be mistaken for its own retry, and so could an earlier record of
    // it. Comparing the physical offsets prevents that.
    if (retry === undefined || (message.topic === topic && retry.physicalOffset <= message.physicalOffset))
      return false;
    return retry.storeTimestamp >= reviveMs;
  }

  async #read(topic: string, queueId: number): Promise<Map<string, Retry>> {
    const { store } = this.#deps;
    const retries = new Map<string, Retry>();
    const end = store.maxOffsetInQueue(topic, queueId);
    let at = Math.max(store.minOffsetInQueue(topic, queueId), end - MAX_MESSAGES);
    while (at < end) {
      const result = await selectLater(store, topic, queueId, at, READ_MESSAGES, READ_BYTES);
      for (const retry of await messagesOf(store, result)) {
        const { bodyCrc, physicalOffset, properties, reconsumeTimes, storeTimestamp } = retry;
        const key = properties.get(PropertyName.UNIQ_KEY);
        if (key !== undefined && physicalOffset < this.#startEnd) {
          retries.set(nameOf(key, reconsumeTimes, bodyCrc), { physicalOffset, storeTimestamp });
        }
      }
      if (result.nextBeginOffset <= at) break;
      at = result.nextBeginOffset;
    }
    this.#kept += retries.size;
    return retries;
  }
}

/** Identifies a retry. Includes the body's CRC, because a client may reuse a key for a different message. */
function nameOf(key: string, tries: number, bodyCrc: number): string {
  return `${key} ${tries} ${bodyCrc}`;
}
