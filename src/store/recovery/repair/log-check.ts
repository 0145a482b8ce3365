// Checks one piece of a running store: the blocks against their checksums, the records by their own CRC, and the queues
// and the index against the records. What is damaged is repaired if possible. Intact bytes that have no checksum get
// one.

import { ByteTable, copyBytes } from '../../../common/index.ts';
import { BLANK_BYTES, ENTRY_HEAD_BYTES, RecordView, Verify } from '../../../message/index.ts';
import { RecordProperties } from '../../derived/dispatch/index.ts';
import { topicSeeds } from '../../derived/index-file/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import { Found, frameAt, LogReader, RECORD_HEAD_BYTES, recordStarts } from '../../log/scan/index.ts';
import { type SegmentFile, segmentAt } from '../../log/segment/index.ts';
import { BLOCK_BYTES, isZeros, Rest } from './checksum-table.ts';
import type { Place } from './damage-registry.ts';
import { fillerIn } from './frames.ts';
import type { IndexCheck } from './index-check.ts';
import type { QueueCheck } from './queue-check.ts';
import type { Repairer } from './repairer.ts';

export const STEP_BYTES: number = 16 * BLOCK_BYTES;
/** A record that states a larger size counts as damaged. The damage then reaches to the next intact record. */
const MAX_RECORD_BYTES = 256 * 1024 * 1024;

export interface LogCheckDependencies {
  readonly log: CommitLog;
  readonly repairer: Repairer;
  readonly queues: QueueCheck;
  readonly index: IndexCheck | undefined;
}

type TimeListener = (physicalOffset: number, storeTimestamp: number) => void;

export class LogCheck {
  /** Counts the bytes that were read. */
  checkedBytes = 0;
  /** Whether the last step has repaired bytes of the log. */
  hasRepaired = false;
  readonly #deps: LogCheckDependencies;
  readonly #reader = new LogReader();
  readonly #record = new RecordView();
  readonly #properties = new RecordProperties();
  /** The start of the filler at which the last walk has ended. */
  #fillerAt = 0;

  constructor(deps: LogCheckDependencies) {
    this.#deps = deps;
  }

  /**
   * Checks about STEP_BYTES from `from` on. A frame or filler must begin at `from`, and everything below `limit` must
   * be durable and dispatched. Returns where the next step begins. @throws GantryError IO, DISK_FULL.
   */
  async step(from: number, limit: number, wanted: number = STEP_BYTES, onTime?: TimeListener): Promise<number> {
    const { log, repairer, queues, index } = this.#deps;
    const { checksums } = repairer;
    const { truncations } = log;
    const file = segmentAt(log.files, from)!;
    const holds = (): boolean => log.truncations === truncations && !log.isClosed && log.minimum <= from;
    const start = checksums.blockOf(from);
    const end = Math.min(limit, checksums.blockEnd(Math.min(file.end, from + wanted) - 1));
    // The last block is read whole, since its checksum may reach beyond the limit.
    const readEnd = Math.min(log.committed, checksums.blockEnd(end - 1));
    let bytes = await repairer.read(file, start, readEnd);
    if (!holds()) return from;
    this.checkedBytes += end - from;
    const unrepaired: Place[] = [];
    const bad = repairer.badBlocks(start, bytes);
    for (const place of bad) if (!(await repairer.repair(place))) unrepaired.push(place);
    this.hasRepaired = bad.length > unrepaired.length;
    if (this.hasRepaired && holds()) bytes = await repairer.read(file, start, readEnd);
    if (!holds()) return from;

    const found = this.#walk(bytes.subarray(from - start, end - start), from, file.end, unrepaired, onTime);
    const reached = this.#reader.position;
    const { wantedBytes, reason } = this.#reader;
    const intactEnd = found === Found.FILE_END ? this.#fillerAt + BLANK_BYTES : reached;
    // This cannot hide damage: the checksum of a damaged block is only continued, never made again, so it still fails.
    checksums.extend(from, bytes.subarray(from - start, intactEnd - start));
    if (found === Found.FILE_END) await this.#checkFileEnd(file, intactEnd, holds);
    await queues.compare(holds);
    await index?.compare(holds);
    if (!holds()) return from;
    if (reached > from) return reached;
    if (found === Found.TOO_FEW_BYTES) {
      // The limit may fall inside a record, since a Java master confirms any offset.
      if (from + wantedBytes > limit && from + wantedBytes <= log.committed && limit < file.end) return from;
      const isLong = wantedBytes > wanted && from + wantedBytes <= Math.min(limit, file.end);
      if (isLong && wantedBytes <= MAX_RECORD_BYTES) return await this.step(from, limit, wantedBytes, onTime);
    }
    const why = found === Found.DAMAGE ? reason : `a record claims ${wantedBytes} bytes`;
    const place = await this.damagedFrom(file, from, why);
    if (!holds()) return from;
    // After a repair the caller checks the same place again, and that step gives these records their checksums and
    // units.
    this.hasRepaired = await repairer.repair(place);
    return this.hasRepaired ? from : place.end;
  }

