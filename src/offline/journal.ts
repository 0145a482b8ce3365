// Every change that a tool makes to a store goes through a journal, so that it can be undone
// (docs/formats/store-files.md). A step is durable in the journal before it is made. Undoing a step that was never
// made, or undoing it twice, does no harm.

import { createHash } from 'node:crypto';
import { dirname } from 'node:path';
import { attempt, crc32, errorText, GantryError } from '../common/index.ts';
import {
  copyPermissions,
  type FileSystem,
  makeDirectoryDurably,
  readWhole,
  removeDurably,
  writeWhole,
} from '../io/index.ts';
import {
  allFolders,
  type FolderList,
  hasSeveralFolders,
  lastJournalNumber,
  refuseHalfChangedStore,
} from '../store/index.ts';
import { changeFile, copyRange, moveDurably } from './file-changes.ts';
import type { StoreDirectory } from './store-directory.ts';

type Entry =
  | { op: 'begin'; command: string; time: number; newest: number }
  | { op: 'move'; path: string; to: string }
  | { op: 'create'; path: string }
  | { op: 'keep'; path: string; size: number; byte: number; length: number; copy: string }
  | { op: 'append'; path: string; size: number; byte: number }
  | { op: 'end'; state: string };

const LOG = '$log';

export class Journal {
  readonly folder: string;
  /** New files are built here, at the paths that they will have in the store. */
  readonly staging: string;
  readonly #store: StoreDirectory;
  readonly #fs: FileSystem;
  #steps = 0;

  constructor(store: StoreDirectory, folder: string) {
    this.#store = store;
    this.#fs = store.writableFs;
    this.folder = folder;
    this.staging = `${folder}/new`;
  }

