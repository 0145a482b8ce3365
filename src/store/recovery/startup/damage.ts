// Finds records that were durable and are damaged now. After a crash, a log simply ends at its first bad record (a torn
// tail). But below the offset up to which it was synced, a bad record means that the disk or somebody changed it, and
// the good records after it must not be lost.
//
//   |== intact ==|xx bad xx|== intact ==|== intact ==|~~~~ written, not synced ~~~~|
//               damage: refuse, cut or skip       ^ durable      torn tail: cut
//
// Gantry's own mark records how far the log was durable. In a store that Java left, it was durable up to the last
// record that was stored by checkpoint.physicMsgTimestamp.
//
// If the log has another copy, the damage is first repaired from that copy (../repair).
//
// The check comes before the start changes anything else on disk, so a refused start leaves every file as it was. Only
// a slow check writes a file, to note its progress. RocketMQ truncates the log at the first bad record, whatever
// follows it. Gantry does so only with `gantryDamagedRecord=cut`.

import { GantryError, listText } from '../../../common/index.ts';
import { type RecordView, Verify } from '../../../message/index.ts';
import type { Durable } from '../../log/checkpoint/index.ts';
import {
  bytesAt,
  type DamagedRun,
  damagedRun,
  nextIntact,
  recordLike,
  type ScanResult,
  scanLog,
  scanProgress,
} from '../../log/scan/index.ts';
import { segmentAt } from '../../log/segment/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import { keyOf, repairBlocks, repairRuns } from '../repair/index.ts';
import { CheckedRanges } from './checked-ranges.ts';
import { checkHasPropertyCrc } from './missing-crc.ts';
import { type Placeholder, placeholdersFor } from './placeholders.ts';
import type { StartPlan } from './plan.ts';
import { GapFinder } from './queue-gaps.ts';
import { endSkip, plannedSkip, skipRuns, writePlanned } from './skip-damage.ts';
import type { FoundStore } from './survey.ts';

/**
 * In a store that Java left, bad bytes were durable if an intact record after them is older than the checkpoint. Such a
 * record is searched for in this many bytes.
 */
const SEARCH_BYTES = 8 * 1024 * 1024;

/** All damage from one position of the log on, and what follows the first damaged place. */
interface DamageMap {
  runs: DamagedRun[];
  finder: GapFinder;
  /** The store time of the last intact record before each run. */
  times: number[];
  /** The start and the store time of the last intact record before the first run; -1 and 0 if there is none. */
  lastBefore: number;
  lastTime: number;
  behind: { records: number; bytes: number; first: number; last: number };
  /** No intact record follows the last run, so nobody knows where its lost record ended. */
  isOpen: boolean;
}

/** The intact records at the beginning of a part of the log. */
interface IntactPart extends Pick<ScanResult, 'end' | 'fillerEnd'> {
  readonly records: number;
  /** The latest store time among them. */
  readonly newest: number;
  /** Whether the scan has ended at a record that is intact, but was stored too late to be durable. */
  readonly isPastTime: boolean;
}

/** Returns how thoroughly a start checks each record. */
export function verifyOf(config: MessageStoreConfig): Verify {
  const crc = config.forceVerifyPropCRC ? Verify.PROPERTY_CRC : Verify.BODY_CRC;
  return !config.checkCRCOnRecover ? Verify.STRUCTURE : crc;
}

export class DamageCheck {
  readonly verify: Verify;
  readonly #input: FoundStore;
  readonly #plan: StartPlan;
  /**
   * How far Gantry had synced the log. If another broker wrote last, it is undefined, and the checkpoint's time
   * decides.
   */
  #durable: Durable | undefined;
  readonly #noted: CheckedRanges;
  /** Records that an earlier start was about to write over damaged ones when it was killed. */
  #planned: readonly Placeholder[];
  /** The position at which the last scan ended. */
  #reached = 0;
  /** The bodies of all records in this part of the log have been checked. */
  checked: { from: number; to: number } = { from: 0, to: 0 };
  /** The number of records in that part, and the last of them. */
  records = 0;
  readonly last: { physicalOffset: number; storeTimestamp: number } = { physicalOffset: -1, storeTimestamp: 0 };
  /**
   * The offset of the first damaged record that was replaced. What is derived from the log is built again from there
   * on.
   */
  replacedFrom: number = Number.POSITIVE_INFINITY;
  /** The report lists these replaced bytes. */
  readonly skipped: Array<{ offset: number; bytes: number; records: number }> = [];