  /** Returns the range from a damaged frame to the next intact one, or to the end of the file or the log. */
  async damagedFrom(file: SegmentFile, start: number, reason: string): Promise<Place> {
    const stop = Math.min(file.end, this.#deps.log.committed);
    return { kind: 'records', start, end: await this.nextFrame(file, start + 1, stop), reason };
  }

  /** Returns the start of the first intact frame in [from, stop) of a file; `stop` if there is none. */
  async nextFrame(file: SegmentFile, from: number, stop: number): Promise<number> {
    const { log, repairer } = this.#deps;
    for (let at = from; at < stop && log.files.includes(file) && !log.isClosed; at += STEP_BYTES) {
      const bytes = await repairer.read(file, at, Math.min(stop, at + STEP_BYTES + RECORD_HEAD_BYTES));
      if (!log.files.includes(file) || log.isClosed) break;
      const headBytes = file.base >= log.entriesFrom ? ENTRY_HEAD_BYTES : 0;
      for (const record of recordStarts(bytes, at)) {
        const frame = record - headBytes;
        if (frame >= from && frameAt(file, frame, Verify.BODY_CRC) !== undefined) return frame;
      }
      const filler = fillerIn(bytes, at, file);
      if (filler !== undefined) return filler;
    }
    return stop;
  }

  /** Passes the intact records at the front of `bytes` to the checks of queues and index. */
  #walk(bytes: Uint8Array, from: number, fileEnd: number, unrepaired: readonly Place[], onTime?: TimeListener): Found {
    const { queues, index } = this.#deps;
    const reader = this.#reader;
    const record = this.#record;
    const properties = this.#properties;
    const topics = new ByteTable<{ name: string; seed: number }>();
    reader.setWindow(bytes, from, bytes.length, fileEnd);
    for (;;) {
      const at = reader.position;
      const found = reader.next(Verify.BODY_CRC, record);
      if (found === Found.FILE_END) this.#fillerAt = at;
      if (found !== Found.RECORD) return found;
      // A record in a damaged block may have a wrong topic or queue offset, which must not reach an intact queue.
      if (unrepaired.length > 0 && unrepaired.some(({ start, end }) => start < reader.position && at < end)) continue;
      onTime?.(record.physicalOffset, record.storeTimestamp);
      let topic = topics.find(bytes, record.topicStart, record.topicEnd);
      if (topic === undefined) {
        const own = copyBytes(bytes, record.topicStart, record.topicEnd);
        const name = Buffer.from(own).toString();
        topic = { name, seed: topicSeeds(name).key };
        topics.add(topic, own);
      }
      properties.scan(bytes, record.propertiesStart, record.propertiesEnd);
      queues.expect(bytes, record, topic.name, properties);
      index?.expect(bytes, record, topic.seed, properties);
    }
  }

  /** Checks the unused end of a file, or notes what it holds. The filler's head ends at `from`. */
  async #checkFileEnd(file: SegmentFile, from: number, holds: () => boolean): Promise<void> {
    const { repairer } = this.#deps;
    const { checksums } = repairer;
    let isEmpty = true;
    for (let start = checksums.blockOf(from - 1); start < file.end && holds(); start += STEP_BYTES) {
      const bytes = await repairer.read(file, start, Math.min(file.end, start + STEP_BYTES));
      if (!holds()) return;
      for (const place of repairer.badBlocks(start, bytes)) await repairer.repair(place);
      for (let at = Math.max(0, from - start); at < bytes.length; at += BLOCK_BYTES) {
        isEmpty &&= isZeros(bytes.subarray(at, at + BLOCK_BYTES));
      }
    }
    if (holds()) checksums.endFile(from, isEmpty ? Rest.ZEROS : Rest.ANY);
  }
}
