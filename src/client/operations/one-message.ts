// Acts on one message. Without `apply`, the broker only returns its plan. The result is undefined if it lacks the message.

import type { CancelledMessage, MovedMessage } from '../../protocol/index.ts';
import type { AdminRequests } from './admin-requests.ts';

export function moveToDeadLetters(
  requests: AdminRequests,
  address: string,
  fields: { group: string; msgId: string; withEarlier?: boolean | undefined; apply: boolean },
): Promise<MovedMessage | undefined> {
  return requests.json(address, 'GANTRY_DEAD_LETTER_MESSAGE', fields);
}

export function cancelMessage(
  requests: AdminRequests,
  address: string,
  fields: { topic: string; msgId: string; apply: boolean },
): Promise<CancelledMessage | undefined> {
  return requests.json(address, 'GANTRY_CANCEL_MESSAGE', fields);
}
