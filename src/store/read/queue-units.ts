// Holds a queue's units as they are, for callers such as the delay levels that need each message's place and tagsCode.

import { viewOf } from '../../common/index.ts';
import { CQ_UNIT_BYTES } from '../derived/consume-queue/index.ts';

/** At most this many units are read in one call. */
const MAX_UNITS = 1024;
const STEP_UNITS = 256;

/** Holds consecutive units. Callers keep one object and use it again. */
export class QueueUnits {
  count = 0;
  /** The sum of the sizes of their records, if those are in the log. */
  recordBytes = 0;
  /** The physical offsets of the records. */
  readonly positions: Float64Array = new Float64Array(MAX_UNITS);
  /** The whole tagsCode, or NaN if the unit has the address of an extended unit instead. */
  readonly tags: Float64Array = new Float64Array(MAX_UNITS);
  /** The read's own buffer. */
  readonly bytes: Uint8Array = new Uint8Array(STEP_UNITS * CQ_UNIT_BYTES);
  readonly view: DataView = viewOf(this.bytes);
}
