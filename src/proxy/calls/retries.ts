// ChangeInvisibleDuration and ForwardMessageToDeadLetterQueue. RocketMQ: ChangeInvisibleDurationActivity,
// ForwardMessageToDLQActivity.

import type { Taken } from '../clients/auto-renewal.ts';
import { groupName, topicName } from '../messages/names.ts';
import { readHandle } from '../messages/receipt-handles.ts';
import { msOf } from '../messages/times.ts';
import type {
  AckMessageEntry,
  ChangeInvisibleDurationRequest,
  ChangeInvisibleDurationResponse,
  ForwardMessageToDeadLetterQueueRequest,
  StatusResponse,
} from '../protocol/types.ts';
import { OK } from '../proxy-error.ts';
import type { Caller, ProxyParts } from '../proxy-parts.ts';
import * as heldMessages from './held-messages.ts';
import { checkInvisibleTime } from './receive-message.ts';

/** Shortest time after which a push consumer's failed message comes back. */
const LEAST_RETRY_MS = 1_000;

export async function changeInvisibleDuration(
  parts: ProxyParts,
  caller: Caller,
  request: ChangeInvisibleDurationRequest,
): Promise<ChangeInvisibleDurationResponse> {
  const topic = topicName(request.topic);
  const group = groupName(request.group);
  const asked = msOf(request.invisibleDuration);
  checkInvisibleTime(parts, asked, 0);
  const { failures, held } = await newest(parts, caller, group, topic, request);
  // The Node client returns a failed message with no delay, which would redeliver it in a tight loop.
  const ms = failures === undefined ? asked : Math.max(asked, LEAST_RETRY_MS);
  const { session } = caller;
  const receiptHandle = await heldMessages.changeInvisibleTime(parts, session, held, ms, request.suspend === true);
  return { status: OK, receiptHandle };
}

export async function forwardMessageToDeadLetterQueue(
  parts: ProxyParts,
  caller: Caller,
  request: ForwardMessageToDeadLetterQueueRequest,
): Promise<StatusResponse> {
  const topic = topicName(request.topic);
  const group = groupName(request.group);
  const { held } = await newest(parts, caller, group, topic, request);
  await heldMessages.forwardToDeadLetters(parts, caller.session, held);
  return { status: OK };
}

/** Stops renewing a held message, and returns it with its newest handle. */
function newest(
  { renewal }: ProxyParts,
  { session }: Caller,
  group: string,
  topic: string,
  { liteTopic, messageId, receiptHandle }: AckMessageEntry,
): Taken | Promise<Taken> {
  const held = { group, topic, messageId, handle: readHandle(receiptHandle), liteTopic };
  return renewal.take(session, held);
}
