// Tables that can be copied entry by entry (state/kind.ts).

import { type JsonObject, type PrettyBean, type PrettyDocument, PrettyTable } from '../../common/index.ts';
import { type ConfigDependencies, ConfigManager } from './config-manager.ts';
import { readTable } from './json-fields.ts';

/** A change of more entries than this gets one line in the log, and not one for each. */
export const MAX_LOGGED_ENTRIES = 20;

/** A table that reports the key of each entry that it changes. */
export abstract class KeyedManager extends ConfigManager {
  readonly #listeners: Array<(key: string) => void> = [];
  #saveWaits = false;

  /** Calls `listener` whenever an entry is added, changed or removed. */
  whenChanged(listener: (key: string) => void): void {
    this.#listeners.push(listener);
  }

  protected entryChanged(key: string): void {
    this.markChanged(key);
    this.entryNamed(key);
  }

  /**
   * Reports an entry that a request has named without changing it. The request may repeat one that was not replicated.
   */
  entryNamed(key: string): void {
    for (const listener of this.#listeners) listener(key);
  }

  /** Saves all changes of this turn of the event loop. A failure is logged, and the broker's timer repeats the save. */
  protected saveSoon(): void {
    if (this.#saveWaits) return;
    this.#saveWaits = true;
    this.whenSaveIsDue(() => {
      this.#saveWaits = false;
      this.saved().catch(() => {});
    });
  }
}

interface EntryTableOptions {
  /** Other code reads the file of a store that may have crashed, so each save writes all of it. */
  readonly isReadOffline?: boolean;
  /** Throws on an entry that a start could not use. It runs while the file is read, so the error names the file. */
  readonly check?: (entry: JsonObject, key: string) => unknown;
}

/** A table of JSON objects that RocketMQ doesn't have. Its file is written only once it has had an entry. */
export class EntryTable extends KeyedManager {
  readonly #table = new Map<string, JsonObject>();
  readonly #check: EntryTableOptions['check'];

  constructor(deps: ConfigDependencies, fileName: string, { check, isReadOffline = false }: EntryTableOptions = {}) {
    super(deps, fileName);
    this.#check = check;
    if (!isReadOffline) this.saveByEntry({ field: 'table', entry: (key) => this.entry(key) });
  }

  get size(): number {
    return this.#table.size;
  }

  keys(): Iterable<string> {
    return this.#table.keys();
  }

  entry(key: string): JsonObject | undefined {
    return this.#table.get(key);
  }

  /** Undefined removes the entry. */
  adoptEntry(key: string, entry: JsonObject | undefined): void {
    if (entry !== undefined) this.#table.set(key, entry);
    else if (!this.#table.delete(key)) return;
    this.entryChanged(key);
  }

  /** Works like `adoptEntry`, and saves the table at the end of the turn. */
  set(key: string, entry: JsonObject | undefined): void {
    this.adoptEntry(key, entry);
    if (this.changed) this.saveSoon();
  }

  protected override document(): PrettyDocument {
    return { table: PrettyTable.of(this.#table, (entry) => entry as PrettyBean) };
  }

  protected override decode(json: JsonObject): void {
    const entries = readTable(json, 'table', (found) => found);
    for (const [key, entry] of entries) this.#check?.(entry, key);
    for (const [key, entry] of entries) this.#table.set(key, entry);
  }
}
