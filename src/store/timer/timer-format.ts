// This is the layout of the timer's files (docs/formats/waiting-messages.md): constants and the codec of a timer log
// unit. All big-endian.
//
//   unit    0 size i32 = 52 | 4 prevPos i64 | 12 magic i32 | 16 writeTime i64 | 24 delay i32 | 28 offsetPy i64
//           36 sizePy i32 | 40 topicHash i32 | 44 reserved i64 = 0
//   filler  0 bytes left in the file i32 | 4 zero i64 | 12 magic i32 = CBD43194
//
// RocketMQ does this in TimerLog and TimerMessageStore#doEnqueue.

import { peekI64, writeI64 } from '../../common/index.ts';

export const UNIT_BYTES = 52;
export const FILLER_BYTES = 16;
export const FILLER_MAGIC: number = 0xcbd43194 | 0;

/** The bits of a unit's magic. These reach the disk: never renumber them. */
export const TimerMagic = { DEFAULT: 1, ROLL: 2, DELETE: 4 } as const;

/** One such object is reused for each unit that is read or written. */
export class TimerUnit {
  /** The position of the previous unit of the same slot, or -1 for none. */
  prevPos = -1;
  magic = 0;
  /** This was the wheel's time, in ms, when the unit was written. */
  writeTime = 0;
  /** The unit's slot is this many ms after `writeTime`. */
  delay = 0;
  /** The physical offset and bytes of the record in the timer's topic. */
  offset = 0;
  size = 0;
  /** The Java hash of the real topic's name. */
  topicHash = 0;

  /** Returns the time, in ms, of the slot in whose chain the unit is. */
  get slotTime(): number {
    return this.writeTime + this.delay;
  }

  /**
   * Whether it may be a further unit of a message that could not be read when it was due. Such a unit has no topic, and
   * follows units of newer records.
   */
  get isPostponed(): boolean {
    return this.topicHash === 0;
  }
}

export function writeUnit(view: DataView, at: number, unit: TimerUnit): void {
  view.setInt32(at, UNIT_BYTES);
  writeI64(view, at + 4, unit.prevPos);
  view.setInt32(at + 12, unit.magic);
  writeI64(view, at + 16, unit.writeTime);
  view.setInt32(at + 24, unit.delay);
  writeI64(view, at + 28, unit.offset);
  view.setInt32(at + 36, unit.size);
  view.setInt32(at + 40, unit.topicHash);
  writeI64(view, at + 44, 0);
}

/** Reads a unit. Returns false if the bytes there are not a unit. */
export function readUnit(view: DataView, at: number, unit: TimerUnit): boolean {
  unit.magic = view.getInt32(at + 12);
  if (view.getInt32(at) !== UNIT_BYTES || (unit.magic & ~0xf) !== 0) return false;
  unit.prevPos = peekI64(view, at + 4);
  unit.writeTime = peekI64(view, at + 16);
  unit.delay = view.getInt32(at + 24);
  unit.offset = peekI64(view, at + 28);
  unit.size = view.getInt32(at + 36);
  unit.topicHash = view.getInt32(at + 40);
  return unit.offset >= 0 && unit.size > 0 && Number.isSafeInteger(unit.offset) && Number.isSafeInteger(unit.writeTime);
}

/** Returns whether a filler is there: the rest of the file holds nothing. */
export function isFiller(view: DataView, at: number): boolean {
  return view.getInt32(at + 12) === FILLER_MAGIC;
}
