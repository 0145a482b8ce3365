// The refusal of an action whose preview no longer holds (src/protocol/expected.ts). Brokers and operations both raise it.

import { GantryError } from '../common/index.ts';
import { ResponseCode } from './codes.ts';

/** @throws GantryError RESPONSE */
export function refuseOutdated(reason: string): never {
  throw new GantryError('RESPONSE', reason, { responseCode: ResponseCode.ILLEGAL_OPERATION });
}

export function isOutdated(error: unknown): boolean {
  return error instanceof GantryError && error.responseCode === ResponseCode.ILLEGAL_OPERATION;
}
