// The CommitLog and each ConsumeQueue are a folder of equally long files that together form one range of bytes.
// RocketMQ calls this MappedFileQueue. The files of the CommitLog may be spread over several folders.
//
//   00000000000000000000   00000000000000065536   00000000000000131072
//   |------ size --------| |------ size --------| |------ size --------|
//   file name = offset of its first byte in the whole space, 20 digits; adjacent files differ by exactly `size`
//
// `files` is always sorted and contiguous. Files are opened when first used and closed by whoever owns the directory.

import { assert, endOfData, GantryError, type Logger, promised } from '../../../common/index.ts';
import type { FileHandle, FileSystem } from '../../../io/index.ts';

/** The log is checksummed, and loaded for dense readers, in blocks of this length. They count from a file's start. */
export const BLOCK_BYTES: number = 64 * 1024;

/** An object, such as a queue, that knows the folder of its files. The files then need no copy of that path. */
export interface InFolder {
  readonly folder: string;
}

/** One file of the CommitLog or of a queue. */
export class SegmentFile {
  /** The offset of the file's first byte in the whole range. */
  readonly base: number;
  readonly size: number;
  /** False while the file is being created off the event loop. Nothing may be written until then. */
  ready: boolean;
  /** Called when the last pin is gone. */
  onFree: (() => void) | undefined;
  #handle: FileHandle | undefined;
  #pins = 0;
  #closeWhenFree = false;
  readonly #fs: FileSystem;
  #folder: string | InFolder;

  constructor(fs: FileSystem, folder: string | InFolder, base: number, size: number, ready: boolean) {
    this.#fs = fs;
    this.#folder = folder;
    this.base = base;
    this.size = size;
    this.ready = ready;
  }

  get folder(): string {
    return typeof this.#folder === 'string' ? this.#folder : this.#folder.folder;
  }

  /** The path is built on demand, because with very many files the strings would take most of their memory. */
  get path(): string {
    return `${this.folder}/${segmentName(this.base)}`;
  }

  get end(): number {
    return this.base + this.size;
  }

  /** Assigns another folder to a file that has not been created yet. */
  placeIn(folder: string): void {
    assert(!this.ready, 'a file that exists gets another folder');
    this.#folder = folder;
  }

