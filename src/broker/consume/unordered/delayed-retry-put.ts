// Decides whether a failed message becomes a delayed retry (a new record that waits in the timer or at a delay level),
// and stores that retry. The alternative is a new check point with a later deadline. A check point keeps the receipt
// handle valid and needs no read of the message, but it keeps the message's log file from being deleted.

import { type Clock, isSlaveRole, type Random } from '../../../common/index.ts';
import { PropertyName, setTimerId } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import { PutMessageStatus } from '../../../store/index.ts';
import { type InternalMessage, putInternal } from '../../base/internal-put.ts';
import { delayRetry } from '../../produce/send/retry-delay.ts';
import { retentionMs } from '../../state/topic/topic-keeping.ts';
import { messageInQueue } from '../popped/message-in-queue.ts';
import {
  FIRST_POP_TIME,
  fitsRecord,
  LONG_WAIT_MS,
  popRetryOf,
  type RetryDependencies,
} from '../popped/retry-message.ts';
import type { Change } from '../popped/tracker.ts';
import {
  type DelayedEntry,
  type DelayServices,
  delayedEntryOf,
  type FailedPop,
  setFailedPop,
} from './delayed-retries.ts';
import type { LateResults } from './late-results.ts';
import { timerIdOf } from './retry-handles.ts';

export interface FailureDependencies extends RetryDependencies, DelayServices {
  readonly clock: Clock;
  readonly late: LateResults;
  readonly random: Random;
}

/**
 * A failed message with a shorter retry delay than this always waits under a new check point, and is never copied into
 * the timer. For such a delay it is not worth reading the message to see whether retention will delete it soon.
 */
const MIN_DELAYED_MS = 60_000;
/** The room for TIMER_ROLL_TIMES, which the timer adds when it stores a long-waiting message again. */
const ROLL_BYTES = 22;

export function minDelayedMs({ config }: Pick<FailureDependencies, 'config'>): number {
  return Math.min(MIN_DELAYED_MS, config.timerMaxDelaySec * 1000);
}

export function mayBeDelayed(deps: FailureDependencies, { invisibleTimeMs, reason }: Change): boolean {
  const isMaster = !isSlaveRole(deps.store.config.brokerRole);
  return reason.kind === 'failure' && invisibleTimeMs >= minDelayedMs(deps) && isMaster;
}

/**
 * Builds the retry that waits in the timer in place of a failed message, if the delay is long or retention would soon
 * delete the message. Returns undefined if a check point with a later deadline is sufficient.
 * @throws if the message can't be read, or its retry can't be built
 */
export async function retryOfFailure(deps: FailureDependencies, change: Change): Promise<InternalMessage | undefined> {
  const { clock, config, late, store } = deps;
  const { group, handle, invisibleTimeMs, offset, reason, topic } = change;
  const message = await messageInQueue(store, change, offset);
  if (message?.topic !== topic) return undefined;
  const leftMs = message.storeTimestamp + retentionMs(deps, topic) - clock.now();
  if (invisibleTimeMs < Math.min(LONG_WAIT_MS, leftMs - LONG_WAIT_MS, config.timerMaxDelaySec * 1000)) return undefined;
  const countsUnseen = late.ofRetry(message.physicalOffset) === 'unseen';
  const delivery = { group, popTime: handle.popTime, attempts: 1, lastError: reason.lastError, countsUnseen };
  const retry = await popRetryOf(deps, message, delivery);
  // ORIGIN_GROUP names the group that a waiting retry belongs to, so the retry can't be tracked without it. The
  // property is left out if the message's properties are too long.
  if (retry.properties.get(PropertyName.ORIGIN_GROUP) !== group)
    throw new Error('the properties of the message are too long');
  return retry;
}

/**
 * Appends the delayed retry for a failure that is answered with the pop time `popTime`. Returns undefined, and stores
 * nothing, if neither the timer nor a delay level can delay it for long enough.
 * @throws if the store refuses the record
 */
export function appendDelayed(
  deps: FailureDependencies,
  retry: InternalMessage,
  change: Change,
  { popTime, sinceMs }: { popTime: number; sinceMs: number },
): DelayedEntry | undefined {
  const { clock, store, storeHost } = deps;
  const { invisibleTimeMs, offset, queueId, topic } = change;
  if (delayRetry(deps, retry, invisibleTimeMs, true, popTime) < invisibleTimeMs) return undefined;
  if (retry.topic === TIMER_TOPIC) {
    const timerId = timerIdOf(change, offset, { popTime, invisibleTimeMs });
    retry.properties = propertiesInTimer(deps, retry.properties, timerId, { topic, queueId, offset, sinceMs });
  }
  const { queueOffset, reason, status } = putInternal(store, { ...retry, isRetry: true }, storeHost, () => {});
  if (status !== PutMessageStatus.PUT_OK) throw new Error(`${retry.topic}: ${reason}`);
  return delayedEntryOf(deps, { ...retry, queueOffset, storeTimestamp: clock.now() });
}

/**
 * Gives a retry its timer id. If its properties have no room for that, the retry waits under the id of its message, like
 * the retries of release 0.9.0.
 * @throws if the timer could not keep the retry in either form
 */
function propertiesInTimer(
  deps: FailureDependencies,
  plain: Map<string, string>,
  timerId: string,
  failedPop: FailedPop,
): Map<string, string> {
  const withTimerId = new Map(plain);
  setTimerId(withTimerId, timerId);
  setFailedPop(withTimerId, failedPop);
  if (fitsRecord(deps, withTimerId, ROLL_BYTES)) return withTimerId;
  plain.delete(FIRST_POP_TIME);
  if (fitsRecord(deps, plain, ROLL_BYTES)) return plain;
  throw new Error('the properties of the message are too long');
}
