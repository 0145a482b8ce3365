// This is a database of the system's librocksdb.

import { assert } from '../../../common/index.ts';
import {
  changesOf,
  type DatabaseOptions,
  databaseError,
  type Engine,
  type Family,
  type KeyRange,
  type RowIterator,
} from '../../database/index.ts';
import { newSlot, type Pointer, pointerArray, slotValue } from './c-api.ts';
import type { PreparedCall } from './flush-all.ts';
import { lanes, offLoop } from './lanes.ts';
import type { Library } from './library.ts';
import { NativeIterator } from './native-iterator.ts';
import { NativeWrite } from './native-write.ts';
import { databaseSettings, familySettings, type WalRecovery } from './options.ts';

/** If RocksDB returns before a flush has ended, we poll for its end at this interval, for 20 s in all. */
const POLL_MICROSECONDS = 5000;
const MAX_POLLS = 4000;

export class NativeEngine implements Engine {
  readonly families: readonly Family[];
  readonly #library: Library;
  readonly #path: string;
  readonly #db: Pointer;
  /** The handles are kept by the id of their family. */
  readonly #handles = new Map<number, Pointer>();
  #write: NativeWrite | undefined;

  constructor(
    library: Library,
    path: string,
    { families, readOnly = false }: DatabaseOptions,
    exists: boolean,
    recovery: WalRecovery,
  ) {
    const { c } = library;
    this.#library = library;
    this.#path = path;
    const names = [
      ...new Set(['default', ...(exists ? this.#savedNames() : []), ...(readOnly ? [] : Object.keys(families))]),
    ];
    const handles = Buffer.alloc(8 * names.length);
    const settings = [databaseSettings(readOnly, recovery), ...names.map((name) => familySettings(families[name]))];
    this.#db = library.withOptions(path, settings, ([options, ...ofFamilies]) => {
      const args = [options, path, names.length, names, pointerArray(ofFamilies), handles];
      if (readOnly) return library.call(path, c.open_for_read_only_column_families, ...args, 0);
      return library.call(path, c.open_column_families, ...args);
    });
    this.families = names.map((name, i) => {
      const id = this.#idOf(slotValue(handles, i));
      this.#handles.set(id, slotValue(handles, i));
      return { name, id };
    });
  }

  async get(family: Family, key: Uint8Array): Promise<Buffer | undefined> {
    const { c, readOptions } = this.#library;
    const length = newSlot();
    const error = newSlot();
    const value = await lanes.reads.call(
      c.get_cf,
      this.#db,
      readOptions,
      this.#handle(family),
      key,
      key.length,
      length,
      error,
    );
    return this.#takeValue(value, length, error);
  }

  getSync(family: Family, key: Uint8Array): Buffer | undefined {
    const { c, readOptions } = this.#library;
    const length = newSlot();
    const error = newSlot();
    const value = c.get_cf(this.#db, readOptions, this.#handle(family), key, key.length, length, error);
    return this.#takeValue(value, length, error);
  }

  iterate(family: Family, range: KeyRange): RowIterator {
    return new NativeIterator(this.#library, this.#path, this.#db, this.#handle(family), range);
  }

  async write(batch: Buffer, usesWal: boolean): Promise<void> {
    const write = new NativeWrite(this.#library, this.#path, this.#db, batch, usesWal);
    this.#write = write;
    try {
      await write.run();
    } finally {
      this.#write = undefined;
      write.end();
    }
  }

  finishWrite(): void {
    this.#write?.finish();
  }

  writeSync(batch: Buffer, usesWal: boolean): void {
    const write = new NativeWrite(this.#library, this.#path, this.#db, batch, usesWal);
    try {
      write.finish();
    } finally {
      write.end();
    }
  }

  async syncWal(): Promise<void> {
    const error = newSlot();
    await lanes.writes.call(this.#library.c.flush_wal, this.#db, 1, error);
    this.#library.check(this.#path, error);
  }

  syncWalSync(): void {
    this.#library.call(this.#path, this.#library.c.flush_wal, this.#db, 1);
  }

  async flush(): Promise<void> {
    for (const { fn, args, check } of this.#flushCalls()) check(await lanes.flushes.call(fn, ...args));
  }

  flushSync(): void {
    for (const { fn, args, check } of this.#flushCalls()) check(fn(...args));
  }

  /**
   * Once RocksDB 7.8 has recovered from a full disk, its flushes report success without waiting. So we check ourselves
   * whether the flush has ended.
   */
  *#flushCalls(): Generator<PreparedCall> {
    const library = this.#library;
    let unflushed = [...this.#handles.values()];
    // The default family counts the background errors of the whole database.
    const errors = (): number => this.#property(this.#handles.get(0)!, 'background-errors');
    const errorsBefore = errors();
    yield library.flushAll(this.#path, this.#db, unflushed);
    for (let polls = 0; ; polls++) {
      unflushed = unflushed.filter((handle) => this.#property(handle, 'num-immutable-mem-table') > 0);
      if (unflushed.length === 0) return;
      if (polls === MAX_POLLS || errors() > errorsBefore) {
        throw databaseError('IO', this.#path, 'a flush did not end; its file LOG may tell why');
      }
      yield { fn: library.usleep, args: [POLL_MICROSECONDS], check() {} };
    }
  }

  #property(family: Pointer, name: string): number {
    const value = newSlot();
    const status = this.#library.c.property_int_cf(this.#db, family, `rocksdb.${name}`, value);
    assert(status === 0, 'RocksDB knows the property');
    return slotValue(value);
  }

  async compact(family: Family, { from, to }: KeyRange = {}): Promise<void> {
    const bounds = [from, to].flatMap((key) => (key?.length ? [Buffer.from(key), key.length] : [null, 0]));
    await lanes.compactions.call(this.#library.c.compact_range_cf, this.#db, this.#handle(family), ...bounds);
  }

  stopCompacting(): void {
    this.#library.c.disable_manual_compaction(this.#db);
  }

  async close(): Promise<void> {
    for (const handle of this.#handles.values()) this.#library.c.column_family_handle_destroy(handle);
    await offLoop(this.#library.c.close, this.#db);
  }

  #handle(family: Family): Pointer {
    const handle = this.#handles.get(family.id);
    assert(handle !== undefined, 'a column family belongs to its database');
    return handle;
  }

  #takeValue(address: Pointer, length: Buffer, error: Buffer): Buffer | undefined {
    this.#library.check(this.#path, error);
    if (address === 0) return undefined;
    const value = this.#library.bytesAt(address, slotValue(length));
    this.#library.c.free(address);
    return value;
  }

  #savedNames(): string[] {
    const library = this.#library;
    const count = newSlot();
    const error = newSlot();
    const list = library.withOptions(this.#path, [{}], ([options]) =>
      library.c.list_column_families(options, this.#path, count, error),
    );
    const names = Array.from({ length: slotValue(count) }, (_, i) => library.textAt(library.pointerAt(list + 8 * i)));
    library.c.list_column_families_destroy(list, names.length);
    library.check(this.#path, error);
    return names;
  }

  /** Older libraries have no call for a family's id, so it is read from the bytes of a batch. */
  #idOf(handle: Pointer): number {
    const { c } = this.#library;
    const batch = c.writebatch_create();
    const length = newSlot();
    c.writebatch_delete_cf(batch, handle, '', 0);
    const [change] = changesOf(this.#library.bytesAt(c.writebatch_data(batch, length), slotValue(length)));
    c.writebatch_destroy(batch);
    return change!.familyId;
  }
}
