// AckMessage, ChangeInvisibleDuration and ForwardMessageToDeadLetterQueue. RocketMQ: AckMessageActivity, ChangeInvisibleDurationActivity,
// ForwardMessageToDLQActivity.

import { ResponseCode } from '../../remoting/index.ts';
import { groupName, topicName } from '../messages/names.ts';
import { readHandle } from '../messages/receipt-handles.ts';
import { msOf } from '../messages/times.ts';
import { Code } from '../protocol/codes.ts';
import type {
  AckMessageEntry,
  AckMessageRequest,
  AckMessageResponse,
  ChangeInvisibleDurationRequest,
  ChangeInvisibleDurationResponse,
  ForwardMessageToDeadLetterQueueRequest,
  StatusResponse,
} from '../protocol/types.ts';
import { OK, ProxyError, status, statusOf } from '../proxy-error.ts';
import type { Caller, ProxyParts } from '../proxy-parts.ts';
import * as heldMessages from './held-messages.ts';
import { checkInvisibleTime } from './receive-message.ts';
import { commonStatus } from './send-message.ts';

/** Shortest time after which a push consumer's failed message comes back. */
const LEAST_RETRY_MS = 1_000;
const ACK_FAILED = status(Code.INTERNAL_SERVER_ERROR, 'ack failed: status is abnormal');

export async function ackMessage(
  parts: ProxyParts,
  caller: Caller,
  request: AckMessageRequest,
): Promise<AckMessageResponse> {
  const topic = topicName(request.topic);
  const group = groupName(request.group);
  if (request.entries.length === 0) throw new ProxyError(Code.INTERNAL_SERVER_ERROR, 'ack message result is empty');
  const entries = await Promise.all(
    request.entries.map(async (entry) => {
      // Echo the handle from the request: the client knows no other.
      const { messageId, receiptHandle } = entry;
      try {
        const { held } = await newest(parts, caller, group, topic, entry);
        const { code } = await heldMessages.ackMessage(parts, caller.session, held);
        return { messageId, receiptHandle, status: code === ResponseCode.SUCCESS ? OK : ACK_FAILED };
      } catch (error) {
        return { messageId, receiptHandle, status: statusOf(error) };
      }
    }),
  );
  return { status: commonStatus(entries), entries };
}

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

/**
 * Stops renewing a held message, and returns it with its newest handle. `failures` is set only if it was being renewed.
 */
function newest(
  { renewal }: ProxyParts,
  { session }: Caller,
  group: string,
  topic: string,
  { liteTopic, messageId, receiptHandle }: AckMessageEntry,
): Promise<{ held: heldMessages.Held; failures?: number }> {
  const held = { group, topic, messageId, handle: readHandle(receiptHandle), liteTopic };
  return renewal.take(session, held);
}
