// An atomic list is a run of ordinary records in one chunk of the log, which are therefore written, synced and shown to
// readers together. Each but the last begins its properties with a mark that says where the run starts and ends. So a
// log whose last record is marked has lost the rest of a list, and a start truncates it (unfinished-list.ts).

import { bufferOf, sameBytes } from '../common/index.ts';
import { hostField } from './message-id.ts';
import { PropertyName } from './property-names.ts';
import type { RecordView } from './record-reader.ts';

/**
 * The store host of the records that a `Store` writes. No broker has this port, so neither a client's message nor a
 * broker's copy of a marked record can pass for a part of a list.
 */
export const LIBRARY_HOST: Uint8Array = hostField('127.0.0.1', 0);

const DIGITS = 13;
const MARK = new RegExp(`^${PropertyName.LIST}\u0001([0-9a-f]{${DIGITS}})([0-9a-f]{${DIGITS}})\u0002`);

/** Returns the encoded property. Its length is always the same. */
export function listMark(start: number, end: number): Uint8Array {
  const value = [start, end].map((offset) => offset.toString(16).padStart(DIGITS, '0')).join('');
  return Buffer.from(`${PropertyName.LIST}\u0001${value}\u0002`);
}

export function isOfLibrary(bytes: Uint8Array, { storeHostStart, storeHostEnd }: RecordView): boolean {
  const { length } = LIBRARY_HOST;
  return storeHostEnd - storeHostStart === length && sameBytes(bytes, storeHostStart, LIBRARY_HOST, 0, length);
}

/** Returns the start of a record's list, if further records of that list belong behind it. */
export function startOfOpenList(bytes: Uint8Array, record: RecordView): number | undefined {
  const mark = MARK.exec(bufferOf(bytes).toString('latin1', record.propertiesStart, record.propertiesEnd));
  if (mark === null || !isOfLibrary(bytes, record)) return undefined;
  const [start, end] = [Number.parseInt(mark[1]!, 16), Number.parseInt(mark[2]!, 16)];
  // A tool that has rewritten the log may have moved the record away from its list.
  return start <= record.physicalOffset && record.physicalOffset + record.totalSize < end ? start : undefined;
}
