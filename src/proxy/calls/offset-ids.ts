// Extracts a record's physical offset from its offset message id.

import { decodeOffsetMessageId } from '../../message/index.ts';

/** @throws GantryError if it is not an offset message id */
export function offsetIn(offsetMessageId: string): number {
  return decodeOffsetMessageId(offsetMessageId).offset;
}
