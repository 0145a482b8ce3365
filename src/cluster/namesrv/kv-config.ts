// Holds the settings that clients keep at the name server, by namespace. RocketMQ calls this KVConfigManager. Each
// change saves the whole table as `{"configTable":{namespace:{key:value}}}`. A power failure leaves the old or the new
// table.

import { FieldError, type JsonObject, type Kept, toJson, withKept } from '../../common/index.ts';
import {
  type DiskDependencies,
  type FileSystem,
  loadSaved,
  makeDirectoryDurably,
  saveDurably,
} from '../../io/index.ts';

type KvTable = Map<string, Map<string, string>>;

export class KvConfig {
  readonly #fs: FileSystem;
  readonly #path: string;
  #table: KvTable = new Map();
  #kept: Kept | undefined;

  private constructor(fs: FileSystem, path: string) {
    this.#fs = fs;
    this.#path = path;
  }

  /**
   * Loads the table from `path`. If that is missing or damaged, it warns once and loads `path.bak`. Without either, the
   * table is empty.
   * @throws GantryError CONFIG_FILE when there are files but none can be read
   */
  static open(path: string, { fs, logger }: Omit<DiskDependencies, 'clock'>): KvConfig {
    const config = new KvConfig(fs, path);
    const { kept } = loadSaved(fs, logger, path, (json) => {
      config.#table = decode(json);
      return { configTable: config.#table };
    });
    config.#kept = kept;
    return config;
  }

  /** Returns the value, or undefined if there is none. */
  get(namespace: string | undefined, key: string | undefined): string | undefined {
    if (namespace === undefined || key === undefined) return undefined;
    return this.#table.get(namespace)?.get(key);
  }

  /** Returns all keys and values of a namespace, or undefined if it has never been written to. */
  namespace(namespace: string | undefined): Record<string, string> | undefined {
    const values = namespace === undefined ? undefined : this.#table.get(namespace);
    return values === undefined ? undefined : Object.fromEntries(values);
  }

  /**
   * Sets a value and saves. Without a value the key is removed, but its namespace is created.
   * Unlike RocketMQ, we don't report success for a change that a restart would lose.
   * @throws GantryError IO or DISK_FULL, and then nothing has changed.
   */
  put(namespace: string, key: string, value: string | undefined): void {
    const values = new Map(this.#table.get(namespace));
    if (value === undefined) values.delete(key);
    else values.set(key, value);
    this.#save(new Map(this.#table).set(namespace, values));
  }

  /**
   * Removes a value and saves; the namespace stays.
   * @throws GantryError IO or DISK_FULL, and then nothing has changed.
   */
  delete(namespace: string | undefined, key: string | undefined): void {
    if (namespace === undefined || key === undefined || !this.#table.has(namespace)) return;
    this.put(namespace, key, undefined);
  }

  #save(table: KvTable): void {
    const slash = this.#path.lastIndexOf('/');
    if (slash > 0) makeDirectoryDurably(this.#fs, this.#path.slice(0, slash));
    saveDurably(this.#fs, this.#path, toJson(withKept({ configTable: table }, this.#kept)));
    this.#table = table;
  }
}

function decode(json: JsonObject): KvTable {
  const table: KvTable = new Map();
  const namespaces = json['configTable'] ?? {};
  if (!isObject(namespaces)) throw new FieldError(json, 'configTable', 'an object');
  for (const [namespace, values] of Object.entries(namespaces)) {
    if (!isObject(values)) throw new FieldError(namespaces, namespace, 'an object');
    const texts = new Map<string, string>();
    for (const [key, value] of Object.entries(values)) {
      if (value !== null) texts.set(key, typeof value === 'string' ? value : toJson(value));
    }
    table.set(namespace, texts);
  }
  return table;
}

function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
