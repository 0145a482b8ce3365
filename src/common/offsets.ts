// Positions in the store are branded numbers, so that a physical offset and a queue offset never mix by accident.
// Numbers are exact to 2^53 - 1, which is 8 PiB of log in one broker; `bytes.ts` checks that on decode.

/** A byte position in the CommitLog's whole address space (not in one file). */
export type PhysicalOffset = number & { readonly __brand: 'PhysicalOffset' };

/** The number of a message in its queue. A queue's `maxOffset` is the offset of its last message plus 1. */
export type QueueOffset = number & { readonly __brand: 'QueueOffset' };

/** Marks a number as a position in the CommitLog. */
export function physicalOffset(value: number): PhysicalOffset {
  return value as PhysicalOffset;
}

/** Marks a number as a queue offset. */
export function queueOffset(value: number): QueueOffset {
  return value as QueueOffset;
}
