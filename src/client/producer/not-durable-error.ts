// The error of a send whose message is stored, but could still be lost. RocketMQ's producers return normally then.

import { GantryError } from '../../common/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import type { SendResult } from '../message/message-types.ts';

/**
 * The broker has stored the message, but its disk or its slaves have not confirmed it. The message may be delivered or
 * lost, so sending it again may deliver it twice. The `code` is RESPONSE.
 */
export class NotDurableError extends GantryError {
  /** Where the message is stored. Its `status` says which confirmation is missing. */
  readonly result: SendResult;

  /** Makes the error for this result, for instance for a mock in a test. */
  constructor(result: SendResult) {
    const { msgId, queue, status } = result;
    super('RESPONSE', `message ${msgId} is stored on ${queue.brokerName}, but could still be lost: ${status}`, {
      responseCode: status === 'SEND_OK' ? ResponseCode.SUCCESS : ResponseCode[status],
    });
    this.name = 'NotDurableError';
    this.result = result;
  }
}

/** @throws NotDurableError unless the status is SEND_OK. */
export function durable<Result extends SendResult>(result: Result): Result {
  if (result.status !== 'SEND_OK') throw new NotDurableError(result);
  return result;
}
