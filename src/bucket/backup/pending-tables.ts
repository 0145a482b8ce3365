// Copies the broker's tables, and chooses those that go into the next manifest.
//
// Tables of progress, such as consumer offsets, must never be ahead of the log in the bucket, or a restored broker
// would skip messages. So each copy of the tables notes where the log ended after they were read. Its tables of
// progress are used only once the log is uploaded up to there.

import { promisify } from 'node:util';
import { deflateRaw, deflateRawSync } from 'node:zlib';
import { crc32 } from '../../common/index.ts';
import { SMALL_TABLE_BYTES, type TableRef } from '../format/index.ts';
import type { TableSource, UploadDependencies } from './source.ts';

export interface PackedTable extends Pick<TableRef, 'name' | 'isProgress' | 'size' | 'crc'> {
  readonly packed: Uint8Array;
}

export interface TableCopy {
  readonly tables: readonly PackedTable[];
  /** The tables describe nothing beyond this physical offset. */
  readonly logEnd: number;
  /** When the reading began. */
  readonly timeMs: number;
}

interface TableLayout {
  readonly refs: readonly TableRef[];
  /** These bytes follow the manifest's JSON. */
  readonly parts: readonly Uint8Array[];
  /** Call this once the manifest is committed. Later manifests may then refer to its tables. */
  stored(): void;
}

interface ReadTable {
  readonly version: TableSource['version'];
  readonly table: PackedTable;
}

export async function packTable(name: string, isProgress: boolean, bytes: Uint8Array): Promise<PackedTable> {
  const isSmall = bytes.length <= SMALL_TABLE_BYTES;
  const packed = isSmall ? deflateRawSync(bytes) : await promisify(deflateRaw)(bytes, { level: 3 });
  // The result of zlib is a view of a longer buffer, which would stay in memory with it.
  return { name, isProgress, size: bytes.length, crc: crc32(bytes), packed: new Uint8Array(packed) };
}

export class PendingTables {
  /** The newest copy of the tables whose offsets all lie within the log that the bucket has. */
  progress: TableCopy;
  readonly #deps: UploadDependencies;
  readonly #check: () => void;
  #newest: TableCopy | undefined;
  /**
   * The oldest copy that is waiting for the log's upload to reach its `logEnd`. If only the newest copy were kept, an
   * upload that is always behind would never store any progress.
   */
  #waiting: TableCopy | undefined;
  #read = new Map<string, ReadTable>();
  /** Where each table is stored in a committed manifest. */
  #stored = new Map<PackedTable, TableRef>();
  #truncations = 0;

  /**
   * `inherited` is the progress that the previous writer stored. `check` throws once the broker is no longer master.
   */
  constructor(deps: UploadDependencies, inherited: TableCopy, check: () => void) {
    this.#deps = deps;
    this.#check = check;
    this.progress = inherited;
  }

  /** Returns where the log ended after the last copy. It is Infinity if the log was truncated since. */
  get logEnd(): number {
    return this.#newest?.logEnd ?? 0;
  }

  /** Reads the tables that have changed. */
  async copy(): Promise<void> {
    const { clock, store } = this.#deps;
    const timeMs = clock.now();
    const truncations = this.#truncations;
    const before = this.#read;
    const read: typeof before = new Map();
    for (const source of this.#deps.tables()) {
      const table = await this.#readTable(source, before.get(source.name));
      this.#check();
      if (table !== undefined) read.set(source.name, { version: source.version, table });
    }
    const logEnd = store.watermarks.wrote;
    if (truncations !== this.#truncations) return this.copy();
    this.#read = read;
    this.#newest = { tables: Array.from(read.values(), ({ table }) => table), logEnd, timeMs };
    this.#waiting ??= this.#newest;
  }

  /** Forgets the copies that may describe bytes that were dropped from the log after a failed write. */
  logTruncated(): void {
    this.#truncations++;
    this.#waiting = undefined;
    this.#newest &&= { ...this.#newest, logEnd: Number.POSITIVE_INFINITY };
    this.#read = new Map();
  }

  /** Returns the tables for a manifest whose log ends at `end`. */
  choose(end: number): PackedTable[] {
    const covered = [this.#newest, this.#waiting].find((copy) => copy !== undefined && copy.logEnd <= end);
    if (covered !== undefined) {
      this.progress = covered;
      const next = this.#newest;
      this.#waiting = covered === next || next?.logEnd === Number.POSITIVE_INFINITY ? undefined : next;
    }
    const settings = this.#newest?.tables.filter(({ isProgress }) => !isProgress) ?? [];
    return [...settings, ...this.progress.tables.filter(({ isProgress }) => isProgress)];
  }

  /** Returns whether the last manifest has exactly these tables. */
  isStored(tables: readonly PackedTable[]): boolean {
    return tables.length === this.#stored.size && tables.every((table) => this.#stored.has(table));
  }

  /** Lays the tables out for the manifest `key`. */
  layOut(tables: readonly PackedTable[], key: string, isFull: boolean): TableLayout {
    const places = new Map<PackedTable, TableRef>();
    const parts: Uint8Array[] = [];
    let at = 0;
    for (const table of tables) {
      const { packed, ...description } = table;
      const earlier = isFull ? undefined : this.#stored.get(table);
      places.set(table, earlier ?? { ...description, key, at, length: packed.length });
      if (earlier !== undefined) continue;
      parts.push(packed);
      at += packed.length;
    }
    const stored = (): void => {
      this.#stored = places;
    };
    return { refs: [...places.values()], parts, stored };
  }

  /** Returns the table of `before` if the content is unchanged, so that callers can compare tables by identity. */
  async #readTable(source: TableSource, before: ReadTable | undefined): Promise<PackedTable | undefined> {
    if (source.version !== undefined && source.version === before?.version) return before.table;
    const bytes = await source.read();
    if (bytes === undefined) return undefined;
    const table = await packTable(source.name, source.isProgress, bytes);
    return before !== undefined && Buffer.compare(before.table.packed, table.packed) === 0 ? before.table : table;
  }
}
