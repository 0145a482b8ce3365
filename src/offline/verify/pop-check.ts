// Checks the records of the revive topic: they are the only state of popped messages
// (docs/formats/waiting-messages.md).

import {
  ACK_TAG,
  BATCH_ACK_TAG,
  CK_TAG,
  decodeAckMsg,
  decodeBatchAckMsg,
  decodeCheckPoint,
} from '../../message/index.ts';

const DECODERS = new Map<string, (json: string) => unknown>([
  [CK_TAG, decodeCheckPoint],
  [ACK_TAG, decodeAckMsg],
  [BATCH_ACK_TAG, decodeBatchAckMsg],
]);

/** Returns what is wrong with a record that has a tag, or undefined if nothing. */
export function popFault(tag: string, body: string): string | undefined {
  if (DECODERS.get(tag)?.(body) !== undefined) return undefined;
  const effect = tag === CK_TAG ? 'its messages will not be delivered again' : 'a broker ignores it';
  return `the pop record with the tag ${JSON.stringify(tag)} cannot be decoded; ${effect}`;
}
