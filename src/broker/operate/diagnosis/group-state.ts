// Sums up in one word how a group is doing, for `gantry lag` and the dashboard.

import type { GroupState } from '../../../common/index.ts';
import { MIN_REPEATS } from '../../state/progress/failing-groups.ts';
import type { BlockedKey, GroupSnapshot, TopicLag } from './types.ts';

/** A group is behind once its oldest message is this old. */
export const BEHIND_MS = 60_000;

export function isLate({ isInHandlerTime, lagMs = 0 }: TopicLag): boolean {
  return lagMs >= BEHIND_MS && !isInHandlerTime;
}

/** One or two failures are ordinary retries. */
export const isKeyStuck = ({ failures, heldMs }: BlockedKey): boolean =>
  failures >= MIN_REPEATS || heldMs !== undefined;

export function groupState(group: Omit<GroupSnapshot, 'state'>): GroupState {
  const { clients, consumeEnable, lag, lagMs, topics } = group;
  if (
    topics.some(({ queues, stuckLiteTopics }) => stuckLiteTopics || queues.some(({ stuck }) => stuck !== undefined))
  ) {
    return 'stuck';
  }
  if (topics.some(({ queues }) => queues.some(({ keys }) => keys?.named.some(isKeyStuck)))) return 'stuck';
  if (topics.some(({ failures }) => failures?.isFailing)) return 'failing';
  if (!consumeEnable) return 'suspended';
  if (group.hasUncountedJobs) return 'unknown';
  if (clients.length === 0) return 'offline';
  if (lagMs === undefined) return lag === 0 ? 'keeping-up' : 'unknown';
  return topics.some(isLate) ? 'falling-behind' : 'keeping-up';
}
