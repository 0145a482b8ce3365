// Says whether a pop or a notification is ordered.

import type { HeaderView } from '../../../remoting/index.ts';
import type { SubscriptionGroupManager } from '../../state/subscription/subscription-group-manager.ts';

/** As in RocketMQ, the client decides. With `gantryOrderOfGroup`, it leaves that to the settings of its group. */
export function isOrderedPop(header: HeaderView, groups: SubscriptionGroupManager, group: string): boolean {
  if (header.bool('order', false)) return true;
  return header.bool('gantryOrderOfGroup', false) && groups.find(group)?.consumeMessageOrderly === true;
}
