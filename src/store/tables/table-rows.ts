// This is one table in an open database. It remembers the rows, so that a save writes only those that differ, in one
// synced batch.
//
// A change stays pending until a batch with it has succeeded. So no change is lost if a save fails or overtakes
// another. A damaged row is not remembered, and so it is never deleted.

import {
  errorText,
  type JsonObject,
  type Logger,
  type PrettyDocument,
  PrettyTable,
  setOwn,
} from '../../common/index.ts';
import { type Database, type Family, WriteBatch } from '../../io/rocksdb/index.ts';
import type { DamagedRow, RowLayout, TableCopy, TableName } from './layouts.ts';
import { type RowFormat, rowFormats, VERSION_FIELD } from './row-formats.ts';

/** Checks one entry, which is passed as a table that contains only this entry. @throws if the entry is not valid. */
export type CheckEntry = (json: JsonObject) => void;

/** Bytes are kept as latin1 text: it is small, and can be compared and looked up. */
const BYTES = 'latin1';
/** An error message shows at most this many characters of a key. */
const SHOWN_CHARS = 300;

interface KnownRow {
  readonly value: string;
  /** The number of the last call of `compare` that found the row in the table. */
  round: number;
}

interface Section {
  readonly format: RowFormat;
  readonly family: Family;
  /** What the database has once all pending changes are written. */
  readonly known: Map<string, KnownRow>;
  /** The keys to write or delete, each with the number of the comparison that found the change. */
  readonly pending: Map<string, number>;
}

export class TableRows {
  readonly #database: Database;
  readonly #logger: Logger;
  readonly #layout: RowLayout;
  readonly #sections: Section[];
  /** The row of each topic and group. Their objects are immutable, so a known object need not be serialized again. */
  readonly #rowOf = new WeakMap<object, KnownRow>();
  #round = 0;

  constructor(database: Database, layout: RowLayout, name: TableName, logger: Logger) {
    this.#logger = logger;
    this.#database = database;
    this.#layout = layout;
    this.#sections = rowFormats(layout, name).flatMap((format) => {
      // RocketMQ creates a family with its first row.
      const family = database.families.find((one) => one.name === format.family);
      return family === undefined ? [] : [{ format, family, known: new Map(), pending: new Map() }];
    });
  }

  /** Reads the table, or returns undefined if it has no rows. Call this before the first save. */
  read(check?: CheckEntry): TableCopy | undefined {
    const json: JsonObject = {};
    const damaged: DamagedRow[] = [];
    for (const section of this.#sections) {
      const { field } = section.format;
      const entries = this.#readSection(section, damaged, check);
      const content = field === VERSION_FIELD ? entries[''] : entries;
      if (content !== undefined) json[field] = content;
    }
    if (damaged.length === 0 && this.#sections.every(({ known }) => known.size === 0)) return undefined;
    return { layout: this.#layout, path: this.#database.path, json, damaged };
  }

  #readSection({ format, family, known }: Section, damaged: DamagedRow[], check?: CheckEntry): JsonObject {
    const entries: Record<string, JsonObject> = {};
    this.#database.scanSync(family, format.range, (key, value) => {
      try {
        const [name, entry] = format.read(key, value);
        if (format.field !== VERSION_FIELD) check?.({ [format.field]: { [name]: entry } });
        if (Object.hasOwn(entries, name)) Object.assign(entries[name]!, entry);
        else setOwn(entries, name, entry);
        known.set(key.toString(BYTES), { value: value.toString(BYTES), round: this.#round });
      } catch (error) {
        const text = `${this.#place(key.toString(), format)} cannot be understood (${errorText(error)})`;
        damaged.push({ text, key: Buffer.from(key), value: Buffer.from(value) });
      }
      return true;
    });
    return entries;
  }

  #place(key: string, { field }: RowFormat): string {
    return `${this.#database.path}: the row ${JSON.stringify(key.slice(0, SHOWN_CHARS))} of ${field}`;
  }

  /**
   * Finds what has changed, in quick steps. A comparison must not be continued once another has begun.
   * An entry that the layout can't store, such as one with an overlong name, is logged and left out.
   */
  *compare(document: PrettyDocument): Generator<void> {
    const round = ++this.#round;
    for (const section of this.#sections) {
      const table = tableOf(document, section.format.field);
      for (const entry of table.entries) {
        try {
          if (entry !== undefined) this.#compareEntry(section, table, entry[0], entry[1] as object);
        } catch (error) {
          this.#logger.error(`${this.#place(entry![0], section.format)} cannot be written (${errorText(error)})`);
        }
        yield;
      }
      for (const [key, row] of section.known) {
        if (row.round !== round) this.#change(section, key, undefined);
        yield;
      }
    }
  }

  #compareEntry(section: Section, table: PrettyTable, name: string, entry: object): void {
    const round = this.#round;
    const same = this.#rowOf.get(entry);
    if (same?.round === round - 1) {
      same.round = round;
      return;
    }
    const content = table.toValue(entry, name);
    for (const [keyBytes, valueBytes] of section.format.write(name, content)) {
      const key = keyBytes.toString(BYTES);
      const value = valueBytes.toString(BYTES);
      if (section.known.get(key)?.value !== value) this.#change(section, key, { value, round });
      const row = section.known.get(key)!;
      row.round = round;
      if (content !== entry && !(entry instanceof Map)) this.#rowOf.set(entry, row);
    }
  }

  #change({ known, pending }: Section, key: string, row: KnownRow | undefined): void {
    if (row === undefined) known.delete(key);
    else known.set(key, row);
    pending.set(key, this.#round);
  }

  /** Durably writes the changes that `compare` has found. */
  async write(): Promise<void> {
    const batch = this.#batch();
    const round = this.#round;
    if (batch.count > 0) await this.#database.write(batch, 'synced');
    this.#written(round);
  }

  /** Compares and writes before it returns. */
  saveSync(document: PrettyDocument): void {
    for (const _ of this.compare(document));
    const batch = this.#batch();
    if (batch.count > 0) this.#database.writeSync(batch, 'synced');
    this.#written(this.#round);
  }

  #batch(): WriteBatch {
    const batch = new WriteBatch();
    for (const { family, known, pending } of this.#sections) {
      for (const key of pending.keys()) {
        const row = known.get(key);
        if (row === undefined) batch.delete(family, Buffer.from(key, BYTES));
        else batch.put(family, Buffer.from(key, BYTES), Buffer.from(row.value, BYTES));
      }
    }
    return batch;
  }

  #written(round: number): void {
    for (const { pending } of this.#sections) {
      for (const [key, found] of pending) if (found <= round) pending.delete(key);
    }
  }
}

function tableOf(document: PrettyDocument, field: string): PrettyTable {
  const content = document[field];
  if (content instanceof PrettyTable) return content;
  if (content === undefined || content === null) return PrettyTable.of([], () => null);
  if (field === VERSION_FIELD) return PrettyTable.of([['', content]], (version) => version);
  return PrettyTable.of(content instanceof Map ? content : Object.entries(content), (entry) => entry);
}
