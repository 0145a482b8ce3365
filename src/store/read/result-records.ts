// These functions make small changes to the result of a pull.

import { GetMessageStatus, type GetResult } from './get.ts';

export function emptyResult(result: GetResult): void {
  result.count = 0;
  result.batched = 0;
  result.totalBytes = 0;
  result.copied = 0;
  result.suggestPullingFromSlave = false;
  result.firstPosition = -1;
  result.coldBytes = 0;
  result.elsewhere = undefined;
}

/** Takes a record out of the result. */
export function removeRecord(result: GetResult, index: number): void {
  if (result.count === 1) result.status = GetMessageStatus.MESSAGE_WAS_REMOVING;
  result.totalBytes -= result.sizes[index]!;
  result.count--;
  result.positions.copyWithin(index, index + 1, result.count + 1);
  result.queueOffsets.copyWithin(index, index + 1, result.count + 1);
  result.sizes.copyWithin(index, index + 1, result.count + 1);
}

export function addRecord(result: GetResult, position: number, size: number, queueOffset: number): void {
  result.positions[result.count] = position;
  result.queueOffsets[result.count] = queueOffset;
  result.sizes[result.count] = size;
  result.count++;
  result.totalBytes += size;
}
