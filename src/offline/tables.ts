// Reads topics, groups and consumer offsets from JSON files or from RocksDB, and writes them as JSON files.

import { errorText, type JsonObject, parseJson, silentLogger } from '../common/index.ts';
import { isLightQueue } from '../store/index.ts';
import {
  databasesIn,
  ENTRY_FIELDS,
  entriesOf,
  type FoundTable,
  IMPORTED,
  importable,
  layoutOf,
  layoutsIn,
  readTable,
  TABLE_NAMES,
  type TableLayout,
  type TableName,
  tableFileName,
  tablePaths,
  usesLightFile,
  V2_ADVICE,
  writeTable,
} from '../store/tables/index.ts';
import { readConfigFile } from './config-files.ts';
import type { Journal } from './journal.ts';
import type { StoreDirectory } from './store-directory.ts';
import { type Fault, isLibraryMissing, STORE_TYPES } from './verify/index.ts';

/** Holds new content for some tables, as the text of their JSON files. */
export type TableTexts = Partial<Record<TableName, string>>;

export class SavedTables {
  /** The folders of RocksDB that hold tables. */
  readonly databases: readonly string[];
  readonly #store: StoreDirectory;
  readonly #read = new Map<TableName, { table?: FoundTable | undefined; error?: unknown }>();

  constructor(store: StoreDirectory) {
    this.#store = store;
    this.databases = databasesIn(store.fs, store.root);
  }

  /** Returns the layout of the current copy of the topics. */
  get layout(): TableLayout {
    const layouts = layoutsIn(this.#store.fs, this.#store.root);
    return (layouts.length > 1 ? this.#find('topics').table?.layout : undefined) ?? layouts.at(-1) ?? 'json';
  }

  get areOnlyFiles(): boolean {
    return this.databases.length === 0;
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

  /** Returns notes on the copies that are not used. */
  get notes(): string[] {
    return this.#inDatabases.flatMap(({ table }) => table?.notes ?? []);
  }

  /** Returns what the operator must know once a tool has written these tables. */
  get advice(): string[] {
    return this.layout === 'v2' ? [`topics, groups and offsets become JSON files. ${V2_ADVICE}`] : [];
  }

  /** @throws GantryError if a copy of the table can't be read. */
  require(name: TableName): JsonObject | undefined {
    const { table, error } = this.#find(name);
    if (error !== undefined) throw error;
    return table?.json;
  }

  /** Writes all tables as JSON files below `target`. Damaged rows are left out. @throws GantryError */
  build(target: string, texts: TableTexts, isLight: boolean = this.#belongsInLightFile): void {
    for (const name of TABLE_NAMES) {
      const text = texts[name];
      const json = text === undefined ? this.require(name) : (parseJson(text, { exactLongs: true }) as JsonObject);
      if (json !== undefined) writeTable(this.#store.writableFs, target, name, importable(json), isLight);
    }
  }

  /** Swaps the tables of all layouts for the files that were built in the journal. */
  install(journal: Journal): void {
    for (const path of TABLE_NAMES.flatMap((name) => tablePaths('', 'json', name))) journal.install(path.slice(1));
    if (!this.areOnlyFiles) journal.replace(`${this.#store.root}/${IMPORTED}`, '');
    for (const path of this.databases) journal.setAside(path);
  }

  /** If the store has tables in RocksDB, all tables become JSON files, and the journal keeps the databases. */
  replace(journal: Journal, texts: TableTexts): void {
    if (this.areOnlyFiles) {
      for (const name of TABLE_NAMES) if (texts[name] !== undefined) journal.replace(this.pathOf(name), texts[name]);
      return;
    }
    this.build(journal.staging, texts);
    this.install(journal);
  }

  /** Returns what the settings say, or else what the store shows. */
  get enableLmq(): boolean {
    const { given, queues } = this.#store;
    return given.enableLmq ?? (this.hasLightFile || queues.some(({ topic }) => isLightQueue(topic)));
  }

  get #belongsInLightFile(): boolean {
    const { given, savedQueues } = this.#store;
    return usesLightFile({ enableLmq: this.enableLmq, storeType: given.storeType ?? STORE_TYPES[savedQueues.main] });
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
      const layout = (given.storeType ?? given.configManagerVersion) === undefined ? undefined : layoutOf(given);
      const hasLightFile = given.enableLmq === undefined ? undefined : usesLightFile(given);
      try {
        const table = readTable(this.#deps, root, name, { layout, hasLightFile });
        // A copy that can't be read may be the newer one.
        const [error] = table?.unreadable.values() ?? [];
        this.#read.set(name, error === undefined ? { table } : { error });
      } catch (error) {
        this.#read.set(name, { error });
      }
    }
    return this.#read.get(name)!;
  }
}
