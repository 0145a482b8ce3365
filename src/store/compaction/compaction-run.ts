// Compacts one log: keeps only the newest record of each key, in new files that replace the old ones.
//
//   all files but the last ─► newest offset of each key ─► records to keep ─► compacting/ ─► replacement.ts
//
// The first pass notes the newest offset of each key, until the map is full. The second pass keeps a record if it
// is the newest of its key and has a body. It also keeps all records that the first pass did not reach.
//
// A record without a body deletes its key, and is removed with the older records. RocketMQ does this in
// CompactionLog#compactAndReplace and #shouldRetainMsg.

import { nextTurn, onceEvery, SharedRun, sumBy } from '../../common/index.ts';
import type { RecordView } from '../../message/index.ts';
import { COMPACTING_FOLDER } from './compaction-format.ts';
import type { CompactionLog } from './compaction-log.ts';
import { OffsetMap } from './offset-map.ts';
import { KeyLook } from './record-copy.ts';
import { walkRecords } from './record-walk.ts';
import { repairRecord, repairUnits } from './repair.ts';
import { dropPlan, moveUp, type ReplacementPlan, removeOld, savePlan } from './replacement.ts';
import { CompactionSegment, SegmentList } from './segment-list.ts';

/** The interval between progress lines in the log. */
const LOG_EVERY_MS = 10_000;

/** The result of one compaction, for the log and tests. */
export interface CompactionOutcome {
  readonly records: number;
  readonly kept: number;
  readonly files: number;
  readonly filesBefore: number;
}

/** Thrown when the log was truncated during the compaction. The new files are discarded. */
class Overtaken extends Error {}

export class CompactionRun {
  readonly #log: CompactionLog;
  readonly #maxKeys: number;
  /** Runs replacements one at a time in the whole store, because there is only one plan file. */
  readonly #alone: (work: () => Promise<void>) => Promise<void>;
  /** A replacement of files that has begun and must be completed. */
  #begun: { plan: ReplacementPlan; old: CompactionSegment[]; made: SegmentList } | undefined;
  readonly #running = new SharedRun<CompactionOutcome | undefined>();

  constructor(log: CompactionLog, maxKeys: number, alone: (work: () => Promise<void>) => Promise<void>) {
    this.#log = log;
    this.#maxKeys = maxKeys;
    this.#alone = alone;
  }

  get isRunning(): boolean {
    return this.#running.current !== undefined;
  }

  /** Resolves when no compaction is under way. */
  async idle(): Promise<void> {
    await this.#running.current?.catch(() => {});
  }

  /** Returns whether a replacement is half done. It must be completed before any of its files is truncated. */
  get isBegun(): boolean {
    return this.#begun !== undefined;
  }

  /** Returns the queue offset after the last record of the files being replaced, or 0 if there are none. */
  get begunBelow(): number {
    return this.#begun === undefined ? 0 : this.#begun.old.at(-1)!.lastOffset + 1;
  }

  /** Continues a replacement that an error interrupted. @throws GantryError IO, DISK_FULL: call it again later. */
  async goOn(): Promise<void> {
    if (this.#begun === undefined || this.#running.current !== undefined) return;
    await this.#running.run(() => this.#finish().then(() => undefined));
  }

  /**
   * Compacts the log. Returns undefined if there is nothing to compact.
   * @throws GantryError IO, DISK_FULL; it may be tried again.
   */
  run(): Promise<CompactionOutcome | undefined> {
    return this.#running.run(() => this.#run());
  }

  async #run(): Promise<CompactionOutcome | undefined> {
    if (this.#begun !== undefined) await this.#finish();
    const log = this.#log;
    const { list, parts, name } = log;
    if (!log.takeFromMemory()) await log.takeLater();
    const old = list.segments.slice(0, -1);
    const position = parts.positions.get(name);
    const fresh = old.filter((segment) => segment.lastOffset > position);
    if (fresh.length === 0) return undefined;
    const started = parts.clock.monotonic();
    const records = sumBy(old, (segment) => segment.units);
    // Flush first: a record that a crash could still remove must not replace older records of its key.
    const { truncations } = log;
    await log.flush();
    if (
      truncations !== log.truncations ||
      log.durable <= old.at(-1)!.lastOffset ||
      list.segments[old.length - 1] !== old.at(-1)
    ) {
      return undefined;
    }
    for (const segment of old) {
      repairUnits(log, segment);
      await nextTurn(parts.clock);
    }
    const check = (): void => {
      if (truncations !== log.truncations) throw new Overtaken();
    };
    const isLineDue = onceEvery(parts.clock, LOG_EVERY_MS);
    const progress: Progress = {
      done: 0,
      pause: () => {
        check();
        const percent = Math.round((100 * progress.done) / (2 * records));
        if (isLineDue()) parts.logger.info(`${log.topic} queue ${log.queueId} is being compacted: ${percent} %`);
      },
    };
    let made: SegmentList | undefined;
    try {
      const map = await this.#newest(fresh, position, progress);
      made = this.#freshList();
      const kept = await this.#keep(old, map, made, progress);
      await made.sync();
      check();
      const plan: ReplacementPlan = {
        topic: log.topic,
        queueId: log.queueId,
        remove: old.map(({ base }) => base),
        put: made.segments.map(({ base }) => base),
        position: map.lastOffset,
      };
      const files = made.segments.length;
      // Close the old files. If a truncation removes later records now, they are copied again, and must not be appended
      // to a file that is being replaced.
      for (const segment of old) segment.isClosed = true;
      this.#begun = { plan, old, made };
      await this.#finish();
      const ms = Math.round(parts.clock.monotonic() - started);
      parts.logger.info(
        `${log.topic} queue ${log.queueId} is compacted up to ${map.lastOffset}: ${kept} of ${records} records in ${files} of ${old.length} files, ${ms} ms`,
      );
      return { records, kept, files, filesBefore: old.length };
    } catch (error) {
      if (this.#begun === undefined) {
        made?.close();
        for (const folder of [list.logFolder, list.queueFolder]) list.fs.removeTree(`${folder}/${COMPACTING_FOLDER}`);
      }
      if (error instanceof Overtaken) return undefined;
      throw error;
    }
  }

  /** Finds the newest message of each key after `position`, for as many keys as the map can hold. */
  async #newest(fresh: CompactionSegment[], position: number, progress: Progress): Promise<OffsetMap> {
    const { logger } = this.#log.parts;
    const map = new OffsetMap(
      this.#maxKeys,
      sumBy(fresh, (segment) => segment.units),
    );
    const key = new KeyLook();
    let isFull = false;
    const note = (bytes: Uint8Array, record: RecordView): void => {
      if (isFull || record.queueOffset <= position || !key.look(bytes, record)) return;
      isFull = !map.put(bytes, key.keyStart, key.keyEnd, record.queueOffset);
    };
    for (const segment of fresh) {
      await walkRecords(this.#log.parts, segment, {
        record: (bytes, _start, record) => {
          progress.done++;
          note(bytes, record);
        },
        damaged: async (unit, reason) => {
          const repaired = await repairRecord(this.#log, segment, unit, reason);
          if (repaired !== undefined) note(repaired.bytes, repaired.record);
        },
        goesOn: () => {
          progress.pause();
          return !isFull;
        },
      });
      if (isFull) break;
    }
    if (isFull) {
      logger.warn(
        `${this.#log.topic} queue ${this.#log.queueId}: maxOffsetMapSize has room for ${map.count} keys; messages after ${map.lastOffset} are compacted next time`,
      );
    }
    return map;
  }

