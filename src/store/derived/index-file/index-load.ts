// Opens the index folder. After a clean stop, a file is trusted if its header matches its first and last unit. After a
// crash, files not known to be durable are scanned and truncated to their valid units. The log is then indexed again from
// `durableOffset`.
//
// RocketMQ, by contrast, deletes the newest file after a crash and indexes only the recovered tail, which loses older
// keys.

import { type FailStop, GantryError, NO_FAIL_STOP, silentLogger } from '../../../common/index.ts';
import { type DiskDependencies, type Done, type FileHandle, withFile } from '../../../io/index.ts';
import type { RangeReader } from '../../log/segment/index.ts';
import { indexChecksum } from './index-checksum.ts';
import { IndexFile } from './index-file.ts';
import type { IndexHeader, IndexLayout } from './index-format.ts';
import {
  headerFault,
  loadSlots,
  popUnits,
  readHeader,
  removeNewestFirst,
  repairFile,
  type StoreTimeOf,
  scanUnits,
  truncateFile,
  UnitBlocks,
  type UnitScan,
} from './index-scan.ts';
import type { ScannedAhead } from './scan-ahead.ts';

export interface IndexOptions extends DiskDependencies {
  /** Look-ups read through this. Without it, they have no share in the disk's budget. */
  ranges?: RangeReader;
  readonly failStop: FailStop;
  /** The index folder, which need not exist. */
  path: string;
  layout: IndexLayout;
  /** False when `abort` was there. */
  lastExitClean: boolean;
  /**
   * The value from the checkpoint. The first file that ends at this store time is durable, and so are those before it.
   */
  indexMsgTimestamp: number;
  /** No record starts at or beyond this physical offset, as far as is known before recovery; default no limit. */
  maxPhysicalOffset?: number;
  /** The saved progress of the last flush. It is used only if the files have not changed since. */
  progress?: IndexProgress | undefined;
  /** A thread's scan result for the first file to scan (scanAhead). */
  scanned?: ScannedAhead | undefined;
  /** Looks up the store times of records, to repair headers that are outdated after a crash. */
  storeTimeOf?: StoreTimeOf;
  /** Called in file order when a full file is durable, with its last store time (checkpoint.indexMsgTimestamp). */
  onSealed?: (endTimestamp: number) => void;
  /**
   * Called before a full file that counts as durable is changed, with the end time of the last unchanged file, or 0.
   * Call `done` when the checkpoint holds that time durably; during the opening, call it synchronously.
   */
  onUnsealed?: (endTimestamp: number, done: Done) => void;
}

/** The durable offset of an index, and its contents at that time. */
export interface IndexProgress {
  /** Every record that starts below this had its keys in the files. */
  durableOffset: number;
  /** The name and unit count of the newest file that had any; an empty name and 0 if none had. */
  file: string;
  units: number;
  /** This is that file's checksum (indexChecksum), after a clean stop. */
  crc?: number;
  /** Gantry 0.11.0 and earlier did not look for keys that RocketMQ had dropped (index-gaps.ts). */
  hasNoGaps?: true;
}

/** What opening found. */
export interface LoadedIndex {
  /** The oldest file comes first. */
  files: IndexFile[];
  /** Every record that starts below this has its keys in the files. */
  durableOffset: number;
}

/**
 * Opens the folder. It repairs the files after an unclean stop, or if the newest one fails its checksum.
 * @throws GantryError STORE_FILE_SIZE when a file's length contradicts the settings, IO.
 */
export function loadIndex(options: IndexOptions): LoadedIndex {
  const { files, faults } = readHeaders(options);
  const { indexMsgTimestamp: stated } = options;
  // If no full file ends at the checkpoint's time, that time is reset. Otherwise a file that is built again could end
  // at exactly that time, and would count as durable before it is synced.
  if (stated > 0 && !files.some((file) => file.isFull && file.header.endTimestamp === stated)) {
    options.onUnsealed?.(0, rethrow);
  }
  return options.lastExitClean ? trust(options, files, faults) : verify(options, files, faults);
}