  /** What replaces a file or folder gets its permissions. */
  move(from: string, to: string): void {
    copyPermissions(this.#fs, to, from);
    this.setAside(to);
    this.#note({ op: 'move', path: this.#relative(from), to: this.#relative(to) });
    moveDurably(this.#fs, from, to);
  }

  /** Moves a file or folder into the journal, if it exists. */
  setAside(path: string): void {
    if (this.#fs.stat(path) !== undefined) this.move(path, this.#placeFor(path));
  }

  /** Swaps a part of the store for what was built in `staging`. */
  install(name: string): void {
    const built = `${this.staging}/${name}`;
    const path = `${this.#store.root}/${name}`;
    if (this.#fs.stat(built) === undefined) return this.setAside(path);
    this.move(built, path);
  }

  replace(path: string, content: Uint8Array | string): void {
    const built = `${this.folder}/file-${this.#steps}`;
    writeWhole(this.#fs, built, content, true);
    this.move(built, path);
  }

  /** Makes a file of zeros. */
  create(path: string, size: number): void {
    this.setAside(path);
    this.#note({ op: 'create', path: this.#relative(path) });
    makeDirectoryDurably(this.#fs, dirname(path));
    changeFile(this.#fs, path, (file) => file.truncateSync(size));
  }

  /** Call this before a range of a file, or its length, is changed in place. */
  keep(path: string, byte: number, length: number): void {
    const copy = this.#placeFor(path);
    copyRange(this.#fs, { path, byte }, { path: copy, byte: 0 }, length);
    copyPermissions(this.#fs, path, copy);
    this.#note({
      op: 'keep',
      path: this.#relative(path),
      size: this.#fs.stat(path)!.size,
      byte,
      length,
      copy: this.#relative(copy),
    });
  }

  /** Call this before the unused end of a file is written. */
  append(path: string, byte: number): void {
    this.#note({ op: 'append', path: this.#relative(path), size: this.#fs.stat(path)!.size, byte });
  }

  #placeFor(path: string): string {
    return `${this.folder}/old/${this.#steps}-${path.slice(path.lastIndexOf('/') + 1).slice(0, 60)}`;
  }

  /**
   * Paths are saved relative to the store. So the journal stays valid in a copy of the store, and an undo there never
   * changes the original.
   */
  #relative(path: string): string {
    const { root, log } = this.#store;
    if (path.startsWith(`${root}/`)) return path.slice(root.length + 1);
    const folder = allFolders(log.folders).find((one) => path.slice(0, path.lastIndexOf('/')) === one) ?? log.folder;
    return nameInJournal(log.folders, folder) + path.slice(folder.length);
  }

  #note(entry: Entry): void {
    addEntry(this.#fs, this.folder, entry);
    this.#steps++;
  }
}

/**
 * Runs `change`, and undoes its steps if it fails. Nobody else may have the store open. Returns the journal's folder.
 */
export async function journaled(
  store: StoreDirectory,
  command: string,
  change: (journal: Journal) => unknown,
): Promise<string> {
  const fs = store.writableFs;
  refuseHalfChangedStore(fs, store.root);
  store.requireFolders();
  const folder = `${store.root}/gantry/journal/${lastJournalNumber(store.fs, store.root) + 1}`;
  makeDirectoryDurably(fs, `${folder}/old`);
  // The journal holds copies of messages, so it is as private as the log.
  copyPermissions(fs, store.log.folder, folder);
  try {
    addEntry(fs, folder, { op: 'begin', command, time: store.clock.now(), newest: store.logEnd().time ?? 0 });
    await change(new Journal(store, folder));
    addEntry(fs, folder, { op: 'end', state: stateOf(store.reread()) });
    return folder;
  } catch (error) {
    try {
      rollBack(store, folder);
    } catch (second) {
      throw new GantryError(
        'IO',
        `${errorText(error)}. Undoing failed too (${errorText(second)}); run gantry store undo`,
      );
    }
    throw error;
  }
}

export interface Undo {
  readonly journal: string;
  readonly command: string | undefined;
  readonly time: number | undefined;
  readonly paths: readonly string[];
}

/** Undoes the newest change. @throws GantryError STORE_DAMAGED if there is none, or the store was used since. */
export function undoLast(store: StoreDirectory, write: boolean): Undo {
  const number = lastJournalNumber(store.fs, store.root);
  if (number === 0) throw new GantryError('STORE_DAMAGED', `${store.root} has no journal, so there is nothing to undo`);
  const journal = `${store.root}/gantry/journal/${number}`;
  const entries = readEntries(store.writableFs, journal);
  // A tool that was interrupted may have left the folders in any state.
  if (entries.at(-1)?.op === 'end') store.requireFolders();
  const begin = entries.find((entry) => entry.op === 'begin');
  const last = entries.at(-1);
  const isUsed =
    last?.op === 'end'
      ? last.state !== stateOf(store)
      : entries.length > 1 && begin !== undefined && (store.logEnd().time ?? 0) > Math.max(begin.time, begin.newest);
  if (isUsed) {
    throw new GantryError(
      'STORE_DAMAGED',
      `the store was used after the ${begin?.command}, and undoing that could lose messages; the old files are in ${journal}/old`,
    );
  }
  const paths = entries.flatMap((entry) =>
    entry.op === 'move' ? [entry.path, entry.to] : 'path' in entry ? [entry.path] : [],
  );
  if (write) rollBack(store, journal);
  return {
    journal,
    command: begin?.command,
    time: begin?.time,
    paths: [...new Set(paths)].filter((path) => !path.startsWith('gantry/journal/')),
  };
}

/** Returns the folder of the newest journal, if its tool was interrupted. */
export function unfinishedJournal(store: StoreDirectory): string | undefined {
  const folder = `${store.root}/gantry/journal/${lastJournalNumber(store.fs, store.root)}`;
  const text = readWhole(store.fs, `${folder}/journal.jsonl`);
  return text === undefined || /"op":"end".*\n$/.test(Buffer.from(text).toString()) ? undefined : folder;
}

function rollBack({ writableFs: fs, root, log }: StoreDirectory, folder: string): void {
  const resolve = (path: string): string => {
    if (!path.startsWith(LOG)) return `${root}/${path}`;
    const name = path.split('/', 1)[0]!;
    const found = allFolders(log.folders).find((one) => nameInJournal(log.folders, one) === name);
    if (found !== undefined && fs.stat(found) !== undefined) return found + path.slice(name.length);
    throw new GantryError(
      'STORE_DAMAGED',
      `${folder} changed ${path} in a folder that the log does not have now; nothing was undone`,
    );
  };
  const entries = readEntries(fs, folder);
  // All paths must be known before anything is changed.
  for (const entry of entries) if ('path' in entry) [entry.path, entry.op === 'move' ? entry.to : ''].forEach(resolve);
  for (const entry of entries.reverse()) {
    if ('path' in entry) undoStep(fs, entry, resolve);
    // The journal gets shorter with each step, so an interrupted undo resumes where it stopped.
    if (entry.op !== 'begin') changeFile(fs, `${folder}/journal.jsonl`, (file) => file.truncateSync(entry.at));
  }
  fs.removeTree(folder);
  fs.syncDirectory(dirname(folder));
}

/**
 * Returns the name that a journal uses for a folder of the log. If the log has several folders, each is identified by a
 * checksum of its path.
 */
function nameInJournal(list: FolderList, folder: string): string {
  const isOnly = !hasSeveralFolders(list) && folder === list.writable[0];
  return isOnly ? LOG : `${LOG}-${crc32(Buffer.from(folder)).toString(16)}`;
}

function undoStep(fs: FileSystem, entry: Extract<Entry, { path: string }>, resolve: (path: string) => string): void {
  const path = resolve(entry.path);
  if (entry.op === 'move') {
    if (fs.stat(resolve(entry.to)) === undefined) return;
    // What is there now is an empty folder, or a leftover from an interrupted move between two disks.
    fs.removeTree(path);
    moveDurably(fs, resolve(entry.to), path);
  } else if (entry.op === 'create') {
    removeDurably(fs, path);
  } else {
    if (entry.op === 'keep') {
      copyRange(fs, { path: resolve(entry.copy), byte: 0 }, { path, byte: entry.byte }, entry.length);
    }
    changeFile(fs, path, (file) => {
      if (entry.op === 'append') file.truncateSync(entry.byte);
      file.truncateSync(entry.size);
    });
  }
}

function addEntry(fs: FileSystem, folder: string, entry: Entry): void {
  const line = Buffer.from(`${JSON.stringify({ ...entry, crc: crcOf(entry) })}\n`);
  changeFile(fs, `${folder}/journal.jsonl`, (file) => file.writeSync(line, 0, line.length, file.size()));
}

/** `at` is the entry's first byte. A torn last line is left out: its step was not made. */
function readEntries(fs: FileSystem, folder: string): Array<Entry & { at: number }> {
  const path = `${folder}/journal.jsonl`;
  const lines = Buffer.from(readWhole(fs, path) ?? [])
    .toString()
    .split('\n')
    .slice(0, -1);
  if (lines.at(-1)?.includes('\0')) lines.pop();
  // Refuse an empty journal that has old files: undoing removes the folder, and those files would be lost.
  if (lines.length === 0 && fs.list(`${folder}/old`).length > 0) {
    throw new GantryError('STORE_DAMAGED', `${path} is missing or empty`);
  }
  let end = 0;
  return lines.map((line, i) => {
    const entry = parseEntry(line);
    if (entry === undefined) {
      throw new GantryError('STORE_DAMAGED', `${path}: line ${i + 1} is corrupt; nothing was undone`);
    }
    const at = end;
    end += Buffer.byteLength(line) + 1;
    return { ...entry, at };
  });
}

function parseEntry(line: string): Entry | undefined {
  return attempt(() => {
    const { crc, ...entry } = JSON.parse(line);
    const names = [entry.path, entry.to, entry.copy].flatMap((path) => path?.split('/') ?? []);
    const staysInside = names.every((name) => !/^\.{0,2}$/.test(name));
    return staysInside && crc === crcOf(entry) ? entry : undefined;
  });
}

function crcOf(entry: Entry): number {
  return crc32(Buffer.from(JSON.stringify(entry)));
}

/** Returns a hash that changes when a broker uses the store. */
function stateOf(store: StoreDirectory): string {
  const { fs, root, log, marks } = store;
  const hash = createHash('sha256').update(
    JSON.stringify([log.start, store.logEnd(), marks.isClean, marks.checkpoint.values]),
  );
  const configFiles = fs.list(`${root}/config`).map((file) => `config/${file}`);
  for (const name of ['gantry/durable', ...configFiles.sort()]) {
    if (fs.stat(`${root}/${name}`)?.isDirectory === false) hash.update(readWhole(fs, `${root}/${name}`)!);
  }
  for (const folder of store.tables.databases) {
    for (const name of fs.list(folder).sort()) hash.update(`${name} ${fs.stat(`${folder}/${name}`)?.size}`);
  }
  return hash.digest('hex');
}
