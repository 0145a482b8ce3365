// Reads the fields of a unit of a plain ConsumeQueue (docs/formats/consume-queue.md).
//
//   physicalOffset i64 | size i32 | tagsCode i64

import { peekI64 } from '../../../common/index.ts';

/** The number of bytes of a unit. */
export const CQ_UNIT_BYTES = 20;
/**
 * The size field of a filler. A filler takes the place of a message that is missing, at a queue's beginning or in a
 * gap.
 */
export const FILLER_SIZE = 0x7fffffff;

/**
 * Returns whether the fields can be those of a unit. As in RocketMQ, a queue ends at the first unit that is invalid.
 */
export function isUnit(view: DataView, at: number): boolean {
  return view.getInt32(at + 8) > 0 && view.getInt32(at) >= 0;
}

export function unitOffset(view: DataView, at: number): number {
  return peekI64(view, at);
}

export function unitSize(view: DataView, at: number): number {
  return view.getInt32(at + 8);
}

/** Returns the low 32 bits of the tagsCode. Tag filters use only those bits. */
export function unitTag(view: DataView, at: number): number {
  return view.getInt32(at + 16);
}