/** Returns the files, oldest first, and the fault in each header, if any. */
function readHeaders(options: IndexOptions): { files: IndexFile[]; faults: Array<string | undefined> } {
  const { fs, path, layout } = options;
  const files: IndexFile[] = [];
  const faults: Array<string | undefined> = [];
  for (const name of fileNames(options)) {
    const [header, fault] = withFile(fs, `${path}/${name}`, 'read', (file) => {
      const header = readHeader(file);
      checkSize(file, options, header);
      return [header, headerFault(file, layout, header)] as const;
    });
    files.push(new IndexFile(path, name, layout, header));
    faults.push(fault);
  }
  return { files, faults };
}

/**
 * Returns the first file to scan after a crash, and the number of units in its header. Returns undefined if there is
 * none.
 */
export function firstDoubtful(
  options: IndexOptions,
): { path: string; units: number; minOffset: number; maxOffset: number; isReal: boolean } | undefined {
  const { files, faults } = readHeaders({ ...options, logger: silentLogger, failStop: NO_FAIL_STOP });
  const at = durableFiles(files, faults, options.indexMsgTimestamp);
  const file = files[at];
  if (file === undefined) return undefined;
  return {
    path: file.path,
    units: file.header.unitCount,
    minOffset: files[at - 1]?.header.endPhyOffset ?? 0,
    maxOffset: maxOffset(options),
    isReal: withFile(options.fs, file.path, 'read', ({ fd }) => fd >= 0),
  };
}

/** Returns the saved progress if the files have not changed since. */
function validProgress({ progress }: IndexOptions, files: readonly IndexFile[]): IndexProgress | undefined {
  const last = files.findLast((file) => file.header.unitCount > 0);
  const stands = progress?.file === (last?.name ?? '') && progress.units === (last?.header.unitCount ?? 0);
  return stands && !last?.damaged ? progress : undefined;
}

/** Returns the names of index files, oldest first. Other entries of the folder are logged once and left alone. */
function fileNames(options: IndexOptions): string[] {
  const { fs, path, logger } = options;
  const foreign: string[] = [];
  const names: string[] = [];
  for (const name of fs.list(path)) {
    if (/^\d{17}$/.test(name) && fs.stat(`${path}/${name}`)?.isDirectory === false) names.push(name);
    else foreign.push(name);
  }
  if (foreign.length > 0) logger.warn(`${path}: not index files, left alone: ${foreign.sort().join(', ')}`);
  return names.sort();
}

/**
 * A file may be shorter than configured: it grows when written. It must not be longer. After a clean stop its units
 * must be where the settings say. After a crash misplaced units look like lost ones, and are rebuilt.
 */
function checkSize(file: FileHandle, options: IndexOptions, header: IndexHeader): void {
  const { layout } = options;
  const size = file.size();
  if (size === layout.fileBytes) return;
  if (size < layout.fileBytes) {
    if (header.indexCount <= 1 || !options.lastExitClean) return;
    if (new UnitBlocks(file, layout, 1).phyOffset(1) === header.beginPhyOffset) return;
  }
  throw new GantryError(
    'STORE_FILE_SIZE',
    `${file.path} is ${size} bytes long; maxHashSlotNum ${layout.slots} and maxIndexNum ${layout.units} make ${layout.fileBytes}. ` +
      `Set them as the store was written, or remove ${options.path}, which is then built again`,
  );
}

function trust(options: IndexOptions, files: IndexFile[], faults: Array<string | undefined>): LoadedIndex {
  let durableOffset = 0;
  dropRotten(options, files);
  files.forEach((file, i) => {
    const fault = faults[i];
    if (fault !== undefined) {
      options.logger.warn(
        `index file ${file.path} is corrupt (${fault}): lookups use what is readable, new keys go to another file`,
      );
      guessHeader(options, file);
      // The last valid message may lack some of its keys.
      durableOffset = Math.max(durableOffset, file.header.endPhyOffset);
    } else if (file.header.unitCount > 0) {
      durableOffset = Math.max(durableOffset, file.header.endPhyOffset + 1);
    }
  });
  return { files, durableOffset: Math.max(durableOffset, validProgress(options, files)?.durableOffset ?? 0) };
}

