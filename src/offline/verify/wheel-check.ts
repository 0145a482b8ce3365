// Compares the wheel's file, or the snapshot that a start would read, with a wheel built from the timer log.

import { peekI64, viewOf } from '../../common/index.ts';
import { type FileSystem, withFile } from '../../io/index.ts';
import { SLOTS, type TimerLog, TimerSlot, TimerUnit, TimerWheel, WHEEL_SLOT_BYTES } from '../../store/index.ts';
import { MAX_FAULTS } from './fault.ts';
import { readAt } from './file-bytes.ts';

const BLOCK_SLOTS = 8192;
const PRECISIONS = [100, 200, 500, 1000];

/**
 * Returns the `timerPrecisionMs` of a wheel. A slot holds its time divided by that precision, and the time of the
 * newest slot is near the checkpoint's `readMs`. For an unused wheel, any precision that divides `readMs` will do.
 */
export function guessPrecision(fs: FileSystem, root: string, readMs: number, isUsed: boolean): number | undefined {
  if (!isUsed) return PRECISIONS.findLast((precision) => readMs % precision === 0);
  const source = new TimerWheel(fs, root, 1000).source();
  if (source === undefined) return undefined;
  const wheel = viewOf(readAt(fs, source.path, 0, new Uint8Array(SLOTS * WHEEL_SLOT_BYTES)));
  let tick = 0;
  let newest = -1;
  for (let at = 0; at < wheel.byteLength; at += WHEEL_SLOT_BYTES) {
    if (peekI64(wheel, at) > 0 && peekI64(wheel, at + 16) > newest) {
      [tick, newest] = [peekI64(wheel, at), peekI64(wheel, at + 16)];
    }
  }
  return PRECISIONS.find((precision) => Math.abs(tick * precision - readMs) < readMs / 4);
}

export interface ComparedWheel {
  /** The number of slots that are not done. */
  slots: number;
  faults: Array<{ file: string; byte: number; reason: string }>;
}

/**
 * `made` is the wheel built from the units of `log` below `logEnd`. Slots before `readMs` are ignored. Units past
 * `logEnd` are rechecked at startup. @throws GantryError IO.
 */
export function compareWheel(
  fs: FileSystem,
  made: TimerWheel,
  readMs: number,
  log: TimerLog,
  logEnd: number,
  isClean: boolean,
): ComparedWheel {
  const result: ComparedWheel = { slots: 0, faults: [] };
  const source = made.source();
  if (source === undefined) {
    const size = fs.stat(made.path)?.size;
    if (size !== undefined) {
      result.faults.push({ file: made.path, byte: 0, reason: `it has ${size} bytes, not ${SLOTS * WHEEL_SLOT_BYTES}` });
    }
    return result;
  }
  const { path, position = logEnd } = source;
  const limit = Math.min(logEnd, position);
  const { precisionMs } = made;
  const block = new Uint8Array(BLOCK_SLOTS * WHEEL_SLOT_BYTES);
  const view = viewOf(block);
  const zeros = Buffer.alloc(block.length);
  const usedBlocks = new Set<number>();
  for (const timeMs of made.from(readMs)) usedBlocks.add(Math.floor(((timeMs / precisionMs) % SLOTS) / BLOCK_SLOTS));
  const slot = new TimerSlot();
  const unit = new TimerUnit();
  const fault = (index: number, reason: string): void => {
    if (result.faults.length < MAX_FAULTS) result.faults.push({ file: path, byte: index * WHEEL_SLOT_BYTES, reason });
  };
  withFile(fs, path, 'read', (file) => {
    for (let first = 0; first < SLOTS; first += BLOCK_SLOTS) {
      const count = Math.min(BLOCK_SLOTS, SLOTS - first);
      block.fill(0, file.readSync(block, 0, count * WHEEL_SLOT_BYTES, first * WHEEL_SLOT_BYTES));
      if (!usedBlocks.has(first / BLOCK_SLOTS) && zeros.equals(block)) continue;
      for (let i = 0, at = 0; i < count; i++, at += WHEEL_SLOT_BYTES) {
        const index = first + i;
        const tick = peekI64(view, at);
        const foundMs = tick * precisionMs;
        const wantedMs = made.occupant(index * precisionMs);
        if (tick !== 0 && tick % SLOTS !== index) fault(index, `its time is ${tick}, which is that of another slot`);
        else if (foundMs >= readMs || wantedMs >= readMs) {
          const firstPos = peekI64(view, at + 8);
          const lastPos = peekI64(view, at + 16);
          const num = view.getInt32(at + 24);
          // The unit was added after the checkpoint, or was cut off the timer log (after an unclean stop).
          if (lastPos >= logEnd && (!isClean || (log.read(lastPos, unit) && unit.slotTime === foundMs))) continue;
          if (wantedMs < readMs) {
            if (lastPos >= log.first) {
              fault(index, `it names the units ${firstPos} to ${lastPos}; the timer log has none of its time`);
            }
            continue;
          }
          made.read(wantedMs, slot);
          // A start adds the units from `limit` on to the snapshot.
          if (slot.lastPos >= limit) continue;
          result.slots++;
          const wrong =
            foundMs === wantedMs ? differs({ firstPos, lastPos, num }, slot, log.first) : `its time is ${tick}`;
          if (wrong === '') continue;
          const wanted = `counts ${slot.num}, the first at ${slot.firstPos}, the newest at ${slot.lastPos}`;
          fault(index, `${wrong}; by the timer log it is ${wantedMs / precisionMs}, ${wanted}`);
        }
      }
    }
  });
  return result;
}

/** Returns how a slot differs from the expected one, or ''. */
function differs({ firstPos, lastPos, num }: TimerSlot, wanted: TimerSlot, logFirst: number): string {
  if (lastPos !== wanted.lastPos) return `its newest unit is at ${lastPos}`;
  // The files with the older units of this slot are gone.
  if (firstPos < logFirst) return '';
  if (firstPos !== wanted.firstPos) return `its first unit is at ${firstPos}`;
  // A Java broker doesn't count the units that it adds again after a kill.
  return num > wanted.num || num < Math.min(0, wanted.num) ? `it counts ${num}` : '';
}
