// Makes a change of one of Gantry's own tables cost its own size. While the table's file is large, a save appends only
// the changed entries to `<file>.changes` (docs/formats/config-files.md). The table is written whole again when that
// file has grown as large as the table, and at a graceful shutdown.
//
// The first line names the table's file by its length and CRC. So changes that are left over, after a crash or after a
// release that doesn't know them has run, are never applied to a newer file.

import { crc32, isJsonObject, type JsonObject, parseJson, toJson } from '../../common/index.ts';
import { type DiskDependencies, readWhole, syncFile, syncFolder, withFileAsync, writeAt } from '../../io/index.ts';
import { bytesInTurns, mapPieces } from './in-turns.ts';
import { asIoError, type ProgressLog, type Save, type SliceDone, syncCopies } from './sliced-save.ts';

/** Writing a shorter file costs about as much as appending to it. */
const MIN_TABLE_BYTES = 64 * 1024;
/** A longer line is written in its parts, which saves a copy on the event loop. */
const MAX_COPIED_BYTES = 1024 * 1024;
const CRC_DIGITS = 8;
const NEWLINE = 0x0a;

/** Tells one content of a table's file from another. `crc` has 31 bits, as `crc32` returns it. */
export interface FileMark {
  readonly bytes: number;
  readonly crc: number;
}

export function markOf(content: Uint8Array): FileMark {
  return { bytes: content.length, crc: crc32(content) };
}

/** A table whose file has all entries in one field, by key. */
export interface ChangingTable {
  readonly field: string;
  entry(key: string): unknown;
}

interface Dependencies extends DiskDependencies {
  readonly folder: string;
  readonly log?: ProgressLog | undefined;
}

export class ChangeFile {
  readonly path: string;
  readonly #deps: Dependencies;
  readonly #tablePath: string;
  readonly #table: ChangingTable;
  /** The keys that have changed since the last save began. It is undefined if the next save must be whole. */
  #keys: Set<string> | undefined;
  /** The table's file, if this process has written it and knows the disk to hold it. */
  #base: FileMark | undefined;
  #length = 0;
  /** Whether the file may exist. */
  isUsed = false;

  constructor(deps: Dependencies, tablePath: string, table: ChangingTable) {
    this.path = `${tablePath}.changes`;
    this.#deps = deps;
    this.#tablePath = tablePath;
    this.#table = table;
  }

  /** Returns a function that applies the saved changes to the content of the table's file. @throws GantryError IO */
  load(): (json: JsonObject) => void {
    const { fs, logger } = this.#deps;
    const bytes = readWhole(fs, this.path);
    this.isUsed = bytes !== undefined;
    const [head, ...records] = bytes === undefined ? [] : this.#recordsIn(Buffer.from(bytes));
    if (records.length === 0) return () => {};
    // Between the two renames of a save, only the backup exists.
    const base = readWhole(fs, this.#tablePath) ?? readWhole(fs, `${this.#tablePath}.bak`);
    const { bytes: length, crc } = markOf(base ?? new Uint8Array(0));
    if (head?.['bytes'] !== length || head['crc'] !== crc) {
      logger.warn(`${this.path} is ignored, since it belongs to an earlier ${this.#tablePath}`, { file: this.path });
      return () => {};
    }
    return (json) => {
      const entries = json[this.#table.field];
      if (!isJsonObject(entries)) return;
      for (const [key, value] of records.flatMap((record) => Object.entries(record ?? {}))) {
        if (value === null) delete entries[key];
        else Object.defineProperty(entries, key, { value, configurable: true, enumerable: true, writable: true });
      }
    };
  }

  /** A last line without its end is from a save that was never reported as done. A corrupt line is undefined. */
  #recordsIn(bytes: Buffer): Array<JsonObject | undefined> {
    const records: Array<JsonObject | undefined> = [];
    for (let at = 0, end = bytes.indexOf(NEWLINE); end >= 0; at = end + 1, end = bytes.indexOf(NEWLINE, at)) {
      const text = bytes.subarray(at + CRC_DIGITS + 1, end);
      const isIntact = text.length > 0 && bytes.toString('latin1', at, at + CRC_DIGITS) === crcText(text);
      if (!isIntact) this.#deps.logger.warn(`line ${records.length + 1} of ${this.path} is corrupt, and is ignored`);
      records.push(isIntact ? (parseJson(text) as JsonObject) : undefined);
    }
    return records;
  }

  /** Notes a change of one entry, or without a key one of any number. */
  note(key: string | undefined): void {
    if (key === undefined) this.#keys = undefined;
    else this.#keys?.add(key);
  }

  /** Returns the save that appends the changes, or undefined if the table must be written whole. */
  append(done: SliceDone): Save | undefined {
    const base = this.#base;
    const keys = this.#keys;
    if (base === undefined || keys === undefined || base.bytes < MIN_TABLE_BYTES || this.#length > base.bytes) {
      return undefined;
    }
    this.#keys = new Set();
    let isCancelled = false;
    const failed = (error: unknown): void => {
      if (!isCancelled) this.#base = undefined;
      done(isCancelled ? undefined : asIoError(error), isCancelled);
    };
    return {
      start: () => void this.#append(base, keys, () => isCancelled).then(() => done(undefined, isCancelled), failed),
      cancel: () => {
        isCancelled = true;
      },
    };
  }

  async #append(base: FileMark, keys: ReadonlySet<string>, isCancelled: () => boolean): Promise<void> {
    const { clock, folder, fs } = this.#deps;
    const table = this.#table;
    function* entries(): Generator<[string, unknown]> {
      for (const key of keys) yield [key, table.entry(key) ?? null];
    }
    const json = await bytesInTurns(clock, mapPieces(entries()));
    await syncCopies(this.#deps.log);
    if (isCancelled()) return;
    const at = this.#length;
    const parts = [...(at === 0 ? lineOf(Buffer.from(toJson(base))) : []), ...lineOf(json)];
    let end = at;
    this.isUsed = true;
    await withFileAsync(fs, this.path, at === 0 ? 'create' : 'write', async (file) => {
      for (const part of json.length > MAX_COPIED_BYTES ? parts : [Buffer.concat(parts)]) {
        await writeAt(file, part, end);
        end += part.length;
      }
      await syncFile(file);
    });
    if (at === 0) await syncFolder(fs, folder);
    if (!isCancelled()) this.#length = end;
  }

  /** Is called before the table is read for a whole save. */
  beginWhole(): void {
    this.#keys = new Set();
    this.#base = undefined;
  }

  /** Is called once the whole table is durable, and removes the changes that it includes. @throws GantryError IO */
  endWhole(base: FileMark): void {
    const { folder, fs } = this.#deps;
    if (this.isUsed) {
      if (fs.stat(this.path) !== undefined) fs.remove(this.path);
      fs.syncDirectory(folder);
    }
    this.isUsed = false;
    this.#base = base;
    this.#length = 0;
  }
}

function crcText(bytes: Uint8Array): string {
  return crc32(bytes).toString(16).padStart(CRC_DIGITS, '0');
}

function lineOf(json: Buffer): Buffer[] {
  return [Buffer.from(`${crcText(json)} `), json, Buffer.of(NEWLINE)];
}