/** Removes the newest file if its checksum has changed since the stop. Its keys are then indexed again. */
function dropRotten(options: IndexOptions, files: IndexFile[]): void {
  const { fs, path, layout, progress, logger } = options;
  const at = files.findIndex(({ name }) => name === progress?.file);
  const file = files[at];
  if (file === undefined || progress?.crc === undefined) return;
  // Another broker has added keys since. That changed slots and header, so the checksum no longer applies.
  if (file.header.unitCount > progress.units) return;
  if (indexChecksum(fs, file.path, layout, progress.units) === progress.crc) return;
  logger.warn(
    `index file ${file.path} is not what it was when the store was closed: its keys are put in again from the log`,
  );
  options.onUnsealed?.(files[at - 1]?.header.endTimestamp ?? 0, rethrow);
  removeNewestFirst(fs, path, files.splice(at));
}

/** Replaces implausible header fields of a damaged file with values from its units. The file is not changed. */
function guessHeader(options: IndexOptions, file: IndexFile): void {
  file.damaged = true;
  const scan = withFile(options.fs, file.path, 'read', (handle) =>
    scanUnits(handle, file.layout, 0, maxOffset(options)),
  );
  // If the first record has expired, its time is derived from the last one's. The result is up to 999 ms too late.
  const last = options.storeTimeOf?.(scan.lastOffset);
  adoptScan(file.header, scan, (offset) => options.storeTimeOf?.(offset) ?? (last && last - scan.lastTimeDiff * 1000));
}

function verify(options: IndexOptions, files: IndexFile[], faults: Array<string | undefined>): LoadedIndex {
  const { fs, layout, logger, storeTimeOf } = options;
  const notes: string[] = [];
  const durable = durableFiles(files, faults, options.indexMsgTimestamp);
  let at = durable;
  let lastOffset = at === 0 ? 0 : files[at - 1]!.header.endPhyOffset;

  // Keep files as long as they are intact. The first one that is not becomes the last file.
  for (; at < files.length; at++) {
    const file = files[at]!;
    const stated = file.header.unitCount;
    const ahead = options.scanned;
    const scan =
      ahead?.path === file.path && ahead.minOffset === lastOffset
        ? ahead.scan
        : withFile(fs, file.path, 'read', (handle) => scanUnits(handle, layout, lastOffset, maxOffset(options)));
    const full = scan.units === layout.units - 1;
    if (!adoptScan(file.header, scan, storeTimeOf)) {
      scan.units = 0;
      scan.reason = 'the time that its units count from is not known';
    }
    if (scan.units < stated) {
      notes.push(`${file.name} keeps ${scan.units} of ${stated} units (${scan.reason || 'no more are there'})`);
    }
    const goesOn = full && scan.units > 0 && at + 1 < files.length;
    if (!goesOn) {
      file.slots = scan.slots;
      break;
    }
    repairFile(fs, file.path, layout, file.header, scan.slots);
    lastOffset = scan.lastOffset;
  }
  const doubtful = files.splice(at + 1);
  for (const file of doubtful) notes.push(`${file.name} is dropped, it comes after a gap`);

  const loaded: LoadedIndex = { files, durableOffset: 0 };
  settleEnd(options, loaded, durable, doubtful);
  if (notes.length > 0) {
    const from = `keys from physical offset ${loaded.durableOffset} on are put in again`;
    logger.warn(`index after an unclean stop: ${notes.join('; ')}; ${from}`);
  }
  return loaded;
}

/**
 * Returns how many of the oldest files are durable: up to the first that ends at the checkpoint's time. A later file
 * may end in the same millisecond without being synced. RocketMQ trusts such a file too; Gantry does not.
 */
function durableFiles(files: readonly IndexFile[], faults: readonly unknown[], indexMsgTimestamp: number): number {
  const named = files.findIndex((file) => file.isFull && file.header.endTimestamp === indexMsgTimestamp);
  const doubtful = files.findIndex((file, i) => i > named || faults[i] !== undefined || !file.isFull);
  return doubtful < 0 ? files.length : doubtful;
}

