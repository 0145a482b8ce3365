// Helps to compare two copies of a queue, in a running broker and in a stopped store.

import { isExtAddress } from '../consume-queue/consume-queue-ext.ts';
import { isUnit, unitOffset, unitSize } from '../consume-queue/unit.ts';

const TAGS_AT = 12;

export function queueName({ topic, queueId }: { topic: string; queueId: number }): string {
  return `${topic} queue ${queueId}`;
}

/**
 * Returns the field in which two units differ. If either holds the address of an ext unit, the tagsCodes are not
 * compared.
 */
export function unitDifference(a: DataView, aAt: number, b: DataView, bAt: number): 'record' | 'tagsCode' | undefined {
  if (aAt < 0 || bAt < 0 || !isUnit(a, aAt)) return 'record';
  if (unitOffset(a, aAt) !== unitOffset(b, bAt) || unitSize(a, aAt) !== unitSize(b, bAt)) return 'record';
  const isSame =
    a.getInt32(aAt + TAGS_AT) === b.getInt32(bAt + TAGS_AT) &&
    a.getInt32(aAt + TAGS_AT + 4) === b.getInt32(bAt + TAGS_AT + 4);
  return isSame || isExtAddress(a, aAt) || isExtAddress(b, bAt) ? undefined : 'tagsCode';
}