  /** Returns an empty list in the emptied `compacting` folders. */
  #freshList(): SegmentList {
    const { fs, logFolder, queueFolder, sizes } = this.#log.list;
    const folders = [logFolder, queueFolder].map((folder) => `${folder}/${COMPACTING_FOLDER}`);
    for (const folder of folders) fs.removeTree(folder);
    return new SegmentList(fs, folders[0]!, folders[1]!, sizes);
  }

  /**
   * Copies the records to keep and returns their number. A damaged record that can't be repaired goes to
   * `gantry/compaction-damaged`.
   */
  async #keep(old: CompactionSegment[], map: OffsetMap, made: SegmentList, progress: Progress): Promise<number> {
    const key = new KeyLook();
    let kept = 0;
    const take = (bytes: Uint8Array, start: number, record: RecordView, queueOffset: number): void => {
      if (!key.look(bytes, record)) return;
      const stays =
        queueOffset > map.lastOffset ||
        (record.bodyEnd > record.bodyStart && queueOffset >= map.get(bytes, key.keyStart, key.keyEnd));
      if (!stays) return;
      made.append(bytes, start, record.totalSize, key.tagsCode, record.storeTimestamp, queueOffset);
      kept++;
    };
    for (const segment of old) {
      await walkRecords(this.#log.parts, segment, {
        record: (bytes, start, record, unit) => {
          progress.done++;
          take(bytes, start, record, unit.queueOffset);
        },
        damaged: async (unit, reason) => {
          const repaired = await repairRecord(this.#log, segment, unit, reason, true);
          if (repaired !== undefined) take(repaired.bytes, 0, repaired.record, unit.queueOffset);
        },
        goesOn: () => {
          progress.pause();
          made.writeOut();
          return true;
        },
      });
    }
    made.writeOut();
    return kept;
  }

  /** Replaces the old files, or continues doing so. @throws GantryError IO, DISK_FULL: call it again later. */
  async #finish(): Promise<void> {
    await this.#alone(async () => {
      const log = this.#log;
      const { list, parts, reads } = log;
      const { fs, logFolder, queueFolder, sizes } = list;
      const { plan, old, made } = this.#begun!;
      // Open the old files now: readers keep using them after the names change. If an earlier try has replaced
      // them already, they can't be opened any more.
      for (const { log: file, queue } of old.filter((segment) => list.segments.includes(segment))) {
        file.handle();
        queue.handle();
      }
      await savePlan(fs, parts.root, plan);
      await moveUp(fs, logFolder, plan);
      await moveUp(fs, queueFolder, plan);
      const fresh = made.segments.map((from) => {
        const segment = new CompactionSegment(fs, logFolder, queueFolder, from.base, sizes);
        segment.logEnd = segment.logWritten = from.logEnd;
        segment.units = segment.unitsWritten = from.units;
        segment.firstOffset = from.firstOffset;
        segment.lastOffset = from.lastOffset;
        segment.isClosed = true;
        return segment;
      });
      if (list.segments[0] === old[0]) {
        list.segments = [...fresh, ...list.segments.slice(old.length)];
        reads.generation++;
        // Messages that are still to be truncated must not become readable again.
        reads.maxOffset = Math.min(list.maxOffset, log.pendingTruncation ?? Number.POSITIVE_INFINITY);
      }
      made.close();
      for (const segment of old) {
        segment.close();
      }
      // The position is saved before the old files are removed. After a crash, a start carries out the plan, and sets
      // the position, only if it still finds `.delete` files or the `compacting` folder.
      parts.positions.set(log.name, plan.position);
      await parts.positions.save();
      await removeOld(fs, logFolder);
      await removeOld(fs, queueFolder);
      await dropPlan(fs, parts.root);
      this.#begun = undefined;
    });
  }
}

/** Counts the records that a compaction has read. `pause` is called between chunks. @throws Overtaken */
interface Progress {
  done: number;
  pause(): void;
}
