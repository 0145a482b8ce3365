// Reads and writes topics, groups and consumer offsets in any of their layouts: JSON files or RocksDB.

import { isDeepStrictEqual } from 'node:util';
import { errorText, GantryError, type JsonObject, parseJson, silentLogger, toJson } from '../common/index.ts';
import {
  ENTRY_FIELDS,
  entriesOf,
  type FoundTable,
  importable,
  layoutOf,
  layoutsIn,
  readTable,
  TABLE_LAYOUTS,
  TABLE_NAMES,
  type TableLayout,
  type TableName,
  tableFileName,
  tablePaths,
  writeTable,
} from '../store/tables/index.ts';
import { readConfigFile } from './config-files.ts';
import type { Journal } from './journal.ts';
import type { StoreDirectory } from './store-directory.ts';
import { type Fault, isLibraryMissing } from './verify/index.ts';

/** Holds new content for some tables, as the text of their JSON files. */
export type TableTexts = Partial<Record<TableName, string>>;

export class SavedTables {
  /** The folders of RocksDB that hold tables. */
  readonly databases: readonly string[];
  readonly #store: StoreDirectory;
  readonly #read = new Map<TableName, { table?: FoundTable | undefined; error?: unknown }>();

  constructor(store: StoreDirectory) {
    this.#store = store;
    this.databases = pathsOf(store.root, ['v1', 'single', 'v2']).filter((path) => store.fs.stat(path)?.isDirectory);
  }

  /** Returns the layout of the newest copy of the topics. For a store without tables, the settings decide. */
  get layout(): TableLayout {
    const { fs, root, given } = this.#store;
    const layouts = layoutsIn(fs, root);
    return (layouts.length > 1 ? this.#find('topics').table?.layout : undefined) ?? layouts.at(-1) ?? layoutOf(given);
  }

  get areOnlyFiles(): boolean {
    return this.databases.length === 0 && this.layout === 'json';
  }

  /** Returns whether the offsets' JSON file is the one for light queues. */
  get hasLightFile(): boolean {
    const path = `${this.#store.root}/config/${tableFileName('consumerOffsets', true)}`;
    return [path, `${path}.bak`].some((one) => this.#store.fs.stat(one) !== undefined);
  }

  pathOf(name: TableName): string {
    const { root } = this.#store;
    const { layout } = this;
    return layout === 'json'
      ? `${root}/config/${tableFileName(name, this.hasLightFile)}`
      : tablePaths(root, layout, name)[0]!;
  }

  /** Returns a table in the shape of its JSON file, or undefined if it is missing or can't be read. */
  json(name: TableName): JsonObject | undefined {
    return this.areOnlyFiles ? readConfigFile(this.#store.fs, this.pathOf(name)).json : this.#find(name).table?.json;
  }

  entries(name: TableName): Map<string, JsonObject> {
    return entriesOf(this.json(name), ENTRY_FIELDS[name][0]);
  }

  /** What to install if the databases cannot be opened here. */
  get lacksLibrary(): string | undefined {
    return this.#inDatabases.map(({ error }) => error).find(isLibraryMissing)?.message;
  }

  /** Returns the faults of the databases. A fault with a `row` leaves the rest of its table readable. */
  get faults(): Fault[] {
    return this.#inDatabases.flatMap(({ name, table, error }) => {
      const file = this.pathOf(name);
      const fault = (text: string): Fault => this.#store.fault(file, text.replace(`${file}: `, ''));
      if (error !== undefined) return isLibraryMissing(error) ? [] : fault(errorText(error).replace(` in ${file}`, ''));
      return (table?.damaged ?? []).map(({ key, text }) => ({
        ...fault(text),
        row: `key ${key.toString('hex', 0, 300)}`,
      }));
    });
  }

  /** Returns notes on where the copies in different layouts disagree. */
  get notes(): string[] {
    return this.#inDatabases.flatMap(({ table }) => table?.notes ?? []);
  }

  /** @throws GantryError if a copy of the table can't be read. */
  require(name: TableName): JsonObject | undefined {
    const { table, error } = this.#find(name);
    if (error !== undefined) throw error;
    return table?.json;
  }

  /** Writes all tables below `target`, and reads them again. Damaged rows are left out. @throws GantryError */
  async build(
    target: string,
    texts: TableTexts,
    layout: TableLayout = this.layout,
    enableLmq: boolean = this.hasLightFile,
  ): Promise<void> {
    for (const name of TABLE_NAMES) {
      const text = texts[name];
      const json = text === undefined ? this.require(name) : (parseJson(text, { exactLongs: true }) as JsonObject);
      if (json === undefined) continue;
      await writeTable(this.#deps, target, name, importable(json), { layout, enableLmq });
      const copy = readTable(this.#deps, target, name, { layout, enableLmq })?.json;
      for (const field of ENTRY_FIELDS[name]) requireEntries(field, json, copy);
    }
  }

  /** Swaps the tables of all layouts for those that were built in the journal. */
  install(journal: Journal): void {
    for (const path of pathsOf('', TABLE_LAYOUTS)) journal.install(path.slice(1));
  }

  /** A database is never changed in place, so that the journal keeps the old one. */
  async replace(journal: Journal, texts: TableTexts): Promise<void> {
    if (this.areOnlyFiles) {
      for (const name of TABLE_NAMES) if (texts[name] !== undefined) journal.replace(this.pathOf(name), texts[name]);
      return;
    }
    await this.build(journal.staging, texts);
    this.install(journal);
  }

  get #deps(): Parameters<typeof readTable>[0] {
    return { fs: this.#store.writableFs, clock: this.#store.clock, logger: silentLogger };
  }

  get #inDatabases(): Array<{ name: TableName; table?: FoundTable | undefined; error?: unknown }> {
    return this.databases.length === 0 ? [] : TABLE_NAMES.map((name) => ({ name, ...this.#find(name) }));
  }

  #find(name: TableName): { table?: FoundTable | undefined; error?: unknown } {
    if (!this.#read.has(name)) {
      const { root, given } = this.#store;
      const { enableLmq } = given;
      try {
        const table = readTable(this.#deps, root, name, { enableLmq });
        // A copy that can't be read may be the newer one. Reading it explicitly throws the error that makes it
        // unreadable.
        for (const layout of table?.unreadable ?? []) readTable(this.#deps, root, name, { layout, enableLmq });
        this.#read.set(name, { table });
      } catch (error) {
        this.#read.set(name, { error });
      }
    }
    return this.#read.get(name)!;
  }
}

function pathsOf(root: string, layouts: readonly TableLayout[]): string[] {
  return [...new Set(layouts.flatMap((layout) => TABLE_NAMES.flatMap((name) => tablePaths(root, layout, name))))];
}

function requireEntries(field: string, json: JsonObject, copy: JsonObject | undefined): void {
  const copied = entriesOf(copy, field);
  // Fields that are null are not written, and the order of fields may change.
  const plain = (entry: JsonObject = {}): unknown => parseJson(toJson(entry), { exactLongs: true });
  for (const [key, entry] of entriesOf(json, field)) {
    if (!isDeepStrictEqual(plain(entry), plain(copied.get(key)))) {
      throw new GantryError(
        'STORE_DAMAGED',
        `the entry ${JSON.stringify(key)} of ${field} would change in its new place`,
      );
    }
  }
}
