// Shows the files of a CommitLog as one range of bytes, whatever state they are in. Bytes that are in no file are read
// as zeros. A renamed file is read at the place that its records name.

import { peekI64, viewOf } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { ENTRY_HEAD_BYTES, MAGIC_V1, MAGIC_V2, PHYSICAL_OFFSET_AT } from '../../message/index.ts';
import {
  type FolderList,
  type FolderSettings,
  folderListOf,
  folderToWrite,
  readFolderNote,
  segmentName,
  surveyFolders,
} from '../../store/index.ts';
import type { Fault } from './fault.ts';
import { commonSize, readAt, SEGMENT_NAME } from './file-bytes.ts';
import { KeptFolder } from './kept-cursor.ts';

export interface LogFile {
  readonly path: string;
  readonly base: number;
  readonly size: number;
  /** False for a file that begins with zeros, like one that a broker has made in advance. */
  readonly isUsed: boolean;
}

export interface LogOptions {
  /** The log's location, in the format of storePathCommitLog. By default it is found from the store's files. */
  commitLog?: string | undefined;
  /** Names all folders of the log, in place of `commitLog`. */
  folders?: FolderList | undefined;
  /** The default is what the files suggest. */
  mappedFileSizeCommitLog?: number | undefined;
}

export class LogFiles {
  /** The first of the folders that get new files. */
  readonly folder: string;
  readonly folders: FolderList;
  /** The files are in the order of the log. */
  readonly files: readonly LogFile[];
  /** Has the records that were still needed when the files before `start` were removed. */
  readonly kept: KeptFolder;
  readonly fileBytes: number;
  /** The number of bytes before each record of `folder`. */
  readonly headBytes: number;
  /** The files in the folder that are not part of the log. */
  readonly foreign: string[] = [];
  /** These faults name files that are missing, renamed or of a wrong length. */
  readonly faults: Fault[] = [];
  /** Those faults that need a decision of the operator: a folder is missing, or two folders have the same file. */
  readonly folderFaults: Fault[] = [];
  /** Warnings about folders that have no files, when there is no evidence that they should have any. */
  readonly warnings: readonly string[];
  /** The records that look intact but are known to be damaged, with the reason. */
  readonly rejected: Map<number, string> = new Map();
  /**
   * The log is known to have reached this offset. Before this offset, the search for more records continues through any
   * number of zeros.
   */
  knownEnd = 0;
  /** A store that was switched to DLedger has its log below this offset in `folders.older`. */
  readonly folderStart: number;
  readonly #fs: FileSystem;
  readonly #byBase = new Map<number, LogFile>();

