// Responses to sends outside the fast path: the message's position, or a refusal. A refusal has RocketMQ's text,
// followed by measured values.

import {
  type ExtFields,
  type HeldInput,
  type Request,
  type Responder,
  ResponseCode,
  UNSAFE_SEND_FIELD,
} from '../../../remoting/index.ts';
import { isStored, PutMessageStatus, putStatusName } from '../../../store/index.ts';
import { ackCode, lacksFixedSlaves, type Rewrite } from '../../base/requests/connection-answers.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { timerRemark } from '../timer/timer-put.ts';

type Context = Pick<BrokerContext, 'config' | 'stats' | 'store'>;

const NOT_STORED_REMARK =
  "service not available now. It may be caused by one of the following reasons: the broker's disk is full, messages are put to the slave, message store has been shut down, etc.";

/** Why a send is not done. */
export interface Refusal {
  readonly code: number;
  readonly remark: string;
}

/** Answers a send whose wait has ended. Includes `place` if the message was appended. */
export function answerPut(
  context: Context,
  responder: Responder,
  status: PutMessageStatus,
  reason: string,
  place: () => ExtFields,
): void {
  const { code, fields, remark } = outcomeOf(context, status, reason, place);
  responder.respond(code, remark, fields);
}

/** Returns the function that replaces the encoded answer to a send whose wait has not ended well. */
export function sendRewrite(context: Context): Rewrite {
  return (writer, old, status, reason) => {
    const { code, fields, remark } = outcomeOf(context, status, reason, () => old.toObject());
    writer.response(code, old.opaque, remark, fields);
  };
}

/**
 * Unlike in RocketMQ, a message that may still be lost gets an error. Most clients return RocketMQ's statuses without
 * raising them, and Spring does not even hand them over. Gantry's proxy and client read the status from a field.
 */
function outcomeOf(
  context: Context,
  status: PutMessageStatus,
  reason: string,
  place: () => ExtFields,
): { code: number; remark: string | null; fields: ExtFields } {
  const fields = common(context);
  const hasFailed = status === PutMessageStatus.UNKNOWN_ERROR;
  if (!isStored(status) && !hasFailed) {
    return { code: ackCode(status), remark: remarkOf(context, status, reason), fields };
  }
  if (status === PutMessageStatus.PUT_OK || lacksFixedSlaves(context.store, status)) {
    return { code: ackCode(status), remark: reason === '' ? null : reason, fields: { ...fields, ...place() } };
  }
  const name = putStatusName(hasFailed ? PutMessageStatus.FLUSH_DISK_TIMEOUT : status);
  const remark = `${name}: the message may be lost, or may still be delivered (${reason})`;
  return { code: ResponseCode.SYSTEM_ERROR, remark, fields: { ...fields, ...place(), [UNSAFE_SEND_FIELD]: name } };
}

export function refuse(context: Context, responder: Responder, code: number, remark: string, more?: ExtFields): void {
  responder.respond(code, remark, { ...common(context), ...more });
}

/** Returns the fields that every answer to a send has. */
function common({ config }: Context): ExtFields {
  return { MSG_REGION: config.regionId, TRACE_ON: config.traceOn };
}

/**
 * Refuses a send that has waited too long, if the store is still lagging. Returns true if it did. Unlike Gantry,
 * RocketMQ refuses it even if the store has caught up.
 */
export function isTooLate(context: Context, request: Request, held: HeldInput): boolean {
  const { config, store, stats } = context;
  const { waitTimeMillsInSendQueue: limit } = config;
  if (!config.brokerFastFailureEnable || held.heldMs < limit || !store.pressed) return false;
  // The store refuses it with a code that more clients retry.
  if (store.overdueReason !== undefined) return false;
  stats.putFailed++;
  stats.putTooLate++;
  const remark =
    `[TIMEOUT_CLEAN_QUEUE]broker busy, start flow control for a while, period in queue: ${held.heldMs}ms, ` +
    `size of queue: ${held.heldConnections} (waitTimeMillsInSendQueue is ${limit} ms; ${store.pressedBy})`;
  refuse(context, request, ResponseCode.SYSTEM_BUSY, remark);
  return true;
}

/** Refuses a send with the store's put status. */
export function refuseStatus(context: Context, request: Responder, status: PutMessageStatus, reason: string): void {
  context.stats.failed(status);
  // RocketMQ checks for an exhausted transient store pool before it decodes a send (rejectRequest). So this refusal
  // takes precedence over every other status.
  if (context.store.remainTransientStoreBufferNumbs === 0) {
    const remark = `[REJECTREQUEST]system busy, start flow control for a while (${reason})`;
    return refuse(context, request, ResponseCode.SYSTEM_BUSY, remark);
  }
  refuse(context, request, ackCode(status), remarkOf(context, status, reason));
}

/** Returns RocketMQ's remark, followed by the measured values. */
function remarkOf(context: Context, status: PutMessageStatus, reason: string): string {
  switch (status) {
    case PutMessageStatus.MESSAGE_ILLEGAL:
    case PutMessageStatus.PROPERTIES_SIZE_EXCEEDED:
      return (
        'the message is illegal, maybe msg body or properties length not matched. ' +
        `msg body length limit ${context.store.config.maxMessageSize}B, msg properties length limit 32KB. (${reason})`
      );
    case PutMessageStatus.WHEEL_TIMER_MSG_ILLEGAL:
    case PutMessageStatus.WHEEL_TIMER_FLOW_CONTROL:
    case PutMessageStatus.WHEEL_TIMER_NOT_ENABLE:
      return `${timerRemark(context.config, status)} (${reason})`;
    case PutMessageStatus.SERVICE_NOT_AVAILABLE:
      return `${NOT_STORED_REMARK} (${reason})`;
    case PutMessageStatus.LMQ_CONSUME_QUEUE_NUM_EXCEEDED:
      return `[LMQ_CONSUME_QUEUE_NUM_EXCEEDED]lmq consume queue num exceeded. (${reason})`;
    case PutMessageStatus.CREATE_MAPPED_FILE_FAILED:
      return `create mapped file failed, server is busy or broken. (${reason})`;
    case PutMessageStatus.IN_SYNC_REPLICAS_NOT_ENOUGH:
      return `in-sync replicas not enough (${reason})`;
    case PutMessageStatus.OS_PAGE_CACHE_BUSY:
      return `[PC_SYNCHRONIZED]broker busy, start flow control for a while (${reason})`;
    default:
      return reason === '' ? 'UNKNOWN_ERROR' : `UNKNOWN_ERROR (${reason})`;
  }
}