/**
 * Removes the `doubtful` files, and sets `loaded.durableOffset`, from which the log is indexed again. Unless the saved
 * progress still fits the files, it also drops the units of the last message. They may be incomplete, and may start in
 * the previous file.
 */
function settleEnd(options: IndexOptions, loaded: LoadedIndex, durable: number, doubtful: IndexFile[]): void {
  const { fs, path, layout, storeTimeOf } = options;
  const { files } = loaded;
  removeNewestFirst(fs, path, doubtful);
  const progress = doubtful.length === 0 ? validProgress(options, files) : undefined;
  if (progress !== undefined) {
    loaded.durableOffset = progress.durableOffset;
    while (files.at(-1)?.header.unitCount === 0) removeNewestFirst(fs, path, files.splice(-1));
    const last = files.at(-1);
    if (last === undefined || last.isFull) return;
    last.slots ??= withFile(fs, last.path, 'read', (file) => loadSlots(file, layout, last.header.indexCount));
    return truncateFile(fs, last.path, layout, last.header);
  }
  let message = -1;
  let sealed = durable;
  for (let last = files.at(-1); last !== undefined; last = files.at(-1)) {
    const { header } = last;
    if (header.unitCount > 0) {
      if (message < 0) message = header.endPhyOffset;
      else if (header.endPhyOffset < message) break;
      if (files.length <= sealed) {
        sealed = files.length - 1;
        options.onUnsealed?.(files[sealed - 1]?.header.endTimestamp ?? 0, rethrow);
      }
      const slots = last.slots ?? withFile(fs, last.path, 'read', (file) => loadSlots(file, layout, header.indexCount));
      const from = message;
      withFile(fs, last.path, 'read', (file) =>
        popUnits(file, layout, slots, header, (offset) => offset >= from, storeTimeOf),
      );
      if (header.unitCount > 0) {
        last.slots = slots;
        truncateFile(fs, last.path, layout, header);
        break;
      }
    }
    files.pop();
    removeNewestFirst(fs, path, [last]);
  }
  loaded.durableOffset = files.length > 0 ? message : 0;
}

function rethrow(error: GantryError | undefined): void {
  if (error !== undefined) throw error;
}

/**
 * Updates a header from a scan. Returns false if the begin time is unknown, which makes the units useless.
 */
function adoptScan(header: IndexHeader, scan: UnitScan, storeTimeOf: StoreTimeOf | undefined): boolean {
  const usable = scan.units > 0 && adoptTimes(header, scan, storeTimeOf);
  if (!usable) {
    header.beginTimestamp = header.endTimestamp = header.beginPhyOffset = header.endPhyOffset = 0;
    header.hashSlotCount = 0;
    header.indexCount = 1;
    return scan.units === 0;
  }
  header.beginPhyOffset = scan.firstOffset;
  header.endPhyOffset = scan.lastOffset;
  header.hashSlotCount = scan.usedSlots;
  header.indexCount = scan.units + 1;
  return true;
}

function adoptTimes(header: IndexHeader, scan: UnitScan, storeTimeOf: StoreTimeOf | undefined): boolean {
  if (header.beginPhyOffset !== scan.firstOffset || !isTime(header.beginTimestamp)) {
    const begin = storeTimeOf?.(scan.firstOffset);
    if (begin === undefined) return false;
    header.beginTimestamp = begin;
  }
  if (header.endPhyOffset !== scan.lastOffset || !isTime(header.endTimestamp)) {
    const latest = scan.units === 1 ? 0 : scan.lastTimeDiff * 1000 + 999;
    header.endTimestamp = storeTimeOf?.(scan.lastOffset) ?? header.beginTimestamp + latest;
  }
  return true;
}

function isTime(value: number): boolean {
  return Number.isSafeInteger(value) && value > 0;
}

function maxOffset(options: IndexOptions): number {
  return options.maxPhysicalOffset ?? Number.MAX_SAFE_INTEGER;
}
