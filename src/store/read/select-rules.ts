// The scans of all kinds of queues share these rules.

import { queueOffset } from '../../common/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';
import type { GetMessageStatus, GetResult } from './get.ts';

/**
 * A unit whose size exceeds maxMessageSize by more than this may be damaged. Its size is compared with the record's
 * before it is used.
 */
export const MAX_SLACK: number = 128 * 1024;

/**
 * Returns whether a record of `messages` messages is too much for the result. The first one always fits. RocketMQ calls
 * this isTheBatchFull.
 */
export function isFull(
  config: MessageStoreConfig,
  result: GetResult,
  size: number,
  messages: number,
  maxMessages: number,
  maxBytes: number,
  inMemory: boolean,
): boolean {
  if (result.count === 0) return false;
  const have = result.count + result.batched;
  if (have + messages > maxMessages) return true;
  const bytes = result.totalBytes + size;
  if (bytes > maxBytes) return true;
  return inMemory
    ? bytes > config.maxTransferBytesOnMessageInMemory || have >= config.maxTransferCountOnMessageInMemory
    : bytes > config.maxTransferBytesOnMessageInDisk || have >= config.maxTransferCountOnMessageInDisk;
}

export function answer(result: GetResult, status: GetMessageStatus, next: number): void {
  result.status = status;
  result.nextBeginOffset = queueOffset(next);
}
