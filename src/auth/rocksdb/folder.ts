// Reads and writes a small RocksDB database as a whole. Java opens what is written here without a conversion.

import { fchmodSync } from 'node:fs';
import { errorText, GantryError } from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, readWhole, withFile } from '../../io/index.ts';
import { type Change, logFile, manifestFile, readLog, readManifest, readTable } from './files.ts';

const DATA_FILE = /^(\d+\.(log|sst)|MANIFEST-\d+)$/;

export class RocksFolder {
  readonly path: string;
  /** Whether the last save failed. The disk may then hold its changes, although `entries` doesn't. */
  isInDoubt = false;
  readonly #fs: FileSystem;
  #entries = new Map<string, string>();
  #lastSequence = 0;

  /** A missing or empty folder has no entries. @throws GantryError CONFIG_FILE unless all of it can be read. */
  constructor(fs: FileSystem, path: string) {
    this.#fs = fs;
    this.path = path;
    if (fs.stat(path)?.isDirectory === false) throw unreadable(path, 'it is not a folder');
    if (fs.list(path).length === 0) return;
    for (const { key, sequence, value } of this.#readChanges().sort((a, b) => a.sequence - b.sequence)) {
      if (value === undefined) this.#entries.delete(key);
      else this.#entries.set(key, value);
      this.#lastSequence = Math.max(this.#lastSequence, sequence);
    }
  }

  get entries(): ReadonlyMap<string, string> {
    return this.#entries;
  }

  /**
   * Sets keys, and deletes those without a value. All changes are durable on return. @throws GantryError IO or
   * DISK_FULL
   */
  save(changes: ReadonlyArray<readonly [key: string, value: string | undefined]>): void {
    const fs = this.#fs;
    const entries = new Map(this.#entries);
    for (const [key, value] of changes) {
      if (value === undefined) entries.delete(key);
      else entries.set(key, value);
    }
    this.isInDoubt = true;
    if (fs.list(this.path).length > 0) this.#write(this.path, entries);
    else {
      // A folder without CURRENT counts as damaged, so a new one gets its name only when it is complete.
      const fresh = `${this.path}.tmp`;
      makeDirectoryDurably(fs, fresh);
      this.#write(fresh, entries);
      fs.removeTree(this.path);
      fs.rename(fresh, this.path);
    }
    fs.syncDirectory(this.path.slice(0, this.path.lastIndexOf('/')));
    this.#entries = entries;
    this.isInDoubt = false;
  }

  #readChanges(): Change[] {
    const name = this.#read('CURRENT', (file) => {
      if (!/^MANIFEST-\d+\n$/.test(file.toString())) throw new Error('it names no manifest');
      return file.toString().trim();
    });
    const { isOurs, lastSequence, logNumber, tables } = this.#read(name, readManifest);
    this.#lastSequence = lastSequence;
    const logs = this.#fs.list(this.path).filter((file) => /^\d+\.log$/.test(file) && numberOf(file) >= logNumber);
    if (isOurs ? !this.#fs.stat(`${this.path}/${padded(logNumber)}.log`)?.size : logs.length === 0) {
      throw unreadable(this.path, 'its .log file is missing or empty');
    }
    return [
      ...[...tables].flatMap((number) => this.#read(`${padded(number)}.sst`, readTable)),
      ...logs.flatMap((log) => this.#read(log, readLog)),
    ];
  }

  #read<T>(name: string, parse: (file: Buffer) => T): T {
    const path = `${this.path}/${name}`;
    try {
      const bytes = readWhole(this.#fs, path);
      if (bytes === undefined) throw new Error('there is no such file');
      return parse(Buffer.from(bytes));
    } catch (error) {
      throw unreadable(path, errorText(error));
    }
  }

  /** Writes a log with all entries and a manifest that names only this log. Then the older files can go. */
  #write(folder: string, entries: ReadonlyMap<string, string>): void {
    const older = this.#fs.list(folder);
    const logNumber = Math.max(0, ...older.map(numberOf)) + 1;
    const manifest = `MANIFEST-${padded(logNumber + 1)}`;
    const before = this.#lastSequence;
    this.#lastSequence += entries.size;
    this.#writeFile(folder, `${padded(logNumber)}.log`, logFile(entries, before + 1));
    this.#writeFile(folder, manifest, manifestFile(logNumber, before));
    this.#writeFile(folder, 'CURRENT', Buffer.from(`${manifest}\n`));
    for (const name of older) if (DATA_FILE.test(name)) this.#fs.remove(`${folder}/${name}`);
  }

  #writeFile(folder: string, name: string, bytes: Buffer): void {
    withFile(this.#fs, `${folder}/next.tmp`, 'create', (file) => {
      // The files hold passwords.
      if (file.fd >= 0) fchmodSync(file.fd, 0o600);
      file.truncateSync(0);
      file.writeSync(bytes, 0, bytes.length, 0);
      file.syncSync();
    });
    this.#fs.rename(`${folder}/next.tmp`, `${folder}/${name}`);
    this.#fs.syncDirectory(folder);
  }
}

export function unreadable(path: string, reason: string): GantryError {
  const advice = 'restore the folder from a backup, or copy it from another broker of the cluster';
  return new GantryError('CONFIG_FILE', `cannot read users and ACLs from ${path}: ${reason}; ${advice}`);
}

function numberOf(name: string): number {
  return Number(/^(?:[A-Z]+-)?(\d+)/.exec(name)?.[1] ?? 0);
}

function padded(number: number): string {
  return String(number).padStart(6, '0');
}
