// Plans the records that take the place of damaged ones. They are the same records that `gantryDamagedRecord=skip`
// writes.

import { GantryError, viewOf } from '../../common/index.ts';
import type { FileHandle, FileSystem } from '../../io/index.ts';
import { BLANK_BYTES, CRC_PROPERTY_NAME, writeFiller } from '../../message/index.ts';
import {
  type ConsumeQueueStore,
  type DamagedRun,
  GapFinder,
  isLightQueue,
  type LostUnit,
  type Placeholder,
  placeholderBytes,
  placeholdersFor,
  SegmentFile,
} from '../../store/index.ts';
import { type Damage, LogCursor } from './log-cursor.ts';
import type { LogFiles } from './log-files.ts';
import type { QueueFiles } from './queue-files.ts';
import { only } from './reading-disk.ts';

/** If more files than this are missing in a row, the remaining files probably come from two different logs. */
const MAX_FILES = 16;

export interface Replacements {
  /** The damaged ranges, each within one file. */
  readonly runs: ReadonlyArray<{ start: number; end: number }>;
  readonly records: readonly Placeholder[];
  bytesOf(record: Placeholder): Uint8Array;
}

/** Takes units from the queues' files, which may be damaged themselves. */
class FileGapFinder extends GapFinder {
  readonly #queues: readonly QueueFiles[];

  constructor(queues: readonly QueueFiles[], from: number) {
    super(only<ConsumeQueueStore>({ find: () => undefined }), from);
    this.#queues = queues.filter(({ topic }) => !isLightQueue(topic));
  }

  override unitsIn(start: number, end: number): LostUnit[] {
    const units: LostUnit[] = [];
    for (const queue of this.#queues) {
      for (let n = queue.firstFrom(start); ; n++) {
        const unit = queue.unit(n);
        if (unit === undefined || unit.physicalOffset < start || unit.physicalOffset + unit.size > end) break;
        units.push({
          topic: queue.topic,
          queueId: queue.queueId,
          start: unit.physicalOffset,
          size: unit.size,
          queueOffset: unit.queueOffset,
        });
      }
    }
    return units.sort((a, b) => a.start - b.start);
  }
}

/** Reads the whole log: gaps in the offsets of a queue show which messages are lost. */
export function planReplacements(
  log: LogFiles,
  queues: readonly QueueFiles[],
  damage: readonly Damage[],
): Replacements {
  for (const { start, reason } of damage) log.rejected.set(start, reason);
  const runs = damage.flatMap((one) => runsOf(log, one));
  const gaps = new FileGapFinder(queues, log.start);
  const times = new Map<DamagedRun, number>();
  const cursor = new LogCursor(log);
  let propertyCrc = false;
  for (let time = 0; cursor.next(); time = cursor.record.storeTimestamp) {
    const { bytes, record } = cursor;
    gaps.pass(bytes, record);
    while (times.size < runs.length && runs[times.size]!.start < record.physicalOffset) {
      times.set(runs[times.size]!, time || record.storeTimestamp);
      propertyCrc ||= bytes.subarray(record.propertiesStart, record.propertiesEnd).includes(CRC_PROPERTY_NAME);
    }
  }
  return {
    runs,
    records: placeholdersFor(runs, gaps, (run) => times.get(run) ?? 0, propertyCrc),
    bytesOf: (record) =>
      record.topic === undefined ? fillerBytes(record.size) : placeholderBytes(record, propertyCrc),
  };
}

/** Returns the head of the filler that ends a file of the log. */
export function fillerBytes(size: number): Uint8Array {
  const head = Buffer.alloc(BLANK_BYTES);
  writeFiller(viewOf(head), 0, size, false);
  return head;
}

/** Returns one run for each file that the damage touches. */
function runsOf(log: LogFiles, { start, end, reason }: Damage): DamagedRun[] {
  if (end - start > MAX_FILES * log.fileBytes) {
    throw new GantryError(
      'STORE_DAMAGED',
      `more than ${MAX_FILES} files from ${log.pathOf(start)} on are lost; restore them, or move the older files away`,
    );
  }
  const runs: DamagedRun[] = [];
  for (let base = log.baseOf(start); base < end; base += log.fileBytes) {
    const handle = only<FileHandle>({
      readSync: (target, at, length, position) => log.read(base + position, target.subarray(at, at + length)).length,
    });
    const file = new SegmentFile(only<FileSystem>({ open: () => handle }), log.folder, base, log.fileBytes, true);
    const isOne = log.read(start, Buffer.alloc(4)).readInt32BE(0) === end - start;
    runs.push({ file, start: Math.max(start, base), end: Math.min(end, file.end), isOne, reason });
  }
  return runs;
}