  /** Takes over a handle that is already open. */
  adopt(handle: FileHandle): void {
    assert(this.#handle === undefined, 'a file is opened twice');
    this.#handle = handle;
  }

  /** Returns the open file, and opens it at the first use. With `staysOpen`, a pending close is cancelled. */
  handle(staysOpen = true): FileHandle {
    assert(this.ready, 'a segment file is used before it exists');
    if (staysOpen) this.#closeWhenFree = false;
    this.#handle ??= this.#fs.open(this.path, 'write');
    return this.#handle;
  }

  /** The handle, if the file is open. */
  get openHandle(): FileHandle | undefined {
    return this.#handle;
  }

  /** Keeps the handle open during a read or sync: a closed descriptor's number can be reused. */
  pin(): void {
    this.#pins++;
  }

  unpin(): void {
    this.#pins--;
    if (this.#pins > 0) return;
    if (this.#closeWhenFree) this.close();
    this.onFree?.();
  }

  /** Runs a read or sync with the file pinned. @throws GantryError IO at once, if it can't be opened. */
  pinned<T = void>(start: (handle: FileHandle, done: (error?: Error, value?: T) => void) => void): Promise<T> {
    const handle = this.handle();
    this.pin();
    return promised<T>((done) => start(handle, done)).finally(() => this.unpin());
  }

  /** Tells whether a read or a sync of the file is under way. */
  get isPinned(): boolean {
    return this.#pins > 0;
  }

  /** Closes the handle, now or when nothing uses it any more; `handle` opens it again. */
  close(): void {
    this.#closeWhenFree = this.#pins > 0;
    if (this.#closeWhenFree) return;
    this.#handle?.close();
    this.#handle = undefined;
  }
}

/** Returns the error for a file that was truncated while in use. */
export function shortRead(file: SegmentFile, position: number, wanted: number, got: number): GantryError {
  return new GantryError(
    'IO',
    `${file.path} ends at byte ${position + got}, ${position + wanted} are expected: it was truncated`,
  );
}

/** Returns the offset as 20 digits. RocketMQ calls this UtilAll#offset2FileName. */
export function segmentName(base: number): string {
  return String(base).padStart(20, '0');
}

const SEGMENT_NAME = /^\d{20}$/;

/** Returns the names in a folder that are offsets, unsorted. */
export function segmentNames(fs: FileSystem, folder: string): string[] {
  return fs.list(folder).filter((name) => SEGMENT_NAME.test(name));
}

/** Returns the first offsets of a folder's segment files, in ascending order. */
export function basesIn(fs: FileSystem, folder: string): number[] {
  return segmentNames(fs, folder).sort().map(Number);
}

/** Describes the files that `loadSegments` loads. */
export interface SegmentFolder {
  fs: FileSystem;
  /** The files of all these folders together form one range. */
  paths: readonly string[];
  /** Each file has this many bytes. */
  size: number;
  /** Names the setting that `size` comes from, for the error message. */
  setting: string;
  /**
   * True if the files can be rebuilt from the log. Files after a gap or an unfinished file are then removed
   * instead of causing an error.
   */
  checkpointer: boolean;
  /**
   * For derived files: tells whether a file with this unexpected length is damaged. If not, the setting was changed.
   */
  isDamage?: (length: number) => boolean;
  logger: Logger;
}

/**
 * Lists the files, oldest first. Removes an empty last file, left by a kill between creating and sizing it.
 * Foreign files are logged once. Nothing else is changed.
 * @throws GantryError STORE_FILE_SIZE for a file of another length, STORE_DAMAGED for a gap between files, or for a
 * file that exists in two folders.
 */
export function loadSegments(folder: SegmentFolder): SegmentFile[] {
  const { fs, size, logger } = folder;
  const folderOf = findSegments(folder);
  const ours = [...folderOf.keys()].sort();
  const removeFrom = (index: number): void => {
    for (const name of ours.slice(index)) fs.remove(`${folderOf.get(name)}/${name}`);
  };
  const files: SegmentFile[] = [];
  for (const [index, name] of ours.entries()) {
    const path = folderOf.get(name)!;
    const full = `${path}/${name}`;
    const length = fs.stat(full)?.size ?? 0;
    const previous = files.at(-1);
    const gap = previous !== undefined && previous.end !== Number(name);
    if (length === 0 && (index === ours.length - 1 || folder.checkpointer)) {
      logger.warn(`${full} has length 0 (the last run ended while it was being created); it is removed`);
      removeFrom(index);
      break;
    }
    if (gap && folder.checkpointer) {
      logger.warn(`${path}: ${segmentName(previous.end)} is missing; what follows it is built again from the log`);
      removeFrom(index);
      break;
    }
    if (length !== size && folder.isDamage?.(length)) {
      logger.warn(`${full} has ${length} bytes instead of ${size}: it and what follows is built again from the log`);
      removeFrom(index);
      break;
    }
    if (length !== size) {
      throw new GantryError(
        'STORE_FILE_SIZE',
        `${full} has ${length} bytes, but ${folder.setting} = ${size}; set ${folder.setting} to the length that the store was written with`,
      );
    }
    const file = new SegmentFile(fs, path, Number(name), size, true);
    if (gap && index === ours.length - 1 && isBlank(file)) {
      logger.warn(`${full} has nothing in it (it was made ahead, and the log was truncated meanwhile); it is removed`);
      fs.remove(full);
      break;
    }
    if (gap) {
      throw new GantryError(
        'STORE_DAMAGED',
        `${folder.paths.join(',')} has no file for the bytes ${previous.end} to ${file.base}: ${segmentName(previous.end)} is missing`,
      );
    }
    files.push(file);
  }
  return files;
}

/** Returns the folder of each file by its name. @throws GantryError STORE_DAMAGED if two folders have the same file. */
function findSegments({ fs, paths, size, logger }: SegmentFolder): Map<string, string> {
  const folderOf = new Map<string, string>();
  for (const path of paths) {
    for (const name of fs.list(path).sort()) {
      const other = folderOf.get(name);
      if (other !== undefined) {
        throw twoFiles([other, path].map((one) => new SegmentFile(fs, one, Number(name), size, true)));
      }
      if (SEGMENT_NAME.test(name)) {
        folderOf.set(name, path);
      } else if (fs.stat(`${path}/${name}`)?.isDirectory === false) {
        logger.warn(`${path}/${name} is not a store file; it is left alone`);
      }
    }
  }
  return folderOf;
}

/**
 * Returns the error for a file that exists in two folders. RocketMQ can leave an empty duplicate: it makes a file ahead
 * on one disk, and then again on another when the first fills up.
 */
function twoFiles(files: readonly SegmentFile[]): GantryError {
  const blank = files.find(isBlank);
  const remedy = blank ? `${blank.path} begins with no record: move it away` : 'compare them, and move one away';
  return new GantryError(
    'STORE_DAMAGED',
    `${files.map(({ path }) => path).join(' and ')} are the same part of the log; ${remedy}`,
  );
}

/**
 * Returns the file that holds an offset, or undefined if none does. The files are contiguous, so this is index
 * arithmetic.
 */
export function segmentAt(files: readonly SegmentFile[], offset: number): SegmentFile | undefined {
  const first = files[0];
  if (first === undefined || offset < first.base) return undefined;
  return files[Math.floor((offset - first.base) / first.size)];
}

const ZEROS = new Uint8Array(1024 * 1024);

/** Overwrites a range with zeros. */
export function zeroBytes(handle: FileHandle, position: number, length: number): void {
  for (let done = 0; done < length; done += ZEROS.length) {
    handle.writeSync(ZEROS, 0, Math.min(ZEROS.length, length - done), position + done);
  }
}

/**
 * A truncation looks for the last byte that it must erase, and stops after this many zeros in a row. Even a torn write
 * leaves no gap that long.
 */
const ZERO_RUN_BYTES = 4 * 1024 * 1024;

/**
 * Durably erases everything from `offset` on: removes later files, and zeroes the rest of this one. The file never
 * changes its length, because brokers refuse to start on a short file. With `keepsFirst`, the last remaining file is
 * kept even if it becomes empty, because its name records where the data begins.
 */
export function truncateSegments(
  fs: FileSystem,
  files: SegmentFile[],
  offset: number,
  keepsFirst: boolean = offset > 0,
): void {
  const last = removeSegmentsFrom(fs, files, offset, keepsFirst);
  if (last !== undefined && zeroTail(last, offset - last.base)) last.handle().syncSync();
}

/** Does the part of `truncateSegments` that removes files. Returns the file whose rest must be zeroed, if there is one. */
export function removeSegmentsFrom(
  fs: FileSystem,
  files: SegmentFile[],
  offset: number,
  keepsFirst: boolean,
): SegmentFile | undefined {
  while (files.length > 0 && files.at(-1)!.base >= offset) {
    if (files.length === 1 && keepsFirst && files[0]!.base === offset) break;
    const file = files.pop()!;
    file.close();
    fs.remove(file.path);
    // Sync each removal, newest first. Otherwise a power failure could restore any of the files and leave a gap.
    fs.syncDirectory(file.folder);
  }
  const last = files.at(-1);
  return last !== undefined && offset < last.end ? last : undefined;
}

/** Tells whether a file begins with zeros, where a first record would have its length. It closes the file. */
export function isBlank(file: SegmentFile): boolean {
  const head = new Uint8Array(8);
  file.handle().readSync(head, 0, head.length, 0);
  file.close();
  return head.every((byte) => byte === 0);
}

/**
 * Zeroes a file from `position` on, without a sync. After `maxZeros` zeros in a row, the rest counts as unwritten.
 * Returns false if there was nothing to zero.
 */
export function zeroTail(file: SegmentFile, position: number, maxZeros: number = ZERO_RUN_BYTES): boolean {
  const end = endOfBytes(file, position, maxZeros);
  zeroBytes(file.handle(), position, end - position);
  return end > position;
}

/**
 * Returns the position after the last byte from `position` on that is not 0. It stops after `maxZeros` zeros in a row.
 */
export function endOfBytes(file: SegmentFile, position: number, maxZeros: number = ZERO_RUN_BYTES): number {
  const handle = file.handle();
  const step = new Uint8Array(Math.min(ZEROS.length, maxZeros, file.size - position));
  let end = position;
  for (let at = position; at < file.size && at - end < maxZeros; at += step.length) {
    const last = endOfData(step, handle.readSync(step, 0, Math.min(step.length, file.size - at), at));
    if (last > 0) end = at + last;
  }
  return end;
}
