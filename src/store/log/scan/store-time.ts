// Reads the store time from the first bytes of a record, without parsing the rest.

import { peekI64, viewOf } from '../../../common/index.ts';
import {
  ENTRY_HEAD_BYTES,
  headBytesAt,
  MAGIC_V1,
  MAGIC_V2,
  PHYSICAL_OFFSET_AT,
  SysFlag,
} from '../../../message/index.ts';

/** These bytes of a record include its store time. */
export const STORE_TIME_HEAD_BYTES = 76;

/** Returns the store time of the record at `at`. */
export function storeTimeIn(view: DataView, at: number): number {
  return peekI64(view, at + (view.getInt32(at + 36) & SysFlag.BORNHOST_V6 ? 68 : 56));
}

/**
 * Returns the store time of the first record of the file that begins at `base`, or undefined if it begins with none.
 * `read` fills its argument from the start of that file.
 */
export function firstStoreTime(base: number, read: (head: Uint8Array) => unknown): number | undefined {
  const head = new Uint8Array(ENTRY_HEAD_BYTES + STORE_TIME_HEAD_BYTES);
  read(head);
  const view = viewOf(head);
  const at = headBytesAt(view, 0);
  const magic = view.getInt32(at + 4);
  const isRecord = (magic === MAGIC_V1 || magic === MAGIC_V2) && peekI64(view, at + PHYSICAL_OFFSET_AT) === base + at;
  const time = storeTimeIn(view, at);
  return isRecord && time > 0 ? time : undefined;
}
