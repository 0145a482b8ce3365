// Serves ChangeInvisibleDuration and ForwardMessageToDeadLetterQueue. RocketMQ calls these
// ChangeInvisibleDurationActivity and ForwardMessageToDLQActivity.

import { retryDelayMs } from '../../protocol/index.ts';
import type { Taken } from '../clients/auto-renewal.ts';
import { UNKNOWN_GROUP } from '../clients/client-settings.ts';
import * as heldMessages from '../clients/held-messages.ts';
import { groupName, topicName } from '../messages/names.ts';
import { readHandle } from '../messages/receipt-handles.ts';
import { msOf } from '../messages/times.ts';
import { OK } from '../protocol/proxy-error.ts';
import type {
  AckMessageEntry,
  ChangeInvisibleDurationRequest,
  ChangeInvisibleDurationResponse,
  ForwardMessageToDeadLetterQueueRequest,
  StatusResponse,
} from '../protocol/types.ts';
import type { Caller, ProxyDependencies } from './proxy-dependencies.ts';
import { checkInvisibleTime } from './receive-message.ts';

/** A push consumer's failed message comes back after this time at the earliest. */
const MIN_RETRY_MS = 1_000;
/**
 * A pause lasts at most one day. A retry policy may name any time, but by default a broker's timer refuses a delay of
 * more than three days.
 */
const MAX_RETRY_MS = 86_400_000;

export async function changeInvisibleDuration(
  deps: ProxyDependencies,
  caller: Caller,
  request: ChangeInvisibleDurationRequest,
): Promise<ChangeInvisibleDurationResponse> {
  const topic = topicName(request.topic);
  const group = groupName(request.group);
  const asked = msOf(request.invisibleDuration);
  checkInvisibleTime(deps, asked, 0);
  const { failures, held } = await newest(deps, caller, group, topic, request);
  const suspend = request.suspend === true;
  // Only the messages of push consumers have a count of failures here.
  const ms = failures === undefined ? asked : Math.max(asked, await minPauseMs(deps, group, failures, suspend));
  const receiptHandle = await heldMessages.changeInvisibleTime(
    deps,
    caller.session,
    held,
    ms,
    suspend,
    failures !== undefined,
  );
  return { status: OK, receiptHandle };
}

/**
 * Unlike RocketMQ, the proxy itself enforces the pauses of the group's retry policy, because the Node client returns a
 * failed message immediately.
 */
async function minPauseMs(deps: ProxyDependencies, group: string, failures: number, suspend: boolean): Promise<number> {
  // A suspended message has not failed.
  if (suspend) return MIN_RETRY_MS;
  const info = (await deps.brokers.group(group).catch(() => undefined)) ?? UNKNOWN_GROUP;
  return Math.max(MIN_RETRY_MS, Math.min(retryDelayMs(info, failures), MAX_RETRY_MS));
}

export async function forwardMessageToDeadLetterQueue(
  deps: ProxyDependencies,
  caller: Caller,
  request: ForwardMessageToDeadLetterQueueRequest,
): Promise<StatusResponse> {
  const topic = topicName(request.topic);
  const group = groupName(request.group);
  const { held } = await newest(deps, caller, group, topic, request);
  await heldMessages.forwardToDeadLetters(deps, caller.session, held);
  return { status: OK };
}

/** Stops renewing a held message, and returns it with its newest handle. */
function newest(
  { renewal }: ProxyDependencies,
  { session }: Caller,
  group: string,
  topic: string,
  { liteTopic, messageId, receiptHandle }: AckMessageEntry,
): Taken | Promise<Taken> {
  const held = { group, topic, messageId, handle: readHandle(receiptHandle), liteTopic };
  return renewal.take(session, held);
}
