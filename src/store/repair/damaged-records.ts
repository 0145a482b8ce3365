// Widens a damaged place to whole records. A block begins and ends anywhere, but only whole records can be replaced.

import { viewOf } from '../../common/index.ts';
import { MIN_RECORD_BYTES, Verify } from '../../message/index.ts';
import type { DamagedRecords } from '../commit-log/log-reads.ts';
import { recordStarts } from '../scan/log-reader.ts';
import { frameAt, isFiller } from '../scan/resync.ts';
import type { SegmentFile } from '../segment/index.ts';
import type { Place } from './damage-book.ts';
import { fillerIn, storeTimeAt } from './history.ts';
import type { LogCheck } from './log-check.ts';
import type { Mender } from './mender.ts';
import { BLOCK_BYTES } from './sum-table.ts';

/** `stop` is the end of the file or of the log. It works for plain logs, not for DLedger's. @throws GantryError IO. */
export async function damagedRecords(
  { mender, check }: { mender: Mender; check: LogCheck },
  file: SegmentFile,
  place: Place,
  stop: number,
): Promise<DamagedRecords> {
  const { reason } = place;
  const before = await lastHeadBefore(mender, file, place.start);
  const start = before === undefined ? file.base : before.end <= place.start ? before.end : before.start;
  if (isFiller(file, start)) return { start, end: file.end, filler: start, storeTimestamp: undefined, reason };
  const end = await check.nextFrame(file, Math.min(place.end, stop), stop);
  const tail = Math.max(start, place.end - BLOCK_BYTES);
  const filler = end === file.end ? fillerIn(await mender.read(file, tail, place.end), tail, file) : undefined;
  const storeTimestamp = before?.storeTimestamp ?? frameAt(file, end, Verify.STRUCTURE)?.record.storeTimestamp;
  return { start, end, filler, storeTimestamp, reason };
}

/**
 * Finds the last record that begins at least MIN_RECORD_BYTES before `offset`, so that its head lies before the damage.
 * Either this record or the next frame holds the byte at `offset`.
 */
async function lastHeadBefore(
  mender: Mender,
  file: SegmentFile,
  offset: number,
): Promise<{ start: number; end: number; storeTimestamp: number } | undefined> {
  for (let to = offset; to - file.base >= MIN_RECORD_BYTES; to -= BLOCK_BYTES) {
    const from = Math.max(file.base, to - BLOCK_BYTES - MIN_RECORD_BYTES);
    const bytes = await mender.read(file, from, to);
    const start = [...recordStarts(bytes, from)].findLast((at) => at + MIN_RECORD_BYTES <= to);
    if (start === undefined) continue;
    const view = viewOf(bytes);
    const storeTimestamp = Number(view.getBigInt64(storeTimeAt(view, start - from)));
    return { start, end: start + view.getInt32(start - from), storeTimestamp };
  }
  return undefined;
}
