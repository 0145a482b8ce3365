// RocksDB for a disk in memory. It keeps all rows in memory, and three files that the disk's faults act on:
//
//   CURRENT   the names of the column families
//   TABLE     all rows as of the last open, then one batch for each flush
//   WAL       the batches written with the WAL since the last open

import { GantryError } from '../../common/index.ts';
import {
  changesOf,
  type DatabaseOptions,
  databaseError,
  type Engine,
  type Family,
  joinBatches,
  type KeyRange,
  type RowIterator,
  WriteBatch,
} from '../database/index.ts';
import type { FileHandle, FileSystem } from '../file-system.ts';
import { readWhole, writeWhole } from '../whole-file.ts';
import { BatchFile, framed, wholeBatches } from './batch-file.ts';
import { SortedRows } from './sorted-rows.ts';

const MARK = 'simulated RocksDB';

export class SimulatedEngine implements Engine {
  readonly families: readonly Family[];
  readonly #fs: FileSystem;
  readonly #path: string;
  readonly #rows: SortedRows[];
  readonly #table: BatchFile;
  readonly #wal: BatchFile;
  #unflushed: Buffer[] = [];
  #sequence = 0;
  #applyWrite: (() => void) | undefined;
  /** Like RocksDB, the engine refuses all writes after a failure, unless the failure was only a full disk. */
  #failure: unknown;

  constructor(fs: FileSystem, path: string, { families, readOnly }: DatabaseOptions) {
    this.#fs = fs;
    this.#path = path;
    const current = readWhole(fs, `${path}/CURRENT`);
    const [mark, ...saved] = current ? Buffer.from(current).toString().split('\n') : [MARK, 'default'];
    if (mark !== MARK) {
      throw databaseError('STORE_DAMAGED', path, 'its file CURRENT is not that of a simulated database');
    }
    this.families = [...new Set([...saved, ...(readOnly ? [] : Object.keys(families))])].map((name, id) => ({
      name,
      id,
    }));
    this.#rows = this.families.map(() => new SortedRows());
    if (current !== undefined) this.#recover();
    if (!readOnly) this.#rewrite();
    this.#table = new BatchFile(fs.open(`${path}/TABLE`, readOnly ? 'read' : 'write'));
    this.#wal = new BatchFile(fs.open(`${path}/WAL`, readOnly ? 'read' : 'write'));
  }

  async get(family: Family, key: Uint8Array): Promise<Buffer | undefined> {
    await this.#read();
    return this.getSync(family, key);
  }

  getSync(family: Family, key: Uint8Array): Buffer | undefined {
    const value = this.#rows[family.id]!.get(key);
    return value && Buffer.from(value);
  }

  iterate(family: Family, range: KeyRange): RowIterator {
    const rows = this.#rows[family.id]!.within(range);
    let at = -1;
    const stepSync = (): void => void at++;
    return {
      step: () => this.#read().then(stepSync),
      stepSync,
      show: (visit) => at < rows.length && visit(Buffer.from(rows[at]![0]), Buffer.from(rows[at]![1])),
      close() {},
    };
  }

  async write(batch: Buffer, usesWal: boolean): Promise<void> {
    this.#applyWrite = () => this.writeSync(batch, usesWal);
    // An empty write lets the disk decide when this one happens, and whether it fails.
    const error = await new Promise((resolve) => this.#wal.handle.write(batch, 0, 0, 0, resolve));
    const apply = this.#applyWrite;
    this.#applyWrite = undefined;
    if (apply !== undefined && error !== undefined) this.#fail(error);
    apply?.();
  }

  finishWrite(): void {
    this.#applyWrite?.();
    this.#applyWrite = undefined;
  }

  writeSync(batch: Buffer, usesWal: boolean): void {
    this.#change(() => {
      if (usesWal) this.#wal.append(batch, this.#sequence + 1);
      const copy = Buffer.from(batch);
      this.#unflushed.push(copy);
      this.#apply(copy, this.#sequence + 1);
    });
  }

  syncWal(): Promise<void> {
    return this.#sync(this.#wal.handle);
  }

  syncWalSync(): void {
    this.#syncNow(this.#wal.handle);
  }

  async flush(): Promise<void> {
    this.#writeTable();
    await this.#sync(this.#table.handle);
  }

  flushSync(): void {
    this.#writeTable();
    this.#syncNow(this.#table.handle);
  }

  compact(): Promise<void> {
    return this.flush();
  }

  stopCompacting(): void {}

  async close(): Promise<void> {
    this.#table.handle.close();
    this.#wal.handle.close();
  }

  #recover(): void {
    const table = [...wholeBatches(readWhole(this.#fs, `${this.#path}/TABLE`))];
    if (table.length === 0) throw databaseError('STORE_DAMAGED', this.#path, 'its file TABLE is corrupt');
    for (const { batch, sequence } of [...table, ...wholeBatches(readWhole(this.#fs, `${this.#path}/WAL`))]) {
      if (sequence > this.#sequence) this.#apply(batch, sequence);
    }
  }

  #rewrite(): void {
    const all = new WriteBatch();
    for (const family of this.families) {
      for (const [key, value] of this.#rows[family.id]!.within({})) all.put(family, key, value);
    }
    this.#replace('TABLE', framed(all.bytes(), this.#sequence));
    this.#replace('WAL', '');
    this.#replace('CURRENT', [MARK, ...this.families.map(({ name }) => name)].join('\n'));
  }

  #replace(name: string, content: Buffer | string): void {
    writeWhole(this.#fs, `${this.#path}/next.tmp`, content, true);
    this.#fs.rename(`${this.#path}/next.tmp`, `${this.#path}/${name}`);
    this.#fs.syncDirectory(this.#path);
  }

  #apply(batch: Buffer, sequence: number): void {
    for (const change of changesOf(batch)) {
      const rows = this.#rows[change.familyId];
      if (rows === undefined) throw databaseError('STORE_DAMAGED', this.#path, 'its file CURRENT lacks a family');
      rows.apply(change);
    }
    this.#sequence = sequence;
  }

  #writeTable(): void {
    if (this.#unflushed.length > 0) {
      this.#change(() => this.#table.append(joinBatches(this.#unflushed), this.#sequence));
    }
    this.#unflushed = [];
  }

  async #read(): Promise<void> {
    const error = await new Promise((resolve) => this.#table.handle.read(Buffer.alloc(1), 0, 1, 0, resolve));
    if (error !== undefined) throw error;
  }

  async #sync(file: FileHandle): Promise<void> {
    const error = await new Promise((resolve) => file.sync(resolve));
    this.#failure ??= error;
    if (this.#failure !== undefined) throw this.#failure;
  }

  #syncNow(file: FileHandle): void {
    try {
      file.syncSync();
    } catch (error) {
      this.#failure ??= error;
    }
    if (this.#failure !== undefined) throw this.#failure;
  }

  #change(work: () => void): void {
    if (this.#failure !== undefined) throw this.#failure;
    try {
      work();
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): never {
    if (!(error instanceof GantryError && error.code === 'DISK_FULL')) this.#failure ??= error;
    throw error;
  }
}