  constructor(fs: FileSystem, root: string, options: LogOptions = {}) {
    this.#fs = fs;
    this.folders = options.folders ?? findFolders(fs, root, { storePathCommitLog: options.commitLog });
    const { writable, readOnly, older: olderFolders } = this.folders;
    this.folder = writable[0]!;
    this.headBytes = olderFolders.length > 0 ? ENTRY_HEAD_BYTES : 0;
    const filesIn = (folders: readonly string[], headBytes: number): LogFile[] =>
      folders
        .flatMap((folder) => fs.list(folder).map((name) => this.#identify(folder, name, headBytes)))
        .sort((a, b) => Number(nameOf(a) > nameOf(b)) - Number(nameOf(a) < nameOf(b)));
    const own = filesIn([...writable, ...readOnly], this.headBytes);
    this.folderStart = this.headBytes === 0 ? 0 : (own.find(({ base }) => base >= 0)?.base ?? Number.POSITIVE_INFINITY);
    const older = this.folderStart === 0 ? [] : filesIn(olderFolders, 0);
    const found = [...older.filter(({ base }) => base < this.folderStart), ...own];
    this.fileBytes = options.mappedFileSizeCommitLog ?? fileBytesOf(found.filter(({ base }) => base >= 0));
    const isRenamed = (file: LogFile): number => Number(nameOf(file) !== segmentName(file.base));
    for (const file of found.sort((a, b) => isRenamed(a) - isRenamed(b) || Number(b.isUsed) - Number(a.isUsed))) {
      const fits = file.base >= 0 && file.base % this.fileBytes === 0 && !this.#byBase.has(file.base);
      // A copy of an expired file must not become the log's beginning.
      const isNear = [-1, 1].some((step) => this.#byBase.has(file.base + step * this.fileBytes));
      if (fits && (!isRenamed(file) || isNear || this.#byBase.size === 0)) this.#byBase.set(file.base, file);
      else this.#setApart(file, !isRenamed(file));
    }
    const files = [...this.#byBase.values()].sort((a, b) => a.base - b.base);
    // If the newest file is empty, it was still being created, so ignore it.
    if (files.at(-1)?.size === 0) files.pop();
    this.files = files;
    this.kept = new KeptFolder(fs, root, this.start);
    const { missing, warnings } = surveyFolders(fs, root, this.folders, this.fileBytes);
    this.warnings = warnings;
    // Duplicate files may be only a result of the wrong folder, so they are not reported.
    if (missing) {
      this.folderFaults.splice(0, this.folderFaults.length, {
        of: 'log',
        file: missing.folder,
        byte: 0,
        reason: `it ${missing.reason}`,
      });
    }
    this.faults.unshift(...this.folderFaults);
    this.#checkFiles();
  }

  get start(): number {
    return this.files[0]?.base ?? 0;
  }

  /** No record lies before this physical offset, not even in a kept file. */
  get first(): number {
    return this.kept.files[0]?.start ?? this.start;
  }

  /** Returns the end of the last file that is in use. */
  get limit(): number {
    return (this.files.findLast((file) => file.isUsed)?.base ?? this.start) + this.fileBytes;
  }

  headBytesAt(offset: number): number {
    return offset < this.folderStart ? 0 : this.headBytes;
  }

  baseOf(offset: number): number {
    return offset - (offset % this.fileBytes);
  }

  /** Returns the path that the file with this offset should have. */
  pathOf(offset: number): string {
    const base = this.baseOf(offset);
    const { writable, readOnly, older } = this.folders;
    const isOlder = offset < this.folderStart;
    // An existing file stays in its current folder.
    const present = this.#byBase.get(base)?.path.replace(/\/[^/]*$/, '');
    const folder = (isOlder ? older : [...writable, ...readOnly]).find((one) => one === present);
    return `${folder ?? folderToWrite(isOlder ? older : writable, base, this.fileBytes)}/${segmentName(base)}`;
  }

  faultAt(offset: number, reason: string): Fault {
    const file = this.#byBase.get(this.baseOf(offset))?.path ?? this.pathOf(offset);
    return { of: 'log', file, byte: offset % this.fileBytes, reason };
  }

  /** Fills `target` from one file. */
  read<T extends Uint8Array>(offset: number, target: T): T {
    const file = this.#byBase.get(this.baseOf(offset));
    return file === undefined ? target.fill(0) : readAt(this.#fs, file.path, offset - file.base, target);
  }

  #identify(folder: string, name: string, headBytes: number): LogFile {
    const path = `${folder}/${name}`;
    const { size = 0, isDirectory = false } = this.#fs.stat(path) ?? {};
    const head = (at: number): DataView =>
      viewOf(readAt(this.#fs, path, at + headBytes, new Uint8Array(PHYSICAL_OFFSET_AT + 8)));
    if (isDirectory) return { path, base: -1, size, isUsed: false };
    const first = head(0);
    let base = SEGMENT_NAME.test(name) ? Number(name) : -1;
    const named = peekI64(first, PHYSICAL_OFFSET_AT) - headBytes;
    const next = first.getInt32(0) + headBytes;
    if (named !== base && next > 0 && [MAGIC_V1, MAGIC_V2].includes(first.getInt32(4))) {
      // A single record may be damaged, so it takes two records that agree on their position to overrule the file's
      // name.
      if (base < 0 || peekI64(head(next), PHYSICAL_OFFSET_AT) === named + next + headBytes) base = named;
    }
    return { path, base: Number.isSafeInteger(base) ? base : -1, size, isUsed: peekI64(first, 0) !== 0 };
  }

  /**
   * Notes a file that is not part of the log. If two folders have a file of the same name, an operator must choose
   * between them, unless this one holds no record.
   */
  #setApart({ path, base, isUsed }: LogFile, hasItsName: boolean): void {
    this.foreign.push(path);
    const other = hasItsName ? this.#byBase.get(base)?.path : undefined;
    if (other === undefined) return;
    const remedy = isUsed ? 'compare them, and move one away' : 'this one begins with no record';
    const reason = `it is the same part of the log as ${other}; ${remedy}`;
    (isUsed ? this.folderFaults : this.faults).push({ of: 'log', file: path, byte: 0, reason });
  }

  #checkFiles(): void {
    let expected = this.start;
    for (const { path, base, size } of this.files) {
      const fault = (reason: string): unknown => this.faults.push(this.faultAt(base, reason));
      if (base !== expected) fault(`the file of the bytes from ${expected} on is missing before it`);
      if (path !== this.pathOf(base)) fault(`by its records, its name must be ${segmentName(base)}`);
      if (size !== this.fileBytes) fault(`it has ${size} bytes, not ${this.fileBytes}`);
      expected = base + this.fileBytes;
    }
  }
}

/**
 * Returns the folders that the settings name. If no such setting is given, not even as null, the folders are those that
 * the last broker has noted, unless this store is a copy.
 */
export function findFolders(fs: FileSystem, root: string, settings: FolderSettings): FolderList {
  const { storePathCommitLog: plain, storePathDLedgerCommitLog: entries, readOnlyCommitLogStorePaths } = settings;
  const isStated = [plain, entries, readOnlyCommitLogStorePaths].some((value) => value !== undefined);
  const note = isStated ? undefined : readFolderNote(fs, root);
  const identityOf = (path: string): string => `${fs.stat(path)?.device} ${fs.stat(path)?.id}`;
  if (note !== undefined && identityOf(note.root) === identityOf(root)) {
    return { writable: note.writable, readOnly: note.readOnly, older: note.older };
  }
  // The tools also take the folder of a DLedger log in place of a plain one.
  if (plain && /dledger-[^/]*\/data$/.test(plain)) {
    return folderListOf(root, { storePathDLedgerCommitLog: plain }, root);
  }
  const dledger = fs.list(root).find((name) => name.startsWith('dledger-'));
  return folderListOf(root, settings, dledger && `${root}/${dledger}`);
}

function nameOf({ path }: LogFile): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

function fileBytesOf(files: readonly LogFile[]): number {
  const steps = files.slice(1).map((file, i) => file.base - files[i]!.base);
  return commonSize([...files.map(({ size }) => size), ...steps]) ?? 1024 ** 3;
}
