// Says how often a failed message of a push consumer is tried again, and after what pauses. RocketMQ calls this
// GroupRetryPolicy.

import type { Exponential } from '../../protocol/index.ts';
import {
  EXPONENTIAL,
  isOrderedByKey,
  MAX_FITTED_PAUSES,
  pauseOf,
  retryDelayMs,
  stepsOf,
} from '../../protocol/index.ts';
import type { GroupInfo } from '../brokers/brokers.ts';
import { timeOf } from '../messages/times.ts';
import { LanguageOfAgent } from '../protocol/codes.ts';
import type { RetryPolicy, Settings } from '../protocol/types.ts';

/** The versions of the Node client that read the seconds of a pause as milliseconds. */
const NODE_WITH_WRONG_UNIT = /^1\.0\.[0-8](?!\d)/;

/** Returns the number of deliveries that a message has before it goes to the dead letters. */
export function maxAttempts({ retryMaxTimes }: GroupInfo): number {
  return retryMaxTimes + 1;
}

/**
 * Returns the policy as it is sent to a client. The proxy itself enforces the pauses of most messages, but an ordered
 * message is tried again inside the client. The Node client can do that only with an exponential policy.
 */
export function retryPolicyFor({ userAgent }: Settings, group: GroupInfo): RetryPolicy {
  const { exponential = EXPONENTIAL, type } = group.groupRetryPolicy;
  const retriesInNode =
    userAgent?.language === LanguageOfAgent.NODE_JS && group.consumeMessageOrderly && !isOrderedByKey(group);
  if (type !== 'EXPONENTIAL' && !retriesInNode) {
    return { maxAttempts: maxAttempts(group), customizedBackoff: { next: stepsOf(group).map(timeOf) } };
  }
  const { initial, max, multiplier } = type === 'EXPONENTIAL' ? exponential : fitted(group);
  const unit = retriesInNode && NODE_WITH_WRONG_UNIT.test(userAgent.version) ? 1000 : 1;
  const exponentialBackoff = { initial: timeOf(initial * unit), max: timeOf(max * unit), multiplier };
  return { maxAttempts: maxAttempts(group), exponentialBackoff };
}

/**
 * Returns an exponential policy that begins with the group's first step, and whose pauses add up to the same time as
 * the steps.
 */
function fitted(group: GroupInfo): Exponential {
  const length = Math.min(Math.max(1, group.retryMaxTimes), MAX_FITTED_PAUSES);
  const pauses = Array.from({ length }, (_, failures) => retryDelayMs(group, failures));
  const wanted = pauses.reduce((sum, ms) => sum + ms);
  const policy = { initial: Math.max(1, pauses[0]!), max: Math.max(...pauses), multiplier: 1 };
  // The sum of the pauses grows with the multiplier, so a binary search finds the right multiplier.
  let low = 1;
  let high = Math.max(1, policy.max / policy.initial);
  while (high - low > 0.001) {
    policy.multiplier = (low + high) / 2;
    if (pauses.reduce((sum, _, failures) => sum + pauseOf(policy, failures), 0) < wanted) low = policy.multiplier;
    else high = policy.multiplier;
  }
  return { ...policy, multiplier: high };
}
