// Reads the store time from the first bytes of a record, without parsing the rest.

import { peekI64 } from '../../../common/index.ts';
import { SysFlag } from '../../../message/index.ts';

/** These bytes of a record include its store time. */
export const STORE_TIME_HEAD_BYTES = 76;

/** Returns the store time of the record at `at`. */
export function storeTimeIn(view: DataView, at: number): number {
  return peekI64(view, at + (view.getInt32(at + 36) & SysFlag.BORNHOST_V6 ? 68 : 56));
}
