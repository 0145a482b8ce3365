// Keeps the controller's Raft state on disk, as one line with a checksum for each write (docs/formats/replication.md).

import { crc32, GantryError, type Logger } from '../../common/index.ts';
import {
  type Done,
  type FileHandle,
  type FileSystem,
  makeDirectoryDurably,
  readWhole,
  replaceWhole,
} from '../../io/index.ts';
import { afterWrite, type Saved, type Write } from '../raft/index.ts';
import { isGapless } from './raft-wire.ts';

const FILE_NAME = 'raft.log';
const CHECKSUM_DIGITS = 8;
const ADVICE = 'restore the file, or replace this controller with a new member (docs/operate/cluster-changes.md)';

/** Returns what the folder holds, or undefined if it has no log. @throws GantryError STORE_DAMAGED */
export function readRaftFile(fs: FileSystem, folder: string, logger: Logger): Saved | undefined {
  const path = `${folder}/${FILE_NAME}`;
  const bytes = readWhole(fs, path);
  if (bytes === undefined) return undefined;
  const lines = Buffer.from(bytes).toString().replace(/\n$/, '').split('\n');
  let saved: Saved | undefined;
  for (const [at, line] of lines.entries()) {
    const write = parseLine(line);
    if (write?.snapshot !== undefined) saved = { ...write, snapshot: write.snapshot };
    else if (write !== undefined && saved !== undefined) saved = afterWrite(saved, write);
    // One write is under way at a time, so a crash can tear only the last line.
    else if (at > 0 && at === lines.length - 1) logger.warn(`${path}: dropped the unfinished line ${at + 1}`);
    else throw new GantryError('STORE_DAMAGED', `${path}: line ${at + 1} has a wrong checksum; ${ADVICE}`);
  }
  if (saved === undefined || isGapless({ prevIndex: saved.snapshot.index, entries: saved.entries })) return saved;
  throw new GantryError('STORE_DAMAGED', `${path}: entries are missing or out of order; ${ADVICE}`);
}

export class RaftFile {
  readonly #fs: FileSystem;
  readonly #folder: string;
  #file: FileHandle;
  /** Where the last whole line ends. A write that has failed may have left bytes behind it. */
  #end = 0;

  /** Writes the file again. This drops a torn line, and syncs what a killed process had only written. */
  constructor(fs: FileSystem, folder: string, saved: Saved) {
    this.#fs = fs;
    this.#folder = folder;
    makeDirectoryDurably(fs, folder);
    this.#file = this.#replace(saved);
  }

  /** Calls `done` later, once the write is durable. If this call throws, it may be repeated. @throws GantryError IO, DISK_FULL */
  write(write: Write, done: Done): void {
    if (write.snapshot === undefined) {
      const line = lineOf(write);
      this.#file.writeSync(line, 0, line.length, this.#end);
      this.#end += line.length;
    } else {
      const old = this.#file;
      this.#file = this.#replace(write);
      old.close();
    }
    this.#file.sync(done);
  }

  close(): void {
    this.#file.close();
  }

  #replace(write: Write): FileHandle {
    const path = `${this.#folder}/${FILE_NAME}`;
    const line = lineOf(write);
    replaceWhole(this.#fs, path, line);
    this.#end = line.length;
    return this.#fs.open(path, 'write');
  }
}

function lineOf(write: Write): Buffer {
  const json = JSON.stringify(write);
  return Buffer.from(`${checksumOf(json)} ${json}\n`);
}

function parseLine(line: string): Write | undefined {
  const json = line.slice(CHECKSUM_DIGITS + 1);
  return json !== '' && line.startsWith(checksumOf(json)) ? JSON.parse(json) : undefined;
}

function checksumOf(json: string): string {
  return crc32(Buffer.from(json)).toString(16).padStart(CHECKSUM_DIGITS, '0');
}
