// Opens, flushes and closes the databases in which a broker keeps its three tables: topics, groups and consumer
// offsets.

import { errorText, type JsonObject, silentLogger, type Timer } from '../../common/index.ts';
import { makeDirectoryDurably } from '../../io/index.ts';
import type { Database } from '../../io/rocksdb/index.ts';
import { exportTable, keepDamaged, openTableDatabase } from './copies.ts';
import {
  databasePath,
  layoutsIn,
  type RowLayout,
  TABLE_NAMES,
  type TableDependencies,
  type TableName,
  type TableSettings,
} from './layouts.ts';
import { moveTables, readTable } from './move.ts';
import { type CheckEntry, TableRows } from './table-rows.ts';

/** A table in RocksDB, ready for changes. */
export interface OpenTable {
  readonly path: string;
  readonly rows: TableRows;
  /**
   * Logs damaged rows and saves a copy of them, and returns the intact rows. Returns undefined if there are no rows.
   */
  load(check?: CheckEntry): JsonObject | undefined;
  /** Exports the saved rows to the table's JSON file. */
  exportToJson(): void;
}

export class OpenTables {
  readonly #deps: TableDependencies;
  readonly #root: string;
  readonly #settings: TableSettings;
  readonly #checks: Partial<Record<TableName, CheckEntry | undefined>> = {};
  readonly #databases = new Map<string, Database>();
  readonly #tables = new Map<TableName, OpenTable>();
  #flushing: Timer | undefined;

  constructor(deps: TableDependencies, root: string, settings: TableSettings) {
    this.#deps = deps;
    this.#root = root;
    this.#settings = settings;
  }

  /** Returns whether the settings ask for tables in RocksDB, or the store has some. */
  get involvesRocksDb(): boolean {
    return [this.#settings.layout, ...layoutsIn(this.#deps.fs, this.#root)].some((layout) => layout !== 'json');
  }

  /** Returns what the table will hold after `open`, which uses the same check. Changes nothing. */
  preview(name: TableName, check?: CheckEntry): JsonObject | undefined {
    this.#checks[name] = check;
    return readTable({ ...this.#deps, logger: silentLogger }, this.#root, name, this.#settings, check)?.json;
  }

  /**
   * Moves the tables into the configured layout, and opens them. The databases are then flushed at the given interval,
   * so that RocksDB can drop its write-ahead log.
   */
  async open(flushIntervalMs: number): Promise<void> {
    const { layout } = this.#settings;
    await moveTables(this.#deps, this.#root, this.#settings, this.#checks);
    if (layout === 'json') return;
    makeDirectoryDurably(this.#deps.fs, `${this.#root}/config`);
    for (const name of TABLE_NAMES) this.#tables.set(name, this.#openTable(layout, name));
    this.#flushing = this.#deps.clock.every(flushIntervalMs, () => void this.#flush());
  }

  /** Returns undefined if the table is a JSON file. */
  table(name: TableName): OpenTable | undefined {
    return this.#tables.get(name);
  }

  async close(): Promise<void> {
    this.#flushing?.cancel();
    await this.#flush();
    for (const database of this.#databases.values()) await database.close();
  }

  #openTable(layout: RowLayout, name: TableName): OpenTable {
    const { fs, logger } = this.#deps;
    const path = databasePath(this.#root, layout, name);
    const database = this.#databases.getOrInsertComputed(path, () =>
      openTableDatabase(this.#deps, this.#root, layout, name),
    );
    const rows = new TableRows(database, layout, name, logger);
    return {
      path,
      rows,
      load(check) {
        const copy = rows.read(check);
        keepDamaged(fs, copy);
        for (const { text } of copy?.damaged ?? []) {
          logger.error(`${text}; it is skipped, and kept in ${path}.damaged`, { code: 'CONFIG_FILE' });
        }
        return copy?.json;
      },
      exportToJson: () => {
        const json = new TableRows(database, layout, name, logger).read(this.#checks[name])?.json ?? {};
        exportTable(fs, this.#root, name, json, this.#settings.enableLmq ?? false);
      },
    };
  }

  async #flush(): Promise<void> {
    const complain = (error: unknown): void => this.#deps.logger.warn(errorText(error));
    await Promise.all(Array.from(this.#databases.values(), (database) => database.flush().catch(complain)));
  }
}
