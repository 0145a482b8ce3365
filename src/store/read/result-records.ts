// These functions make small changes to the result of a pull.

import { GantryError } from '../../common/index.ts';
import type { Ready } from '../segment/index.ts';
import type { GetResult } from './get.ts';

export function emptyResult(result: GetResult): void {
  result.count = 0;
  result.batched = 0;
  result.totalBytes = 0;
  result.copied = 0;
  result.copiedPart = 0;
  result.lendsTarget = false;
  result.suggestPullingFromSlave = false;
  result.firstPosition = -1;
  result.coldBytes = 0;
  result.elsewhere = undefined;
}

/** Takes a record out of the result. */
export function removeRecord(result: GetResult, index: number): void {
  result.totalBytes -= result.sizes[index]!;
  result.count--;
  result.positions.copyWithin(index, index + 1, result.count + 1);
  result.queueOffsets.copyWithin(index, index + 1, result.count + 1);
  result.sizes.copyWithin(index, index + 1, result.count + 1);
}

/** Reports that retention or a truncation of the log has removed a record since it was chosen. */
export function removed(position: number, ready: Ready): false {
  const error = new GantryError('REMOVED', `the message at ${position} was removed while it was read; pull again`);
  void Promise.resolve().then(() => ready(error));
  return false;
}