  constructor(input: FoundStore, plan: StartPlan) {
    this.verify = verifyOf(input.config);
    this.#input = input;
    this.#plan = plan;
    this.#durable = input.durable;
    this.#noted = new CheckedRanges(input.fs, input.root, input.checkpoint, this.verify);
    this.#planned = plannedSkip(input.fs, input.root, input.checkpoint);
    this.replacedFrom = this.#planned[0]?.start ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Checks the durable part of the log, beginning at `from`, which must be the start of a record. It skips what was
   * checked before. If a record is damaged, gantryDamagedRecord decides: the start is refused, or the record is
   * replaced.
   * @throws GantryError STORE_DAMAGED or CONFIG_VALUE, with nothing changed; IO, DISK_FULL.
   */
  async check(from: number): Promise<void> {
    const { files, repairer } = this.#input;
    const canRepair = repairer?.hasSources === true;
    if (this.#plan.onDamage === 'cut' && !canRepair) return;
    const { checked, records } = this;
    const limit = checked.to > checked.from ? checked.from : Number.POSITIVE_INFINITY;
    if (from >= limit) return;
    // The log's checksums are compared first, as they also show damage that a record's own checks miss.
    if (canRepair) await repairBlocks(repairer, files, from, limit, this.#durable?.flushed ?? Number.POSITIVE_INFINITY);
    let first = await this.#findFirst(from, limit);
    checkHasPropertyCrc(files, this.#reached, this.verify);
    while (canRepair && first !== undefined && (await repairRuns(repairer, (await this.#survey(from, first)).runs))) {
      this.records = records;
      first = await this.#findFirst(from, limit);
    }
    if (this.#plan.onDamage === 'cut') return;
    if (first !== undefined) {
      const survey = await this.#survey(from, first);
      if (this.#plan.onDamage === 'refuse') throw this.#refusal(survey);
      this.#skip(survey);
    } else writePlanned(files, this.#planned, this.#propertyCrc);
    this.#planned = [];
    const end = first === undefined ? this.#reached : Math.min(this.tornFrom, files.at(-1)!.end);
    this.checked = { from, to: limit === Number.POSITIVE_INFINITY ? end : checked.to };
  }

  /** Call this when the index has been truncated to `replacedFrom`. @throws GantryError IO. */
  endReplacing(): void {
    endSkip(this.#input.fs, this.#input.root);
  }

  /**
   * Call this after the scan of the recovery, before the log is truncated.
   * @throws GantryError STORE_DAMAGED if the scan has met damage in a part that an earlier start had found intact;
   * CONFIG_VALUE if it has ended at an intact record without the checksum that forceVerifyPropCRC asks for.
   */
  endCheck({ end, damage }: ScanResult): void {
    checkHasPropertyCrc(this.#input.files, end, this.verify);
    const isNewDamage = this.#noted.isResumed && this.#noted.behind(end) > end;
    this.#noted.remove();
    if (!isNewDamage) return;
    throw new GantryError(
      'STORE_DAMAGED',
      `the log was intact at offset ${end} when an interrupted start checked it, and is not now (${damage ?? 'it ends there'}). ` +
        'The log was not changed. The next start checks it again',
    );
  }

  /** Whether a record is known to have been synced: by Gantry's mark, or else by the checkpoint's time. */
  wasDurable({ physicalOffset, storeTimestamp }: RecordView): boolean {
    const { checkpoint } = this.#input;
    const durable = this.#durable;
    return durable === undefined ? storeTimestamp < checkpoint.physicMsgTimestamp : physicalOffset < durable.flushed;
  }

  /** Records below this offset were synced, so no power failure can have torn them. */
  get tornFrom(): number {
    return this.#durable?.flushed ?? 0;
  }

  get #propertyCrc(): boolean {
    const { enabledAppendPropCRC, forceVerifyPropCRC } = this.#input.config;
    return enabledAppendPropCRC || forceVerifyPropCRC;
  }

  /** Finds the first bad record in [from, limit) that was durable. */
  async #findFirst(from: number, limit: number): Promise<number | undefined> {
    const mark = this.#durable;
    if (mark === undefined) return await this.#findFirstByTime(from, limit);
    const to = Math.min(limit, mark.flushed);
    const intact = await this.#scanIntact(from, to, Number.POSITIVE_INFINITY);
    const isWhole = intact.fillerEnd >= to;
    // A record that is newer than the mark was written by a Java broker, which may have truncated the log first.
    if (!isWhole && intact.newest > mark.newest) {
      this.#input.logger.info(
        `another broker has written to the log below ${mark.flushed}: our own mark does not count`,
      );
      this.#durable = undefined;
      return await this.#findFirstByTime(from, limit);
    }
    this.records += intact.records;
    return isWhole || this.#isLostTail(intact.end, mark.flushed) ? undefined : intact.end;
  }

  /** Does the work of `#findFirst` without Gantry's mark. The checkpoint then gives the time of the last sync. */
  async #findFirstByTime(from: number, limit: number): Promise<number | undefined> {
    const syncTime = this.#input.checkpoint.physicMsgTimestamp;
    const intact = await this.#scanIntact(from, limit, syncTime);
    this.records += intact.records;
    if (intact.isPastTime || intact.end >= limit) return undefined;
    return this.#wasStoredBy(syncTime, intact.end, intact.newest) ? intact.end : undefined;
  }

  /**
   * Scans [from, to) until a record is bad or was stored after `lastTime`. A slow scan saves its progress, so that the
   * next start can resume there if this one is killed.
   */
  async #scanIntact(from: number, to: number, lastTime: number): Promise<IntactPart> {
    const { files, clock, logger, parser, saveEveryMs } = this.#input;
    const { last, verify } = this;
    const start = this.#resumeAt(from, to);
    const bytes = Math.min(to, files.at(-1)!.end) - start;
    const showProgress = scanProgress(clock, logger, bytes, 'what was durable is looked at');
    const found = { records: 0, newest: 0, isPastTime: false };
    let intactTo = start;
    let hasSaved = this.#noted.isResumed;
    let saveAt = clock.monotonic() + saveEveryMs;

    const visit = (_bytes: Uint8Array, record: RecordView): boolean => {
      found.isPastTime = record.storeTimestamp > lastTime;
      if (found.isPastTime) return false;
      found.records++;
      found.newest = Math.max(found.newest, record.storeTimestamp);
      intactTo = record.frameOffset;
      if (record.physicalOffset > last.physicalOffset) {
        last.physicalOffset = record.physicalOffset;
        last.storeTimestamp = record.storeTimestamp;
      }
      return true;
    };
    const progress = (scanned: number): Promise<void> | undefined => {
      if (intactTo > start && clock.monotonic() >= saveAt) {
        this.#noted.save(from, intactTo);
        hasSaved = true;
        saveAt = clock.monotonic() + saveEveryMs;
      }
      return showProgress(scanned);
    };

    const { end, fillerEnd } = await scanLog({ files, from: start, to, verify, parser, visit, progress });
    if (hasSaved && intactTo > start) this.#noted.save(from, intactTo);
    this.#reached = end;
    return { ...found, end, fillerEnd };
  }

  /**
   * Returns where the check of [from, to) begins. It skips what earlier starts have checked, if the log is still that
   * long.
   */
  #resumeAt(from: number, to: number): number {
    const at = Math.max(from, Math.min(to, this.#noted.behind(from)));
    return segmentAt(this.#input.files, at) === undefined ? from : at;
  }

  /**
   * Whether the log has lost its end: no intact record follows `offset`, and there are zeros where the synced log
   * should end. Refusing the start would protect nothing then. The rest is truncated and kept aside like any torn tail,
   * and the loss is logged.
   */
  #isLostTail(offset: number, flushed: number): boolean {
    const { files } = this.#input;
    const { verify } = this;
    for (const file of files) {
      if (file.end <= offset) continue;
      const from = Math.max(offset + 1, file.base);
      if (nextIntact(file, from, file.end, verify) < file.end) return false;
    }
    const last = segmentAt(files, flushed - 1);
    const end =
      last === undefined
        ? undefined
        : bytesAt(last, Math.max(last.base, flushed - 4), Math.min(4, flushed - last.base));
    return end === undefined || end.every((byte) => byte === 0);
  }

  /**
   * Whether the bad record at `offset`, or an intact one after it, was stored by `time`. The log is synced in order, so
   * both were durable then.
   */
  #wasStoredBy(time: number, offset: number, newest: number): boolean {
    const { files, fs, root } = this.#input;
    const { verify } = this;
    const at = files.findIndex((file) => offset < file.end);
    if (at < 0) return false;
    // Java's DLedger does not erase what it truncates, so older records may follow the newest one.
    if (this.#input.config.enableDLegerCommitLog && newest >= time) return false;
    const own = recordLike(files[at]!, offset)?.record.storeTimestamp ?? 0;
    // Several records may share the checkpoint's millisecond, and the last of them may not have been synced. If only
    // Java has written the store, they count as durable all the same. If Gantry has written it and its durable mark is
    // lost, they don't, so that a torn end can't cause the start to be refused.
    const isOurs = fs.stat(`${root}/gantry`) !== undefined;
    if (own >= newest && own > 0 && (isOurs ? own < time : own <= time)) return true;
    for (let i = at; i < files.length; i++) {
      const file = files[i]!;
      const from = i === at ? offset + 1 : file.base;
      // The unused part of a file is zeros, up to a gigabyte of them, so the search is limited.
      const found = nextIntact(file, from, Math.min(file.end, from + SEARCH_BYTES), verify);
      const behind = recordLike(file, found, verify)?.record;
      // The last records of the checkpoint's millisecond may not have been synced, so only a record from an earlier
      // millisecond proves that others were durable.
      if (behind !== undefined) return behind.storeTimestamp > 0 && behind.storeTimestamp < time;
    }
    return false;
  }

  /** Reads the whole log from `from` on, past all damaged places. */
  async #survey(from: number, damagedAt: number): Promise<DamageMap> {
    const { files, queueStores, checkpoint } = this.#input;
    const durable = this.#durable;
    const { verify } = this;
    const survey: DamageMap = {
      runs: [],
      finder: new GapFinder(queueStores.queues, from),
      times: [],
      lastBefore: -1,
      lastTime: 0,
      behind: { records: 0, bytes: 0, first: 0, last: 0 },
      isOpen: false,
    };
    const { behind } = survey;
    let newest = 0;
    const visit = (bytes: Uint8Array, record: RecordView): void => {
      survey.finder.pass(bytes, record);
      newest = record.storeTimestamp;
      if (survey.runs.length === 0) {
        survey.lastBefore = record.physicalOffset;
        survey.lastTime = newest;
        return;
      }
      behind.records++;
      behind.bytes += record.totalSize;
      behind.first ||= newest;
      behind.last = newest;
    };
    let at = from;
    const flushed = durable?.flushed ?? Number.POSITIVE_INFINITY;
    for (;;) {
      const scan = await scanLog({ files, from: at, verify, visit });
      const offset = scan.end;
      const isDurable =
        durable !== undefined
          ? scan.fillerEnd < flushed && !this.#isLostTail(offset, flushed)
          : offset === damagedAt || this.#wasStoredBy(checkpoint.physicMsgTimestamp, offset, newest);
      if (!isDurable) return survey;
      const file = segmentAt(files, offset)!;
      const reason = scan.damage ?? 'the log ends here';
      const run = damagedRun(file, offset, Math.min(flushed, file.end), verify, reason);
      survey.runs.push(run);
      survey.times.push(newest);
      at = run.end;
      const last = files.at(-1)!;
      if (durable === undefined && run.end === last.end) {
        // Nobody knows where the lost record ended, and nothing follows it.
        survey.isOpen = true;
        return survey;
      }
      if (at >= last.end) return survey;
    }
  }

  #refusal({ runs, behind }: DamageMap): GantryError {
    const { root, checkpoint, repairer } = this.#input;
    const durable = this.#durable;
    const first = runs[0]!;
    const why = repairer?.registry.open.get(keyOf({ kind: 'records', start: first.start }))?.why;
    const tried = why === undefined ? '' : `It cannot be repaired: ${why}. `;
    const changed = (repairer?.registry.repaired.log ?? 0) > 0 ? 'Other places were repaired' : 'Nothing was changed';
    const proof =
      durable !== undefined
        ? `below what was durable (offset ${durable.flushed})`
        : `stored before what was durable (${time(checkpoint.physicMsgTimestamp)})`;
    const more = runs.length > 1 ? ` (the first of ${runs.length} corrupt places)` : '';
    const what =
      behind.records === 0
        ? 'no intact record follows it'
        : `${behind.records} intact records (${behind.bytes} bytes, stored ${time(behind.first)} to ${time(behind.last)}) follow it`;
    return new GantryError(
      'STORE_DAMAGED',
      `${describeRun(first)}, ${proof}${more}; ${what}. ` +
        `${tried}${changed}. Restore the file from a copy, or set gantryDamagedRecord=skip, which puts a marked record in its place and keeps ` +
        `what follows it, or =cut, which truncates the log there, as RocketMQ does, and keeps the bytes in ${root}/gantry/cut`,
    );
  }

  #skip(survey: DamageMap): void {
    const { logger, recordEvent } = this.#input;
    const first = survey.runs[0]!;
    const shared = this.#plan.sharedBecause;
    if (shared !== undefined) {
      throw new GantryError(
        'STORE_DAMAGED',
        `${describeRun(first)}; gantryDamagedRecord=skip is ` +
          `refused, since others have the same log (${shared}) and theirs would differ: take the bytes from them, or set it to cut`,
      );
    }
    const runs = survey.runs.filter((run) => run.end > run.start);
    if (survey.isOpen && this.#durable === undefined) runs.pop();
    if (survey.isOpen) logger.warn(`nothing intact follows offset ${survey.runs.at(-1)!.start}: the log ends there`);
    if (runs.length === 0) return;
    const propertyCrc = this.#propertyCrc;
    const times = new Map(survey.runs.map((run, i) => [run, survey.times[i]!]));
    const placeholders = placeholdersFor(
      runs,
      survey.finder,
      (run) => times.get(run) || survey.behind.first,
      propertyCrc,
    );
    this.replacedFrom = Math.min(this.replacedFrom, first.start);
    const { repairer } = this.#input;
    for (const { start, end } of runs) {
      repairer?.checksums.drop(start, end);
      repairer?.registry.close((place) => place.start < end && start < place.end);
    }
    skipRuns(this.#input, runs, placeholders, propertyCrc, survey);
    for (const run of runs) {
      const inRun = placeholders.filter(
        ({ start, topic }) => start >= run.start && start < run.end && topic !== undefined,
      );
      this.skipped.push({ offset: run.start, bytes: run.end - run.start, records: inRun.length });
      const messages = inRun.map(
        ({ topic, queueId, queueOffset }) => `${topic} queue ${queueId} offset ${queueOffset}`,
      );
      logger.warn(`${describeRun(run)}; ${run.end - run.start} bytes are skipped: ${listText(messages) || 'a filler'}`);
      const text = `They were corrupt, and gantryDamagedRecord=skip gave them up: ${listText(messages)}.`;
      if (messages.length > 0) recordEvent({ kind: 'discarded', count: messages.length, text });
    }
  }
}

function describeRun({ file, start, reason }: DamagedRun): string {
  return `${file.path}: byte ${start - file.base} (offset ${start}): ${reason}`;
}

function time(ms: number): string {
  return ms > 0 && ms < 8.64e15 ? new Date(ms).toISOString() : `at ${ms}`;
}
