// The values that a record's unit in a queue must have, for the checks that compare the two.

/** One object is reused for all records, so it also carries two counters of the whole check. */
export class UnitOf {
  offset = 0;
  size = 0;
  tagsCode = 0;
  storeTimestamp = 0;
  /** True if the tagsCode is a delivery time. `tagsCode` is then computed from the current messageDelayLevel. */
  isDelayed = false;
  /** The number of delayed messages whose time differs, possibly because they were stored with other delay levels. */
  otherDelays = 0;
  /** The number of queues that have taken a large read buffer. */
  longQueues = 0;
}

/**
 * Returns the fault in a tagsCode, or undefined. A time that differs by whole seconds was written with other delay
 * levels: no flipped bit causes such a difference.
 */
export function tagsCodeFault(found: number, record: UnitOf): string | undefined {
  const { tagsCode, storeTimestamp, isDelayed } = record;
  if (found === tagsCode) return undefined;
  if (!isDelayed) return `its tagsCode is ${found}, that of the record ${tagsCode}`;
  const delay = found - storeTimestamp;
  if (Number.isSafeInteger(found) && delay >= 0 && delay % 1000 === 0) {
    record.otherDelays++;
    return undefined;
  }
  return `its time of delivery is ${found}, ${delay} ms behind the record's store time; by its level it must be ${tagsCode}`;
}
