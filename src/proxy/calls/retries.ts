// Serves ChangeInvisibleDuration and ForwardMessageToDeadLetterQueue. RocketMQ calls these
// ChangeInvisibleDurationActivity and ForwardMessageToDLQActivity.

import { durationText, errorText } from '../../common/index.ts';
import { retryDelayMs } from '../../protocol/index.ts';
import type { Taken } from '../clients/auto-renewal.ts';
import { UNKNOWN_GROUP } from '../clients/client-settings.ts';
import * as heldMessages from '../clients/held-messages.ts';
import { groupName, topicName } from '../messages/names.ts';
import { readHandle } from '../messages/receipt-handles.ts';
import { msOf } from '../messages/times.ts';
import { OK, ProxyError } from '../protocol/proxy-error.ts';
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
/** A broker that runs Java refuses a pause beyond timerMaxDelaySec. It gets this one instead. */
const FALLBACK_MS = 86_400_000;

export async function changeInvisibleDuration(
  deps: ProxyDependencies,
  caller: Caller,
  request: ChangeInvisibleDurationRequest,
): Promise<ChangeInvisibleDurationResponse> {
  const topic = topicName(request.topic);
  const group = groupName(request.group);
  const asked = msOf(request.invisibleDuration);
  const reported = heldOf(group, topic, request);
  if (asked < 0) checkInvisibleTime(deps, asked, 0);
  const receiptHandle = await deps.renewal.report(caller.session, reported, asked, (taken) =>
    changeTaken(deps, caller, taken, asked, request.suspend === true),
  );
  return { status: OK, receiptHandle };
}

/** Returns the new handle. Only a message that this proxy has renewed for a push consumer has a count of failures. */
async function changeTaken(
  deps: ProxyDependencies,
  { session }: Caller,
  { failures, held }: Taken,
  asked: number,
  suspend: boolean,
): Promise<string> {
  const { group } = held;
  // A push consumer asks for the pause of its group's policy, which the limit of invisible times does not concern.
  if (failures === undefined) checkInvisibleTime(deps, asked, 0);
  const ms = failures === undefined ? asked : Math.max(asked, await minPauseMs(deps, group, failures, suspend));
  // A push consumer may have got the message before this proxy started, or from another. Go's can also ask for more time,
  // which looks like a failure. The broker still honours its later acknowledgement.
  const hasFailed = failures !== undefined || session.isPushConsumerOf(group);
  const change = (invisibleMs: number): Promise<string> =>
    heldMessages.changeInvisibleTime(deps, session, held, invisibleMs, suspend, hasFailed);
  return await change(ms).catch((error: unknown) => {
    if (failures === undefined || ms <= FALLBACK_MS || !(error instanceof ProxyError)) throw error;
    deps.logger.warn(`a retry of ${group} comes after a day, not after ${durationText(ms)}: ${errorText(error)}`);
    return change(FALLBACK_MS);
  });
}

/**
 * Unlike RocketMQ, the proxy itself enforces the pauses of the group's retry policy, because the Node client returns a
 * failed message immediately.
 */
async function minPauseMs(deps: ProxyDependencies, group: string, failures: number, suspend: boolean): Promise<number> {
  // A suspended message has not failed.
  if (suspend) return MIN_RETRY_MS;
  const info = (await deps.brokers.group(group).catch(() => undefined)) ?? UNKNOWN_GROUP;
  return Math.max(MIN_RETRY_MS, retryDelayMs(info, failures));
}

export async function forwardMessageToDeadLetterQueue(
  deps: ProxyDependencies,
  caller: Caller,
  request: ForwardMessageToDeadLetterQueueRequest,
): Promise<StatusResponse> {
  const topic = topicName(request.topic);
  const group = groupName(request.group);
  const { held } = await deps.renewal.take(caller.session, heldOf(group, topic, request));
  await heldMessages.forwardToDeadLetters(deps, caller.session, held);
  return { status: OK };
}

function heldOf(
  group: string,
  topic: string,
  { liteTopic, messageId, receiptHandle }: AckMessageEntry,
): heldMessages.Held {
  return { group, topic, messageId, handle: readHandle(receiptHandle), liteTopic };
}
